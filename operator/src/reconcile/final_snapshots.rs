//! Finds and creates the snapshot that `deletionPolicy: Snapshot` takes before a deletion.

use k8s_openapi::api::core::v1::Namespace;
use kube::api::PostParams;
use kube::{Api, ResourceExt};
use seedbed_crds::{ClusterSnapshot, ClusterSnapshotSpec, DevCluster, LocalReference};
use seedbed_planner::machine::FinalSnapshot;
use seedbed_planner::names;
use seedbed_planner::snapshot::restore::OwnSnapshot;

use crate::error::ReconcileError;
use crate::kube_ext::metadata;
use crate::kube_ext::response::status_code;
use crate::reconcile::ControllerContext;
use crate::resources::snapshot::{is_final_for, progress};

/// Returns the state of the snapshot for the cluster or the machine with this UID; none once it is complete.
pub fn awaited_by(uid: &str, cluster: &DevCluster, ctx: &ControllerContext) -> Option<FinalSnapshot> {
    let snapshots = ctx.caches.final_snapshots(cluster);
    let Some(own) = snapshots.iter().find(|snapshot| is_final_for(snapshot, uid)) else {
        return Some(FinalSnapshot::Missing);
    };
    match progress(Some(own)) {
        OwnSnapshot::Complete => None,
        OwnSnapshot::Missing => Some(FinalSnapshot::Missing),
        OwnSnapshot::Pending(message) | OwnSnapshot::Stalled(message) => {
            Some(FinalSnapshot::Incomplete(format!("{}: {message}", own.name_any())))
        }
    }
}

/// Creates the snapshot. It has no owner, and none of the cluster's labels and annotations, by which Argo CD would prune it.
/// `uids` has the cluster or the machines whose deletion waits for it.
pub async fn create(
    cluster: &DevCluster,
    uids: &[String],
    ctx: &ControllerContext,
) -> Result<(), ReconcileError> {
    let Some(first) = uids.first() else { return Ok(()) };
    let name = names::final_snapshot(&cluster.name_any(), first);
    let spec = ClusterSnapshotSpec {
        keep_memory: false,
        cluster_ref: Some(LocalReference { name: cluster.name_any() }),
        import_host_ref: None,
        expire_after: Some(cluster.spec.final_snapshot_lifetime()),
    };
    let mut snapshot = ClusterSnapshot::new(&name, spec);
    snapshot.metadata.labels = Some(metadata::cluster_labels(cluster));
    snapshot.annotations_mut().insert(names::FINAL_FOR_ANNOTATION.to_owned(), uids.join(","));
    snapshot.finalizers_mut().push(names::FINALIZER.to_owned());
    let api = Api::namespaced(ctx.client.clone(), &metadata::namespace(cluster));
    match api.create(&PostParams::default(), &snapshot).await {
        Err(error) if status_code(&error) != Some(409) => {
            Err(ReconcileError::api(format!("ClusterSnapshot {name}: create"), error))
        }
        _ => Ok(()),
    }
}

pub async fn is_namespace_deleted(
    cluster: &DevCluster,
    ctx: &ControllerContext,
) -> Result<bool, ReconcileError> {
    let name = metadata::namespace(cluster);
    let found = Api::<Namespace>::all(ctx.client.clone()).get_metadata_opt(&name).await;
    let found = found.map_err(|error| ReconcileError::api(format!("Namespace {name}: get"), error))?;
    Ok(found.is_some_and(|found| found.metadata.deletion_timestamp.is_some()))
}
