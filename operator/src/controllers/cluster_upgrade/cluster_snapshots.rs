//! The `ClusterSnapshot` that an upgrade keeps, and the restores that end an upgrade.

use kube::ResourceExt;
use seedbed_crds::conditions::{Reason, condition};
use seedbed_crds::{ClusterUpgrade, DevCluster, UpgradePhase, UpgradeStepState};
use seedbed_planner::decision::Wait;
use seedbed_planner::snapshot::restore::OwnSnapshot;
use seedbed_planner::upgrade::Effect;
use seedbed_planner::upgrade::execution::{UpgradeDecision, UpgradeState};

use crate::error::ReconcileError;
use crate::kube_ext::metadata;
use crate::reconcile::{ControllerContext, snapshots};
use crate::resources::conditions::HasConditions;
use crate::resources::snapshot;
use crate::runtime::effect;

/// Takes the snapshot before the first step that changes anything. Returns what the upgrade waits for.
pub async fn keep(
    upgrade: &ClusterUpgrade,
    cluster: &DevCluster,
    state: &UpgradeState,
    decision: &UpgradeDecision,
    ctx: &ControllerContext,
) -> Result<Option<Wait>, ReconcileError> {
    let is_wanted = upgrade.spec.keep_snapshot || cluster.spec.upgrade.keep_snapshot;
    let has_begun = state
        .steps
        .iter()
        .any(|step| step.phase != UpgradePhase::Preflight && step.state == UpgradeStepState::Succeeded);
    let rolls_back = state.rollback.is_some()
        || matches!(decision, UpgradeDecision::Persist(next) if next.rollback.is_some());
    if !is_wanted || has_begun || rolls_back {
        return Ok(None);
    }
    let name = snapshots::name_before(upgrade);
    let found = snapshots::get(&metadata::namespace(upgrade), &name, ctx).await?;
    let describe = |message: &str| format!("taking ClusterSnapshot {name}: {message}");
    Ok(match snapshot::progress(found.as_ref()) {
        OwnSnapshot::Missing => {
            effect::execute(
                metadata::describe(upgrade),
                Effect::KeepSnapshot,
                snapshots::create_before(upgrade, ctx),
            )
            .await?;
            Some(Wait::new(Reason::TakingSnapshot, describe("preparing the snapshot")))
        }
        OwnSnapshot::Pending(message) => Some(Wait::new(Reason::TakingSnapshot, describe(&message))),
        OwnSnapshot::Stalled(message) => Some(Wait::stalled(Reason::TakingSnapshot, describe(&message))),
        OwnSnapshot::Complete => None,
    })
}

/// Returns the name of a restore that waits only for this upgrade, if that is stalled. It would wait for ever otherwise.
pub fn blocked_restore(
    upgrade: &ClusterUpgrade,
    cluster: &DevCluster,
    ctx: &ControllerContext,
) -> Option<String> {
    upgrade.condition(condition::STALLED).filter(|stalled| stalled.status == "True")?;
    ctx.caches.queued_restore(cluster).map(|restore| restore.name_any())
}
