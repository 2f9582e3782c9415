//! The workers of a clone that start with the disks of its snapshot.

use seedbed_crds::conditions::Reason;
use seedbed_planner::conditions::ReadySummary;
use seedbed_planner::node_pool::Effect;

use super::scope::PoolScope;
use crate::cache::live;
use crate::cluster_state::lock;
use crate::error::ReconcileError;
use crate::kube_ext::metadata::describe;
use crate::reconcile::{ControllerContext, snapshots};
use crate::resources::cluster::is_initialized;
use crate::resources::machine;
use crate::runtime::effect;

/// Creates the pool's workers of the snapshot. Returns why the pool must not scale yet: until their nodes run, it knows neither their
/// versions nor their volumes.
pub async fn reconcile(
    scope: &PoolScope,
    ctx: &ControllerContext,
) -> Result<Option<ReadySummary>, ReconcileError> {
    let Some(cluster) = &scope.cluster else { return Ok(None) };
    let waits = |message: &str| Ok(Some(ReadySummary::Progressing(Reason::Restoring, message.to_owned())));
    let Some(snapshot) = cluster.spec.source.as_ref().map(|source| &source.snapshot_ref.name) else {
        let is_new = scope.pool.spec.source.is_some() && scope.machines.is_empty();
        let message = "spec.source has no effect, because the DevCluster has no spec.source: remove it";
        return Ok(is_new.then(|| ReadySummary::Stalled(Reason::InvalidSpec, message.to_owned())));
    };
    let Some(stored) = ctx.cluster_state.allocations(cluster).await? else {
        return waits("waiting for the network of the clone");
    };
    let initialized = is_initialized(cluster, Some(&stored.allocations));
    let pool = scope.pool.spec.source.as_ref().map(|source| source.pool.as_str());
    let inherited = &stored.allocations.inherited;
    let is_pending =
        |index: &u32| inherited.get(index).is_some_and(|of| of.is_some() && of.as_deref() == pool);
    if inherited.keys().any(is_pending) || pool.is_some() && !initialized && scope.machines.is_empty() {
        let source = match snapshots::load(snapshot, cluster, cluster, ctx).await? {
            Ok(source) => source,
            Err(why) => return Ok(Some((&why).into())),
        };
        if let Some(pool) = pool.filter(|pool| !source.contents.pools.contains_key(*pool)) {
            let known = source.contents.pools.keys().cloned().collect::<Vec<_>>().join(", ");
            let message = format!(
                "spec.source.pool: pool \"{pool}\" not found in ClusterSnapshot {snapshot}, which has: {known}"
            );
            return Ok(Some(ReadySummary::Stalled(Reason::InvalidSpec, message)));
        }
        if lock::is_locked(&ctx.client, cluster).await? {
            return waits("waiting for another operation on the cluster");
        }
        let machines = live::machines(&ctx.client, cluster).await?;
        for member in source.missing(&machines).filter(|member| is_pending(&member.address_index)) {
            let work = source.create_machine(member, cluster, Some(&scope.pool), None, ctx);
            effect::execute(
                format!("worker {} of {}", member.index, describe(&scope.pool)),
                Effect::CloneMachine,
                work,
            )
            .await?;
        }
        return waits("the workers of the snapshot are starting");
    }
    if scope.machines.iter().any(|found| machine::is_resuming(found) && machine::can_still_join(found)) {
        return waits("the workers of the snapshot are starting");
    }
    if initialized { Ok(None) } else { waits("waiting for the control plane of the clone") }
}
