//! Questions about a `DevCluster`.

use seedbed_crds::conditions::condition;
use seedbed_crds::{DevCluster, LocalReference};
use seedbed_planner::allocation::Allocations;
use seedbed_planner::pod_network;

use crate::resources::conditions::HasConditions;

/// Returns true if the control plane was initialized once. The allocations store that too, because a status
/// can be lost.
pub fn is_initialized(cluster: &DevCluster, allocations: Option<&Allocations>) -> bool {
    cluster.status.as_ref().is_some_and(|status| status.initialized)
        || allocations.is_some_and(|allocations| allocations.initialized)
}

/// Returns the host of a cluster that has one. The API server refuses a machine with the empty name that others get.
pub fn host_ref(cluster: &DevCluster) -> LocalReference {
    LocalReference { name: cluster.host().unwrap_or_default().to_owned() }
}

/// Says why there is no `HypervisorHost` for the cluster.
pub fn missing_host(cluster: &DevCluster) -> String {
    match cluster.host() {
        Some(name) => format!("no HypervisorHost named {name} exists: create it"),
        None => "the DevCluster has no host yet".to_owned(),
    }
}

/// Returns true if the cluster has add-ons or had any, or if Helm installs its pod network.
pub fn has_addons(cluster: &DevCluster) -> bool {
    // The condition remembers add-ons that the spec no longer has.
    let had_addons = cluster.condition(condition::ADDONS_READY).is_some();
    !cluster.spec.addons.is_empty() || had_addons || pod_network::release(cluster.spec.cni.type_).is_some()
}
