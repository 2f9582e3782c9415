//! Questions about a `DevCluster`.

use jiff::Timestamp;
use kube::ResourceExt;
use seedbed_crds::conditions::{Reason, condition};
use seedbed_crds::{ClusterPowerState, ClusterSettings, DevCluster, HibernationStage, LocalReference};
use seedbed_planner::allocation::Allocations;
use seedbed_planner::names::WOKEN_ANNOTATION;
use seedbed_planner::pod_network;
use seedbed_planner::schedule::{self, Evaluation};

use crate::resources::conditions::HasConditions;

/// Returns true if the control plane was initialized once. The allocations store that too, because a status
/// can be lost.
pub fn is_initialized(cluster: &DevCluster, allocations: Option<&Allocations>) -> bool {
    cluster.status.as_ref().is_some_and(|status| status.initialized)
        || allocations.is_some_and(|allocations| allocations.initialized)
}

/// Returns the settings that the control plane runs with. The status has a copy, because allocations can be lost.
pub fn applied_settings<'a>(
    cluster: &'a DevCluster,
    allocations: Option<&'a Allocations>,
) -> Option<&'a ClusterSettings> {
    allocations
        .and_then(|stored| stored.settings.as_deref())
        .or_else(|| cluster.status.as_ref()?.applied_settings.as_deref())
}

/// Returns the cluster with these settings in its spec. Machines get no edit that an upgrade can still roll back.
pub fn as_applied(mut cluster: DevCluster, allocations: Option<&Allocations>) -> DevCluster {
    if let Some(applied) = applied_settings(&cluster, allocations).cloned() {
        seedbed_planner::settings::overwrite(&mut cluster.spec, &applied);
    }
    cluster
}

/// Returns the host of a cluster that has one. The API server refuses a machine with the empty name that others get.
pub fn host_ref(cluster: &DevCluster) -> LocalReference {
    LocalReference { name: cluster.host().unwrap_or_default().to_owned() }
}

/// Says why there is no `HypervisorHost` for the cluster.
pub fn missing_host(cluster: &DevCluster) -> String {
    match cluster.host() {
        Some(name) => format!("HypervisorHost \"{name}\" not found: create it"),
        None => "the DevCluster has no host yet".to_owned(),
    }
}

/// Returns true if the cluster has add-ons or had any, or if Helm installs its pod network.
pub fn has_addons(cluster: &DevCluster) -> bool {
    // The condition remembers add-ons that the spec no longer has.
    let had_addons = cluster.condition(condition::ADDONS_READY).is_some();
    !cluster.spec.addons.is_empty() || had_addons || pod_network::release(cluster.spec.cni.type_).is_some()
}

/// Returns the stage of hibernation; none if the cluster runs. A cluster that has lost its status is not woken by that.
pub fn hibernation_stage(cluster: &DevCluster) -> Option<HibernationStage> {
    match cluster.status.as_ref().filter(|status| status.observed_generation.is_some()) {
        Some(status) => status.hibernation.as_ref().map(|hibernation| hibernation.stage),
        None => (cluster.spec.power_state == Some(ClusterPowerState::Hibernated))
            .then_some(HibernationStage::StoppingWorkers),
    }
}

/// Returns the disk space that the memory of a hibernated cluster counts for; 0 if it has not kept its memory.
pub fn saved_memory_bytes(cluster: &DevCluster) -> u64 {
    let hibernation = cluster.status.as_ref().and_then(|status| status.hibernation.as_ref());
    hibernation.and_then(|found| found.saved_memory_bytes).map_or(0, i64::unsigned_abs)
}

/// Returns true if the cluster's machines hold no memory.
pub fn is_hibernated(cluster: &DevCluster) -> bool {
    hibernation_stage(cluster) == Some(HibernationStage::Hibernated)
}

/// Returns true if the cluster is hibernated, and about to get its memory back.
pub fn is_waking(cluster: &DevCluster) -> bool {
    let is_told_to = cluster.spec.power_state != Some(ClusterPowerState::Hibernated)
        && !cluster.spec.has_hibernation_schedule();
    let waits = cluster
        .condition(condition::READY)
        .is_some_and(|ready| ready.reason == Reason::InsufficientCapacity.as_str());
    is_hibernated(cluster) && (is_told_to || waits)
}

/// Evaluates the cluster's schedules. The error names the field that is invalid.
pub fn evaluate_schedules(cluster: &DevCluster, now: Timestamp) -> Result<Evaluation, String> {
    let Some(hibernation) = &cluster.spec.hibernation else { return Ok(Evaluation::default()) };
    let parse = |text: &String| {
        text.parse().map_err(|_| {
            format!(
                "annotation {WOKEN_ANNOTATION}: invalid value {text:?}: must be a time such as 2026-01-31T22:00:00Z"
            )
        })
    };
    let woken: Option<Timestamp> = cluster.annotations().get(WOKEN_ANNOTATION).map(parse).transpose()?;
    let created = cluster.creation_timestamp().map(|created| created.0);
    schedule::evaluate(&hibernation.schedules, woken.max(created).unwrap_or_default(), now)
}
