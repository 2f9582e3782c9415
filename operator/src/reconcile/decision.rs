//! Executes decisions of the planner, and computes when to reconcile again.

use std::fmt::Debug;
use std::time::Duration;

use kube::Resource;
use seedbed_planner::decision::{Decision, RequeueHint};
use seedbed_planner::effect::Effect;

use crate::error::ReconcileError;
use crate::kube_ext::metadata::describe;
use crate::reconcile::ControllerContext;
use crate::runtime::{Randomness, effect, jitter};

/// Interval while a job runs in a guest, and after an effect whose result a watch reports.
pub const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Interval while something outside blocks the object.
pub const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// Interval when nothing is left to do. A resync finds changes that the watches missed.
pub const RESYNC_INTERVAL: Duration = Duration::from_mins(5);

/// Executes the effect that was decided, and returns its result. A failure is published and becomes the
/// decision, so that the status reports it.
pub async fn execute_decision<E, K, T, F>(
    decision: Decision<E>,
    object: &K,
    ctx: &ControllerContext,
    execute: impl FnOnce(E) -> F,
) -> (Decision<E>, T, Option<ReconcileError>)
where
    E: Effect,
    K: Resource<DynamicType = ()> + Debug,
    T: Default,
    F: Future<Output = Result<T, ReconcileError>>,
{
    let Decision::Run(effect) = decision.clone() else {
        return (decision, T::default(), None);
    };
    match effect::execute(describe(object), effect.clone(), execute(effect.clone())).await {
        Ok(result) => (decision, result, None),
        Err(error) => {
            let wait = ctx.statuses.publish_failure(object, effect.describe(), &error).await;
            (wait.map_or(decision, Decision::Wait), T::default(), Some(error))
        }
    }
}

/// Returns the time until the next reconcile if no event arrives earlier.
pub fn requeue_after<E>(
    decision: &Decision<E>,
    completes_asynchronously: fn(&E) -> bool,
    random: &dyn Randomness,
) -> Duration {
    match decision {
        Decision::Run(effect) if completes_asynchronously(effect) => POLL_INTERVAL,
        Decision::Run(_) => Duration::ZERO,
        Decision::Wait(wait) => match wait.requeue {
            RequeueHint::Soon => POLL_INTERVAL,
            RequeueHint::Later => jitter(random, RETRY_INTERVAL),
            RequeueHint::Resync => RESYNC_INTERVAL,
        },
        Decision::Done => jitter(random, RESYNC_INTERVAL),
    }
}
