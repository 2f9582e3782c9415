//! The final snapshot of a cluster of which only volumes are left. If a machine has a disk, that machine asks for the snapshot.

use seedbed_crds::DeletionPolicy;
use seedbed_planner::machine::FinalSnapshot;

use super::scope::ClusterScope;
use crate::error::ReconcileError;
use crate::kube_ext::metadata;
use crate::reconcile::{ControllerContext, final_snapshots};
use crate::resources::cluster::is_initialized;

/// Returns the final snapshot for which the deletion of the volumes has to wait.
pub async fn observe(
    scope: &ClusterScope,
    ctx: &ControllerContext,
) -> Result<Option<FinalSnapshot>, ReconcileError> {
    let cluster = &scope.cluster;
    // The volumes of a clone that has never started have no data of their own. Without allocations, a lost status would look the same.
    let is_new = scope.allocations().is_some() && !is_initialized(cluster, scope.allocations());
    if cluster.spec.deletion_policy != DeletionPolicy::Snapshot || is_new {
        return Ok(None);
    }
    let state = final_snapshots::awaited_by(&metadata::uid(cluster), cluster, ctx);
    if state != Some(FinalSnapshot::Missing) {
        return Ok(state);
    }
    // No object can be created there, and none would stay.
    if final_snapshots::is_namespace_deleted(cluster, ctx).await? {
        return Ok(None);
    }
    Ok(Some(FinalSnapshot::Missing))
}
