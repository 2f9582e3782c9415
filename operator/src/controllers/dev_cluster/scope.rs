//! A `DevCluster` with everything that its reconcile loads for it.

use std::sync::Arc;

use seedbed_crds::conditions::condition;
use seedbed_crds::{ClusterSettings, DevCluster, DevMachine, HypervisorHost, NodePool};
use seedbed_hypervisor::{Hypervisor, Owner};
use seedbed_planner::allocation::Allocations;
use seedbed_planner::decision::Wait;
use seedbed_planner::local_volumes::LocalVolumes;
use seedbed_planner::peers::{self, Peers};
use seedbed_planner::{Observed, names};

use super::pod_problems::{PodProblems, confirm_dns};
use crate::cache::live;
use crate::child::{CachedState, ChildCluster};
use crate::cluster_state::allocations::StoredAllocations;
use crate::error::ReconcileError;
use crate::hosts::guest::cluster_owner;
use crate::kube_ext::metadata;
use crate::reconcile::snapshots::{self, Source};
use crate::reconcile::{ControllerContext, local_volumes};
use crate::render::ClusterConfig;
use crate::resources::cluster::{applied_settings, has_addons, is_initialized};
use crate::resources::conditions::HasConditions;
use crate::resources::{machine, timing_profile, upgrade};

/// A cluster with the objects that it references.
pub struct ClusterScope {
    pub cluster: DevCluster,
    /// Its host, with a connection; none if it has none, or if that does not exist.
    pub host: Option<(HypervisorHost, Arc<dyn Hypervisor>)>,
    /// Its allocations; none before they are written, and while they are unusable.
    pub stored: Option<StoredAllocations>,
    /// Why its allocations are unusable, and what to do.
    pub allocations_problem: Option<String>,
    /// Its kubeadm configuration; none without a host or with an invalid spec.
    pub config: Option<ClusterConfig>,
    pub machines: Vec<DevMachine>,
    pub pools: Vec<NodePool>,
    pub peers: Peers,
    /// The snapshot of a clone that is not initialized, or why it cannot use it.
    pub source: Option<Result<Source, Wait>>,
    /// How to approve its upgrade, while that waits for it.
    pub missing_approval: Option<String>,
    /// Why its upgrades were rolled back or are stalled, by their names.
    pub upgrade_problems: Vec<(String, String)>,
    /// The volumes on its nodes. They are read only if a machine may have to be created or deleted.
    pub volumes: Observed<LocalVolumes>,
    /// The client of its own API; none before it has an address and keys, or if these are unusable.
    pub child: Option<Arc<dyn ChildCluster>>,
    pub view: CachedState,
    /// Whether the watches of its own API have reported their first state. True for a cluster without an API.
    pub child_has_synced: bool,
    /// Why the pods of CoreDNS and of add-ons are not Ready.
    pub pod_problems: PodProblems,
}

impl ClusterScope {
    pub fn network(&self) -> String {
        names::network(&metadata::namespace(&self.cluster), &metadata::name(&self.cluster))
    }

    /// Returns the owner that the network's metadata has to name.
    pub fn owner(&self) -> Owner {
        cluster_owner(&self.cluster)
    }

    /// Returns the allocations without their stored object.
    pub fn allocations(&self) -> Option<&Allocations> {
        self.stored.as_ref().map(|stored| &stored.allocations)
    }

    pub fn applied_settings(&self) -> Option<&ClusterSettings> {
        applied_settings(&self.cluster, self.allocations())
    }

    pub fn source(&self) -> Option<&Source> {
        self.source.as_ref()?.as_ref().ok()
    }

    pub fn control_planes(&self) -> Vec<&DevMachine> {
        machine::control_planes(&self.machines)
    }

    pub fn desired_control_planes(&self) -> usize {
        usize::try_from(self.cluster.spec.control_plane.replicas).unwrap_or(1)
    }

    /// Returns why the operator must not delete the machine.
    pub fn protection(&self, machine: &DevMachine) -> Option<Wait> {
        // A control plane that fails to join can be the reason why the API does not respond.
        let is_joining = machine::bootstrap(machine).is_some() && !machine::is_bootstrapped(machine);
        if is_joining && machine.status.as_ref().is_some_and(|status| status.node.is_none()) {
            return None;
        }
        let name = machine.spec.pool_ref.as_ref().map(|pool| &pool.name);
        let pool = self.pools.iter().find(|pool| pool.metadata.name.as_ref() == name);
        local_volumes::protection(&self.volumes, machine, &self.cluster, pool)
    }

    /// Returns true if the operator may be about to create or delete one of the cluster's nodes.
    fn needs_volumes(&self) -> bool {
        let is_checked = self.cluster.spec.machine_health_check.is_some();
        let may_be_replaced = |m: &DevMachine| {
            machine::is_lost(m) || is_checked && machine::is_node(m) && !machine::is_working(m)
        };
        let recovery = self.allocations().and_then(|allocations| allocations.recovery.as_ref());
        let is_fenced =
            |m: &DevMachine| recovery.is_some_and(|r| r.succeeded && r.fenced.contains(&metadata::uid(m)));
        self.cluster.metadata.deletion_timestamp.is_none()
            && (self.control_planes().len() != self.desired_control_planes()
                || self.machines.iter().any(|m| may_be_replaced(m) || is_fenced(m)))
    }

    /// Returns true if kubeadm succeeded on a control plane machine.
    pub fn is_bootstrapped(&self) -> bool {
        self.control_planes().into_iter().any(machine::is_bootstrapped)
    }
}

/// Loads everything that the cluster references.
pub async fn load(cluster: DevCluster, ctx: &ControllerContext) -> Result<ClusterScope, ReconcileError> {
    let host = ctx.caches.host_of(&cluster).map(|host| {
        let hypervisor = ctx.hosts.hypervisor(&host);
        (host, hypervisor)
    });
    let (stored, allocations_problem) = match ctx.cluster_state.allocations(&cluster).await {
        Ok(stored) => (stored, None),
        Err(error) if error.is_permanent() && !error.is_newer_format() => (None, Some(error.to_string())),
        Err(error) => return Err(error),
    };
    let config = host.as_ref().and_then(|(host, _)| {
        ClusterConfig::new(&cluster, timing_profile::for_cluster(&cluster, host), &host.spec).ok()
    });
    let mut machines = ctx.caches.machines_of_cluster(&cluster);
    if machines.is_empty() && cluster.metadata.deletion_timestamp.is_some() {
        // The next effects of a deletion cannot be reverted, and a stale cache may not contain a new machine.
        machines = live::machines(&ctx.client, &cluster).await?;
    }
    machines.iter().try_for_each(machine::check_format)?;
    let (child, mut view) = match ctx.child_clients.client_for(&cluster, stored.as_ref()).await {
        Ok(Some(child)) => {
            if has_addons(&cluster) {
                child.watch_releases();
            }
            let view = child.cached_state();
            (Some(child), view)
        }
        Ok(None) => (None, CachedState::unknown("the address of the API server is unknown")),
        Err(error) if error.is_newer_format() => return Err(error),
        Err(error) => (None, CachedState::unknown(&error.to_string())),
    };
    let child_has_synced = child.as_ref().is_none_or(|child| child.has_synced());
    let pod_problems = match &child {
        Some(child) if cluster.metadata.deletion_timestamp.is_none() => {
            // Only a cluster that is about to become Ready costs a request.
            if cluster.condition(condition::READY).is_none_or(|ready| ready.status != "True")
                && machines.iter().all(machine::is_ready)
            {
                confirm_dns(&mut view, &**child).await;
            }
            PodProblems::read(&cluster, &machines, &view, &**child).await
        }
        _ => PodProblems::default(),
    };
    let waiting = ctx.caches.active_upgrade(&cluster).filter(upgrade::waits_for_approval);
    let is_new = !is_initialized(&cluster, stored.as_ref().map(|stored| &stored.allocations))
        && cluster.metadata.deletion_timestamp.is_none();
    let source = match cluster.spec.source.as_ref().filter(|_| is_new) {
        Some(source) => {
            Some(match snapshots::load(&source.snapshot_ref.name, &cluster, &cluster, ctx).await? {
                Ok(source) if machine::control_planes(&machines).is_empty() => {
                    source.if_volumes_fit(&cluster, ctx).await
                }
                other => other,
            })
        }
        None => None,
    };
    let find = |namespace: &str, name: &str| ctx.caches.cluster(namespace, name);
    let grouped = ctx.caches.clusters_in_peer_groups(&metadata::namespace(&cluster));
    let mut scope = ClusterScope {
        upgrade_problems: ctx
            .caches
            .upgrades_of(&metadata::namespace(&cluster), &metadata::name(&cluster))
            .filter_map(|found| Some((metadata::name(&found), upgrade::problem(&found)?)))
            .collect(),
        peers: host
            .as_ref()
            .map(|(host, _)| peers::decide(&cluster, host, &grouped, find))
            .unwrap_or_default(),
        source,
        missing_approval: waiting.and_then(|waiting| upgrade::missing_approval(&waiting, &cluster)),
        pod_problems,
        pools: ctx.caches.pools_of_cluster(&cluster),
        volumes: Observed::NOT_READ,
        cluster,
        host,
        stored,
        allocations_problem,
        config,
        machines,
        child,
        view,
        child_has_synced,
    };
    if scope.needs_volumes() {
        scope.volumes = local_volumes::read(&scope.cluster, ctx).await?;
    }
    Ok(scope)
}
