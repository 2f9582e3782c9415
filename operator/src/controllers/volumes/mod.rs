//! The controller of the add-on `seedbed-csi`: creates, attaches, expands, copies and deletes the volumes that a child cluster asks
//! for.
//!
//! It is separate from the controller of the `DevCluster`, because pods wait for it in every state of their cluster.

mod execute;
mod observe;
mod strays;
mod watches;

use std::sync::Arc;
use std::time::Duration;

use kube::runtime::controller::Action;
use observe::Scope;
use seedbed_crds::DevCluster;
use seedbed_planner::volumes::{self, Effect, Machine, Step, VolumeObservation};
use strays::StrayTracker;

use crate::cache::SharedWatches;
use crate::error::ReconcileError;
use crate::hosts::guest::cluster_owner;
use crate::kube_ext::metadata;
use crate::reconcile::ControllerContext;
use crate::reconcile::decision::{POLL_INTERVAL, RESYNC_INTERVAL, RETRY_INTERVAL};
use crate::reconcile::runner::run_controller;
use crate::resources::volumes::VolumeReport;
use crate::runtime::effect;
use crate::runtime::ttl_cache::TtlCache;

/// Runs the controller until `shutdown` is ready.
pub async fn run(
    ctx: &Arc<ControllerContext>,
    watches: &SharedWatches,
    shutdown: impl Future<Output = ()> + Send + Sync + 'static,
) {
    let reconciler = Arc::new(Reconciler {
        ctx: ctx.clone(),
        published: TtlCache::default(),
        failures: TtlCache::default(),
        last_changes: TtlCache::default(),
        strays: StrayTracker::default(),
    });
    run_controller(watches::controller(ctx, watches), "volumes", ctx.clone(), shutdown, move |cluster| {
        let reconciler = reconciler.clone();
        async move { Box::pin(reconciler.reconcile(&cluster)).await }
    })
    .await;
}

/// The longest pause after a failed effect.
const MAX_PAUSE: Duration = Duration::from_secs(30);

#[derive(Clone)]
struct Failure {
    message: String,
    at: Duration,
    pause: Duration,
}

enum Outcome {
    Progress,
    Problem { message: String, retry_after: Duration },
}

struct Reconciler {
    ctx: Arc<ControllerContext>,
    /// The events that a cluster has got recently.
    published: TtlCache<()>,
    /// Each effect has its own backoff. Otherwise, one that times out would delay every step of all other volumes.
    failures: TtlCache<Failure>,
    /// When the report about each cluster has last changed.
    last_changes: TtlCache<Duration>,
    strays: StrayTracker,
}

impl Reconciler {
    async fn reconcile(&self, cached: &DevCluster) -> Result<Action, ReconcileError> {
        let Some(scope) = observe::load(cached, &self.ctx).await? else { return Ok(Action::await_change()) };
        let mut observed = observe::observe(&scope, &self.ctx).await?;
        self.strays.observe(&mut observed, &scope, self.ctx.clock.elapsed()).await?;
        let mut problems: Vec<String> = observed.machines.iter().filter_map(Machine::problem).collect();
        let has_strays = observed.machines.iter().any(|machine| !machine.strays.is_empty());
        let mut delay = if has_strays { RETRY_INTERVAL } else { RESYNC_INTERVAL };
        for step in volumes::decide(&observed) {
            let outcome = match step.action.clone() {
                Ok(effect) => self.attempt(effect, &scope).await,
                Err(message) => Outcome::Problem { message, retry_after: RESYNC_INTERVAL },
            };
            match outcome {
                Outcome::Progress => delay = Duration::ZERO,
                Outcome::Problem { message, retry_after } => {
                    self.show_in_cluster(&step, &message, &scope).await;
                    problems.push(step.describe(&message));
                    delay = delay.min(retry_after);
                }
            }
        }
        let has_problems = !problems.is_empty();
        self.report(&scope.cluster, &observed, problems);
        if has_problems {
            delay = delay.min(self.backoff(&scope.cluster));
        }
        Ok(Action::requeue(delay))
    }

    /// Watches report almost everything that solves a problem. For the rest, the pause doubles while nothing changes.
    fn backoff(&self, cluster: &DevCluster) -> Duration {
        let now = self.ctx.clock.elapsed();
        match self.last_changes.get(&metadata::uid(cluster), now) {
            Some(changed) => now.saturating_sub(changed).max(RETRY_INTERVAL),
            None => RESYNC_INTERVAL,
        }
    }

    async fn execute(&self, effect: Effect, scope: &Scope) -> Result<(), ReconcileError> {
        effect::execute(
            metadata::describe(&scope.cluster),
            effect.clone(),
            Box::pin(execute::execute(effect, scope, &self.ctx)),
        )
        .await
    }

    async fn attempt(&self, effect: Effect, scope: &Scope) -> Outcome {
        let key = format!("{} {effect:?}", metadata::uid(&scope.cluster));
        let clock = &self.ctx.clock;
        let last = self.failures.get(&key, clock.elapsed());
        if let Some(last) = &last {
            let retry_after = (last.at + last.pause).saturating_sub(clock.elapsed());
            if !retry_after.is_zero() {
                return Outcome::Problem { message: last.message.clone(), retry_after };
            }
        }
        match self.execute(effect, scope).await {
            Err(error) if !error.is_conflict() => {
                tracing::warn!(%error, "failed to change a volume");
                let message = error.to_string();
                let at = clock.elapsed();
                let pause = last.map_or(POLL_INTERVAL, |last| MAX_PAUSE.min(last.pause * 2));
                self.failures.insert(&key, Failure { message: message.clone(), at, pause }, at);
                Outcome::Problem { message, retry_after: pause }
            }
            _ => {
                self.failures.remove(&key);
                Outcome::Progress
            }
        }
    }

    /// A failure of this is not reported in turn, because the condition of the `DevCluster` has the problem too.
    async fn show_in_cluster(&self, step: &Step, problem: &str, scope: &Scope) {
        let clock = &self.ctx.clock;
        let Some(effect) = step.report(problem, clock.now()) else { return };
        let Effect::PublishVolumeEvent(warning) = &effect else {
            self.attempt(effect, scope).await;
            return;
        };
        let key = format!("{} {}", metadata::uid(&scope.cluster), warning.name());
        if self.published.get(&key, clock.elapsed()).is_none() && self.execute(effect, scope).await.is_ok() {
            self.published.insert(&key, (), clock.elapsed());
        }
    }

    fn report(&self, cluster: &DevCluster, observed: &VolumeObservation, problems: Vec<String>) {
        let ctx = &self.ctx;
        let uid = metadata::uid(cluster);
        let report = Arc::new(VolumeReport { volumes: observed.status(), problems });
        let now = ctx.clock.elapsed();
        let has_changed = ctx.volume_reports.get(&uid, now).as_ref() != Some(&report);
        ctx.volume_reports.insert(&uid, report, now);
        if has_changed {
            self.last_changes.insert(&uid, now, now);
            ctx.host_changes.send(cluster_owner(cluster));
        }
    }
}
