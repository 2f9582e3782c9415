//! What a new cluster has to do with the final snapshot of a deleted one that had its name.
//!
//! It never takes the data by itself. It prefers that cluster's host and addresses, so that a restore can keep them, and tells the user.

use ipnet::Ipv4Net;
use kube::ResourceExt;
use seedbed_crds::{ClusterSnapshot, DevCluster};
use seedbed_planner::names;

use crate::kube_ext::events::EventType;
use crate::kube_ext::metadata;
use crate::reconcile::ControllerContext;
use crate::resources::snapshot;

/// Returns the newest complete final snapshot of an earlier cluster of this name.
pub fn final_snapshot(cluster: &DevCluster, ctx: &ControllerContext) -> Option<ClusterSnapshot> {
    let mut all = ctx.caches.final_snapshots(cluster).into_iter();
    all.find(|found| {
        snapshot::was_taken(found) && metadata::cluster_uid(found) != cluster.metadata.uid.as_deref()
    })
}

/// Returns the node CIDR of the snapshot's cluster if that was on this host.
pub fn node_cidr(found: &ClusterSnapshot, host: &str) -> Option<Ipv4Net> {
    found.status.as_ref()?.node_cidr.as_ref().filter(|_| snapshot::host(found) == Some(host))?.parse().ok()
}

/// Returns the node CIDRs to which deleted clusters of this host may return.
pub fn kept_node_cidrs(host: &str, ctx: &ControllerContext) -> Vec<Ipv4Net> {
    let all = ctx.caches.snapshots.state();
    let all = all.iter().filter_map(|found| found.0.as_ref().ok());
    all.filter(|found| snapshot::is_final(found)).filter_map(|found| node_cidr(found, host)).collect()
}

pub async fn announce(cluster: &DevCluster, found: &ClusterSnapshot, ctx: &ControllerContext) {
    let name = found.name_any();
    let command = names::restore_command(&metadata::namespace(found), &name);
    let note = format!(
        "this cluster is new; the final snapshot {name} contains the data of a deleted cluster with the same name; to restore that cluster, run: {command}"
    );
    ctx.events.publish(cluster, EventType::Warning, "FinalSnapshotExists", "Create", note).await;
}
