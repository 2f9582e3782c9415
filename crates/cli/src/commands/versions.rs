//! The command `release add`, and the versions that commands for clusters can use.

use kube::{Api, api::ListParams};
use seedbed_crds::KubernetesRelease;
use seedbed_instance::Instance;
use seedbed_planner::upgrade::Version;

use super::doctor;
use crate::{
    args::HostArgs,
    bundled,
    console::Console,
    error::Error,
    provider::{self, Provider},
    releases::{Wanted, choose, warn_if_untested},
    seed_cluster::SeedCluster,
    subcommand,
};

/// Gets a release and adds it to the instance. Needs root.
pub(super) fn add(instance: &Instance, wanted: Wanted, console: &Console) -> Result<(), Error> {
    instance.existing_settings()?;
    warn_if_untested(wanted, console);
    let needs = doctor::before_up(instance, &HostArgs { libvirt: None, machines: None }, console)?;
    console.go_live();
    provider::install(needs, console)?;
    let release = Provider::new(console)?.get(|session| {
        let version = match wanted.exact() {
            Some(version) => version.to_string(),
            None => seedbed_downloads::latest_patch(session, &wanted.to_string())?,
        };
        seedbed_downloads::release(session, &version, &[])
    })?;
    console.print_outcome("release", &instance.add_release(&release, &mut console.clone())?);
    Ok(())
}

pub(super) async fn available(seed: &SeedCluster) -> Result<Vec<Version>, Error> {
    Ok(releases(seed).await?.iter().filter_map(|release| Version::parse(&release.spec.version)).collect())
}

pub(super) async fn releases(seed: &SeedCluster) -> Result<Vec<KubernetesRelease>, Error> {
    let releases = Api::<KubernetesRelease>::all(seed.client.clone()).list(&ListParams::default()).await;
    Ok(releases.map_err(seed.failed("list the releases"))?.items)
}

/// Returns the version of a release that the seed has. An instance first gets one that it lacks.
pub(super) async fn provide(
    seed: &SeedCluster,
    wanted: Option<Wanted>,
    console: &Console,
) -> Result<Version, Error> {
    let mut all = match (available(seed).await, wanted.and_then(Wanted::exact)) {
        // A user who may not list releases can still create clusters.
        (Err(_), Some(exact)) if seed.instance.is_none() => return Ok(exact),
        (all, _) => all?,
    };
    if let Some(instance) = seed.instance.as_ref().filter(|_| choose(wanted, &all).is_none()) {
        let version =
            wanted.map_or_else(|| bundled::default_version().to_owned(), |wanted| wanted.to_string());
        console
            .print_step("release", &format!("Kubernetes {version} is not installed yet; installing it now"));
        subcommand::run(
            instance,
            &["release", "add", &version],
            &format!("installing Kubernetes {version}"),
            console,
        )?;
        all = available(seed).await?;
    }
    choose(wanted, &all).ok_or_else(|| {
        let found = if all.is_empty() {
            "none".to_owned()
        } else {
            all.iter().map(Version::to_string).collect::<Vec<_>>().join(", ")
        };
        let version = wanted.map(|wanted| format!(" {wanted}")).unwrap_or_default();
        Error::message(format!("the seed cluster has no release for Kubernetes{version} (available: {found}): create one with `kubectl seedbed release build`"))
    })
}
