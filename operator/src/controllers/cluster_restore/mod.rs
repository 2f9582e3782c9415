//! `ClusterRestore`: replaces the machines of a cluster by those of a snapshot.

mod observe;
mod preflight;

use std::sync::Arc;
use std::time::Duration;

use kube::runtime::controller::Action;
use kube::{Api, ResourceExt};
use observe::Scope;
use seedbed_crds::conditions::Reason;
use seedbed_crds::{ClusterRestore, ClusterRestoreStatus};
use seedbed_planner::conditions::{ReadySummary, merge_conditions};
use seedbed_planner::effect::Effect as _;
use seedbed_planner::names;
use seedbed_planner::snapshot::restore::{Decision, Effect, Lock, OwnSnapshot, RestoreObservation, decide};
use serde_json::json;

use crate::cache::SharedWatches;
use crate::cache::index::cluster_key;
use crate::cluster_state::lock::{self, Progress};
use crate::error::ReconcileError;
use crate::kube_ext::metadata;
use crate::reconcile::decision::{execute_decision, requeue_after};
use crate::reconcile::delete::delete;
use crate::reconcile::runner::run_controller;
use crate::reconcile::{ControllerContext, failure, finalizer, reservations, snapshots};
use crate::resources::{changes, restore};

/// Runs the controller until `shutdown` is ready. It also reconciles a restore when machines or snapshots of its cluster change.
pub async fn run(
    ctx: &Arc<ControllerContext>,
    watches: &SharedWatches,
    shutdown: impl Future<Output = ()> + Send + Sync + 'static,
) {
    let (on_machine, on_snapshot, shared) = (ctx.clone(), ctx.clone(), ctx.clone());
    let of_cluster = |ctx: &ControllerContext, namespace: String, cluster: Option<&str>| {
        let all = ctx.caches.restore_index.object_refs(&cluster_key(&namespace, cluster.unwrap_or_default()));
        // Those that have ended stay until a user deletes them.
        let is_open = |found: &_| {
            ctx.caches
                .restores
                .get(found)
                .is_some_and(|found| found.0.as_ref().is_ok_and(|found| restore::result(found).is_none()))
        };
        all.into_iter().filter(is_open).collect::<Vec<_>>()
    };
    let controller = watches
        .restores
        .controller()
        .reconcile_on(watches.machines.map_changed_to(changes::of_machine, move |machine| {
            of_cluster(
                &on_machine,
                metadata::namespace(machine),
                machine.0.as_ref().ok().map(|found| found.spec.cluster_ref.name.as_str()),
            )
        }))
        .reconcile_on(watches.snapshots.map_to(move |snapshot| {
            of_cluster(
                &on_snapshot,
                metadata::namespace(snapshot),
                snapshot.0.as_ref().ok().map(lock::Operation::cluster),
            )
        }));
    run_controller(controller, "clusterrestore", ctx.clone(), shutdown, move |restore| {
        let ctx = shared.clone();
        async move { Box::pin(reconcile(&restore, &ctx)).await }
    })
    .await;
}

async fn reconcile(cached: &ClusterRestore, ctx: &ControllerContext) -> Result<Action, ReconcileError> {
    let api = Api::<ClusterRestore>::namespaced(ctx.client.clone(), &metadata::namespace(cached));
    // A stale object could lack the result, and the restore would run again.
    let found = api
        .get_opt(&cached.name_any())
        .await
        .map_err(|error| ReconcileError::api(metadata::describe(cached), error))?;
    let Some(restore) = found.filter(|found| found.uid() == cached.uid()) else {
        return Ok(Action::await_change());
    };
    if restore.metadata.deletion_timestamp.is_some() && !finalizer::is_set(&restore) {
        return Ok(Action::await_change());
    }
    let (observed, scope) = match Box::pin(observe::observe(&restore, ctx)).await {
        Err(error) if error.is_permanent() => {
            if let Some(wait) = failure::as_wait("observing the restore", &error) {
                ctx.statuses.write(&api, &restore, with_summary(&restore, &(&wait).into(), ctx)).await?;
            }
            return Err(error);
        }
        observed => observed?,
    };
    let execute = |effect| execute(effect, &restore, &scope, ctx);
    let (decision, (), error) = execute_decision(decide(&observed), &restore, ctx, execute).await;
    if matches!(decision, Decision::Run(_)) && error.is_none() {
        return Ok(Action::requeue(Duration::ZERO));
    }
    ctx.statuses.write(&api, &restore, status(&restore, &observed, &scope, &decision, ctx)).await?;
    error.map_or_else(|| Ok(Action::requeue(requeue_after(&decision, |_| false, &*ctx.random))), Err)
}

async fn execute(
    effect: Effect,
    restore: &ClusterRestore,
    scope: &Scope,
    ctx: &ControllerContext,
) -> Result<(), ReconcileError> {
    let client = &ctx.client;
    let changed = || ReconcileError::Conflict { object: metadata::describe(restore) };
    let cluster = || scope.cluster.as_ref().ok_or_else(changed);
    match effect {
        Effect::AddFinalizer => drop(finalizer::add(client, restore).await?),
        Effect::AcquireLock(stage) => {
            lock::acquire(client, restore, &Progress::new(restore, cluster()?, Some(stage))).await?;
        }
        Effect::RecordStage(stage) => {
            lock::write_journal(
                client,
                restore,
                &Progress::new(restore, cluster()?, Some(stage)),
                scope.lock_version.clone(),
            )
            .await?;
        }
        Effect::CreateUndoSnapshot => snapshots::create_before(restore, ctx).await?,
        Effect::DeleteMachines => {
            for machine in scope.old.iter().filter(|machine| machine.metadata.deletion_timestamp.is_none()) {
                delete(client, machine).await?;
            }
        }
        Effect::ReplaceKeys => {
            ctx.cluster_state
                .replace_pki(cluster()?, &scope.source.as_ref().ok_or_else(changed)?.keys)
                .await?;
        }
        Effect::CreateMachines(indices) => {
            let source = scope.source.as_ref().ok_or_else(changed)?;
            if let Some(settings) = &source.contents.settings {
                ctx.cluster_state.record_settings(cluster()?, settings).await?;
            }
            for member in
                source.contents.machines.iter().filter(|member| indices.contains(&member.address_index))
            {
                let pool = member
                    .pool()
                    .map(|name| scope.pool_for(name, &source.contents).ok_or_else(changed))
                    .transpose()?;
                source.create_machine(member, cluster()?, pool, Some(restore), ctx).await?;
            }
        }
        Effect::RecordResult(result) => {
            ctx.writes.annotate(client, restore, json!({names::RESULT_ANNOTATION: result})).await?;
        }
        Effect::ReleaseLock => lock::release(client, restore).await?,
        Effect::RemoveFinalizer => finalizer::remove(client, restore).await?,
    }
    Ok(())
}

fn status(
    restore: &ClusterRestore,
    observed: &RestoreObservation,
    scope: &Scope,
    decision: &Decision,
    ctx: &ControllerContext,
) -> ClusterRestoreStatus {
    let summary = match (restore::result(restore), decision) {
        (Some(names::SUCCEEDED), _) | (None, Decision::Done) => ReadySummary::Ready,
        (Some(failure), _) => ReadySummary::Stalled(Reason::RestoreFailed, failure.to_owned()),
        (None, Decision::Run(effect)) => {
            ReadySummary::Progressing(Reason::Restoring, effect.describe().to_owned())
        }
        (None, Decision::Wait(wait)) => wait.into(),
    };
    let mut status = with_summary(restore, &summary, ctx);
    if observed.result.is_some() {
        (status.stage, status.reserved) = (None, None);
    } else if let Lock::Ours(stage) = observed.lock {
        status.stage = Some(stage);
        let request = scope.source.as_ref().map(|source| preflight::request(&source.contents));
        status.reserved = request.map(reservations::to_status).or(status.reserved);
        status.cluster_uid = scope.cluster.as_ref().and_then(ResourceExt::uid).or(status.cluster_uid);
    }
    if observed.undo == OwnSnapshot::Complete {
        status.undo_snapshot = Some(snapshots::name_before(restore));
    }
    status
}

fn with_summary(
    restore: &ClusterRestore,
    summary: &ReadySummary,
    ctx: &ControllerContext,
) -> ClusterRestoreStatus {
    let (old, generation) = (restore.status.clone().unwrap_or_default(), restore.metadata.generation);
    let message = format!("the cluster was restored from ClusterSnapshot {}", restore.spec.snapshot_ref.name);
    let phase = match summary {
        ReadySummary::Ready => "Done",
        ReadySummary::Stalled(Reason::RestoreFailed, _) => "Failed",
        other => other.phase(),
    };
    ClusterRestoreStatus {
        observed_generation: generation,
        conditions: merge_conditions(
            &old.conditions,
            summary.completion_conditions(Reason::Restored, &message),
            generation,
            ctx.clock.now(),
        ),
        phase: Some(phase.to_owned()),
        ..old
    }
}
