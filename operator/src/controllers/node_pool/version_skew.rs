//! Finds workers that no upgrade brings to the version of their control plane.
//!
//! Older workers: their pool held its version during an upgrade, its machines are replaced after upgrades, or
//! the control plane was created again after they joined. Newer workers: the control plane was created again
//! with an older version. A kubelet must not be newer than the API server, and no upgrade starts while one
//! is.

use std::collections::BTreeSet;

use seedbed_crds::{DevCluster, DevMachine, NodePool};
use seedbed_planner::upgrade::{Version, worker_version};

use crate::child::{ChildCluster, nodes};
use crate::cluster_state::lock;
use crate::error::ReconcileError;
use crate::kube_ext::metadata;
use crate::reconcile::ControllerContext;
use crate::resources::machine;
use crate::resources::worker_version::{control_plane_kubelet, kubelet};

/// Returns the UIDs of workers to replace because of their version. It reads the nodes from the cluster,
/// because the status of a machine may be older than the end of an upgrade. Workers with an unknown version
/// are not included.
pub async fn machines_with_version_skew(
    pool: &NodePool,
    cluster: &DevCluster,
    machines: &[DevMachine],
    ctx: &ControllerContext,
) -> Result<BTreeSet<String>, ReconcileError> {
    let none = Ok(BTreeSet::new());
    if ctx.caches.active_upgrade(cluster).is_some() {
        return none;
    }
    let all = ctx.caches.machines_of_cluster(cluster);
    let control_planes = machine::control_planes(&all);
    if control_planes.is_empty() {
        return none;
    }
    let desired = (!pool.spec.hold_version).then_some(cluster.spec.version.as_str());
    let reported = control_plane_kubelet(&all);
    let candidates: Vec<&DevMachine> = machines
        .iter()
        .filter(|m| m.metadata.deletion_timestamp.is_none())
        .filter(|m| worker_version::needs_replacement(desired, reported, kubelet(m)))
        .collect();
    if candidates.is_empty() || lock::is_locked(&ctx.client, cluster).await? {
        return none;
    }
    // An error stays in the status of the cluster. It does not prevent the pool from reporting its machines.
    let Ok(stored) = ctx.cluster_state.allocations(cluster).await else {
        return none;
    };
    let Ok(Some(child)) = ctx.child_clients.client_for(cluster, stored.as_ref()).await else {
        return none;
    };
    let mut kubelets = Vec::new();
    for machine in control_planes {
        kubelets.push(live_kubelet_version(child.as_ref(), machine).await);
    }
    let Ok(serving) = child.api_server_version().await else {
        return none;
    };
    let are_consistent = kubelets.iter().all(|kubelet| {
        let version = kubelet.as_deref().and_then(Version::parse);
        version.is_some_and(|version| serving.is_exactly(version))
    });
    if !are_consistent {
        return none;
    }
    let control_plane = kubelets.into_iter().flatten().next();
    let mut skewed = BTreeSet::new();
    for machine in candidates {
        let worker = live_kubelet_version(child.as_ref(), machine).await;
        if worker_version::needs_replacement(desired, control_plane.as_deref(), worker.as_deref()) {
            skewed.insert(metadata::uid(machine));
        }
    }
    Ok(skewed)
}

async fn live_kubelet_version(child: &dyn ChildCluster, machine: &DevMachine) -> Option<String> {
    let node = child.get_node(machine.node_name()).await.ok()??;
    Some(nodes::kubelet_version(&node).to_owned())
}
