//! `DevCluster`: the network, keys and control plane of a cluster, and the summary of everything that belongs
//! to it.

mod addons;
mod dns_records;
mod etcd_recovery;
mod execute;
mod expiry;
mod final_snapshot;
mod health_check;
mod hibernation;
mod issuers;
mod lost_allocations;
mod network;
mod observe;
mod orphaned_nodes;
mod placement;
mod pod_problems;
mod predecessor;
mod saved_memory;
mod scope;
mod settings;
mod status;
mod upgrades;
mod validation;
mod watches;

use std::sync::Arc;
use std::time::Duration;

use kube::Api;
use kube::runtime::controller::Action;
use scope::ClusterScope;
use seedbed_crds::{DeletionPolicy, DevCluster, Kind};
use seedbed_planner::allocation::Allocations;
use seedbed_planner::cluster::{self, Assessment, Decision};
use seedbed_planner::conditions::Status;
use seedbed_planner::effect::Effect as _;
use seedbed_planner::health_check::HealthCheckResult;
use seedbed_planner::upgrade::version::{Version, untested_warning};

use crate::cache::SharedWatches;
use crate::error::ReconcileError;
use crate::kube_ext::events::EventType;
use crate::kube_ext::metadata;
use crate::kube_ext::metadata::describe;
use crate::reconcile::decision::{POLL_INTERVAL, RETRY_INTERVAL, execute_decision, requeue_after};
use crate::reconcile::runner::run_controller;
use crate::reconcile::write_status::write_status;
use crate::reconcile::{ControllerContext, finalizer};
use crate::resources::cluster::{hibernation_stage, is_initialized};
use crate::runtime::effect;

/// Interval until the first state of the cluster's own API is known. Without it, a healthy cluster would be
/// reported as Unknown for a moment after the operator starts.
const INITIAL_SYNC_INTERVAL: Duration = Duration::from_secs(2);
/// Interval at which the Jobs of add-ons are checked while one runs.
const ADDON_POLL_INTERVAL: Duration = Duration::from_secs(3);
/// What fails if the cluster cannot be observed, for messages.
const OBSERVATION: &str = "observing the cluster";

/// Runs the controller until `shutdown` is ready.
pub async fn run(
    ctx: &Arc<ControllerContext>,
    watches: &SharedWatches,
    shutdown: impl Future<Output = ()> + Send + Sync + 'static,
) {
    let controller = watches::controller(ctx, watches);
    let shared = ctx.clone();
    run_controller(controller, Kind::DevCluster.singular(), ctx.clone(), shutdown, move |cluster| {
        let ctx = shared.clone();
        async move { Box::pin(reconcile(&cluster, &ctx)).await }
    })
    .await;
}

/// Observes the cluster, decides, executes at most one effect, and updates the status.
async fn reconcile(cached: &DevCluster, ctx: &ControllerContext) -> Result<Action, ReconcileError> {
    let api = Api::<DevCluster>::namespaced(ctx.client.clone(), &metadata::namespace(cached));
    let Some(cluster) = ctx.writes.get_latest(&api, cached).await? else {
        return Ok(Action::await_change());
    };
    let is_deleting = cluster.metadata.deletion_timestamp.is_some();
    if !finalizer::is_set(&cluster) {
        if is_deleting {
            return Ok(Action::await_change());
        }
        let effect = cluster::Effect::AddFinalizer;
        let work = execute::add_finalizer(&cluster, ctx);
        return match effect::execute(describe(&cluster), effect.clone(), work).await {
            Ok(()) => Ok(Action::requeue(Duration::ZERO)),
            Err(error) => report_failure(&api, &cluster, None, effect.describe(), error, ctx).await,
        };
    }
    let acts = !is_deleting && !cluster.spec.paused;
    if acts {
        warn_of_untested_version(&cluster, ctx).await;
    }
    let expiry = if is_deleting { None } else { expiry::reconcile(&api, &cluster, ctx).await? };
    if expiry == Some(Duration::ZERO) {
        return Ok(Action::requeue(POLL_INTERVAL));
    }
    let due =
        expiry.into_iter().chain(hibernation::next_change(&cluster, ctx)).min().unwrap_or(Duration::MAX);
    if cluster.host().is_none() {
        match placement::reconcile(&api, &cluster, ctx).await {
            Ok(Some(action)) => return Ok(action),
            Ok(None) => {}
            Err(error) => return report_failure(&api, &cluster, None, "choosing a host", error, ctx).await,
        }
    }
    // A cluster that hibernates does not get to the decision below, and can be deleted nevertheless.
    if acts
        && hibernation_stage(&cluster).is_some()
        && !ctx.cluster_state.has_current_secret_owners(&cluster).await?
    {
        let work = ctx.cluster_state.update_secret_owners(&cluster);
        effect::execute(describe(&cluster), cluster::Effect::UpdateSecretOwners, work).await?;
    }
    if acts && let Some(action) = hibernation::reconcile(&api, &cluster, due, ctx).await? {
        return Ok(action);
    }
    let scope = match Box::pin(scope::load(cluster.clone(), ctx)).await {
        Err(error) if error.is_newer_format() => {
            return report_failure(&api, &cluster, None, OBSERVATION, error, ctx).await;
        }
        scope => scope?,
    };
    if is_deleting {
        return reconcile_delete(&api, &scope, ctx).await;
    }
    let has_api = is_initialized(&scope.cluster, scope.allocations()) || scope.is_bootstrapped();
    if has_api && !scope.child_has_synced {
        return Ok(Action::requeue(INITIAL_SYNC_INTERVAL));
    }
    reconcile_normal(&api, &scope, due, ctx).await
}

/// Publishes a warning for each new spec whose version is newer than any that was tested.
async fn warn_of_untested_version(cluster: &DevCluster, ctx: &ControllerContext) {
    let observed = cluster.status.as_ref().and_then(|status| status.observed_generation);
    if observed != cluster.metadata.generation
        && let Some(note) =
            Version::parse(&cluster.spec.version).and_then(|version| untested_warning(version.minor))
    {
        ctx.events.publish(cluster, EventType::Warning, "UntestedVersion", "Reconcile", note).await;
    }
}

/// Reconciles a cluster that runs, and again when something is `due` at the latest.
async fn reconcile_normal(
    api: &Api<DevCluster>,
    scope: &ClusterScope,
    due: Duration,
    ctx: &ControllerContext,
) -> Result<Action, ReconcileError> {
    let observation = async {
        let addons = addons::observe(scope, ctx).await?;
        Ok((observe::observe(scope, &addons, ctx).await?, addons))
    };
    let (observed, addons) = match observation.await {
        Ok(observed) => observed,
        Err(error) => {
            return report_failure(api, &scope.cluster, scope.allocations(), OBSERVATION, error, ctx).await;
        }
    };
    let namespace = metadata::namespace(&scope.cluster);
    let assessment = Assessment::of(&observed, &|name| ctx.caches.has_upgrade(&namespace, name));
    let execute = |effect| execute::execute(effect, &addons, scope, ctx);
    let (decision, (), error) =
        execute_decision(cluster::decide(&observed, &assessment), &scope.cluster, ctx, execute).await;
    if decision == Decision::Run(cluster::Effect::RestoreAllocations)
        && error.is_none()
        && !observed.control_plane.initialized
    {
        // The restored allocations may know better than the status that follows from this observation.
        return Ok(Action::requeue(POLL_INTERVAL));
    }
    let issuers = issuers::observe(scope, ctx).await;
    let volumes = ctx.volume_reports.get(&metadata::uid(&scope.cluster), ctx.clock.elapsed());
    let input = status::StatusInput {
        volumes: volumes.as_deref(),
        issuers: issuers.as_ref(),
        scope,
        observed: &observed,
        assessment: &assessment,
        decision: &decision,
        addons: &addons,
    };
    let status = status::build(&input, ctx.clock.now());
    let postponed = ctx.statuses.write_throttled(api, &scope.cluster, status).await?;
    if let Some(error) = error {
        return Err(error);
    }
    let mut interval =
        requeue_after(&decision, cluster::Effect::completes_asynchronously, &*ctx.random).min(due);
    if let Some(settings) =
        observed.upgrades.settings.as_ref().filter(|settings| settings.until_renewal.is_positive())
    {
        interval = interval.min(settings.until_renewal.unsigned_abs());
    }
    if addons::is_working(&addons) {
        interval = interval.min(ADDON_POLL_INTERVAL);
    }
    if issuers.is_some_and(|found| found.status != Status::True) {
        interval = interval.min(issuers::INTERVAL);
    }
    // No watch reports why pods are not Ready.
    if !scope.pod_problems.is_empty() {
        interval = interval.min(RETRY_INTERVAL);
    }
    match &assessment.health {
        HealthCheckResult::Due(remaining) => interval = interval.min(remaining.unsigned_abs()),
        // No watch reports that a volume is gone.
        HealthCheckResult::Blocked(_) => interval = interval.min(RETRY_INTERVAL),
        HealthCheckResult::Healthy | HealthCheckResult::Lost(_) | HealthCheckResult::Replace(_) => {}
    }
    Ok(Action::requeue(postponed.map_or(interval, |postponed| postponed.min(interval))))
}

async fn reconcile_delete(
    api: &Api<DevCluster>,
    scope: &ClusterScope,
    ctx: &ControllerContext,
) -> Result<Action, ReconcileError> {
    let cluster = &scope.cluster;
    let observed = match observe::observe_deletion(scope, ctx).await {
        Ok(observed) => observed,
        Err(error) => {
            return report_failure(api, cluster, scope.allocations(), OBSERVATION, error, ctx).await;
        }
    };
    let decision = cluster::decide_deletion(&observed);
    let is_last = decision == Decision::Run(cluster::Effect::RemoveFinalizer);
    if is_last && cluster.spec.deletion_policy == DeletionPolicy::Retain {
        let note = "retained the machines, volumes, network and Secrets; Seedbed no longer manages them";
        ctx.events.publish(cluster, EventType::Normal, "Retained", "Delete", note).await;
    }
    let execute = |effect| execute::execute(effect, &None, scope, ctx);
    let (decision, (), error) = execute_decision(decision, cluster, ctx, execute).await;
    if is_last && error.is_none() {
        return Ok(Action::await_change());
    }
    let message = match &decision {
        Decision::Run(effect) => effect.describe(),
        Decision::Wait(wait) => wait.message.as_str(),
        Decision::Done => "nothing is left to do",
    };
    let status = status::build_deletion(cluster, message, ctx.clock.now());
    write_status(api, cluster, status).await?;
    if let Some(error) = error {
        return Err(error);
    }
    let interval = requeue_after(&decision, cluster::Effect::completes_asynchronously, &*ctx.random);
    Ok(Action::requeue(interval))
}

/// Reports an error that occurred before the status could be built, unless the next attempt can succeed. Returns the
/// error.
async fn report_failure(
    api: &Api<DevCluster>,
    cluster: &DevCluster,
    allocations: Option<&Allocations>,
    operation: &str,
    error: ReconcileError,
    ctx: &ControllerContext,
) -> Result<Action, ReconcileError> {
    if error.is_permanent()
        && let Some(failure) = ctx.statuses.publish_failure(cluster, operation, &error).await
    {
        let mut status = status::build_failure(cluster, failure, ctx.clock.now());
        // The old status may have been lost.
        status.initialized = is_initialized(cluster, allocations);
        ctx.statuses.write_throttled(api, cluster, status).await?;
    }
    Err(error)
}
