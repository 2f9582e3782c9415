//! Adds the memory of the machines to a snapshot that asks for it.

use std::time::Duration;

use kube::ResourceExt;
use seedbed_crds::{ClusterSnapshot, DevMachine, PowerState};
use seedbed_guest_agent::GuestCommand;
use seedbed_guest_jobs::resume;
use seedbed_hypervisor::DiskCopies;
use seedbed_planner::hibernation;
use seedbed_planner::snapshot::memory::SavedMemory;

use super::plan::Plan;
use crate::error::ReconcileError;
use crate::hosts::guest::guest_of;
use crate::hosts::volumes::ClusterVolumes;
use crate::kube_ext::metadata;
use crate::reconcile::snapshots::{memory_volumes, volume_sizes};
use crate::reconcile::{ControllerContext, saved_memory};
use crate::resources::cluster::hibernation_stage;
use crate::resources::machine;

/// Copies the disks together with the memory. Returns false if the disks have to be copied without it.
pub async fn copy(
    snapshot: &ClusterSnapshot,
    plan: &Plan,
    machines: &[DevMachine],
    ctx: &ControllerContext,
) -> Result<bool, ReconcileError> {
    let mut problem = obstacle(plan, machines);
    if problem.is_none() {
        let _pause = ctx.paused_guests.lock(&metadata::uid(&plan.cluster)).await;
        let copies =
            plan.copies.iter().map(|copy| DiskCopies { keeps_memory: true, ..copy.clone() }).collect();
        let volumes = ClusterVolumes::new(&plan.cluster, plan.hypervisor.clone());
        problem = saved_memory::refusal(volumes.copy_with(copies, machines, &metadata::uid(snapshot)).await)?;
    }
    let Some(why) = problem else { return Ok(true) };
    saved_memory::report(
        snapshot,
        format!("the snapshot has only the disks, because the memory cannot be saved: {why}"),
        ctx,
    )
    .await;
    Ok(false)
}

fn obstacle(plan: &Plan, machines: &[DevMachine]) -> Option<String> {
    if hibernation::is_resting(hibernation_stage(&plan.cluster)) {
        return Some("the cluster is hibernated".to_owned());
    }
    let is_off = |found: &&DevMachine| {
        found.status.as_ref().is_some_and(|status| status.power_state == Some(PowerState::Off))
    };
    if let Some(found) = machines.iter().find(is_off) {
        return Some(format!("{} is off", found.name_any()));
    }
    saved_memory::obstacle(machines)
}

/// Returns what the snapshot's Secret says about the memory; none unless the host has that of all machines.
pub async fn describe(
    snapshot: &ClusterSnapshot,
    plan: &Plan,
    ctx: &ControllerContext,
) -> Result<Option<SavedMemory>, ReconcileError> {
    if !snapshot.spec.keep_memory {
        return Ok(None);
    }
    let volumes = memory_volumes(&plan.contents, &metadata::uid(snapshot));
    if volume_sizes(&volumes, plan.hypervisor.as_ref()).await?.values().any(Option::is_none) {
        return Ok(None);
    }
    let machines = ctx.caches.machines_of_cluster(&plan.cluster);
    let stored = ctx.cluster_state.allocations(&plan.cluster).await?;
    let etcd_revision = match ctx.child_clients.etcd_of(&plan.cluster, stored.as_ref()).await? {
        Some(etcd) if can_raise_revision(plan, &machines, ctx).await => etcd.revision().await,
        _ => None,
    };
    Ok(Some(SavedMemory {
        cluster_uid: metadata::uid(&plan.cluster),
        domains: machines.iter().map(|found| (metadata::uid(found), machine::domain_uuid(found))).collect(),
        etcd_revision,
    }))
}

/// Returns true if all control planes are known to have the programs with which a restore raises the revision of a running etcd.
async fn can_raise_revision(plan: &Plan, machines: &[DevMachine], ctx: &ControllerContext) -> bool {
    let command = GuestCommand {
        description: "look for the programs that a restore needs".to_owned(),
        path: "/bin/bash".to_owned(),
        arguments: ["-c", resume::MISSING_PROGRAMS, resume::MISSING_PROGRAMS_NAME]
            .map(str::to_owned)
            .to_vec(),
        input: Vec::new(),
        timeout: Duration::from_secs(30),
    };
    for found in machine::control_planes(machines) {
        let (_, _, guest) = guest_of(found, &plan.cluster, plan.hypervisor.clone(), &ctx.clock);
        if !guest.exec(&command).await.is_ok_and(|output| output.stdout.is_empty()) {
            return false;
        }
    }
    true
}
