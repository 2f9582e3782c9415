//! What the commands with `--keep-memory` tell the user.

use k8s_openapi::{api::events::v1::Event, jiff::Timestamp};
use kube::{Api, ResourceExt, api::ListParams};
use seedbed_crds::{DevCluster, HypervisorHost, MachineType};
use seedbed_planner::names::MEMORY_NOT_KEPT_EVENT;

use crate::{console::Console, error::Error, seed_cluster::SeedCluster};

/// Fails if the host with this name has container machines. Without a name, it fails if all hosts have them.
pub(super) async fn check(seed: &SeedCluster, host: Option<&str>) -> Result<(), Error> {
    let results = machine_types(seed, host).await.into_iter().map(MachineType::check_keep_memory);
    let result = results.reduce(Result::or).unwrap_or(Ok(()));
    result.map_err(|why| Error::message(format!("cannot use --keep-memory: {why}")))
}

/// Prints the hint if the cluster could have kept its memory.
pub(super) async fn suggest(seed: &SeedCluster, cluster: &DevCluster, hint: &str, console: &Console) {
    let types = machine_types(seed, cluster.host()).await;
    let has_virtual_machines =
        types.iter().any(|found| *found != MachineType::Simulated && !found.is_container());
    if has_virtual_machines && cluster.spec.control_plane.machine.mounts.is_empty() {
        console.print_step("hint", hint);
    }
}

/// Returns nothing to a user who may not read hosts, so that the operator decides.
async fn machine_types(seed: &SeedCluster, name: Option<&str>) -> Vec<MachineType> {
    let hosts = Api::<HypervisorHost>::all(seed.client.clone()).list(&ListParams::default()).await;
    let hosts = hosts.into_iter().flatten().filter(|host| name.is_none_or(|name| host.name_any() == name));
    hosts.map(|host| host.spec.machine_type()).collect()
}

/// Prints why the operator has done without memory for this object since that time.
pub(super) async fn print_fallbacks(
    seed: &SeedCluster,
    object: &impl ResourceExt,
    since: Timestamp,
    console: &Console,
) {
    let selector =
        format!("regarding.uid={},reason={MEMORY_NOT_KEPT_EVENT}", object.uid().unwrap_or_default());
    // The command has succeeded, also for a user who may not read events.
    let Ok(events) = seed.api::<Event>().list(&ListParams::default().fields(&selector)).await else { return };
    for event in events {
        if event.event_time.is_some_and(|time| time.0 >= since) {
            console.print_step("warning", &event.note.unwrap_or_default());
        }
    }
}
