//! `ClusterSnapshot`: copies the disks of a cluster, stores its keys and specs, and deletes all that again.

mod expiry;
mod final_snapshot;
mod observe;
mod plan;

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::Api;
use kube::runtime::controller::Action;
use observe::Details;
use seedbed_crds::conditions::Reason;
use seedbed_crds::quantity::display;
use seedbed_crds::{ClusterSnapshot, ClusterSnapshotStatus};
use seedbed_planner::conditions::{ReadySummary, merge_conditions};
use seedbed_planner::decision::Wait;
use seedbed_planner::effect::Effect as _;
use seedbed_planner::expiry::{Effect as ExpiryEffect, Expiry, Step};
use seedbed_planner::names;
use seedbed_planner::snapshot::Contents;
use seedbed_planner::snapshot::take::{self, Decision, Effect};
use serde_json::json;

use crate::cache::SharedWatches;
use crate::cluster_state::lock::{self, Progress};
use crate::cluster_state::snapshot_secret;
use crate::error::ReconcileError;
use crate::kube_ext::events::EventType;
use crate::kube_ext::metadata;
use crate::reconcile::decision::{POLL_INTERVAL, execute_decision, requeue_after};
use crate::reconcile::delete::delete_if_unchanged;
use crate::reconcile::runner::run_controller;
use crate::reconcile::{ControllerContext, failure, finalizer};
use crate::resources::snapshot;

/// The phase of a complete snapshot without a control plane.
const PARTIAL: &str = "Partial";

/// Runs the controller until `shutdown` is ready.
pub async fn run(
    ctx: &Arc<ControllerContext>,
    watches: &SharedWatches,
    shutdown: impl Future<Output = ()> + Send + Sync + 'static,
) {
    let shared = ctx.clone();
    run_controller(
        watches.snapshots.controller(),
        "clustersnapshot",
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
    let mut details = Details::default();
    let step = if is_deleting { Step::Wait(None) } else { expiry::next_step(&snapshot, ctx) };
    let decision = if is_deleting {
        observe::deletion(&snapshot, ctx).await.map(|observed| take::decide_deletion(&observed))
    } else {
        let expired = step == Step::Run(ExpiryEffect::Expire);
        observe::observe(&snapshot, expired, &mut details, ctx).await.map(|observed| take::decide(&observed))
    };
    let decision = match decision {
        Err(error) if error.is_permanent() => {
            Decision::Wait(failure::as_wait("reading the snapshot", &error).ok_or(error)?)
        }
        decision => decision?,
    };
    let copies = decision == Decision::Run(Effect::CopyDisks);
    let execute = |effect| execute(effect, &snapshot, &details, ctx);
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
    ctx.statuses.write(&api, &snapshot, status(&snapshot, &decision, &details, expiry, ctx)).await?;
    error.map_or_else(|| Ok(Action::requeue(requeue_after(&decision, |_| false, &*ctx.random).min(due))), Err)
}

async fn execute(
    effect: Effect,
    snapshot: &ClusterSnapshot,
    details: &Details,
    ctx: &ControllerContext,
) -> Result<(), ReconcileError> {
    let client = &ctx.client;
    let plan = || {
        details.plan.as_ref().ok_or_else(|| ReconcileError::Conflict { object: metadata::describe(snapshot) })
    };
    match effect {
        Effect::AddFinalizer => ctx.writes.record_write(&finalizer::add(client, snapshot).await?),
        Effect::AcquireLock => {
            lock::acquire(client, snapshot, &Progress::new(snapshot, &plan()?.cluster, None)).await?;
        }
        Effect::CopyDisks => plan()?.hypervisor.copy_disks(&plan()?.copies).await?,
        Effect::StoreContents => {
            snapshot_secret::create(client, snapshot, &plan()?.contents, &plan()?.keys).await?;
            if snapshot::is_final(snapshot) {
                final_snapshot::announce(snapshot, &plan()?.cluster, ctx).await;
            }
        }
        Effect::DisownSecret => snapshot_secret::remove_owner(client, snapshot).await?,
        Effect::RecordCompletion => {
            let time = snapshot::taken_at(snapshot).unwrap_or_else(|| ctx.clock.now());
            let time = time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string();
            ctx.writes.annotate(client, snapshot, json!({names::TAKEN_ANNOTATION: time})).await?;
        }
        Effect::ReleaseLock => lock::release(client, snapshot).await?,
        Effect::Withdraw => delete_if_unchanged(client, snapshot).await?,
        Effect::Expire => {
            // A user may just have raised the limit.
            delete_if_unchanged(client, snapshot).await?;
            let note = "deleted because spec.expireAfter has elapsed";
            ctx.events.publish(snapshot, EventType::Normal, "Expired", "Delete", note).await;
        }
        Effect::DeleteVolumes(volumes) => {
            if let Some(host) = snapshot::host(snapshot).and_then(|name| ctx.caches.host(name)) {
                for volume in volumes {
                    ctx.hosts.hypervisor(&host).delete_volume(&volume).await?;
                }
            }
        }
        Effect::DeleteSecret => snapshot_secret::delete(client, snapshot).await?,
        Effect::RemoveFinalizer => ctx.writes.remove_finalizer(client, snapshot).await?,
    }
    Ok(())
}

fn status(
    snapshot: &ClusterSnapshot,
    decision: &Decision,
    details: &Details,
    expiry: Expiry,
    ctx: &ControllerContext,
) -> ClusterSnapshotStatus {
    let (old, generation) = (snapshot.status.clone().unwrap_or_default(), snapshot.metadata.generation);
    let reason = if snapshot.metadata.deletion_timestamp.is_some() {
        Reason::Deleting
    } else {
        Reason::TakingSnapshot
    };
    let summary = match decision {
        Decision::Done => ReadySummary::Ready,
        Decision::Run(effect) => ReadySummary::from(&Wait::new(reason, effect.describe())),
        Decision::Wait(wait) => wait.into(),
    };
    let stored = details.stored.as_ref();
    let is_partial = *decision == Decision::Done && stored.is_some_and(Contents::is_partial);
    let contents = stored.or(details.plan.as_ref().map(|plan| &plan.contents));
    ClusterSnapshotStatus {
        observed_generation: generation,
        conditions: merge_conditions(&old.conditions, summary.conditions(), generation, ctx.clock.now()),
        phase: Some(if is_partial { PARTIAL } else { summary.phase() }.to_owned()),
        host: contents.map(|contents| contents.host.clone()).or(old.host),
        cluster: contents.map(|contents| contents.name.clone()).or(old.cluster),
        version: stored.map(|contents| contents.version.clone()).or(old.version),
        node_cidr: contents.map(|contents| contents.node_cidr.to_string()).or(old.node_cidr),
        machines: stored.and_then(|contents| i32::try_from(contents.machines.len()).ok()).or(old.machines),
        size: details.size_bytes.map(|bytes| display(bytes.next_multiple_of(1 << 20))).or(old.size),
        taken_at: snapshot::taken_at(snapshot).map(Time),
        expires_at: expiry.expires_at.map(Time),
        expiry_warned_at: expiry.warned_at.map(Time),
    }
}
