//! Executes one effect of a snapshot. Every effect is idempotent.

use seedbed_crds::ClusterSnapshot;
use seedbed_planner::names;
use seedbed_planner::snapshot::Contents;
use seedbed_planner::snapshot::take::Effect;
use serde_json::json;

use super::plan::Plan;
use super::scope::Scope;
use super::{final_snapshot, memory};
use crate::cluster_state::lock::{self, Progress};
use crate::cluster_state::snapshot_secret;
use crate::error::ReconcileError;
use crate::hosts::volumes::ClusterVolumes;
use crate::kube_ext::events::EventType;
use crate::kube_ext::metadata;
use crate::reconcile::delete::delete_if_unchanged;
use crate::reconcile::{ControllerContext, finalizer};
use crate::resources::snapshot;

pub async fn execute(
    effect: Effect,
    snapshot: &ClusterSnapshot,
    scope: &Scope,
    ctx: &ControllerContext,
) -> Result<(), ReconcileError> {
    let client = &ctx.client;
    let plan = || {
        scope.plan.as_ref().ok_or_else(|| ReconcileError::Conflict { object: metadata::describe(snapshot) })
    };
    match effect {
        Effect::AddFinalizer => ctx.writes.record_write(&finalizer::add(client, snapshot).await?),
        Effect::AcquireLock => {
            lock::acquire(client, snapshot, &Progress::new(snapshot, &plan()?.cluster, None)).await?;
        }
        Effect::CopyDisks => {
            let Plan { cluster, hypervisor, copies, .. } = plan()?;
            let _lock = ctx.volume_locks.lock(&metadata::uid(cluster)).await;
            let volumes = ClusterVolumes::new(cluster, hypervisor.clone());
            let machines = ctx.caches.machines_of_cluster(cluster);
            if snapshot.spec.keep_memory && memory::copy(snapshot, plan()?, &machines, ctx).await? {
                return Ok(());
            }
            volumes.copy_with(copies.clone(), &machines, &metadata::uid(snapshot)).await?;
        }
        Effect::StoreContents => {
            let memory = memory::describe(snapshot, plan()?, ctx).await?;
            let contents = Contents { memory, ..plan()?.contents.clone() };
            snapshot_secret::create(client, snapshot, &contents, &plan()?.keys).await?;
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
