//! The share of a host that a cluster keeps while a restore replaces its machines.

use seedbed_crds::{ClusterRestore, DevCluster, ReservedCapacity};
use seedbed_planner::capacity::{Claim, ResourceRequest};

use crate::cache::ObjectCaches;
use crate::hosts::capacity::{disk_claim, resource_request};
use crate::kube_ext::metadata;
use crate::resources::{machine, volumes};

/// What restores have reserved on a host beyond what their clusters hold, with the namespace of each.
pub struct Reservations(Vec<(String, ResourceRequest)>);

impl Reservations {
    pub fn on_host(host: &str, except: Option<&DevCluster>, caches: &ObjectCaches) -> Self {
        let restores = caches.active_restores_on(host).into_iter();
        let others =
            restores.filter(|(_, cluster)| except.is_none_or(|own| own.metadata.uid != cluster.metadata.uid));
        let beyond = |(restore, cluster): (ClusterRestore, DevCluster)| {
            (metadata::namespace(&cluster), missing(&restore, &cluster, caches))
        };
        Self(others.map(beyond).collect())
    }

    pub fn claims(&self) -> impl Iterator<Item = Claim<'_>> {
        self.0.iter().map(|(namespace, request)| Claim { namespace, request: *request })
    }
}

/// Returns the share of its host that the cluster has, through its machines or through a restore.
pub fn held_by(cluster: &DevCluster, caches: &ObjectCaches) -> ResourceRequest {
    let machines = allocated(cluster, caches);
    caches
        .active_restore(cluster)
        .map_or(machines, |restore| machines.plus(missing(&restore, cluster, caches)))
}

pub fn to_status(request: ResourceRequest) -> ReservedCapacity {
    let signed = |bytes| i64::try_from(bytes).unwrap_or(i64::MAX);
    ReservedCapacity { memory_bytes: signed(request.memory_bytes), disk_bytes: signed(request.disk_bytes) }
}

/// Returns what the restore has reserved beyond the machines and the volumes that the cluster has.
fn missing(restore: &ClusterRestore, cluster: &DevCluster, caches: &ObjectCaches) -> ResourceRequest {
    let stored = disk_claim(volumes::bytes(volumes::in_status(cluster))).request;
    reserved(restore).minus(allocated(cluster, caches)).minus(stored)
}

pub fn reserved(restore: &ClusterRestore) -> ResourceRequest {
    let found = restore.status.as_ref().and_then(|status| status.reserved).unwrap_or_default();
    ResourceRequest {
        memory_bytes: found.memory_bytes.unsigned_abs(),
        disk_bytes: found.disk_bytes.unsigned_abs(),
    }
}

fn allocated(cluster: &DevCluster, caches: &ObjectCaches) -> ResourceRequest {
    let machines = caches.machines_of_cluster(cluster).into_iter().filter(machine::is_allocated);
    let requests =
        machines.map(|found| resource_request(&found.spec.machine, &machine::current_size(&found)));
    requests.fold(ResourceRequest::default(), ResourceRequest::plus)
}
