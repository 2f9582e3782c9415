//! `DevMachine`: one machine, from its creation to a Ready node, and its deletion.

mod capacity;
mod certificates;
mod cordon;
mod diagnosis;
mod etcd;
mod execute;
mod final_snapshot;
mod join;
mod missing_host;
mod network_plugin;
mod observe;
mod readdress;
mod resize;
mod scope;
mod settings;
mod specs;
mod status;
mod timeouts;
mod watches;

use std::sync::Arc;
use std::time::Duration;

use kube::Api;
use kube::runtime::controller::Action;
use scope::MachineScope;
use seedbed_crds::conditions::Reason;
use seedbed_crds::{DevCluster, DevMachine, Kind, MachineRole, NodePool};
use seedbed_planner::decision::{Decision, Wait};
use seedbed_planner::{machine, node_pool};

use crate::cache::{SharedWatches, live};
use crate::error::ReconcileError;
use crate::hosts::mounts::obstacle_to_start;
use crate::kube_ext::events::EventType;
use crate::kube_ext::metadata;
use crate::kube_ext::metadata::describe;
use crate::reconcile::decision::{POLL_INTERVAL, RETRY_INTERVAL, execute_decision, requeue_after};
use crate::reconcile::delete::delete;
use crate::reconcile::runner::run_controller;
use crate::reconcile::{ControllerContext, finalizer};
use crate::resources::cluster::is_initialized;
use crate::resources::machine::{awaits_memory, is_bootstrapped, is_hibernated, is_resuming};
use crate::runtime::effect;

/// Interval at which a kubelet's requests for a serving certificate are read.
const SERVING_REQUEST_INTERVAL: Duration = Duration::from_secs(20);

/// Runs the controller until `shutdown` is ready.
pub async fn run(
    ctx: &Arc<ControllerContext>,
    watches: &SharedWatches,
    shutdown: impl Future<Output = ()> + Send + Sync + 'static,
) {
    let controller = watches::controller(ctx, watches);
    let shared = ctx.clone();
    run_controller(controller, Kind::DevMachine.singular(), ctx.clone(), shutdown, move |machine| {
        let ctx = shared.clone();
        async move { Box::pin(reconcile(&machine, &ctx)).await }
    })
    .await;
}

/// Observes the machine, decides, executes at most one effect, and updates the status.
async fn reconcile(cached: &DevMachine, ctx: &ControllerContext) -> Result<Action, ReconcileError> {
    let api = Api::<DevMachine>::namespaced(ctx.client.clone(), &metadata::namespace(cached));
    let Some(machine) = ctx.writes.get_latest(&api, cached).await? else {
        return Ok(Action::await_change());
    };
    let is_deleting = machine.metadata.deletion_timestamp.is_some();
    if is_deleting && !finalizer::is_set(&machine) {
        return Ok(Action::await_change());
    }
    let now = ctx.clock.now();
    if is_deleting && is_cluster_deleted(&machine, ctx).await? {
        // The host's status lists domains and volumes that remain as orphaned.
        let work = ctx.writes.remove_finalizer(&ctx.client, &machine);
        effect::execute(describe(&machine), machine::Effect::RemoveFinalizer, work).await?;
        return Ok(Action::await_change());
    }
    if !is_deleting && is_pool_deleted(&machine, ctx).await? {
        let work = delete(&ctx.client, &machine);
        effect::execute(describe(&machine), node_pool::Effect::DeleteMachine, work).await?;
        let pool = machine.spec.pool_ref.as_ref().map_or("", |pool| &pool.name);
        let note = format!("deleted because NodePool {pool} no longer exists");
        ctx.events.publish(&machine, EventType::Normal, "PoolGone", "Delete", &note).await;
        return Ok(Action::requeue(POLL_INTERVAL));
    }
    let cluster = ctx.caches.cluster(&metadata::namespace(&machine), &machine.spec.cluster_ref.name);
    if cluster.is_some() && ctx.caches.host(&machine.spec.host_ref.name).is_none() {
        return missing_host::reconcile(&api, &machine, ctx).await;
    }
    let mut scope = match scope::load(machine.clone(), ctx).await {
        Ok(Some(scope)) => scope,
        // The caches may lack its cluster for a moment. The watches trigger another reconcile.
        Ok(None) => return Ok(Action::requeue(RETRY_INTERVAL)),
        Err(error) if error.is_newer_format() => {
            ctx.statuses
                .write_throttled(&api, &machine, status::build_outdated(&machine, &error, now))
                .await?;
            return Err(error);
        }
        Err(error) => return Err(error),
    };
    if is_initial_sync_pending(&scope) || ctx.paused_guests.is_locked(&scope.owner.cluster_uid) {
        return Ok(Action::requeue(POLL_INTERVAL));
    }
    let (decision, details) = if is_deleting {
        final_snapshot::refresh_cluster(&mut scope, ctx).await?;
        let snapshot = final_snapshot::observe(&scope, ctx, now).await?;
        let (observed, details) = observe::observe_deletion(&scope, snapshot, ctx, now).await;
        (machine::decide_deletion(&observed), details)
    } else {
        let (observed, details) = observe::observe(&scope, ctx, now).await;
        (machine::decide(&observed), details)
    };
    let decision = check_start(decision, &scope).await;
    let execute = |effect| execute::execute(effect, &scope, &details, ctx);
    let (decision, outcome, mut error) = execute_decision(decision, &scope.machine, ctx, execute).await;
    if outcome.finalizer_removed {
        return Ok(Action::await_change());
    }
    if outcome.annotations_changed {
        return Ok(Action::requeue(Duration::ZERO));
    }
    let mut status = status::build(&scope, &details, &decision, outcome, now);
    let mut interval = requeue_after(&decision, machine::Effect::completes_asynchronously, &*ctx.random);
    // No watch reports the requests of kubelets.
    if scope.requests_serving_certificate() {
        interval = interval.min(SERVING_REQUEST_INTERVAL);
    }
    // A reconcile executes one effect, and the machine's own come first.
    if !is_deleting && error.is_none() && !matches!(decision, Decision::Run(_)) {
        match settings::reconcile(&scope, &details, &mut status, ctx).await {
            Ok(settings::Next::After(wait)) => interval = interval.min(wait),
            Ok(settings::Next::Reload) => return Ok(Action::requeue(Duration::ZERO)),
            Err(failure) => error = Some(failure),
        }
    }
    let postponed = ctx.statuses.write_throttled(&api, &scope.machine, status).await?;
    if let Some(error) = error {
        return Err(error);
    }
    Ok(Action::requeue(postponed.map_or(interval, |postponed| postponed.min(interval))))
}

/// Replaces the start of a machine with a wait while one of its mounted directories is missing.
async fn check_start(decision: machine::Decision, scope: &MachineScope) -> machine::Decision {
    if decision != Decision::Run(machine::Effect::StartDomain) {
        return decision;
    }
    let spec = &scope.machine.spec;
    match obstacle_to_start(scope.hypervisor.as_ref(), &spec.host_ref.name, &spec.machine.mounts).await {
        Some(message) => Decision::Wait(Wait::stalled(Reason::MountNotFound, message)),
        None => decision,
    }
}

/// Returns true if the machine's cluster no longer exists. A cluster waits for the deletion of its machines,
/// but a user can remove its finalizer, and a delayed request can create a machine too late.
async fn is_cluster_deleted(machine: &DevMachine, ctx: &ControllerContext) -> Result<bool, ReconcileError> {
    let namespace = metadata::namespace(machine);
    let name = &machine.spec.cluster_ref.name;
    let owner = metadata::cluster_uid(machine);
    if owner.is_some() && ctx.caches.cluster_uid(&namespace, name).as_deref() == owner {
        return Ok(false);
    }
    let found = live::metadata::<DevCluster>(&ctx.client, &namespace, name).await?;
    Ok(found.is_none_or(|found| found.uid.as_deref() != owner))
}

/// Returns true if the worker's pool no longer exists. The garbage collector keeps such a worker while its
/// cluster exists, and may have removed the owner reference to the pool. See
/// <https://kubernetes.io/docs/concepts/architecture/garbage-collection/>.
async fn is_pool_deleted(machine: &DevMachine, ctx: &ControllerContext) -> Result<bool, ReconcileError> {
    let Some(pool) = &machine.spec.pool_ref else {
        return Ok(false);
    };
    let namespace = metadata::namespace(machine);
    let is_owner = |uid: Option<String>| uid.is_some_and(|uid| metadata::is_owned_by_pool(machine, &uid));
    if is_owner(ctx.caches.pool_uid(&namespace, &pool.name)) {
        return Ok(false);
    }
    let found = live::metadata::<NodePool>(&ctx.client, &namespace, &pool.name).await?;
    Ok(!is_owner(found.and_then(|found| found.uid)))
}

/// Returns true if the watches of an initialized cluster have not reported their first state, for example
/// after a start of the operator. A healthy node would be reported as Unknown for a moment otherwise.
fn is_initial_sync_pending(scope: &MachineScope) -> bool {
    // These have no healthy node, and the watches need seconds to find out that the control plane is off.
    if is_hibernated(&scope.machine) || awaits_memory(&scope.machine) || is_resuming(&scope.machine) {
        return false;
    }
    let cluster = &scope.cluster;
    let initialized = is_initialized(cluster, scope.allocations())
        || scope.machine.spec.role == MachineRole::ControlPlane && is_bootstrapped(&scope.machine);
    let should_respond = cluster.metadata.deletion_timestamp.is_none() && initialized;
    should_respond && scope.child.as_ref().is_some_and(|child| !child.has_synced())
}
