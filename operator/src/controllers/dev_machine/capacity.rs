//! Checks whether a machine fits on its host, and decides which machines get memory and disk space first.

use seedbed_crds::{DevMachine, MachineRole};
use seedbed_planner::Observed;
use seedbed_planner::capacity::{self, Claim};

use super::scope::MachineScope;
use crate::hosts::capacity::{claim, disk_claim, held, host_capacity};
use crate::kube_ext::metadata;
use crate::reconcile::reservations::Reservations;
use crate::reconcile::{ControllerContext, volume_capacity};
use crate::resources::{machine, restore};

/// Checks whether the host has the capacity for the machine, besides those that are allocated and those that come first.
pub async fn check(scope: &MachineScope, ctx: &ControllerContext) -> Observed<Result<(), String>> {
    // The restore has checked that, and has reserved the room.
    let active = ctx.caches.active_restore(&scope.cluster);
    if !machine::is_allocated(&scope.machine)
        && active.is_some_and(|found| restore::has_created(&found, &scope.machine))
    {
        return Observed::Known(Ok(()));
    }
    let host_info = match scope.hypervisor.host().await {
        Ok(host_info) => host_info,
        Err(error) => return Observed::unknown(error.to_string()),
    };
    let (allocated, mut waiting): (Vec<_>, Vec<_>) = ctx
        .caches
        .machines_on_host(&scope.machine.spec.host_ref.name)
        .filter(|m| m.metadata.uid != scope.machine.metadata.uid)
        .partition(machine::is_allocated);
    waiting.retain(|other| comes_first(other, &scope.machine));
    waiting.sort_by_key(|m| (m.spec.role == MachineRole::Worker, creation_order(m)));
    let reservations = Reservations::on_host(&scope.machine.spec.host_ref.name, None, &ctx.caches);
    let mut taken = claims(&allocated, ctx);
    taken.extend(reservations.claims());
    taken.push(disk_claim(volume_capacity::stored_bytes(&scope.machine.spec.host_ref.name, ctx)));
    Observed::Known(capacity::check_fit(
        &metadata::name(&scope.host),
        &host_capacity(&host_info, &scope.host.spec),
        &taken,
        &claims(&waiting, ctx),
        claim(&scope.machine, &machine::desired_size(&scope.machine)),
    ))
}

fn claims<'a>(machines: &'a [DevMachine], ctx: &ControllerContext) -> Vec<Claim<'a>> {
    machines.iter().map(|m| held(claim(m, &machine::current_size(m)), ctx.caches.holds_memory(m))).collect()
}

/// Returns true if `own` has to leave room for `other`. Control planes come before workers, which are useless without them.
fn comes_first(other: &DevMachine, own: &DevMachine) -> bool {
    if other.metadata.deletion_timestamp.is_some()
        || machine::is_paused(other)
        || machine::is_hibernated(other)
    {
        return false;
    }
    let is_older = creation_order(other) < creation_order(own);
    match (other.spec.role, own.spec.role) {
        (MachineRole::ControlPlane, MachineRole::Worker) => true,
        // The worker may have passed its check before the control plane existed.
        (MachineRole::Worker, MachineRole::ControlPlane) => is_older && !machine::lacks_capacity(other),
        _ => is_older,
    }
}

fn creation_order(machine: &DevMachine) -> impl Ord + use<> {
    (machine.metadata.creation_timestamp.clone(), metadata::namespace(machine), metadata::name(machine))
}
