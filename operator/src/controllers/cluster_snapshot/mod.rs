//! `ClusterSnapshot`: copies the disks of a cluster, stores its keys and specs, and deletes all that again.

mod execute;
mod expiry;
mod final_snapshot;
mod memory;
mod observe;
mod plan;
mod scope;
mod status;

use std::sync::Arc;
use std::time::Duration;

use kube::Api;
use kube::runtime::controller::Action;
use scope::Scope;
use seedbed_crds::conditions::Reason;
use seedbed_crds::{ClusterSnapshot, Kind};
use seedbed_planner::expiry::{Effect as ExpiryEffect, Step};
use seedbed_planner::snapshot::take::{self, Decision, Effect};

use crate::cache::SharedWatches;
use crate::cluster_state::lock;
use crate::error::ReconcileError;
use crate::kube_ext::metadata;
use crate::reconcile::decision::{POLL_INTERVAL, execute_decision, requeue_after};
use crate::reconcile::runner::run_controller;
use crate::reconcile::{ControllerContext, failure, finalizer};

/// Runs the controller until `shutdown` is ready.
pub async fn run(
    ctx: &Arc<ControllerContext>,
    watches: &SharedWatches,
    shutdown: impl Future<Output = ()> + Send + Sync + 'static,
) {
    let shared = ctx.clone();
    run_controller(
        watches.snapshots.controller(),
        Kind::ClusterSnapshot.singular(),
        ctx.clone(),
        shutdown,
        move |snapshot| {
            let ctx = shared.clone();
            async move { Box::pin(reconcile(&snapshot, &ctx)).await }
        },
    )
    .await;
}

async fn reconcile(cached: &ClusterSnapshot, ctx: &ControllerContext) -> Result<Action, ReconcileError> {
    let api = Api::<ClusterSnapshot>::namespaced(ctx.client.clone(), &metadata::namespace(cached));
    let Some(snapshot) = ctx.writes.get_latest(&api, cached).await? else {
        return Ok(Action::await_change());
    };
    let is_deleting = snapshot.metadata.deletion_timestamp.is_some();
    if is_deleting && !finalizer::is_set(&snapshot) {
        return Ok(Action::await_change());
    }
    let mut scope = Scope::default();
    let step = if is_deleting { Step::Wait(None) } else { expiry::next_step(&snapshot, ctx) };
    let decision = if is_deleting {
        observe::deletion(&snapshot, ctx).await.map(|observed| take::decide_deletion(&observed))
    } else {
        let expired = step == Step::Run(ExpiryEffect::Expire);
        Box::pin(observe::observe(&snapshot, expired, &mut scope, ctx))
            .await
            .map(|observed| take::decide(&observed))
    };
    let decision = match decision {
        Err(error) if error.is_permanent() => {
            Decision::Wait(failure::as_wait("reading the snapshot", &error).ok_or(error)?)
        }
        decision => decision?,
    };
    let copies = decision == Decision::Run(Effect::CopyDisks);
    let execute = |effect| execute::execute(effect, &snapshot, &scope, ctx);
    let (mut decision, (), error) = execute_decision(decision, &snapshot, ctx, execute).await;
    match (&mut decision, &error) {
        (Decision::Run(Effect::RemoveFinalizer), None) => return Ok(Action::await_change()),
        (Decision::Run(Effect::Expire | Effect::Withdraw), None) => {
            return Ok(Action::requeue(POLL_INTERVAL));
        }
        // Each attempt would otherwise replace the last error in the status.
        (Decision::Run(_), None) if !is_deleting => return Ok(Action::requeue(Duration::ZERO)),
        (Decision::Wait(wait), Some(_)) if copies => {
            wait.stalled |= wait.reason == Reason::HostOperationFailed;
            // The next attempt can be a minute away.
            lock::release(&ctx.client, &snapshot).await?;
        }
        _ => {}
    }
    let (expiry, due) = expiry::announce(step, &snapshot, ctx).await;
    ctx.statuses.write(&api, &snapshot, status::build(&snapshot, &decision, &scope, expiry, ctx)).await?;
    error.map_or_else(|| Ok(Action::requeue(requeue_after(&decision, |_| false, &*ctx.random).min(due))), Err)
}
