//! What differs for a final snapshot: it belongs to one cluster and not to a name, and is taken only while a deletion waits for it.

use kube::ResourceExt;
use seedbed_crds::conditions::Reason;
use seedbed_crds::{ClusterSnapshot, DeletionPolicy, DevCluster, DevMachine};
use seedbed_planner::decision::{RequeueHint, Wait};
use seedbed_planner::{Observed, names};

use crate::cache::live;
use crate::cluster_state::lock::Operation as _;
use crate::error::ReconcileError;
use crate::kube_ext::events::EventType;
use crate::kube_ext::metadata;
use crate::reconcile::ControllerContext;
use crate::reconcile::power::is_off;
use crate::resources::snapshot::is_final_for;

/// Returns the cluster if a deletion still waits for the snapshot. That of a pool gives way to that of the whole cluster.
pub async fn waiting_cluster(
    snapshot: &ClusterSnapshot,
    ctx: &ControllerContext,
) -> Result<Option<DevCluster>, ReconcileError> {
    let uid = metadata::cluster_uid(snapshot).unwrap_or_default();
    let found = live::cluster(&ctx.client, &metadata::namespace(snapshot), snapshot.cluster(), uid).await?;
    let Some(cluster) = found.filter(|found| found.spec.deletion_policy == DeletionPolicy::Snapshot) else {
        return Ok(None);
    };
    let is_awaited = if cluster.metadata.deletion_timestamp.is_some() {
        is_final_for(snapshot, uid)
    } else {
        let machines = live::machines(&ctx.client, &cluster).await?;
        machines.iter().any(|machine| is_final_for(snapshot, &metadata::uid(machine)))
    };
    Ok(is_awaited.then_some(cluster))
}

/// Returns a wait until all machines of a deleted cluster have powered themselves off.
pub async fn until_off(
    cluster: &DevCluster,
    machines: &[DevMachine],
    ctx: &ControllerContext,
) -> Option<Wait> {
    for machine in machines {
        match is_off(machine, cluster, ctx).await {
            Observed::Known(true) => {}
            Observed::Known(false) => {
                let message = format!("waiting until {} is off", machine.name_any());
                return Some(Wait {
                    requeue: RequeueHint::Soon,
                    ..Wait::new(Reason::TakingSnapshot, message)
                });
            }
            Observed::Unknown(why) => return Some(Wait::unknown(Reason::HostUnreachable, why.to_string())),
        }
    }
    None
}

pub async fn announce(snapshot: &ClusterSnapshot, cluster: &DevCluster, ctx: &ControllerContext) {
    let name = snapshot.name_any();
    let command = names::restore_command(&metadata::namespace(snapshot), &name);
    let note =
        format!("took the final snapshot {name}; to restore the state before the deletion, run: {command}");
    ctx.events.publish(cluster, EventType::Normal, "FinalSnapshotTaken", "Delete", note).await;
}
