//! The conditions about a cluster's spec, host, release and network.

use seedbed_crds::DevCluster;
use seedbed_crds::conditions::{Reason, condition};
use seedbed_planner::Observed;
use seedbed_planner::cluster::{ClusterObservation, Decision};
use seedbed_planner::conditions::{ConditionUpdate, Status};

use crate::capabilities;
use crate::controllers::dev_cluster::scope::ClusterScope;
use crate::resources::conditions::HasConditions;

pub fn spec(observed: &ClusterObservation) -> ConditionUpdate {
    match &observed.spec {
        Ok(warnings) => {
            let reason = if warnings.is_empty() { Reason::AsExpected } else { Reason::UnsupportedSetting };
            ConditionUpdate::new(condition::SPEC_VALID, true, reason, warnings.join("; "))
        }
        Err(problem) => {
            ConditionUpdate::new(condition::SPEC_VALID, false, problem.reason, problem.message.clone())
        }
    }
}

pub fn host(scope: &ClusterScope, observed: &ClusterObservation) -> ConditionUpdate {
    let type_ = condition::HOST_REACHABLE;
    match (&scope.host, &observed.host) {
        (None, _) => ConditionUpdate::new(
            type_,
            false,
            Reason::HostNotFound,
            "the cluster's HypervisorHost does not exist",
        ),
        (_, Observed::Known(())) => {
            ConditionUpdate::new(type_, true, Reason::HostReachable, "the host responds")
        }
        (_, Observed::Unknown(why)) => {
            ConditionUpdate::new(type_, Status::Unknown, Reason::HostUnreachable, why.to_string())
        }
    }
}

/// Returns the condition that the choice of the host left. Nothing else remembers the reasons.
pub fn host_selected(cluster: &DevCluster) -> Option<ConditionUpdate> {
    let old = cluster.condition(condition::HOST_SELECTED).filter(|old| old.status == "True")?;
    Some(ConditionUpdate::new(condition::HOST_SELECTED, true, Reason::HostSelected, old.message.clone()))
}

/// Returns the state of the release as the machines report it, because they wait for its files.
pub fn release(scope: &ClusterScope) -> ConditionUpdate {
    let type_ = condition::RELEASE_AVAILABLE;
    let waiting = scope
        .machines
        .iter()
        .flat_map(|m| m.status.iter().flat_map(|s| &s.conditions))
        .find(|c| c.type_ == condition::READY && c.reason == Reason::ReleaseTransferring.as_str());
    match waiting {
        Some(c) => ConditionUpdate::new(type_, false, Reason::ReleaseTransferring, c.message.clone()),
        None => ConditionUpdate::new(type_, true, Reason::ReleasePresent, ""),
    }
}

pub fn network(observed: &ClusterObservation, decision: &Decision) -> ConditionUpdate {
    use seedbed_planner::cluster::NetworkState;
    let type_ = condition::NETWORK_READY;
    match (&observed.network.state, decision) {
        (Observed::Known(NetworkState::Active | NetworkState::Outdated), _) => {
            ConditionUpdate::new(type_, true, Reason::NetworkActive, "the network is up")
        }
        (_, Decision::Wait(wait)) if wait.stalled => {
            ConditionUpdate::new(type_, false, wait.reason, wait.message.clone())
        }
        (Observed::Unknown(why), _) => {
            ConditionUpdate::new(type_, Status::Unknown, Reason::HostUnreachable, why.to_string())
        }
        (_, _) => ConditionUpdate::new(type_, false, Reason::Provisioning, "the network is not active yet"),
    }
}

/// Warns users of container machines about the differences from production.
pub fn kernel_isolation(scope: &ClusterScope) -> ConditionUpdate {
    let type_ = condition::KERNEL_ISOLATED;
    match &scope.host {
        None => ConditionUpdate::new(
            type_,
            Status::Unknown,
            Reason::HostNotFound,
            "the type of the machines is unknown",
        ),
        Some((host, _)) if capabilities::of(&host.spec).shares_kernel => ConditionUpdate::new(
            type_,
            false,
            Reason::SharedKernel,
            "container machines share the host's kernel, its modules and most of its parameters, and are not a security boundary",
        ),
        Some(_) => {
            ConditionUpdate::new(type_, true, Reason::VirtualMachines, "every machine has its own kernel")
        }
    }
}
