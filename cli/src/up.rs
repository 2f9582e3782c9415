//! The command `up`: starts an instance and creates the sample cluster.

use std::{
    env,
    path::{Path, PathBuf},
};

use seedbed_seed::{Instance, LibvirtMode, LocalCluster, UpOptions};

use crate::{
    addons,
    args::UpArgs,
    checkout::Checkout,
    console::Console,
    error::Error,
    prepare,
    prepare::ProgramBuild,
    privileges::user_path,
    progress::{self, Key},
    sample::{self, Sample},
};

pub(crate) fn up(instance: &Instance, options: &UpArgs, console: &mut Console) -> Result<(), Error> {
    let checkout = Checkout::find()?;
    prepare::install(&checkout, console)?;
    let mut versions = options.releases.clone();
    let mut preloaded = options.preloaded_releases.clone();
    for list in [&mut versions, &mut preloaded] {
        list.retain(|version| !version.is_empty());
    }
    if versions.is_empty() {
        versions.push(checkout.pinned_version("KUBERNETES")?);
    }
    // Building a release leaves a core idle at times, so build the operator in parallel.
    let operator = if options.no_operator || options.operator_binary.is_some() {
        None
    } else {
        Some(ProgramBuild::operator(&checkout, console)?)
    };
    let mut releases = Vec::new();
    if !options.no_release {
        for version in &versions {
            releases.push(prepare::release(&checkout, version, &preloaded, console)?);
        }
    }
    let programs = match releases.first() {
        Some(release) => release.clone(),
        None => prepare::seed_tools(&checkout, &checkout.pinned_version("KUBERNETES")?, console)?,
    };
    let operator = match operator {
        Some(build) => Some(build.finish(console)?),
        None => options.operator_binary.as_deref().map(absolute).transpose()?,
    };
    let simulator = match libvirt_mode(instance, options)? {
        Some(LibvirtMode::None) => Some(ProgramBuild::simulator(&checkout, console)?.finish(console)?),
        _ => None,
    };
    let kvm_record =
        releases.first().and_then(|release| release.parent()).map(|cache| cache.join("kvm.json"));
    let up_options = UpOptions {
        mode: options.libvirt,
        bin_dir: programs.join("bin"),
        supervisor: env::current_exe()
            .map_err(|source| Error::Read { path: PathBuf::from("/proc/self/exe"), source })?,
        crds: Some(checkout.path("crds/generated")),
        rbac: Some(checkout.path("config/rbac")),
        releases,
        machines: options.machines,
        kvm_record,
        simulator,
        operator,
        operator_log_filter: env::var("RUST_LOG").ok(),
        start_at_boot: true,
    };
    let seed = instance.up(&up_options, console)?;
    let mut sample = Sample::default();
    if let Some(version) = versions.first().filter(|_| !options.no_sample) {
        // Wait until the images are on the host, which the sample's machines need.
        progress::until_ready(&seed, &[Key::release(version)], options.timeout, console)?;
        let file = checkout.path("config/samples/devcluster.yaml");
        sample = sample::ensure_ready(&seed, &file, version, options.timeout, console)?;
    }
    if !(seed.changed || sample.changed) {
        console.print_step("unchanged", "everything is up to date");
    }
    let (command, what) = match sample.cluster {
        Some(_) => ("kubectl get nodes", "You can use the cluster now. Its add-ons follow"),
        None => (
            "kubectl --context seed get devclusters",
            "You can create clusters now. The images of add-ons follow",
        ),
    };
    print_next_steps(&seed, command, console);
    // Without a release there are no clusters, and simulated ones pull no images.
    if !(options.no_addons || options.no_release || seed.settings.mode == LibvirtMode::None) {
        console.print("");
        console
            .print(&format!("{what}: addresses for LoadBalancers, volumes, metrics, and Ingresses by name."));
        addons::load_images(&seed, &checkout, console)?;
        if let Some(cluster) = &sample.cluster {
            addons::wait_until_installed(&seed, cluster, options.timeout, console)?;
        }
    }
    Ok(())
}

/// Returns the libvirt mode of an existing instance, or the requested one. Returns `None` if `up` is to
/// detect it.
fn libvirt_mode(instance: &Instance, options: &UpArgs) -> Result<Option<LibvirtMode>, Error> {
    Ok(match instance.settings()? {
        Some(settings) => Some(settings.mode),
        None => options.libvirt,
    })
}

/// Prints the commands that the user needs next.
fn print_next_steps(seed: &LocalCluster, command: &str, console: &mut Console) {
    console.print("");
    // kubectl finds its plugins in the same way.
    if !is_on_path("kubectl") || !is_on_path("kubectl-seedbed") {
        console.print(&format!("export PATH={}:$PATH", seed.instance.bin_dir().display()));
    }
    console.print(&format!("export KUBECONFIG={}", seed.instance.kubeconfig().display()));
    if ["HTTPS_PROXY", "https_proxy"].iter().any(|name| env::var_os(name).is_some_and(|url| !url.is_empty()))
    {
        console.print(&format!("export NO_PROXY={}", seed.settings.no_proxy()));
    }
    console.print(command);
}

fn is_on_path(program: &str) -> bool {
    env::split_paths(&user_path()).any(|dir| dir.join(program).is_file())
}

fn absolute(path: &Path) -> Result<PathBuf, Error> {
    path.canonicalize().map_err(|source| Error::Read { path: path.to_owned(), source })
}
