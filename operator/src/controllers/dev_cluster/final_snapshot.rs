//! The final snapshot of a cluster of which only volumes are left. If a machine has a disk, that machine asks for the snapshot.

use kube::ResourceExt;
use seedbed_crds::DeletionPolicy;
use seedbed_planner::machine::FinalSnapshot;
use seedbed_planner::snapshot::restore::OwnSnapshot;

use super::scope::ClusterScope;
use crate::error::ReconcileError;
use crate::kube_ext::metadata;
use crate::reconcile::{ControllerContext, final_snapshots};
use crate::resources::cluster::is_initialized;
use crate::resources::snapshot;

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
    let snapshots = ctx.caches.final_snapshots(cluster);
    if let Some(own) = snapshots.iter().find(|other| snapshot::is_final_for(other, &metadata::uid(cluster))) {
        match snapshot::progress(Some(own)) {
            OwnSnapshot::Complete => return Ok(None),
            OwnSnapshot::Pending(message) | OwnSnapshot::Stalled(message) => {
                return Ok(Some(FinalSnapshot::Incomplete(format!("{}: {message}", own.name_any()))));
            }
            OwnSnapshot::Missing => {}
        }
    }
    // No object can be created there, and none would stay.
    if final_snapshots::is_namespace_deleted(cluster, ctx).await? {
        return Ok(None);
    }
    Ok(Some(FinalSnapshot::Missing))
}
