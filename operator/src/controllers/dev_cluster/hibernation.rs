//! Takes a cluster through the stages of hibernation, and lets it wake if its host has the memory.

use std::time::Duration;

use kube::runtime::controller::Action;
use kube::{Api, ResourceExt};
use seedbed_crds::conditions::Reason;
use seedbed_crds::{ClusterPowerState, DevCluster, HibernationStage};
use seedbed_planner::capacity;
use seedbed_planner::conditions::ReadySummary;
use seedbed_planner::decision::Decision;
use seedbed_planner::hibernation::{self, AwakeMachine, Effect};

use super::{saved_memory, status};
use crate::error::ReconcileError;
use crate::hosts::capacity::{claim, held, reported_capacity};
use crate::kube_ext::metadata;
use crate::reconcile::ControllerContext;
use crate::reconcile::decision::{
    POLL_INTERVAL, RESYNC_INTERVAL, RETRY_INTERVAL, execute_decision, requeue_after,
};
use crate::reconcile::reservations::Reservations;
use crate::resources::cluster::{
    evaluate_schedules, hibernation_stage, is_initialized, missing_host, saved_memory_bytes,
};
use crate::resources::machine;
use crate::runtime::jitter;

/// Returns the time until the next start or end of one of the cluster's schedules.
pub fn next_change(cluster: &DevCluster, ctx: &ControllerContext) -> Option<Duration> {
    let until = evaluate_schedules(cluster, ctx.clock.now()).ok()?.changes_in?;
    Some(until.unsigned_abs())
}

/// Stores the next stage, and reconciles again when something is `due` at the latest. Returns none if the cluster runs or wakes, and so
/// needs its usual reconcile.
pub async fn reconcile(
    api: &Api<DevCluster>,
    cluster: &DevCluster,
    due: Duration,
    ctx: &ControllerContext,
) -> Result<Option<Action>, ReconcileError> {
    let stage = hibernation_stage(cluster);
    let now = ctx.clock.now();
    let cause = if cluster.spec.power_state == Some(ClusterPowerState::Hibernated) {
        Some("spec.powerState is Hibernated")
    } else {
        // The usual reconcile reports an invalid schedule.
        evaluate_schedules(cluster, now)
            .is_ok_and(|found| found.is_asleep)
            .then_some("a schedule in spec.hibernation has started")
    };
    // An upgrade or a restore that has started at the same moment brings the machines back.
    let cause = cause.filter(|_| {
        ctx.caches.active_upgrade(cluster).is_none() && ctx.caches.active_restore(cluster).is_none()
    });
    // Loading always ends before the cluster hibernates again, so that no other stage finds only some machines loaded.
    let effect = match stage {
        Some(HibernationStage::SavingMemory) if cause.is_some() => Some(Effect::SaveMemory),
        Some(HibernationStage::LoadingMemory) => Some(Effect::LoadMemory),
        _ => None,
    };
    if let Some((effect, stage)) = effect.zip(stage) {
        return move_memory(api, cluster, stage, effect, ctx).await.map(Some);
    }
    let saves_memory = cause.is_some()
        && !hibernation::is_resting(stage)
        && saved_memory::is_to_be_saved(cluster, ctx).await;
    let (next, summary, interval) = match cause {
        Some(_) if saves_memory => {
            (HibernationStage::SavingMemory, Effect::SaveMemory.summary(), POLL_INTERVAL)
        }
        Some(cause) => {
            let (next, summary) = hibernation::stop(stage, &awake_machines(cluster, ctx), cause);
            (next, summary, RESYNC_INTERVAL)
        }
        None if !hibernation::is_resting(stage) => return Ok(None),
        None => match reserve_memory(cluster, ctx) {
            Ok(()) if saved_memory_bytes(cluster) > 0 => {
                (HibernationStage::LoadingMemory, Effect::LoadMemory.summary(), POLL_INTERVAL)
            }
            Ok(()) => (HibernationStage::Waking, hibernation::waking(), Duration::ZERO),
            // No watch reports that memory has become free.
            Err(summary) => (HibernationStage::Hibernated, summary, jitter(&*ctx.random, RETRY_INTERVAL)),
        },
    };
    record(api, cluster, next, &summary, ctx).await?;
    Ok(Some(Action::requeue(interval.min(due))))
}

/// Saves or loads the memory of all machines. They continue only after the next stage is stored, so no memory is loaded twice.
async fn move_memory(
    api: &Api<DevCluster>,
    cluster: &DevCluster,
    stage: HibernationStage,
    effect: Effect,
    ctx: &ControllerContext,
) -> Result<Action, ReconcileError> {
    let execute = |effect| async move { saved_memory::execute(effect, cluster, ctx).await.map(Some) };
    let (decision, next, error) =
        execute_decision(saved_memory::decide(effect, cluster, ctx), cluster, ctx, execute).await;
    let summary = match &decision {
        Decision::Wait(wait) => wait.into(),
        Decision::Run(_) | Decision::Done => effect.summary(),
    };
    record(api, cluster, next.unwrap_or(stage), &summary, ctx).await?;
    if let Some(error) = error {
        return Err(error);
    }
    Ok(Action::requeue(requeue_after(&decision, |_| false, &*ctx.random)))
}

/// Writes the stage to the status.
async fn record(
    api: &Api<DevCluster>,
    cluster: &DevCluster,
    next: HibernationStage,
    summary: &ReadySummary,
    ctx: &ControllerContext,
) -> Result<(), ReconcileError> {
    let old = cluster.status.as_ref().and_then(|status| status.hibernation.as_ref());
    let saved_bytes = match next {
        HibernationStage::SavingMemory => Some(saved_memory::bytes(cluster, ctx)),
        HibernationStage::StoppingWorkers | HibernationStage::Waking => None,
        _ => old.and_then(|old| old.saved_memory_bytes),
    };
    if !matches!(next, HibernationStage::LoadingMemory | HibernationStage::Waking) {
        ctx.waking.lock().remove(&metadata::uid(cluster));
    }
    let mut status = status::build_hibernation(cluster, next, saved_bytes, summary, ctx.clock.now());
    // The usual reconcile would rebuild a lost status only after the cluster has woken.
    if !status.initialized {
        let stored = ctx.cluster_state.allocations(cluster).await?;
        status.initialized = is_initialized(cluster, stored.as_ref().map(|stored| &stored.allocations));
    }
    // With the stage in the cache, the next reconcile would save or load the memory again.
    if let Some(written) = ctx.statuses.write(api, cluster, status).await? {
        ctx.writes.record_write(&written);
    }
    let stage = hibernation_stage(cluster);
    if stage != Some(next)
        && (next == HibernationStage::Hibernated || stage == Some(HibernationStage::LoadingMemory))
    {
        // The watches may still have the nodes as they were before the shutdown, or wait long before their next attempt.
        ctx.child_clients.reset(cluster);
    }
    Ok(())
}

fn awake_machines(cluster: &DevCluster, ctx: &ControllerContext) -> Vec<AwakeMachine> {
    let machines = ctx.caches.machines_of_cluster(cluster).into_iter();
    machines
        .filter(|found| !machine::is_hibernated(found))
        .map(|found| AwakeMachine {
            name: found.name_any(),
            role: found.spec.role,
            deleting: found.metadata.deletion_timestamp.is_some() && !machine::awaits_successor(&found),
        })
        .collect()
}

/// Reserves the memory of all machines at once: half a cluster is of no use. Returns why the cluster has to wait.
fn reserve_memory(cluster: &DevCluster, ctx: &ControllerContext) -> Result<(), ReadySummary> {
    if hibernation_stage(cluster) != Some(HibernationStage::Hibernated) {
        return Ok(());
    }
    let host = ctx
        .caches
        .host_of(cluster)
        .ok_or_else(|| ReadySummary::Stalled(Reason::HostNotFound, missing_host(cluster)))?;
    let name = host.name_any();
    let unknown =
        || ReadySummary::Unknown(Reason::HostUnreachable, format!("host {name} has not reported its memory"));
    let limits = reported_capacity(&host).ok_or_else(unknown)?;
    // Schedules wake many clusters in the same second.
    let waking = ctx.waking.lock();
    let uid = metadata::uid(cluster);
    let now = ctx.clock.elapsed();
    let allocated = ctx.caches.machines_on_host(&name).filter(machine::is_allocated);
    let (own, others): (Vec<_>, Vec<_>) =
        allocated.partition(|found| metadata::cluster_uid(found) == Some(&uid));
    let claims = others.iter().map(|found| {
        let is_waking = metadata::cluster_uid(found).is_some_and(|uid| waking.get(uid, now).is_some());
        held(claim(found, &machine::current_size(found)), is_waking || ctx.caches.holds_memory(found))
    });
    let memory = own.iter().map(|found| machine::current_size(found).memory_bytes()).sum();
    let reservations = Reservations::on_host(&name, None, &ctx.caches);
    let claims: Vec<_> = claims.chain(reservations.claims()).collect();
    capacity::check_wake(&name, &limits, &claims, &metadata::namespace(cluster), memory)
        .map_err(|why| ReadySummary::Progressing(Reason::InsufficientCapacity, why))?;
    waking.insert(&uid, (), now);
    Ok(())
}
