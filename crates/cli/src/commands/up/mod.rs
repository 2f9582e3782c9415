//! The command `up`: starts an instance and creates the sample cluster.

mod addons;
mod deletion_warnings;
mod inputs;
mod sample;
mod services;

use std::{
    env, fs,
    path::{Path, PathBuf},
};

use seedbed_instance::{
    Instance, LocalCluster, Outcome, ProgressReporter, SEED_CONTEXT, UpOptions, dns,
    kubeconfig::{ContextSelection, read_contexts},
};

use self::{
    addons::Loader,
    inputs::{AddonImages, Inputs, Request},
    sample::Sample,
    services::Services,
};
use super::{contexts, doctor, gitops};
use crate::{
    args::UpArgs,
    bundled,
    console::Console,
    error::Error,
    network_policies,
    objects::Key,
    privileges::find_on_path,
    provider::Provider,
    seed_cluster::SeedCluster,
    user_kubeconfig::{SearchPath, has_contexts},
    waiting::Waiter,
};

pub(super) async fn up(
    instance: &Instance,
    args: &UpArgs,
    kubeconfig: Option<&Path>,
    console: &Console,
) -> Result<(), Error> {
    let services = Services::choose(instance, args)?;
    let needs = services.needs(doctor::before_up(instance, &args.host, console)?);
    let wanted_file = kubeconfig_for_contexts(instance, args, kubeconfig, console)?;
    console.go_live();
    let plugin = env::current_exe().map_err(Error::file("read", "/proc/self/exe"))?;
    let provider = Provider::new(console)?;
    let inputs = Request { instance, args, provider: &provider, console }.gather(needs)?;
    let local = start_instance(instance, args, &inputs, &services, plugin, &provider, console)?;
    drop(provider);
    let seed = SeedCluster::of_instance(instance)?.with_kubeconfig(kubeconfig.map(Path::to_owned));
    let is_first_file =
        wanted_file.as_ref().is_some_and(|file| !contexts::linked_files(instance).contains(file));
    let known = read_contexts(instance)?;
    if wanted_file.is_some() {
        // If the command is interrupted while it waits, the next one does not ask again.
        contexts::refresh(&seed, ContextSelection::Keep, wanted_file.as_deref(), console).await?;
    }
    let has_sample = !args.no_sample && services.repository.is_none();
    let has_policies = network_policies::probe(instance)? && has_sample;
    let loader = Loader::start(&local, &inputs, has_policies, console);

    let waiter = Waiter { seed: &seed, timeout: args.wait.timeout(), console };
    if services.repository.is_some() {
        // The repository has the clusters, also after `--no-gitops`.
        instance.record_sample()?;
    }
    let sample = if has_sample {
        sample::ensure_ready(&waiter, instance, &inputs.version, has_policies).await?
    } else {
        Sample::default()
    };
    let context = sample.cluster.as_ref().map(Key::context);
    // Otherwise, the user may have selected another context since.
    let context = context.filter(|context| sample.is_new || is_first_file || !known.contains(context));
    let selection = context.as_deref().map_or(ContextSelection::Keep, ContextSelection::Set);
    let file = wanted_file.or_else(|| contexts::file_for_selection(&seed));
    let file = file.filter(|_| context.is_some() && !args.no_contexts);
    contexts::refresh(&seed, selection, file.as_deref(), console).await?;
    if !(local.changed || sample.changed) {
        console.print_step("unchanged", "everything is up to date");
    }
    if let Some(repository) = &services.repository {
        let deletions = deletion_warnings::find(&seed.list().await?, repository);
        for warning in gitops::branch_warning(repository).into_iter().chain(deletions) {
            console.print_error(&format!("warning: {warning}"));
        }
    }
    let has_addon_images = !matches!(inputs.addons, AddonImages::None);
    if has_addon_images && (local.changed || sample.changed) {
        let usable = if sample.cluster.is_some() { "cluster" } else { "instance" };
        let text = format!(
            "preparing the add-ons, which takes minutes the first time. You can already use the {usable} in another terminal:"
        );
        console.print_step("addons", &text);
        print_next_steps(&local, &seed, sample.cluster.is_some(), console);
    }

    console.activity("addons", "preparing the add-on images; you can already use the cluster");
    let has_all_images = loader.finish(&seed, console).await?;
    let addons = if has_addon_images && !has_all_images {
        Addons::Incomplete
    } else if let Some(cluster) = &sample.cluster
        && sample.has_addons
        && has_all_images
        && !waiter.timeout.is_none()
    {
        waiter.until_addons_run(cluster).await?;
        Addons::Running
    } else {
        Addons::NotAwaited
    };
    console.print_step("done", &summary(sample.cluster.as_ref(), addons));
    print_next_steps(&local, &seed, sample.cluster.is_some(), console);
    Ok(())
}

/// What `up` knows about the add-ons when it ends.
#[derive(Clone, Copy)]
enum Addons {
    Running,
    /// An image or a chart could not be had.
    Incomplete,
    NotAwaited,
}

/// Says what is ready, in the line above the next steps.
fn summary(sample: Option<&Key>, addons: Addons) -> String {
    let subject = match sample {
        Some(cluster) => format!("the cluster {} is ready", cluster.name),
        None => "the instance is running".to_owned(),
    };
    let detail = match addons {
        Addons::Running => ", with its add-ons",
        Addons::Incomplete => ", but some add-ons are missing: see the warnings above",
        Addons::NotAwaited => "",
    };
    format!("{subject}{detail}. To use it, run:")
}

/// Returns the user's kubeconfig if it is to get the instance's contexts now. Asks if the instance is new.
fn kubeconfig_for_contexts(
    instance: &Instance,
    args: &UpArgs,
    named: Option<&Path>,
    console: &Console,
) -> Result<Option<PathBuf>, Error> {
    let search = SearchPath::new(named);
    let Some(file) = search.users_file().filter(|_| !args.no_contexts) else { return Ok(None) };
    let question =
        format!("Add the contexts of the clusters to {}? `down` removes them again.", file.display());
    let is_wanted = args.contexts
        || named.is_some()
        || (instance.settings()?.is_none() && console.confirm(&question, true)? == Some(true));
    Ok(is_wanted.then(|| file.to_owned()))
}

fn start_instance(
    instance: &Instance,
    args: &UpArgs,
    inputs: &Inputs,
    services: &Services,
    plugin: PathBuf,
    provider: &Provider,
    console: &Console,
) -> Result<LocalCluster, Error> {
    let files = provider.files();
    let hosts_file = match args.hosts_file.as_deref() {
        Some("") => None,
        Some(file) => Some(std::path::absolute(file).map_err(Error::file("find", file))?),
        None => (!dns::uses_resolved()).then(|| "/etc/hosts".into()),
    };
    let options = UpOptions {
        mode: args.host.libvirt,
        bin_dir: inputs.bin_dir.clone(),
        supervisor: plugin,
        crds: Some(files.join("crds/generated")),
        rbac: Some(files.join("config/rbac")),
        releases: inputs.releases.clone(),
        machines: args.host.machines,
        kvm_record: inputs.releases.first().and_then(|release| Some(release.parent()?.join("kvm.json"))),
        simulator: inputs.simulator.clone(),
        operator: inputs.operator.clone(),
        operator_log_filter: env::var("RUST_LOG").ok(),
        registry: inputs.registry.clone(),
        hosts_file,
        start_at_boot: true,
        gitops: services.gitops(provider, console)?,
        monitoring: services.monitoring(provider, console),
    };
    console.activity("instance", "starting");
    let local = instance.up(&options, &mut Brief(console.clone()))?;
    bundled::extract(&instance.share_dir())?;
    let record = inputs::pack_record(instance);
    match (inputs.is_packed, fs::read_to_string(&record)) {
        (true, Ok(version)) if version == inputs.version => Ok(()),
        (true, _) => fs::write(&record, &inputs.version),
        (false, Ok(_)) => fs::remove_file(&record),
        (false, Err(_)) => Ok(()),
    }
    .map_err(Error::file("change", record))?;
    Ok(local)
}

/// Gives a line only to the steps that tell the user something new.
struct Brief(Console);

impl ProgressReporter for Brief {
    fn update(&mut self, step: &str, message: &str) {
        self.0.update(step, message);
    }

    fn finish(&mut self, step: &str, outcome: &Outcome) {
        match outcome {
            // They have the addresses of web pages.
            Outcome::Changed(text) | Outcome::Unchanged(text) if ["gitops", "monitoring"].contains(&step) => {
                self.0.print_step(step, text);
            }
            Outcome::Changed(text) if ["instance", "seed", "host", "operator", "boot"].contains(&step) => {
                self.0.print_step(step, text);
            }
            Outcome::Changed(text) | Outcome::Unchanged(text) => self.0.activity(step, text),
        }
    }
}

/// Prints the commands that the user needs next.
fn print_next_steps(local: &LocalCluster, seed: &SeedCluster, has_sample: bool, console: &Console) {
    let instance = &local.instance;
    console.print("");
    // kubectl finds its plugins in the same way.
    if find_on_path("kubectl").is_none() || find_on_path("kubectl-seedbed").is_none() {
        console.print(&format!("export PATH={}:$PATH", instance.bin_dir().display()));
    }
    let is_reachable = seed.search_path().users_files().any(|file| has_contexts(file, &seed.address));
    let mut seed = contexts::name_for_user(instance, SEED_CONTEXT);
    if !is_reachable {
        console.print(&format!("export KUBECONFIG={}", instance.kubeconfig().display()));
        SEED_CONTEXT.clone_into(&mut seed);
    }
    if ["HTTPS_PROXY", "https_proxy"].iter().any(|name| env::var_os(name).is_some_and(|url| !url.is_empty()))
    {
        console.print(&format!("export NO_PROXY={}", local.settings.no_proxy()));
    }
    let object =
        if has_sample { "get nodes".to_owned() } else { format!("--context {seed} get devclusters") };
    console.print(&format!("kubectl {object}\n"));
}

#[cfg(test)]
mod tests {
    use seedbed_crds::DevCluster;

    use super::*;

    #[test]
    fn last_line_claims_only_what_is_ready() {
        let demo = Key::new::<DevCluster>("default", "demo");
        assert_eq!(
            summary(Some(&demo), Addons::Running),
            "the cluster demo is ready, with its add-ons. To use it, run:"
        );
        assert!(summary(Some(&demo), Addons::Incomplete).contains("some add-ons are missing"));
        assert_eq!(summary(None, Addons::NotAwaited), "the instance is running. To use it, run:");
    }
}
