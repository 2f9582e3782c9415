//! Executes one effect of a restore. Every effect is idempotent.

use seedbed_crds::{ClusterRestore, RestoreStage};
use seedbed_planner::names;
use seedbed_planner::snapshot::restore::Effect;
use serde_json::json;

use super::memory;
use super::scope::Scope;
use crate::cluster_state::lock::{self, Progress};
use crate::error::ReconcileError;
use crate::kube_ext::metadata;
use crate::reconcile::delete::delete;
use crate::reconcile::snapshots::RestoredBy;
use crate::reconcile::{ControllerContext, finalizer, snapshots};

pub async fn execute(
    effect: Effect,
    restore: &ClusterRestore,
    scope: &Scope,
    ctx: &ControllerContext,
) -> Result<(), ReconcileError> {
    let client = &ctx.client;
    let changed = || ReconcileError::Conflict { object: metadata::describe(restore) };
    let cluster = || scope.cluster.as_ref().ok_or_else(changed);
    match effect {
        Effect::AddFinalizer => drop(finalizer::add(client, restore).await?),
        Effect::AcquireLock(stage) => {
            lock::acquire(client, restore, &Progress::new(restore, cluster()?, Some(stage))).await?;
        }
        Effect::RecordStage(stage) => {
            let mut journal = Progress::new(restore, cluster()?, Some(stage));
            if stage == RestoreStage::Replacing
                && scope.source.as_ref().is_some_and(|source| source.contents.memory.is_some())
            {
                journal.etcd_revision = memory::last_revision(restore, cluster()?, ctx).await?;
            }
            lock::write_journal(client, restore, &journal, scope.lock_version.clone()).await?;
        }
        Effect::CreateUndoSnapshot => snapshots::create_before(restore, ctx).await?,
        Effect::DeleteMachines => {
            for machine in scope.old.iter().filter(|machine| machine.metadata.deletion_timestamp.is_none()) {
                delete(client, machine).await?;
            }
        }
        Effect::ReplaceKeys => {
            ctx.cluster_state
                .replace_pki(cluster()?, &scope.source.as_ref().ok_or_else(changed)?.keys)
                .await?;
        }
        Effect::CreateMachines(indices) => {
            let source = scope.source.as_ref().ok_or_else(changed)?;
            ctx.cluster_state.record_restore(cluster()?, &source.contents).await?;
            // The first machine is the record that the volumes are those of the snapshot.
            if indices.len() == source.contents.machines.len() {
                source.replace_volumes(cluster()?, restore, ctx).await?;
            }
            let mut memory = memory::for_machines(restore, cluster()?, &source.contents, scope, ctx).await?;
            for member in
                source.contents.machines.iter().filter(|member| indices.contains(&member.address_index))
            {
                let pool = member
                    .pool()
                    .map(|name| scope.pool_for(name, &source.contents).ok_or_else(changed))
                    .transpose()?;
                let restored_by = RestoredBy { restore, memory: memory.remove(&member.uid) };
                source.create_machine(member, cluster()?, pool, Some(restored_by), ctx).await?;
            }
        }
        Effect::LoadMemory(machine) => memory::load(&machine, restore, cluster()?, scope, ctx).await?,
        Effect::RecordResult(result) => {
            ctx.writes.annotate(client, restore, json!({names::RESULT_ANNOTATION: result})).await?;
        }
        Effect::ReleaseLock => lock::release(client, restore).await?,
        Effect::RemoveFinalizer => finalizer::remove(client, restore).await?,
    }
    Ok(())
}
