//! The checks and downloads before a new cluster, for all commands that describe one with flags or a config file.

use seedbed_crds::{BuiltInAddon, CniType, DomainType, HypervisorHost, MachineType};
use seedbed_instance::LOCAL_HOST;
use seedbed_planner::upgrade::Version;
use serde_json::Value;

use crate::{
    args::Target,
    blueprint::Blueprint,
    bundled,
    commands::{addon, versions},
    console::Console,
    error::Error,
    releases::{Wanted, choose, warn_if_untested},
    seed_cluster::SeedCluster,
};

/// Stands in for the version in objects that are checked before their release is downloaded.
pub(crate) const ANY_VERSION: Version = Version { major: 1, minor: 0, patch: 0 };

/// Lets the API server validate the objects, whether or not their names are free.
pub(crate) async fn check_objects(seed: &SeedCluster, objects: &[Value]) -> Result<(), Error> {
    for object in objects {
        match seed.create_as_applied(object, true).await {
            Err(Error::Exists { .. }) => {}
            result => result?,
        }
    }
    Ok(())
}

/// Fails unless the machines run on this computer, and may mount their directories.
pub(crate) async fn check_mounts(seed: &SeedCluster, blueprint: &Blueprint) -> Result<(), Error> {
    let mounts = blueprint.mounts();
    if mounts.is_empty() {
        return Ok(());
    }
    let refused = |message| Error::Unfinished { object: "nothing was created".to_owned(), message };
    if seed.instance.is_none()
        || blueprint.spec["hostRef"]["name"].as_str().is_some_and(|name| name != LOCAL_HOST)
    {
        return Err(refused("the nodes do not run on this computer, so they cannot mount its directories. To mount a directory from their host, set machine.mounts in the manifest".to_owned()));
    }
    let host: HypervisorHost =
        kube::Api::all(seed.client.clone()).get(LOCAL_HOST).await.map_err(seed.failed("read the host"))?;
    seedbed_planner::mounts::check(&mounts, &host).map_err(refused)?;
    if matches!(host.spec.machine_type(), MachineType::Libvirt(DomainType::Kvm | DomainType::Qemu)) {
        seedbed_host_packages::require_virtiofsd().map_err(|error| refused(error.to_string()))?;
    }
    Ok(())
}

/// Returns the objects. If a seed cluster answers, it has checked them.
pub(crate) async fn dry_run(
    target: &Target,
    wanted: Option<Wanted>,
    objects_of: &dyn Fn(Version) -> Vec<Value>,
    console: &Console,
) -> Result<Vec<Value>, Error> {
    let connected = async {
        let seed = SeedCluster::select(target).await?;
        Ok::<_, Error>((versions::available(&seed).await?, seed))
    };
    let connected = connected.await.inspect_err(|error| {
        console.print_error(&format!("warning: the objects were not validated: {error}"));
    });
    let (available, seed) = connected.map_or((Vec::new(), None), |(available, seed)| (available, Some(seed)));
    let bundled = Vec::from_iter(Version::parse(bundled::default_version()));
    let version = choose(wanted, &available).or_else(|| wanted?.exact()).or_else(|| choose(wanted, &bundled));
    let version = version.ok_or_else(|| {
        Error::message("the seed cluster does not have this minor version, and a dry run does not download it: specify a full version with --version, such as 1.35.4")
    })?;
    warn_if_untested(version, console);
    let objects = objects_of(version);
    if let Some(seed) = &seed {
        check_objects(seed, &objects).await?;
    }
    Ok(objects)
}

pub(crate) fn names(objects: &[Value]) -> String {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    objects
        .iter()
        .map(|object| format!("{} {}", text(&object["kind"]), text(&object["metadata"]["name"])))
        .collect::<Vec<_>>()
        .join(", ")
}

/// Loads the images that `up` has not loaded. Nodes can also pull them, so a failure does not end the command.
pub(crate) async fn load_images(
    seed: &SeedCluster,
    blueprint: &Blueprint,
    console: &Console,
) -> Result<(), Error> {
    let Some(instance) = &seed.instance else { return Ok(()) };
    let networks = [(CniType::Cilium, BuiltInAddon::Cilium), (CniType::Flannel, BuiltInAddon::Flannel)];
    let network = networks.into_iter().filter_map(|(type_, addon)| blueprint.has_cni(type_).then_some(addon));
    // A packed release has these, and its computer may not reach any source.
    let is_loaded = |addon| {
        matches!(addon, BuiltInAddon::Csi | BuiltInAddon::SnapshotController | BuiltInAddon::NetworkPolicies)
            && instance.has_archive(&format!("{}.tar", addon.name()))
    };
    let names: Vec<String> = network
        .chain(blueprint.addons().filter_map(BuiltInAddon::named).filter(|addon| !addon.is_pod_network()))
        .filter(|addon| addon.has_images() && !BuiltInAddon::DEFAULTS.contains(addon) && !is_loaded(*addon))
        .map(|addon| addon.name().to_owned())
        .collect();
    if !names.is_empty()
        && instance.existing_settings()?.mode != seedbed_instance::LibvirtMode::None
        && let Err(error) = addon::load(instance, &names, console).await
    {
        console.print_step("warning", &error.to_string());
    }
    Ok(())
}
