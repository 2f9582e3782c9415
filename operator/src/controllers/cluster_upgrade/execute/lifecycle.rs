//! The effects that start and end an upgrade: they change its finalizer and the lock of its cluster.

use seedbed_crds::ClusterUpgrade;
use seedbed_planner::upgrade::Effect;

use crate::cluster_state::lock;
use crate::error::ReconcileError;
use crate::kube_ext::metadata::describe;
use crate::reconcile::{ControllerContext, finalizer};
use crate::resources::upgrade::JournalEntry;
use crate::runtime::effect;

/// Adds the finalizer and acquires the upgrade lock of the cluster.
pub async fn start(
    upgrade: &ClusterUpgrade,
    entry: &JournalEntry,
    ctx: &ControllerContext,
) -> Result<(), ReconcileError> {
    let client = &ctx.client;
    let work = async {
        if !finalizer::is_set(upgrade) {
            finalizer::add(client, upgrade).await?;
        }
        lock::acquire(client, upgrade, entry).await
    };
    effect::execute(describe(upgrade), Effect::AcquireLock, work).await
}

pub async fn finish(upgrade: &ClusterUpgrade, ctx: &ControllerContext) -> Result<(), ReconcileError> {
    release_lock(upgrade, ctx).await?;
    remove_finalizer(upgrade, ctx).await
}

pub async fn release_lock(upgrade: &ClusterUpgrade, ctx: &ControllerContext) -> Result<(), ReconcileError> {
    let work = lock::release(&ctx.client, upgrade);
    effect::execute(describe(upgrade), Effect::ReleaseLock, work).await
}

pub async fn remove_finalizer(
    upgrade: &ClusterUpgrade,
    ctx: &ControllerContext,
) -> Result<(), ReconcileError> {
    let work = async {
        if upgrade.metadata.deletion_timestamp.is_some() {
            ctx.writes.remove_finalizer(&ctx.client, upgrade).await
        } else {
            finalizer::remove(&ctx.client, upgrade).await
        }
    };
    effect::execute(describe(upgrade), Effect::RemoveFinalizer, work).await
}
