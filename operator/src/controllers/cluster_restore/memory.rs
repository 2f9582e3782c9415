//! Lets the machines of a restore continue with the memory in its snapshot.

use std::collections::BTreeMap;

use kube::ResourceExt;
use seedbed_crds::{ClusterRestore, DevCluster, DevMachine, SourceMemory};
use seedbed_hypervisor::HypervisorError;
use seedbed_planner::snapshot::Contents;
use seedbed_planner::snapshot::memory::Target;
use seedbed_planner::snapshot::restore::{Memory, NewMachine};

use super::scope::Scope;
use crate::cache::live;
use crate::capabilities;
use crate::error::ReconcileError;
use crate::kube_ext::metadata;
use crate::reconcile::{ControllerContext, saved_memory};
use crate::resources::{machine, restore};

/// Returns the revision that etcd had when the old machines were powered off; none unless all control planes have recorded it.
pub async fn last_revision(
    restore: &ClusterRestore,
    cluster: &DevCluster,
    ctx: &ControllerContext,
) -> Result<Option<i64>, ReconcileError> {
    let machines = live::machines(&ctx.client, cluster).await?;
    let revisions: Option<Vec<i64>> = machine::control_planes(&machines)
        .into_iter()
        .map(|found| restore::last_revision(restore, found))
        .collect();
    Ok(revisions.unwrap_or_default().into_iter().max())
}

/// Returns `spec.source.memory` of the new machines, by the UIDs in the snapshot. It is empty if they boot.
pub async fn for_machines(
    restore: &ClusterRestore,
    cluster: &DevCluster,
    contents: &Contents,
    scope: &Scope,
    ctx: &ControllerContext,
) -> Result<BTreeMap<String, SourceMemory>, ReconcileError> {
    let Some(saved) = &contents.memory else { return Ok(BTreeMap::new()) };
    let for_all = |etcd_revision| {
        let domains = saved.domains.iter();
        domains
            .map(|(uid, uuid)| (uid.clone(), SourceMemory { domain_uuid: uuid.to_string(), etcd_revision }))
            .collect()
    };
    // All control planes have to treat etcd in the same way, whatever has changed since the first machine was created.
    if let Some(first) = scope.new.first() {
        return Ok(machine::source_memory(first)
            .map(|memory| for_all(memory.etcd_revision))
            .unwrap_or_default());
    }
    let target = Target {
        uid: &metadata::uid(cluster),
        node_cidr: ctx.cluster_state.allocations(cluster).await?.map(|stored| stored.allocations.node_cidr),
        mounts: &scope.mounts(cluster, contents),
    };
    if let Some(why) = saved.mismatch(contents, &target) {
        saved_memory::report(restore, format!("the machines boot from their disks, because {why}"), ctx)
            .await;
        return Ok(BTreeMap::new());
    }
    let is_emulated =
        ctx.caches.host_of(cluster).is_some_and(|host| capabilities::of(&host.spec).emulates_processors);
    let revision = saved.revision_to_reach(scope.last_etcd_revision, is_emulated);
    if let Err(why) = revision {
        saved_memory::report(
            restore,
            format!("the pods of the control plane restart, and all others continue, because {why}"),
            ctx,
        )
        .await;
    }
    Ok(for_all(revision.ok()))
}

/// `progress` has an entry for each of the new machines.
pub async fn observe(
    cluster: &DevCluster,
    new: &[DevMachine],
    progress: &[NewMachine],
    ctx: &ControllerContext,
) -> Result<Memory, HypervisorError> {
    let Some(host) = ctx.caches.host_of(cluster) else { return Ok(Memory::Loaded) };
    let mut memory = Memory::Loaded;
    for (found, progress) in new.iter().zip(progress) {
        if machine::source_memory(found).is_none() || found.metadata.deletion_timestamp.is_some() {
            continue;
        }
        let domain = saved_memory::domain_of(found, cluster);
        match (ctx.hosts.hypervisor(&host).domain(&domain.name).await?, progress) {
            (Some(info), _)
                if info.has_saved_memory
                    && info.owner.as_ref().is_some_and(|owner| owner.same_machine(&domain.owner)) =>
            {
                return Ok(Memory::Pending(found.name_any()));
            }
            // A machine that is stuck keeps no other waiting, and boots later.
            (None, NewMachine::Starting(message)) => memory = Memory::AwaitsMachine(message.clone()),
            _ => {}
        }
    }
    Ok(memory)
}

pub async fn load(
    name: &str,
    restore: &ClusterRestore,
    cluster: &DevCluster,
    scope: &Scope,
    ctx: &ControllerContext,
) -> Result<(), ReconcileError> {
    let changed = || ReconcileError::Conflict { object: metadata::describe(restore) };
    let host = ctx.caches.host_of(cluster).ok_or_else(changed)?;
    let machine = scope.new.iter().find(|found| found.name_any() == name).ok_or_else(changed)?;
    let domain = saved_memory::domain_of(machine, cluster);
    Ok(saved_memory::load(&domain, ctx.hosts.hypervisor(&host).as_ref(), restore, ctx).await?)
}
