//! Counts the share of a host that volumes hold, and what is left for those of one cluster.

use kube::ResourceExt;
use seedbed_crds::{DevCluster, HypervisorHost, Quantity};
use seedbed_hypervisor::HostInfo;
use seedbed_planner::capacity::Usage;
use seedbed_planner::volumes::Capacity;

use crate::cache::readable;
use crate::hosts::capacity::{claim, disk_claim, host_capacity};
use crate::reconcile::ControllerContext;
use crate::reconcile::reservations::Reservations;
use crate::resources::{machine, volumes};

/// Returns the disk space that snapshots and the volumes of clusters hold of the host.
pub fn stored_bytes(host: &str, except: Option<&DevCluster>, ctx: &ControllerContext) -> u64 {
    let (clusters, now) = (ctx.caches.clusters.state(), ctx.clock.elapsed());
    let counts = |found: &&DevCluster| {
        found.host() == Some(host) && except.is_none_or(|own| own.metadata.uid != found.metadata.uid)
    };
    // The status follows the report with a delay.
    let bytes = |found: &DevCluster| {
        let report = found.metadata.uid.as_ref().and_then(|uid| ctx.volume_reports.get(uid, now));
        volumes::bytes(report.as_ref().map_or(volumes::in_status(found), |report| &report.volumes))
    };
    readable(&clusters).filter(counts).map(bytes).fold(ctx.caches.snapshot_bytes(host), u64::saturating_add)
}

/// Returns the capacity that the cluster would have without any volumes.
pub fn of(cluster: &DevCluster, host: &HypervisorHost, info: &HostInfo, ctx: &ControllerContext) -> Capacity {
    let name = host.name_any();
    let machines: Vec<_> = ctx.caches.machines_on_host(&name).filter(machine::is_allocated).collect();
    let reservations = Reservations::on_host(&name, None, &ctx.caches);
    let of_machines = machines.iter().map(|found| claim(found, &machine::current_size(found)));
    let taken: Vec<_> = of_machines
        .chain(reservations.claims())
        .chain([disk_claim(stored_bytes(&name, Some(cluster), ctx))])
        .collect();
    let left = Usage::new(host_capacity(info, &host.spec), &taken, &[]).disk_left();
    Capacity::new(name, host.spec.storage_per_cluster.as_ref().and_then(Quantity::bytes), left)
}
