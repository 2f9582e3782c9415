//! `ClusterRestore`: replaces the machines of a cluster by those of a snapshot.

mod execute;
mod memory;
mod observe;
mod preflight;
mod scope;
mod status;
mod watches;

use std::sync::Arc;
use std::time::Duration;

use kube::runtime::controller::Action;
use kube::{Api, ResourceExt};
use seedbed_crds::{ClusterRestore, Kind};
use seedbed_planner::snapshot::restore::{Decision, decide};

use crate::cache::SharedWatches;
use crate::error::ReconcileError;
use crate::kube_ext::metadata;
use crate::reconcile::decision::{execute_decision, requeue_after};
use crate::reconcile::runner::run_controller;
use crate::reconcile::{ControllerContext, failure, finalizer};

/// Runs the controller until `shutdown` is ready.
pub async fn run(
    ctx: &Arc<ControllerContext>,
    watches: &SharedWatches,
    shutdown: impl Future<Output = ()> + Send + Sync + 'static,
) {
    let controller = watches::controller(ctx, watches);
    let shared = ctx.clone();
    run_controller(controller, Kind::ClusterRestore.singular(), ctx.clone(), shutdown, move |restore| {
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
                ctx.statuses
                    .write(&api, &restore, status::with_summary(&restore, &(&wait).into(), ctx))
                    .await?;
            }
            return Err(error);
        }
        observed => observed?,
    };
    let execute = |effect| execute::execute(effect, &restore, &scope, ctx);
    let (decision, (), error) = execute_decision(decide(&observed), &restore, ctx, execute).await;
    if matches!(decision, Decision::Run(_)) && error.is_none() {
        return Ok(Action::requeue(Duration::ZERO));
    }
    ctx.statuses.write(&api, &restore, status::build(&restore, &observed, &scope, &decision, ctx)).await?;
    error.map_or_else(|| Ok(Action::requeue(requeue_after(&decision, |_| false, &*ctx.random))), Err)
}
