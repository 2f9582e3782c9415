//! Counts what the clusters of each host have and are about to get.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::{once, repeat_n};

use ipnet::Ipv4Net;
use k8s_openapi::api::core::v1::Namespace;
use kube::{Api, Resource, ResourceExt};
use seedbed_crds::conditions::{Reason, condition};
use seedbed_crds::{ClusterSnapshot, DevCluster, DevMachine, HypervisorHost, MachineSize, NodePool};
use seedbed_planner::capacity::{Claim, ResourceRequest, Usage};
use seedbed_planner::placement::{self, Host, Labels, NewCluster, Placement};

use crate::cache::{ObjectCaches, Shared, readable};
use crate::capabilities;
use crate::error::ReconcileError;
use crate::hosts::capacity::{claim, disk_claim, held, reported_capacity, resource_request};
use crate::kube_ext::metadata;
use crate::reconcile::ControllerContext;
use crate::resources::cluster::{is_hibernated, is_waking, saved_memory_bytes};
use crate::resources::conditions::HasConditions;
use crate::resources::{machine, snapshot, volumes};

/// The cached objects, without copies: each placement reads all of them.
pub struct Objects {
    clusters: Vec<Shared<DevCluster>>,
    pools: Vec<Shared<NodePool>>,
    machines: Vec<Shared<DevMachine>>,
    snapshots: Vec<Shared<ClusterSnapshot>>,
}

/// What the clusters of one host have, and are about to get.
#[derive(Default)]
struct Demand<'a> {
    allocated: Vec<Claim<'a>>,
    waiting: Vec<Claim<'a>>,
    node_cidrs: Vec<Option<Ipv4Net>>,
}

impl Objects {
    pub fn read(caches: &ObjectCaches) -> Self {
        Self {
            clusters: caches.clusters.state(),
            pools: caches.pools.state(),
            machines: caches.machines.state(),
            snapshots: caches.snapshots.state(),
        }
    }

    /// Replaces cached clusters by newer versions, and adds those that the cache does not have yet.
    pub fn update(&mut self, clusters: &[Shared<DevCluster>]) {
        let uids: BTreeSet<_> = clusters.iter().map(|cluster| &cluster.meta().uid).collect();
        self.clusters.retain(|cluster| !uids.contains(&cluster.meta().uid));
        self.clusters.extend_from_slice(clusters);
    }

    pub fn clusters(&self) -> impl Iterator<Item = &DevCluster> {
        readable(&self.clusters)
    }

    pub fn needs(&self) -> Needs<'_> {
        let mut needs = Needs { objects: self, pools: BTreeMap::new(), machines: BTreeMap::new() };
        for pool in readable(&self.pools).filter(|pool| pool.metadata.deletion_timestamp.is_none()) {
            needs.pools.entry((namespace(pool), &pool.spec.cluster_ref.name)).or_default().push(pool);
        }
        for found in readable(&self.machines) {
            needs.machines.entry((namespace(found), &found.spec.cluster_ref.name)).or_default().push(found);
        }
        needs
    }

    /// Places the cluster beside the others. `host_of` returns the host that another cluster has, or is about to get.
    pub fn place(
        &self,
        cluster: &DevCluster,
        namespace_labels: &Labels,
        hosts: &[HypervisorHost],
        host_of: impl Fn(&DevCluster) -> Option<String>,
    ) -> Placement {
        let needs = self.needs();
        let hosts = needs.on_hosts(hosts, host_of, |_| true);
        placement::choose(
            &NewCluster { spec: &cluster.spec, claim: needs.total(cluster), namespace_labels },
            &hosts,
        )
    }
}

/// The node pools and the machines of each cluster, by its namespace and name.
pub struct Needs<'a> {
    objects: &'a Objects,
    pools: BTreeMap<(&'a str, &'a str), Vec<&'a NodePool>>,
    machines: BTreeMap<(&'a str, &'a str), Vec<&'a DevMachine>>,
}

impl<'a> Needs<'a> {
    /// Returns what the cluster needs while it runs with all its machines.
    pub fn total<'b>(&self, cluster: &'b DevCluster) -> Claim<'b> {
        let allocated = self.machines(cluster).filter(|found| machine::is_allocated(found));
        let allocated = allocated.map(|found| claim(found, &machine::current_size(found)).request);
        let request = allocated
            .chain(self.missing(cluster))
            .fold(disk_claim(volumes::bytes(volumes::in_status(cluster))).request, ResourceRequest::plus);
        Claim { namespace: namespace(cluster), request }
    }

    /// Returns the hosts with what the clusters for which `counts` is true have there, and are about to get. All clusters count for
    /// the address ranges.
    pub fn on_hosts(
        &self,
        hosts: &'a [HypervisorHost],
        host_of: impl Fn(&DevCluster) -> Option<String>,
        counts: impl Fn(&DevCluster) -> bool,
    ) -> Vec<Host<'a>> {
        let uids = |matches: &dyn Fn(&DevCluster) -> bool| -> BTreeSet<&str> {
            let found = self.objects.clusters().filter(|cluster| matches(cluster));
            found.filter_map(|cluster| cluster.metadata.uid.as_deref()).collect()
        };
        let existing = uids(&|_| true);
        let hibernated = uids(&is_hibernated);
        let ignored = uids(&|cluster| !counts(cluster));
        let mut demands: BTreeMap<String, Demand<'a>> = BTreeMap::new();
        for found in readable(&self.objects.machines).filter(|found| machine::is_allocated(found)) {
            let cluster = metadata::cluster_uid(found).unwrap_or_default();
            // The cache can still have the machines of a deleted cluster.
            let is_gone = found.metadata.deletion_timestamp.is_some() && !existing.contains(cluster);
            if !is_gone && !ignored.contains(cluster) {
                let held = held(claim(found, &machine::current_size(found)), !hibernated.contains(cluster));
                demands.entry(found.spec.host_ref.name.clone()).or_default().allocated.push(held);
            }
        }
        for found in readable(&self.objects.snapshots) {
            if let Some((host, bytes)) = snapshot::host(found).zip(snapshot::size_bytes(found)) {
                demands.entry(host.to_owned()).or_default().allocated.push(disk_claim(bytes));
            }
        }
        for cluster in self.objects.clusters().filter(|cluster| !is_refused(cluster)) {
            let Some(host) = host_of(cluster) else { continue };
            let demand = demands.entry(host).or_default();
            demand.node_cidrs.push(node_cidr(cluster));
            let stored =
                volumes::bytes(volumes::in_status(cluster)).saturating_add(saved_memory_bytes(cluster));
            demand.allocated.extend(counts(cluster).then(|| disk_claim(stored)));
            if cluster.metadata.deletion_timestamp.is_none() && counts(cluster) {
                let namespace = namespace(cluster);
                demand
                    .waiting
                    .extend(self.awaited(cluster).into_iter().map(|request| Claim { namespace, request }));
            }
        }
        let hosts = hosts.iter().filter(|host| host.metadata.deletion_timestamp.is_none());
        hosts.map(|host| candidate(host, demands.remove(&host.name_any()).unwrap_or_default())).collect()
    }

    fn machines(&self, cluster: &DevCluster) -> impl Iterator<Item = &'a DevMachine> + use<'a> {
        self.machines.get(&key(cluster)).cloned().unwrap_or_default().into_iter()
    }

    /// Returns what the cluster is about to get, in the parts that it can get one by one.
    fn awaited(&self, cluster: &DevCluster) -> Vec<ResourceRequest> {
        if !is_hibernated(cluster) {
            return self.missing(cluster);
        }
        let memory_bytes = self.total(cluster).request.memory_bytes;
        Vec::from_iter(is_waking(cluster).then_some(ResourceRequest { memory_bytes, disk_bytes: 0 }))
    }

    /// Returns the requests of the machines that have nothing on the host yet, and of those that wait for more memory.
    fn missing(&self, cluster: &DevCluster) -> Vec<ResourceRequest> {
        let control_plane = &cluster.spec.control_plane;
        let pools = self.pools.get(&key(cluster)).cloned().unwrap_or_default().into_iter();
        let pools = pools.map(|pool| (pool.metadata.name.as_deref(), &pool.spec.machine, pool.spec.replicas));
        let mut requests = Vec::new();
        for (pool, size, desired) in once((None, &control_plane.machine, control_plane.replicas)).chain(pools)
        {
            let machines = self
                .machines(cluster)
                .filter(|found| found.spec.pool_ref.as_ref().map(|own| &*own.name) == pool);
            let (allocated, waiting): (Vec<_>, Vec<_>) =
                machines.partition(|found| machine::is_allocated(found));
            // A rollout has more machines than the spec.
            let surge = waiting.iter().filter(|found| found.metadata.deletion_timestamp.is_none()).count();
            let count = usize::try_from(desired).unwrap_or(0).saturating_sub(allocated.len()).max(surge);
            requests.extend(repeat_n(resource_request(size, &MachineSize::from(size)), count));
            requests.extend(allocated.into_iter().filter(|found| machine::lacks_capacity(found)).map(
                |found| {
                    let of_size = |size: MachineSize| claim(found, &size).request;
                    of_size(machine::desired_size(found)).minus(of_size(machine::current_size(found)))
                },
            ));
        }
        requests
    }
}

/// Reads the labels of the namespace, if one of the hosts asks for them.
pub async fn namespace_labels(
    name: &str,
    hosts: &[HypervisorHost],
    ctx: &ControllerContext,
) -> Result<Labels, ReconcileError> {
    if hosts.iter().all(|host| host.spec.namespace_selector.is_none()) {
        return Ok(Labels::new());
    }
    let found = Api::<Namespace>::all(ctx.client.clone()).get_metadata(name).await;
    let found = found.map_err(|error| ReconcileError::api(format!("Namespace {name}: get"), error))?;
    Ok(found.metadata.labels.unwrap_or_default())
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

fn namespace(object: &impl Resource) -> &str {
    object.meta().namespace.as_deref().unwrap_or_default()
}

fn key(cluster: &DevCluster) -> (&str, &str) {
    (namespace(cluster), cluster.metadata.name.as_deref().unwrap_or_default())
}
