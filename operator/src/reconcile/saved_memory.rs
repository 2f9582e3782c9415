//! What hibernation, snapshots and restores do alike about the memory of virtual machines.
//!
//! Memory is only a shortcut. Whatever goes wrong with it, the operation continues with the disks, and an event says why.

use kube::{Resource, ResourceExt};
use seedbed_crds::{DesiredPowerState, DevCluster, DevMachine};
use seedbed_hypervisor::{Hypervisor, HypervisorError, OwnedDomain};
use seedbed_planner::names;

use crate::hosts::guest::{cluster_owner, machine_owner};
use crate::kube_ext::events::EventType;
use crate::kube_ext::metadata;
use crate::reconcile::ControllerContext;
use crate::resources::machine;

/// Returns why the memory of these machines cannot be saved.
pub fn obstacle(machines: &[DevMachine]) -> Option<String> {
    for found in machines {
        let problem = if !machine::is_node(found) {
            "is joining or leaving the cluster"
        } else if !found.spec.machine.mounts.is_empty() {
            "mounts a directory of the host, whose open files cannot be saved"
        } else if found.spec.power_state == DesiredPowerState::Suspended {
            "is suspended"
        } else {
            continue;
        };
        return Some(format!("{} {problem}", found.name_any()));
    }
    None
}

pub fn domain_of(machine: &DevMachine, cluster: &DevCluster) -> OwnedDomain {
    OwnedDomain {
        name: names::domain(&metadata::namespace(machine), &machine.name_any()),
        owner: machine_owner(machine, cluster_owner(cluster)),
    }
}

/// Returns why the host has refused a call; none if the call has succeeded. Fails if the call has to be repeated.
pub fn refusal(result: Result<(), HypervisorError>) -> Result<Option<String>, HypervisorError> {
    match result {
        Ok(()) => Ok(None),
        Err(error) if error.outcome_unknown() || matches!(error, HypervisorError::Busy { .. }) => Err(error),
        Err(HypervisorError::OperationFailed { message, .. }) => Ok(Some(message)),
        Err(error) => Ok(Some(error.to_string())),
    }
}

/// Loads the memory of a machine, which stays paused. If the host refuses, the machine stays off, and `subject` gets an event.
pub async fn load(
    domain: &OwnedDomain,
    hypervisor: &dyn Hypervisor,
    subject: &(impl Resource<DynamicType = ()> + Sync),
    ctx: &ControllerContext,
) -> Result<(), HypervisorError> {
    if let Some(why) = refusal(hypervisor.load_memory(&domain.name, &domain.owner).await)? {
        let machine = domain.owner.machine.as_deref().unwrap_or_default();
        report(
            subject,
            format!("{machine} boots from its disks, because its memory cannot be loaded: {why}"),
            ctx,
        )
        .await;
    }
    Ok(())
}

/// Publishes that an operation does without some of the memory that the user has asked it to keep.
pub async fn report(
    subject: &(impl Resource<DynamicType = ()> + Sync),
    note: String,
    ctx: &ControllerContext,
) {
    ctx.events.publish(subject, EventType::Warning, names::MEMORY_NOT_KEPT_EVENT, "KeepMemory", note).await;
}
