//! Runs a controller: its concurrency, shutdown, tracing spans, metrics, and delays after failures.

use std::fmt::Debug;
use std::future::Future;
use std::sync::Arc;

use futures::StreamExt;
use kube::core::DeserializeGuard;
use kube::runtime::controller::{Action, Config, Controller};
use kube::{Resource, ResourceExt};
use serde::de::DeserializeOwned;
use tracing::Instrument;

use crate::error::ReconcileError;
use crate::kube_ext::metadata::describe;
use crate::reconcile::ControllerContext;

/// Runs the controller until `shutdown` is ready and all running reconciles are finished.
pub async fn run_controller<K, F, P>(
    controller: Controller<DeserializeGuard<K>>,
    name: &'static str,
    ctx: Arc<ControllerContext>,
    shutdown: impl Future<Output = ()> + Send + Sync + 'static,
    reconcile: F,
) where
    K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug + Send + Sync + 'static,
    F: Fn(K) -> P + Clone + Send + Sync + 'static,
    P: Future<Output = Result<Action, ReconcileError>> + Send + 'static,
{
    let concurrency = ctx.settings.concurrency;
    controller
        .with_config(Config::default().concurrency(concurrency))
        .graceful_shutdown_on(shutdown)
        .run(
            move |guard: Arc<DeserializeGuard<K>>, ctx: Arc<ControllerContext>| {
                let reconcile = reconcile.clone();
                async move {
                    match &guard.0 {
                        Ok(object) => {
                            ctx.caches.wait_for_sync().await?;
                            instrumented(&ctx, name, guard.as_ref(), reconcile(object.clone())).await
                        }
                        Err(error) => {
                            // Only a new version of the object can fix this, and the watch reports it.
                            let object = guard.name_any();
                            tracing::warn!(controller = name, object, %error, "cannot deserialize the object");
                            Ok(Action::await_change())
                        }
                    }
                }
            },
            |object, error, ctx| on_error(&*object, error, &ctx),
            ctx,
        )
        .for_each(|_| futures::future::ready(()))
        .await;
}

/// Runs one reconcile in a span of its own, and records its outcome and duration.
async fn instrumented<K>(
    ctx: &ControllerContext,
    controller: &'static str,
    object: &K,
    reconcile: impl Future<Output = Result<Action, ReconcileError>>,
) -> Result<Action, ReconcileError>
where
    K: Resource<DynamicType = ()>,
{
    let span = tracing::info_span!(
        "reconcile",
        controller,
        namespace = object.namespace(),
        name = object.name_any(),
        generation = object.meta().generation,
    );
    async {
        let _running = ctx.health.start_reconcile(describe(object));
        let start = ctx.clock.elapsed();
        tracing::debug!("started");
        let result = reconcile.await;
        let duration = ctx.clock.elapsed().saturating_sub(start);
        ctx.metrics.record_reconcile(
            controller,
            result.as_ref().err().map(ReconcileError::category),
            duration,
        );
        match &result {
            Ok(_) => {
                ctx.backoff.succeeded(object);
                tracing::debug!(seconds = duration.as_secs_f64(), "done");
            }
            Err(error) if error.is_conflict() => tracing::debug!("{error}"),
            Err(error) => tracing::warn!(category = error.category(), "{error}"),
        }
        result
    }
    .instrument(span)
    .await
}

/// Requeues an object after a failed reconcile, with a growing delay.
fn on_error<K>(object: &K, error: &ReconcileError, ctx: &ControllerContext) -> Action
where
    K: Resource<DynamicType = ()>,
{
    Action::requeue(ctx.backoff.failed(object, error))
}
