//! Counts what the clusters of each host have and are about to get.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ipnet::Ipv4Net;
use kube::ResourceExt;
use kube::core::DeserializeGuard;
use seedbed_crds::conditions::{Reason, condition};
use seedbed_crds::{
    ClusterSnapshot, DevCluster, DevMachine, HypervisorHost, MachineResources, MachineSize, NodePool,
};
use seedbed_planner::capacity::{Claim, ResourceRequest, Usage};
use seedbed_planner::placement::{self, Host, Labels, NewCluster, Placement};

use crate::cache::ObjectCaches;
use crate::capabilities;
use crate::hosts::capacity::{claim, held, reported_capacity, resource_request, snapshot_claim};
use crate::kube_ext::metadata;
use crate::resources::cluster::is_hibernated;
use crate::resources::conditions::HasConditions;
use crate::resources::{machine, snapshot};

/// The cached objects, without copies: each placement reads all of them.
pub struct Objects {
    clusters: Vec<Arc<DeserializeGuard<DevCluster>>>,
    pools: Vec<Arc<DeserializeGuard<NodePool>>>,
    machines: Vec<Arc<DeserializeGuard<DevMachine>>>,
    snapshots: Vec<Arc<DeserializeGuard<ClusterSnapshot>>>,
}

/// What the clusters of one host have, and are about to get.
#[derive(Default)]
struct Demand<'a> {
    allocated: Vec<Claim<'a>>,
    waiting: Vec<Claim<'a>>,
    node_cidrs: Vec<Option<Ipv4Net>>,
}

/// Machines of one size: the name of their pool or none for control planes, their size, and their desired number.
type Group<'a> = (Option<&'a str>, &'a MachineResources, i32);

impl Objects {
    pub fn read(caches: &ObjectCaches) -> Self {
        Self {
            clusters: caches.clusters.state(),
            pools: caches.pools.state(),
            machines: caches.machines.state(),
            snapshots: caches.snapshots.state(),
        }
    }

    /// Places the cluster beside the others. `host_of` returns the host that another cluster has, or is about to get.
    pub fn place(
        &self,
        cluster: &DevCluster,
        namespace_labels: &Labels,
        hosts: &[HypervisorHost],
        host_of: impl Fn(&DevCluster) -> Option<String>,
    ) -> Placement {
        let mut pools: BTreeMap<_, Vec<Group<'_>>> = BTreeMap::new();
        for pool in readable(&self.pools).filter(|pool| pool.metadata.deletion_timestamp.is_none()) {
            let group = (pool.metadata.name.as_deref(), &pool.spec.machine, pool.spec.replicas);
            pools.entry((namespace(pool), pool.spec.cluster_ref.name.as_str())).or_default().push(group);
        }
        let hibernated = readable(&self.clusters).filter(|other| is_hibernated(other));
        let hibernated: BTreeSet<_> = hibernated.filter_map(|other| other.metadata.uid.as_deref()).collect();
        let mut demands: BTreeMap<String, Demand<'_>> = BTreeMap::new();
        let mut allocated: BTreeMap<_, i32> = BTreeMap::new();
        for found in readable(&self.machines).filter(|found| machine::is_allocated(found)) {
            let spec = &found.spec;
            let pool = spec.pool_ref.as_ref().map(|pool| pool.name.as_str());
            *allocated.entry((namespace(found), spec.cluster_ref.name.as_str(), pool)).or_default() += 1;
            let demand = demands.entry(spec.host_ref.name.clone()).or_default();
            let holds_memory = metadata::cluster_uid(found).is_none_or(|uid| !hibernated.contains(uid));
            demand.allocated.push(held(claim(found, &machine::current_size(found)), holds_memory));
        }
        for found in readable(&self.snapshots) {
            if let Some((host, bytes)) = snapshot::host(found).zip(snapshot::size_bytes(found)) {
                demands.entry(host.to_owned()).or_default().allocated.push(snapshot_claim(bytes));
            }
        }
        let missing = |cluster: &DevCluster| -> Vec<ResourceRequest> {
            let (namespace, name) =
                (namespace(cluster), cluster.metadata.name.as_deref().unwrap_or_default());
            let control_plane = &cluster.spec.control_plane;
            let pools = pools.get(&(namespace, name)).into_iter().flatten().copied();
            let groups = std::iter::once((None, &control_plane.machine, control_plane.replicas)).chain(pools);
            let requests = groups.flat_map(|(pool, size, desired)| {
                let existing = allocated.get(&(namespace, name, pool)).copied().unwrap_or(0);
                (existing..desired).map(|_| resource_request(size, &MachineSize::from(&*size)))
            });
            requests.collect()
        };
        for other in readable(&self.clusters).filter(|other| !is_refused(other)) {
            let Some(host) = host_of(other) else { continue };
            let demand = demands.entry(host).or_default();
            demand.node_cidrs.push(node_cidr(other));
            if other.metadata.deletion_timestamp.is_none() && !is_hibernated(other) {
                let namespace = namespace(other);
                demand.waiting.extend(missing(other).into_iter().map(|request| Claim { namespace, request }));
            }
        }
        let hosts = hosts.iter().filter(|host| host.metadata.deletion_timestamp.is_none());
        let hosts: Vec<_> =
            hosts.map(|host| candidate(host, demands.remove(&host.name_any()).unwrap_or_default())).collect();
        let request = missing(cluster).into_iter().fold(ResourceRequest::default(), ResourceRequest::plus);
        let claim = Claim { namespace: namespace(cluster), request };
        placement::choose(&NewCluster { spec: &cluster.spec, claim, namespace_labels }, &hosts)
    }
}

fn candidate<'a>(host: &'a HypervisorHost, mut demand: Demand<'a>) -> Host<'a> {
    // The cache has no order.
    demand.waiting.sort_unstable_by_key(|claim| {
        (claim.request.memory_bytes, claim.request.disk_bytes, claim.namespace)
    });
    let capacity = reported_capacity(host)
        .filter(|_| host.condition(condition::READY).is_some_and(|c| c.status == "True"));
    Host {
        name: host.metadata.name.as_deref().unwrap_or_default(),
        labels: host.labels(),
        spec: &host.spec,
        emulates_processors: capabilities::of(&host.spec).emulates_processors,
        usage: capacity.map(|capacity| Usage::new(capacity, &demand.allocated, &demand.waiting)),
        node_cidrs: demand.node_cidrs,
    }
}

/// Returns true if the cluster asks for a host that does not take it. It holds no room there.
fn is_refused(cluster: &DevCluster) -> bool {
    cluster.condition(condition::SPEC_VALID).is_some_and(|c| c.reason == Reason::HostRefusesCluster.as_str())
}

fn node_cidr(cluster: &DevCluster) -> Option<Ipv4Net> {
    let allocated = cluster.status.as_ref().and_then(|status| status.network.as_ref());
    allocated.map(|network| &network.node_cidr).or(cluster.spec.network.node_cidr.as_ref())?.parse().ok()
}

fn readable<K>(objects: &[Arc<DeserializeGuard<K>>]) -> impl Iterator<Item = &K> {
    objects.iter().filter_map(|object| object.0.as_ref().ok())
}

fn namespace(object: &impl kube::Resource) -> &str {
    object.meta().namespace.as_deref().unwrap_or_default()
}
