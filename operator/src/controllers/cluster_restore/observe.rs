//! Observes a restore.

use jiff::SignedDuration;
use kube::ResourceExt;
use seedbed_crds::conditions::{Reason, condition};
use seedbed_crds::{ClusterRestore, DevCluster, DevMachine, MissingPool, RestoreStage};
use seedbed_planner::decision::Wait;
use seedbed_planner::snapshot::restore::{Lock, NewMachine, OldMachine, OwnSnapshot, RestoreObservation};
use seedbed_planner::{Observed, hibernation};

use super::memory;
use super::preflight::Preflight;
use super::scope::Scope;
use crate::cache::live;
use crate::cluster_state::lock::{self, LockState};
use crate::error::ReconcileError;
use crate::kube_ext::metadata;
use crate::reconcile::power::is_off;
use crate::reconcile::snapshots::{self, Source};
use crate::reconcile::{ControllerContext, finalizer};
use crate::resources::cluster::{hibernation_stage, is_initialized, missing_host};
use crate::resources::conditions::HasConditions;
use crate::resources::{machine, restore, snapshot};

/// How long a restore waits for a started node to become Ready. It may not have been Ready in the snapshot either.
const NODE_TIMEOUT: SignedDuration = SignedDuration::from_mins(2);
/// How long a machine may take to start before another restore can take over.
const START_PATIENCE: SignedDuration = SignedDuration::from_mins(5);

pub async fn observe(
    restore: &ClusterRestore,
    ctx: &ControllerContext,
) -> Result<(RestoreObservation, Scope), ReconcileError> {
    let namespace = metadata::namespace(restore);
    let name = &restore.spec.cluster_ref.name;
    let mut scope = Scope::default();
    let mut started_on = restore::started_on(restore).map(str::to_owned);
    let lock = match lock::state(&ctx.client, restore).await? {
        LockState::Free => Lock::Free,
        LockState::HeldBy(other) => Lock::HeldBy(other),
        LockState::Ours(journal, version) => {
            scope.lock_version = version;
            scope.last_etcd_revision = journal.etcd_revision;
            started_on = Some(journal.cluster_uid);
            Lock::Ours(journal.stage.unwrap_or(RestoreStage::Stopping))
        }
    };
    let cluster =
        ctx.caches.cluster(&namespace, name).filter(|found| found.metadata.deletion_timestamp.is_none());
    let undo = snapshots::get(&namespace, &snapshots::name_before(restore), ctx).await?;
    let mut observed = RestoreObservation {
        has_finalizer: finalizer::is_set(restore),
        deleting: restore.metadata.deletion_timestamp.is_some(),
        result: restore::result(restore).map(str::to_owned),
        is_result_annotated: restore::annotated_result(restore).is_some(),
        lock,
        announced: None,
        cluster_gone: started_on.is_some() && cluster.as_ref().and_then(ResourceExt::uid) != started_on,
        obstacle: None,
        postponed: None,
        old: Vec::new(),
        needs_undo: false,
        undo: snapshot::progress(undo.as_ref()),
        has_other_keys: false,
        missing: Vec::new(),
        new: Vec::new(),
        memory: Observed::NOT_READ,
        queued: None,
    };
    match cluster.filter(|_| observed.result.is_none() && !observed.cluster_gone) {
        Some(cluster) => Box::pin(observe_cluster(restore, cluster, &mut observed, &mut scope, ctx)).await?,
        None => {
            observed.obstacle = Some(Wait::stalled(
                Reason::ClusterNotFound,
                format!(
                    "DevCluster \"{name}\" not found in this namespace: to recreate a deleted cluster, use kubectl seedbed snapshot restore"
                ),
            ));
        }
    }
    Ok((observed, scope))
}

async fn observe_cluster(
    restore: &ClusterRestore,
    cluster: DevCluster,
    observed: &mut RestoreObservation,
    scope: &mut Scope,
    ctx: &ControllerContext,
) -> Result<(), ReconcileError> {
    let mut cached = ctx.caches.restores_of(&cluster);
    observed.announced = cached.find(|found| found.uid() == restore.uid()).as_ref().and_then(restore::stage);
    let machines = live::machines(&ctx.client, &cluster).await?;
    let (new, old): (Vec<_>, Vec<_>) =
        machines.into_iter().partition(|found| restore::has_created(restore, found));
    observed.new = new.iter().map(|found| new_machine(found, ctx)).collect();
    observed.queued = ctx
        .caches
        .queued_restore(&cluster)
        .filter(|found| found.uid() != restore.uid())
        .map(|found| found.name_any());
    for found in &old {
        let is_stopping = observed.lock == Lock::Ours(RestoreStage::Stopping);
        let is_off = if is_stopping { is_off(found, &cluster, ctx).await } else { Observed::NOT_READ };
        observed.old.push(OldMachine {
            name: found.name_any(),
            is_off,
            deleting: found.metadata.deletion_timestamp.is_some(),
        });
    }
    scope.old = old;
    if observed.lock == Lock::Ours(RestoreStage::Replacing) {
        observed.memory = memory::observe(&cluster, &new, &observed.new, ctx).await.into();
    }
    scope.new = new;
    scope.pools = ctx.caches.pools_of_cluster(&cluster);
    scope.pools.retain(|pool| pool.metadata.deletion_timestamp.is_none());
    scope.cluster = Some(cluster.clone());
    if observed.lock == Lock::Ours(RestoreStage::Starting) {
        return Ok(());
    }
    observed.postponed = postponed(&cluster, ctx).await?;
    match snapshots::load(&restore.spec.snapshot_ref.name, &cluster, restore, ctx).await? {
        Ok(source) => {
            let keys = ctx.cluster_state.pki(&cluster).await?;
            let may_replace = restore.spec.replace_keys && source.contents.name == cluster.name_any();
            observed.has_other_keys = may_replace && keys.as_deref() != Some(&source.keys);
            let keys_fit = may_replace || keys.is_some_and(|keys| keys.ca == source.keys.ca);
            observed.obstacle = obstacle(&source, &cluster, keys_fit, scope);
            observed.missing = source.missing(&scope.new).map(|member| member.address_index).collect();
            // Once the old machines are being deleted, there is only the way ahead.
            if observed.obstacle.is_none() && is_before_replacement(observed) {
                preflight(restore, &source, &cluster, observed, scope, ctx).await;
            }
            scope.source = Some(source);
        }
        Err(why) => observed.obstacle = Some(why),
    }
    Ok(())
}

fn is_before_replacement(observed: &RestoreObservation) -> bool {
    let stage = if let Lock::Ours(stage) = observed.lock { Some(stage) } else { observed.announced };
    matches!(stage, None | Some(RestoreStage::Stopping))
}

async fn preflight(
    restore: &ClusterRestore,
    source: &Source,
    cluster: &DevCluster,
    observed: &mut RestoreObservation,
    scope: &mut Scope,
    ctx: &ControllerContext,
) {
    let Some(host) = ctx.caches.host_of(cluster) else {
        observed.obstacle = Some(Wait::stalled(Reason::HostNotFound, missing_host(cluster)));
        return;
    };
    let keeps_present = !restore.spec.skip_undo_snapshot;
    let preflight = Preflight {
        cluster,
        host: &host,
        source,
        mounts: scope.mounts(cluster, &source.contents),
        old: &scope.old,
        wants_undo: keeps_present && observed.undo == OwnSnapshot::Missing,
        ctx,
    };
    let result = preflight.run().await;
    match result {
        Ok(found) => {
            observed.obstacle = found.obstacle;
            observed.needs_undo = keeps_present && found.has_data;
            scope.wants_capacity = found.fits && observed.postponed.is_none();
        }
        Err(error) => observed.obstacle = Some(Wait::unknown(Reason::HostUnreachable, error.to_string())),
    }
}

async fn postponed(cluster: &DevCluster, ctx: &ControllerContext) -> Result<Option<Wait>, ReconcileError> {
    let allocations = ctx.cluster_state.allocations(cluster).await?.map(|stored| stored.allocations);
    Ok(if cluster.spec.paused {
        Some(Wait::new(Reason::Paused, "spec.paused of the DevCluster is true"))
    } else if hibernation::is_resting(hibernation_stage(cluster)) {
        Some(Wait::stalled(
            Reason::Hibernated,
            format!("the cluster is hibernated: run kubectl seedbed cluster wake {}", cluster.name_any()),
        ))
    } else if !is_initialized(cluster, allocations.as_ref()) {
        Some(Wait::new(Reason::NotInitialized, "waiting until the cluster's control plane is initialized"))
    } else if allocations.and_then(|found| found.recovery).is_some_and(|recovery| !recovery.succeeded) {
        Some(Wait::stalled(
            Reason::RecoveringEtcd,
            "etcd is being rebuilt: wait, or remove spec.controlPlane.recoverFrom of the DevCluster",
        ))
    } else {
        None
    })
}

/// Returns why the snapshot, which is complete, cannot be restored in this cluster.
fn obstacle(source: &Source, cluster: &DevCluster, keys_fit: bool, scope: &Scope) -> Option<Wait> {
    if !keys_fit {
        let message = if source.contents.name == cluster.name_any() {
            "the snapshot was taken of an earlier cluster with this name, which had different keys: to restore that cluster, set spec.replaceKeys in a new ClusterRestore, as kubectl seedbed snapshot restore does"
        } else {
            "the snapshot was taken of a cluster with different keys: use a snapshot of this cluster, or create a cluster from this one with kubectl seedbed cluster clone"
        };
        return Some(Wait::stalled(Reason::SnapshotUnusable, message));
    }
    let mut pools = source.contents.machines.iter().filter_map(|member| member.pool());
    pools
        .find(|name| scope.pool_for(name, &source.contents).is_none())
        .map(|name| Wait::stalled(Reason::SnapshotUnusable, MissingPool(name).to_string()))
}

fn new_machine(machine: &DevMachine, ctx: &ControllerContext) -> NewMachine {
    let message = machine.condition(condition::READY).map_or("creating the machine", |ready| &ready.message);
    let message = format!("{}: {message}", machine.name_any());
    let finished = machine::bootstrap(machine).and_then(|bootstrap| bootstrap.finished_at.as_ref());
    let is_overdue = finished.is_some_and(|at| ctx.clock.now().duration_since(at.0).abs() >= NODE_TIMEOUT);
    let is_slow =
        machine.creation_timestamp().is_some_and(|at| ctx.clock.now().duration_since(at.0) >= START_PATIENCE);
    let is_stalled = machine.condition(condition::STALLED).is_some_and(|found| found.status == "True");
    match machine::is_bootstrapped(machine) {
        true if machine::is_working(machine) || is_overdue => NewMachine::Started,
        false if !machine::can_still_join(machine) => NewMachine::Failed(message),
        _ if is_stalled => NewMachine::Stalled(message),
        _ if is_slow => NewMachine::Slow(message),
        _ => NewMachine::Starting(message),
    }
}
