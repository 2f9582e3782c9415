//! Observes a snapshot.

use kube::ResourceExt;
use kube::api::ListParams;
use seedbed_crds::conditions::Reason;
use seedbed_crds::{ClusterRestore, ClusterSnapshot, DevCluster, DevMachine, NodePool};
use seedbed_hypervisor::{CopyMethod, HypervisorError};
use seedbed_planner::decision::{RequeueHint, Wait};
use seedbed_planner::snapshot::Contents;
use seedbed_planner::snapshot::space::RESERVE_BYTES;
use seedbed_planner::snapshot::take::{Disks, Lock, SnapshotDeletion, SnapshotObservation, State};
use seedbed_planner::{Observed, names};

use super::final_snapshot;
use super::plan::{self, Plan};
use super::scope::Scope;
use crate::cache::live;
use crate::cluster_state::lock::{self, LockState};
use crate::cluster_state::snapshot_secret;
use crate::error::ReconcileError;
use crate::hosts::volumes::ClusterVolumes;
use crate::kube_ext::metadata;
use crate::reconcile::snapshots::{memory_volumes, name_before, volume_sizes};
use crate::reconcile::{ControllerContext, finalizer};
use crate::resources::cluster::is_initialized;
use crate::resources::{machine, restore, snapshot};

pub async fn observe(
    snapshot: &ClusterSnapshot,
    expired: bool,
    scope: &mut Scope,
    ctx: &ControllerContext,
) -> Result<SnapshotObservation, ReconcileError> {
    // The machines are read after the lock, which keeps them from changing.
    let lock = lock_state(snapshot, ctx).await?;
    let state = match (snapshot_secret::load(&ctx.client, snapshot).await?, &snapshot.spec.cluster_ref) {
        (Some((contents, _)), _) => stored(snapshot, contents, scope, ctx).await,
        (None, _) if snapshot::was_taken(snapshot) => State::SecretLost(snapshot_secret::name(snapshot)),
        (None, None) => {
            let message = "waiting for kubectl seedbed snapshot import; if that command is no longer running, delete the snapshot and import it again";
            State::Blocked(Wait { requeue: RequeueHint::Soon, ..Wait::new(Reason::TakingSnapshot, message) })
        }
        (None, Some(cluster)) => pending(snapshot, &cluster.name, scope, ctx).await?,
    };
    let host = scope.plan.as_ref().map(|plan| plan.contents.host.as_str());
    Ok(SnapshotObservation {
        has_finalizer: finalizer::is_set(snapshot),
        lock,
        state,
        host_recorded: snapshot::host(snapshot) == host,
        secret_has_owner: scope.stored.is_some() && snapshot_secret::has_owner(&ctx.client, snapshot).await?,
        annotated: snapshot::is_annotated(snapshot),
        expired,
    })
}

async fn pending(
    snapshot: &ClusterSnapshot,
    name: &str,
    scope: &mut Scope,
    ctx: &ControllerContext,
) -> Result<State, ReconcileError> {
    let cluster = if snapshot::is_final(snapshot) {
        let Some(cluster) = final_snapshot::waiting_cluster(snapshot, ctx).await? else {
            return Ok(State::Unwanted);
        };
        cluster
    } else {
        let found = ctx.caches.cluster(&metadata::namespace(snapshot), name);
        let Some(cluster) = found.filter(|found| found.metadata.deletion_timestamp.is_none()) else {
            let message = format!("DevCluster \"{name}\" not found in this namespace");
            return Ok(State::Blocked(Wait::stalled(Reason::ClusterNotFound, message)));
        };
        cluster
    };
    if snapshot.spec.keep_memory
        && let Some(host) = ctx.caches.host_of(&cluster)
        && let Err(why) = host.spec.machine_type().check_keep_memory()
    {
        let message = format!("spec.keepMemory: {why}: delete the snapshot, and create it without the field");
        return Ok(State::Blocked(Wait::stalled(Reason::InvalidSpec, message)));
    }
    Ok(match plan::load(snapshot, cluster, ctx).await? {
        Ok(plan) => State::Pending(disks(scope.plan.insert(plan), &metadata::uid(snapshot)).await.into()),
        Err(why) => State::Blocked(why),
    })
}

async fn lock_state(snapshot: &ClusterSnapshot, ctx: &ControllerContext) -> Result<Lock, ReconcileError> {
    Ok(match snapshot::operation(snapshot) {
        _ if snapshot.spec.cluster_ref.is_none() => Lock::Free,
        Some(uid) if lock::is_held_by(&ctx.client, snapshot, uid).await? => Lock::OfOperation,
        Some(_) => Lock::OperationEnded,
        None => match lock::state(&ctx.client, snapshot).await? {
            LockState::Free => Lock::Free,
            LockState::Ours(..) => Lock::Ours,
            LockState::HeldBy(other) => Lock::HeldBy(other),
        },
    })
}

async fn stored(
    snapshot: &ClusterSnapshot,
    contents: Contents,
    scope: &mut Scope,
    ctx: &ControllerContext,
) -> State {
    let contents = scope.stored.insert(contents);
    let Some(host) = ctx.caches.host(&contents.host) else {
        return State::Stored(Observed::unknown(format!("HypervisorHost {} does not exist", contents.host)));
    };
    let uid = metadata::uid(snapshot);
    let hypervisor = ctx.hosts.hypervisor(&host);
    let measure = async {
        let disks = volume_sizes(&contents.volumes(&uid), hypervisor.as_ref()).await?;
        // A snapshot that has lost its memory can still be restored.
        if contents.memory.is_some() {
            scope.memory_bytes = volume_sizes(&memory_volumes(contents, &uid), hypervisor.as_ref())
                .await?
                .values()
                .flatten()
                .sum();
        }
        scope.size_bytes = Some(disks.values().flatten().sum::<u64>() + scope.memory_bytes);
        Ok::<_, HypervisorError>(
            disks.into_iter().filter_map(|(name, size)| size.is_none().then_some(name)).collect(),
        )
    };
    State::Stored(measure.await.into())
}

/// Also gives the plan the volumes that were copied with the disks. The cluster can have others by now.
async fn disks(plan: &mut Plan, snapshot_uid: &str) -> Result<Disks, HypervisorError> {
    let host = plan.hypervisor.host().await?;
    let mut disks = Disks {
        copied: true,
        needed_bytes: RESERVE_BYTES,
        available_bytes: plan.hypervisor.free_space().await?,
    };
    for (volume, copy) in plan.copies.iter().flat_map(|machine| &machine.volumes) {
        disks.copied &= plan.hypervisor.volume(copy).await?.is_some_and(|copy| copy.complete);
        if host.disk_copies != CopyMethod::Reflink {
            disks.needed_bytes +=
                plan.hypervisor.volume(volume).await?.map_or(0, |volume| volume.allocation_bytes);
        }
    }
    let volumes = ClusterVolumes::new(&plan.cluster, plan.hypervisor.clone());
    let mut current = volumes.list().await?;
    let copies = volumes.copies(snapshot_uid).await?;
    current.retain(|_, stored| !stored.is_unfinished);
    // Without any disk, only the volumes themselves show whether the copy has begun.
    disks.copied &= copies.values().all(|copy| !copy.is_unfinished)
        && (!plan.copies.is_empty() || current.keys().eq(copies.keys()));
    if host.disk_copies != CopyMethod::Reflink {
        disks.needed_bytes += current.values().map(|stored| stored.data_bytes).sum::<u64>();
    }
    plan.contents.storage = copies;
    Ok(disks)
}

pub async fn deletion(
    snapshot: &ClusterSnapshot,
    ctx: &ControllerContext,
) -> Result<SnapshotDeletion, ReconcileError> {
    let prefix = names::snapshot_volume_prefix(&metadata::uid(snapshot));
    let volumes = match snapshot::host(snapshot).map(|name| (name, ctx.caches.host(name))) {
        None => Observed::Known(Vec::new()),
        Some((name, None)) => Observed::unknown(format!(
            "HypervisorHost {name} does not exist: create it again to delete the volumes there, or remove the finalizer to leave them"
        )),
        Some((_, Some(host))) => {
            Observed::from(ctx.hosts.hypervisor(&host).inventory().await).map(|inventory| {
                let names = inventory.volumes.into_iter().map(|volume| volume.name);
                names.filter(|name| name.starts_with(&prefix)).collect()
            })
        }
    };
    let has_secret = snapshot_secret::exists(&ctx.client, snapshot).await?;
    Ok(SnapshotDeletion {
        holds_lock: lock_state(snapshot, ctx).await? == Lock::Ours,
        users: users(snapshot, has_secret, ctx).await?,
        volumes,
        has_secret,
    })
}

/// Returns the objects that need the snapshot. It reads the API server, and machines last, because the others create them.
/// Without the Secret, only machines that exist can still use the volumes.
async fn users(
    snapshot: &ClusterSnapshot,
    has_secret: bool,
    ctx: &ControllerContext,
) -> Result<Vec<String>, ReconcileError> {
    let namespace = metadata::namespace(snapshot);
    let name = snapshot.name_any();
    let all = ListParams::default();
    let restores = live::list::<ClusterRestore>(&ctx.client, &namespace, &all).await?;
    // An undo snapshot that is deleted before it is complete never will be. Its restore waits until it is gone, and takes another.
    let is_undo_of = |found: &ClusterRestore| snapshot::was_taken(snapshot) && name_before(found) == name;
    let restores = restores.iter().filter(|found| {
        (found.spec.snapshot_ref.name == name || is_undo_of(found))
            && restore::result(found).is_none()
            && snapshot::is_available_to(snapshot, *found)
    });
    let clusters = live::list::<DevCluster>(&ctx.client, &namespace, &all).await?;
    let clones = clusters.iter().filter(|found| {
        found.spec.source.as_ref().is_some_and(|source| source.snapshot_ref.name == name)
            && snapshot::is_available_to(snapshot, *found)
    });
    let mut of_clones = Vec::new();
    for clone in clones {
        if is_initialized(clone, None) {
            of_clones.extend(waiting_pools(clone, ctx).await?);
        } else {
            of_clones.push(metadata::describe(clone));
        }
    }
    let machines = live::list::<DevMachine>(&ctx.client, &namespace, &all).await?;
    let machines = machines.iter().filter(|found| {
        found.spec.source.as_ref().is_some_and(|source| source.snapshot_uid == metadata::uid(snapshot))
            && machine::bootstrap(found).is_none()
    });
    Ok(restores
        .map(metadata::describe)
        .chain(of_clones)
        .filter(|_| has_secret)
        .chain(machines.map(metadata::describe))
        .collect())
}

/// Returns the pools of a clone that have yet to create their workers from its snapshot.
async fn waiting_pools(clone: &DevCluster, ctx: &ControllerContext) -> Result<Vec<String>, ReconcileError> {
    let stored = ctx.cluster_state.allocations(clone).await?;
    let inherited = stored.iter().flat_map(|stored| stored.allocations.inherited.values());
    let pending: Vec<_> = inherited.flatten().collect();
    if pending.is_empty() || clone.metadata.deletion_timestamp.is_some() {
        return Ok(Vec::new());
    }
    let pools =
        live::list::<NodePool>(&ctx.client, &metadata::namespace(clone), &ListParams::default()).await?;
    let waiting = pools.iter().filter(|pool| {
        pool.spec.cluster_ref.name == clone.name_any()
            && pool.metadata.deletion_timestamp.is_none()
            && pool.spec.source.as_ref().is_some_and(|source| pending.contains(&&source.pool))
    });
    Ok(waiting.map(metadata::describe).collect())
}
