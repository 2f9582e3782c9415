//! Counts the share of a host that volumes hold, and what is left for those of one cluster.

use std::collections::BTreeSet;

use kube::ResourceExt;
use seedbed_crds::{DevCluster, HypervisorHost, Quantity};
use seedbed_hypervisor::HostInfo;
use seedbed_planner::capacity::Usage;
use seedbed_planner::volumes::Capacity;

use crate::cache::readable;
use crate::hosts::capacity::{claim, disk_claim, host_capacity};
use crate::kube_ext::metadata;
use crate::reconcile::ControllerContext;
use crate::reconcile::reservations::Reservations;
use crate::resources::cluster::saved_memory_bytes;
use crate::resources::{machine, member, volumes};

/// Returns the disk space that snapshots, and the volumes and the saved memory of clusters, hold of the host.
pub fn stored_bytes(host: &str, ctx: &ControllerContext) -> u64 {
    stored_bytes_without(host, &BTreeSet::new(), ctx)
}

pub fn stored_bytes_without(host: &str, cluster_uids: &BTreeSet<String>, ctx: &ControllerContext) -> u64 {
    let clusters = ctx.caches.clusters.state();
    let now = ctx.clock.elapsed();
    let counts = |cluster: &&DevCluster| {
        cluster.host() == Some(host) && !cluster_uids.contains(&metadata::uid(*cluster))
    };
    // The status follows the report with a delay.
    let bytes = |found: &DevCluster| {
        let report = found.metadata.uid.as_ref().and_then(|uid| ctx.volume_reports.get(uid, now));
        volumes::bytes(report.as_ref().map_or(volumes::in_status(found), |report| &report.volumes))
            .saturating_add(saved_memory_bytes(found))
    };
    readable(&clusters).filter(counts).map(bytes).fold(ctx.caches.snapshot_bytes(host), u64::saturating_add)
}

/// Returns the capacity that the cluster would have without any volumes.
pub fn of(cluster: &DevCluster, host: &HypervisorHost, info: &HostInfo, ctx: &ControllerContext) -> Capacity {
    let name = host.name_any();
    let mut ignored = members_that_give_way(cluster, ctx);
    let mut machines: Vec<_> = ctx.caches.machines_on_host(&name).filter(machine::is_allocated).collect();
    machines.retain(|machine| !ignored.contains(metadata::cluster_uid(machine).unwrap_or_default()));
    ignored.insert(metadata::uid(cluster));
    let reservations = Reservations::on_host(&name, Some(cluster), &ctx.caches);
    let of_machines = machines.iter().map(|found| claim(found, &machine::current_size(found)));
    let taken: Vec<_> = of_machines
        .chain(reservations.claims())
        .chain([disk_claim(stored_bytes_without(&name, &ignored, ctx))])
        .collect();
    let left = Usage::new(host_capacity(info, &host.spec), &taken, &[]).disk_left();
    Capacity::new(name, host.spec.storage_per_cluster.as_ref().and_then(Quantity::bytes), left)
}

/// Returns the UIDs of the unclaimed members whose room the cluster may take. Their pools then delete them.
pub fn members_that_give_way(cluster: &DevCluster, ctx: &ControllerContext) -> BTreeSet<String> {
    if member::pool_uid(cluster).is_some() {
        return BTreeSet::new();
    }
    let clusters = ctx.caches.clusters.state();
    readable(&clusters).filter(|other| member::pool_uid(other).is_some()).map(metadata::uid).collect()
}
