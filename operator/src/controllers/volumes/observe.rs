//! Observes the volumes of a cluster on its host, and the objects that ask for them.

use std::collections::BTreeMap;
use std::sync::Arc;

use kube::ResourceExt;
use seedbed_crds::{DevCluster, DevMachine, HypervisorHost, MachineRole, RestoreStage};
use seedbed_hypervisor::PowerState;
use seedbed_planner::volumes::{Handle, Machine, VolumeObservation};
use seedbed_planner::{Observed, hibernation, zones};
use tokio::sync::OwnedMutexGuard;

use crate::capabilities;
use crate::child::{ChildCluster, StorageClient, nodes};
use crate::error::ReconcileError;
use crate::hosts::volumes::ClusterVolumes;
use crate::kube_ext::metadata;
use crate::reconcile::{ControllerContext, volume_capacity};
use crate::resources::cluster::hibernation_stage;
use crate::resources::{machine, restore, volumes};

pub struct Scope {
    pub cluster: DevCluster,
    pub machines: Vec<DevMachine>,
    pub volumes: ClusterVolumes,
    pub storage: StorageClient,
    host: HypervisorHost,
    pub child: Arc<dyn ChildCluster>,
    _lock: OwnedMutexGuard<()>,
}

/// Returns true if nothing may change the volumes now, or if a deletion or a restore does.
fn is_left_alone(cluster: &DevCluster, ctx: &ControllerContext) -> bool {
    cluster.metadata.deletion_timestamp.is_some()
        || cluster.spec.paused
        || hibernation::is_resting(hibernation_stage(cluster))
        || ctx
            .caches
            .active_restore(cluster)
            .is_some_and(|found| restore::stage(&found) != Some(RestoreStage::Starting))
}

/// Locks the volumes of the cluster. Returns none if there is nothing to do until a watch reports a change.
pub async fn load(cached: &DevCluster, ctx: &ControllerContext) -> Result<Option<Scope>, ReconcileError> {
    let Some(host) = ctx.caches.host_of(cached).filter(|_| !is_left_alone(cached, ctx)) else {
        return Ok(None);
    };
    let volumes = ClusterVolumes::new(cached, ctx.hosts.hypervisor(&host));
    if !volumes::has_addon(cached) && volumes::in_status(cached).is_empty() {
        // A snapshot can bring volumes into a cluster whose spec does not have the add-on.
        let is_from_snapshot =
            ctx.caches.machines_of_cluster(cached).iter().any(|found| found.spec.source.is_some());
        if !is_from_snapshot || volumes.list().await?.is_empty() {
            return Ok(None);
        }
    }
    let lock = ctx.volume_locks.lock(&metadata::uid(cached)).await;
    let current = ctx.caches.cluster(&metadata::namespace(cached), &cached.name_any());
    let Some(cluster) = current.filter(|found| found.uid() == cached.uid() && !is_left_alone(found, ctx))
    else {
        return Ok(None);
    };
    let stored = ctx.cluster_state.allocations(&cluster).await?;
    let child = ctx.child_clients.client_for(&cluster, stored.as_ref()).await?;
    let Some(child) = child.filter(|child| child.cached_state().api_version.known().is_some()) else {
        return Ok(None);
    };
    let mut machines = ctx.caches.machines_of_cluster(&cluster);
    machines.iter().try_for_each(machine::check_format)?;
    machines.sort_by_key(ResourceExt::name_any);
    Ok(Some(Scope { storage: child.storage(), cluster, machines, volumes, host, child, _lock: lock }))
}

pub async fn observe(scope: &Scope, ctx: &ControllerContext) -> Result<VolumeObservation, ReconcileError> {
    let objects = scope.storage.objects().await?;
    let mut machines = Vec::new();
    for machine in &scope.machines {
        machines.push(observe_machine(machine, scope).await?);
    }
    let info = ctx.hosts.hypervisor(&scope.host).host().await?;
    Ok(VolumeObservation {
        objects,
        machines,
        stored: scope.volumes.list().await?,
        shares_kernel: capabilities::of(&scope.host.spec).shares_kernel,
        capacity: volume_capacity::of(&scope.cluster, &scope.host, &info, ctx),
        now: ctx.clock.now(),
    })
}

async fn observe_machine(machine: &DevMachine, scope: &Scope) -> Result<Machine, ReconcileError> {
    let domain = scope.volumes.domain(machine).await?;
    let attached = domain.iter().flat_map(|domain| &domain.attached_volumes);
    let node = scope.child.cached_node(machine.node_name());
    // A user can also set the label with `nodeLabels`.
    let zone_label = node.known().and_then(|node| node.as_ref()?.labels().get(zones::LABEL));
    let is_node_down = match &node {
        Observed::Known(Some(node)) => !nodes::is_ready(node) || nodes::is_out_of_service(node),
        Observed::Known(None) => true,
        Observed::Unknown(_) => false,
    };
    Ok(Machine {
        name: machine.name_any(),
        node: machine.node_name().to_owned(),
        zone: machine.spec.zone.as_ref().or(zone_label).cloned(),
        is_worker: machine.spec.role == MachineRole::Worker,
        has_control_plane_taint: node
            .known()
            .and_then(Option::as_ref)
            .is_some_and(nodes::has_control_plane_taint),
        is_running: domain.as_ref().is_some_and(|domain| domain.power == PowerState::Running),
        is_node_down,
        strays: BTreeMap::new(),
        lacks_controller: domain.as_ref().is_some_and(|domain| domain.lacks_volume_controller),
        attached: attached.filter_map(|(name, bytes)| Some((Handle::of_volume(name)?, *bytes))).collect(),
    })
}
