//! Finds out which members of a pool have room on their hosts, and where the next one has.

use std::collections::{BTreeMap, BTreeSet};

use kube::ResourceExt;
use seedbed_crds::conditions::{Reason, condition};
use seedbed_crds::{DevCluster, MachineResources, MachineSize};
use seedbed_planner::capacity::{Claim, ResourceRequest};
use seedbed_planner::cluster_pool::admission::{self, Fit, Tenant};
use seedbed_planner::cluster_pool::source::Source;
use seedbed_planner::placement::{self, Host, Labels, NewCluster};

use super::scope::Scope;
use crate::cache::{ObjectCaches, readable};
use crate::error::ReconcileError;
use crate::hosts::capacity::resource_request;
use crate::kube_ext::metadata;
use crate::reconcile::demand::{Needs, Objects, namespace_labels};
use crate::reconcile::{ControllerContext, reservations};
use crate::resources::cluster::{is_hibernated, is_waking};
use crate::resources::conditions::HasConditions;
use crate::resources::member;

pub struct Capacity {
    /// By the UID of the member.
    pub fits: BTreeMap<String, Fit>,
    /// The host of the next member, or why there is none.
    pub next_host: Result<String, String>,
}

pub async fn observe(
    scope: &Scope,
    next: &str,
    waiting_claims: usize,
    ctx: &ControllerContext,
) -> Result<Capacity, ReconcileError> {
    let all_hosts = ctx.caches.all_hosts();
    let namespace = metadata::namespace(&scope.pool);
    let mut objects = Objects::read(&ctx.caches);
    objects.update(&scope.clusters);
    let mut unplaced: Vec<_> = objects.clusters().filter(|cluster| is_unplaced(cluster)).collect();
    unplaced.sort_by_key(|cluster| age(cluster));
    let mut labels = BTreeMap::new();
    let namespaces = unplaced.iter().map(|cluster| metadata::namespace(*cluster)).chain([namespace.clone()]);
    for name in namespaces.collect::<BTreeSet<_>>() {
        labels.insert(name.clone(), namespace_labels(&name, &all_hosts, ctx).await?);
    }
    let needs = objects.needs();
    // Members get what the other clusters leave. A cluster that is being deleted does not count, because it frees its room soon.
    let comes_first = |cluster: &DevCluster| {
        member::pool_uid(cluster).is_none() && cluster.metadata.deletion_timestamp.is_none()
    };
    let mut hosts = needs.on_hosts(&all_hosts, |cluster| cluster.host().map(str::to_owned), comes_first);
    reserve_for_restores(&objects, &needs, &ctx.caches, &mut hosts);
    for cluster in unplaced {
        reserve(cluster, &needs, &labels, &mut hosts);
    }
    let mut members = unclaimed_members(&objects);
    members.sort_by_key(|cluster| age(cluster));
    let mut tenants = tenants(&members, &objects, &needs, &ctx.caches);
    if let Ok(source) = &scope.source {
        // The cache may not have the node pools of a new member yet, so its needs are taken from the source.
        let request = request(source, next);
        for (cluster, tenant) in members.iter().zip(&mut tenants) {
            if is_new_member(cluster, scope) {
                tenant.claim.request = request;
            }
        }
    }
    let fits = admission::admit(&mut hosts.clone(), &tenants);
    let fits = members.into_iter().map(metadata::uid).zip(fits).collect();
    let Ok(source) = &scope.source else {
        return Ok(Capacity { fits, next_host: Err("the pool has no usable source".to_owned()) });
    };

    // The next member may displace those whose turn comes after its own, so only the others count.
    let turn = admission::turn(scope.unclaimed().len(), waiting_claims);
    tenants.retain(|tenant| tenant.turn <= turn);
    admission::admit(&mut hosts, &tenants);
    let next_member = NewCluster {
        spec: &source.member_of(&scope.pool.spec, next).spec,
        claim: Claim { namespace: &namespace, request: request(source, next) },
        namespace_labels: &labels.remove(&namespace).unwrap_or_default(),
    };
    Ok(Capacity { fits, next_host: choose(&next_member, hosts) })
}

fn is_new_member(cluster: &DevCluster, scope: &Scope) -> bool {
    member::pool_uid(cluster) == scope.pool.metadata.uid.as_deref()
        && member::is_current(cluster, &scope.revision)
        && !member::is_prepared(cluster)
}

fn choose(cluster: &NewCluster<'_>, mut hosts: Vec<Host<'_>>) -> Result<String, String> {
    if let Some(wanted) = &cluster.spec.host_ref {
        hosts.retain(|host| host.name == wanted.name);
        if hosts.is_empty() {
            return Err(format!("HypervisorHost \"{}\" not found", wanted.name));
        }
    }
    let placement = placement::choose(cluster, &hosts);
    placement.host.ok_or(placement.message)
}

/// Returns true if a user's cluster has found no host, perhaps only because of members.
fn is_unplaced(cluster: &DevCluster) -> bool {
    // A clone without a host waits for its snapshot, not for room.
    cluster.host().is_none()
        && cluster.spec.source.is_none()
        && cluster.metadata.deletion_timestamp.is_none()
        && cluster
            .condition(condition::HOST_SELECTED)
            .is_some_and(|selected| selected.reason == Reason::NoHostAvailable.as_str())
}

/// Counts the cluster on the host that it would get if there were no members.
fn reserve<'a>(
    cluster: &'a DevCluster,
    needs: &Needs<'a>,
    labels: &BTreeMap<String, Labels>,
    hosts: &mut [Host<'a>],
) {
    let claim = needs.total(cluster);
    let Some(namespace_labels) = labels.get(claim.namespace) else { return };
    let chosen = placement::choose(&NewCluster { spec: &cluster.spec, claim, namespace_labels }, hosts).host;
    if let Some(usage) = chosen.and_then(|name| admission::usage(hosts, &name)) {
        usage.try_add(claim);
    }
}

/// Counts what restores need beyond what their clusters have.
fn reserve_for_restores<'a>(
    objects: &'a Objects,
    needs: &Needs<'a>,
    caches: &ObjectCaches,
    hosts: &mut [Host<'a>],
) {
    for cluster in objects.clusters().filter(|cluster| member::pool_uid(cluster).is_none()) {
        for restore in caches.restores_of(cluster) {
            let current = needs.total(cluster);
            let request = reservations::reserved(&restore).minus(current.request);
            if let Some(usage) = admission::usage(hosts, cluster.host().unwrap_or_default()) {
                usage.try_add(Claim { request, ..current });
            }
        }
    }
}

/// Returns the unclaimed members of all pools that are not being deleted.
fn unclaimed_members(objects: &Objects) -> Vec<&DevCluster> {
    objects
        .clusters()
        .filter(|cluster| {
            member::pool_uid(cluster).is_some() && cluster.metadata.deletion_timestamp.is_none()
        })
        .collect()
}

/// Returns a tenant for each of the members, which must be sorted by age.
fn tenants<'a>(
    members: &[&'a DevCluster],
    objects: &Objects,
    needs: &Needs<'a>,
    caches: &ObjectCaches,
) -> Vec<Tenant<'a>> {
    struct Counts {
        older_members: usize,
        waiting_claims: usize,
    }
    let mut counts_by_pool = BTreeMap::new();
    let mut tenants = Vec::new();
    for &cluster in members {
        let counts = counts_by_pool.entry(member::pool_uid(cluster)).or_insert_with(|| {
            let pool = member::pool(cluster).unwrap_or_default();
            let claims = caches.claims_of(&metadata::namespace(cluster), pool);
            let waiting_claims = member::queue(readable(&claims), objects.clusters()).len();
            Counts { older_members: 0, waiting_claims }
        });
        tenants.push(Tenant {
            host: cluster.host().unwrap_or_default(),
            claim: needs.total(cluster),
            holds_memory: !is_hibernated(cluster) || is_waking(cluster),
            turn: admission::turn(counts.older_members, counts.waiting_claims),
        });
        counts.older_members += 1;
    }
    tenants
}

fn age(cluster: &DevCluster) -> impl Ord + use<> {
    (cluster.creation_timestamp(), member::sequence(cluster), cluster.namespace(), cluster.name_any())
}

/// Returns what a new member needs.
fn request(source: &Source, name: &str) -> ResourceRequest {
    let mut total = ResourceRequest { memory_bytes: 0, disk_bytes: source.storage_bytes() };
    let mut add = |machine: &MachineResources, replicas: i32| {
        for _ in 0..replicas {
            total = total.plus(resource_request(machine, &MachineSize::from(machine)));
        }
    };
    let control_plane = source.cluster(name).spec.control_plane;
    add(&control_plane.machine, control_plane.replicas);
    for pool in source.node_pools(name) {
        add(&pool.spec.machine, pool.spec.replicas);
    }
    total
}
