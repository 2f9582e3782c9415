//! Starts the instance when a command needs it, because a script for kind has no step that does.

use seedbed_crds::BuiltInAddon;
use seedbed_instance::Instance;

use crate::{
    console::Console, error::Error, kind_name::NAMESPACE, releases::Wanted, seed_cluster::SeedCluster,
    subcommand,
};

/// Returns the seed cluster, or none if the instance does not exist. Only a running one knows its clusters.
pub(super) fn existing(instance: &Instance, console: &Console) -> Result<Option<SeedCluster>, Error> {
    // The first `up` writes this file before any cluster can exist.
    if !instance.kubeconfig().try_exists().map_err(Error::file("read", instance.kubeconfig()))? {
        return Ok(None);
    }
    connect(instance, console).map(Some)
}

/// Returns a seed cluster that can create clusters.
pub(super) fn complete(
    instance: &Instance,
    wanted: Option<Wanted>,
    console: &Console,
) -> Result<SeedCluster, Error> {
    // The add-ons come last in `up`, so this also finishes one that was interrupted.
    if !instance.has_archive(&format!("{}.tar", BuiltInAddon::LocalPathProvisioner.name())) {
        // Otherwise, `up` would first build a version that the cluster does not use.
        let release = wanted.and_then(Wanted::exact).map(|version| format!("--release={version}"));
        let mut arguments = vec!["up", "--no-sample", "--no-contexts"];
        if instance.settings()?.is_none() {
            arguments.extend(release.as_deref());
        }
        subcommand::run(instance, &arguments, "starting Seedbed", console)?;
    }
    connect(instance, console)
}

fn connect(instance: &Instance, console: &Console) -> Result<SeedCluster, Error> {
    if instance.processes()?.iter().all(|(name, _)| name != "kube-apiserver") {
        subcommand::run(instance, &["start"], "starting Seedbed", console)?;
    }
    Ok(SeedCluster::of_instance(instance)?.in_namespace(NAMESPACE))
}
