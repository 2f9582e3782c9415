//! The controller of the add-on `seedbed-csi`: creates, attaches, expands, copies and deletes the volumes that a child cluster asks
//! for.
//!
//! It is separate from the controller of the `DevCluster`, because pods wait for it in every state of their cluster.

mod execute;
mod observe;
mod watches;

use std::sync::Arc;
use std::time::Duration;

use kube::runtime::controller::Action;
use observe::Scope;
use seedbed_crds::DevCluster;
use seedbed_planner::volumes::{self, Effect, Machine, Step, VolumeObservation};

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
    /// With the time until the next attempt.
    Problem(String, Duration),
}

struct Reconciler {
    ctx: Arc<ControllerContext>,
    /// The events that a cluster has got recently.
    published: TtlCache<()>,
    /// Each effect has its own backoff. Otherwise, one that times out would delay every step of all other volumes.
    failures: TtlCache<Failure>,
}

impl Reconciler {
    async fn reconcile(&self, cached: &DevCluster) -> Result<Action, ReconcileError> {
        let Some(scope) = observe::load(cached, &self.ctx).await? else { return Ok(Action::await_change()) };
        let observed = observe::observe(&scope, &self.ctx).await?;
        let mut problems: Vec<String> = observed.machines.iter().filter_map(Machine::problem).collect();
        let mut delay = RESYNC_INTERVAL;
        for step in volumes::decide(&observed) {
            let outcome = match step.action.clone() {
                Ok(effect) => self.attempt(effect, &scope).await,
                // No watch reports that the host has room again.
                Err(problem) => Outcome::Problem(problem, RETRY_INTERVAL),
            };
            match outcome {
                Outcome::Progress => delay = Duration::ZERO,
                Outcome::Problem(problem, pause) => {
                    self.show_in_cluster(&step, &problem, &scope).await;
                    problems.push(step.describe(&problem));
                    delay = delay.min(pause);
                }
            }
        }
        self.report(&scope.cluster, &observed, problems);
        Ok(Action::requeue(delay))
    }

    async fn execute(&self, effect: Effect, scope: &Scope) -> Result<(), ReconcileError> {
        effect::execute(
            metadata::describe(&scope.cluster),
            effect.clone(),
            execute::execute(effect, scope, &self.ctx),
        )
        .await
    }

    async fn attempt(&self, effect: Effect, scope: &Scope) -> Outcome {
        let (key, clock) = (format!("{} {effect:?}", metadata::uid(&scope.cluster)), &self.ctx.clock);
        let last = self.failures.get(&key, clock.elapsed());
        if let Some(last) = last.as_ref().filter(|last| clock.elapsed() < last.at + last.pause) {
            return Outcome::Problem(
                last.message.clone(),
                (last.at + last.pause).saturating_sub(clock.elapsed()),
            );
        }
        match self.execute(effect, scope).await {
            Err(error) if !error.is_conflict() => {
                tracing::warn!(%error, "failed to change a volume");
                let (message, at) = (error.to_string(), clock.elapsed());
                let pause = last.map_or(POLL_INTERVAL, |last| MAX_PAUSE.min(last.pause * 2));
                self.failures.insert(&key, Failure { message: message.clone(), at, pause }, at);
                Outcome::Problem(message, pause)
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
        let Effect::PublishVolumeEvent(event) = &effect else {
            return drop(self.attempt(effect, scope).await);
        };
        let key = format!("{} {}", metadata::uid(&scope.cluster), event["metadata"]["name"]);
        if self.published.get(&key, clock.elapsed()).is_none() && self.execute(effect, scope).await.is_ok() {
            self.published.insert(&key, (), clock.elapsed());
        }
    }

    fn report(&self, cluster: &DevCluster, observed: &VolumeObservation, problems: Vec<String>) {
        let (ctx, uid) = (&self.ctx, metadata::uid(cluster));
        let (report, now) =
            (Arc::new(VolumeReport { volumes: observed.status(), problems }), ctx.clock.elapsed());
        let has_changed = ctx.volume_reports.get(&uid, now).as_ref() != Some(&report);
        ctx.volume_reports.insert(&uid, report, now);
        if has_changed {
            ctx.host_changes.send(cluster_owner(cluster));
        }
    }
}
