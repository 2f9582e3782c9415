//! Executes one effect on a cluster. Every effect is idempotent.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ipnet::Ipv4Net;
use kube::api::{ObjectMeta, PostParams};
use kube::{Api, ResourceExt};
use seedbed_crds::{
    DeletionPolicy, DesiredPowerState, DevCluster, DevMachine, DevMachineSpec, LocalReference, MachineRole,
    NetworkConnection,
};
use seedbed_hypervisor::{NetworkSpec, Owner, WildcardDomain};
use seedbed_planner::allocation::Allocations;
use seedbed_planner::cluster::Effect;
use seedbed_planner::control_plane::{self, Change};
use seedbed_planner::etcd_recovery::Step;
use seedbed_planner::machine_template::{self, Template};
use seedbed_planner::{ipam, local_volumes, names};

use super::scope::{self, ClusterScope};
use super::{addons, etcd_recovery, health_check, lost_allocations, observe, orphaned_nodes, upgrades};
use crate::cluster_state::{allocations, secrets, upgrade_journal};
use crate::error::{ReconcileError, StepKind};
use crate::kube_ext::metadata;
use crate::reconcile::delete::{delete, delete_if_unchanged};
use crate::reconcile::{ControllerContext, file_contents, finalizer};
use crate::resources::{machine, worker_version};

/// Executes the effect. `recovery` contains the details of the effects that recover etcd.
pub async fn execute(
    effect: Effect,
    recovery: Option<&Step>,
    scope: &ClusterScope,
    ctx: &ControllerContext,
) -> Result<(), ReconcileError> {
    let cluster = &scope.cluster;
    match effect {
        Effect::AddFinalizer => add_finalizer(cluster, ctx).await,
        Effect::Allocate => allocate(scope, ctx).await,
        Effect::RestoreAllocations => lost_allocations::restore(scope, ctx).await,
        Effect::ReleaseNodeCidr => release_node_cidr(scope, ctx).await,
        Effect::CreatePki => {
            // Its credentials and watches are based on keys that no longer exist.
            ctx.child_clients.evict(cluster);
            ctx.cluster_state.create_pki(cluster).await
        }
        Effect::UpdateSecretOwners => ctx.cluster_state.update_secret_owners(cluster).await,
        Effect::EnsureNetwork => ensure_network(scope, ctx).await,
        Effect::DeleteStaleReservations => delete_stale_reservations(scope, ctx).await,
        Effect::RestoreReservations => restore_reservations(scope, ctx).await,
        Effect::CreateControlPlane => create_control_plane(scope, 0, &cluster.spec.version, ctx).await,
        Effect::ScaleControlPlane => scale_control_plane(scope, ctx).await,
        Effect::RecordRecovery | Effect::RebuildEtcd | Effect::DeleteFencedMachines => {
            etcd_recovery::execute(recovery, scope, ctx).await
        }
        Effect::ReplaceUnhealthyMachine => health_check::replace(scope, ctx).await,
        Effect::ReplaceControlPlane => delete_control_planes(&scope.control_planes(), ctx).await,
        Effect::DeleteOrphanedNodes => orphaned_nodes::delete(scope, ctx).await,
        Effect::PersistInitialized => persist_initialized(scope, ctx).await,
        Effect::WriteKubeconfig => ctx.cluster_state.write_kubeconfig(cluster, scope.stored.as_ref()).await,
        Effect::ChangeAddons => addons::execute(scope, ctx).await,
        Effect::CreateUpgrade => upgrades::create(scope, ctx).await,
        Effect::DeleteUpgrades if cluster.metadata.deletion_timestamp.is_some() => {
            upgrades::delete_generated(cluster, ctx).await
        }
        Effect::DeleteUpgrades => upgrades::delete(scope, ctx).await,
        Effect::DeleteMachines => {
            for machine in scope.machines.iter().filter(|m| m.metadata.deletion_timestamp.is_none()) {
                delete(&ctx.client, machine).await?;
            }
            Ok(())
        }
        Effect::DeleteNetwork => match &scope.host {
            Some((_, hypervisor)) => Ok(hypervisor.delete_network(&scope.network(), &scope.owner()).await?),
            None => Ok(()),
        },
        Effect::DisownNetwork => match &scope.host {
            Some((_, hypervisor)) => Ok(hypervisor.disown_network(&scope.network(), &scope.owner()).await?),
            None => Ok(()),
        },
        Effect::DeleteSecrets => delete_secrets(scope, ctx).await,
        Effect::RemoveFinalizer => {
            ctx.child_clients.evict(cluster);
            ctx.cluster_state.evict(&metadata::uid(cluster));
            ctx.writes.remove_finalizer(&ctx.client, cluster).await
        }
    }
}

/// Adds the finalizer.
pub async fn add_finalizer(cluster: &DevCluster, ctx: &ControllerContext) -> Result<(), ReconcileError> {
    let written = finalizer::add(&ctx.client, cluster).await?;
    ctx.writes.record_write(&written);
    Ok(())
}

/// Chooses a free node CIDR and stores it. The lock of the host serializes this, because two clusters could
/// choose the same one.
async fn allocate(scope: &ClusterScope, ctx: &ControllerContext) -> Result<(), ReconcileError> {
    let Some((host, _)) = &scope.host else {
        return Ok(());
    };
    let mut host_cidrs = ctx.cluster_state.node_cidrs.lock(&host.name_any()).await;
    let requested =
        scope.cluster.spec.network.node_cidr.as_deref().and_then(|text| text.parse::<Ipv4Net>().ok());
    let node_cidr = if let Some(cidr) = requested {
        cidr
    } else {
        let used = observe::used_cidrs(scope, &mut host_cidrs, ctx).await?;
        let pool: Ipv4Net = host.spec.node_address_range.parse().map_err(|_| {
            ReconcileError::step(
                StepKind::Render,
                format!(
                    "nodeAddressRange of HypervisorHost {}: found {:?}, expected an IPv4 CIDR",
                    host.name_any(),
                    host.spec.node_address_range
                ),
            )
        })?;
        ipam::next_free_subnet(&pool, &used).ok_or_else(|| {
            ReconcileError::step(StepKind::AddressesExhausted, format!("no /{} is free in nodeAddressRange {pool} of HypervisorHost {}: delete clusters, or set a larger nodeAddressRange", ipam::NODE_PREFIX_LEN, host.name_any()))
        })?
    };
    let allocations = Allocations {
        node_cidr,
        bridge: names::bridge(&metadata::uid(&scope.cluster)),
        machines: BTreeMap::new(),
        initialized: false,
        recovery: None,
    };
    // The API server may execute the request even if its response is lost.
    host_cidrs.reserve(&metadata::uid(&scope.cluster), allocations.node_cidr, ctx.clock.elapsed());
    ctx.cluster_state.create_allocations(&scope.cluster, &allocations).await
}

/// Releases the cluster's node CIDR, so that the next reconcile chooses another one.
async fn release_node_cidr(scope: &ClusterScope, ctx: &ControllerContext) -> Result<(), ReconcileError> {
    let (Some((host, _)), Some(stored)) = (&scope.host, &scope.stored) else {
        return Ok(());
    };
    ctx.cluster_state.node_cidrs.lock(&host.name_any()).await.invalidate();
    ctx.cluster_state.release_allocations(&scope.cluster, stored).await
}

async fn persist_initialized(scope: &ClusterScope, ctx: &ControllerContext) -> Result<(), ReconcileError> {
    let Some(stored) = &scope.stored else {
        return Ok(());
    };
    let allocations = Allocations { initialized: true, ..stored.allocations.clone() };
    ctx.cluster_state.write_allocations(&scope.cluster, stored, &allocations).await
}

async fn ensure_network(scope: &ClusterScope, ctx: &ControllerContext) -> Result<(), ReconcileError> {
    let Some((_, hypervisor)) = &scope.host else {
        return Ok(());
    };
    // Machines may have received addresses since the observation.
    let Some(stored) = ctx.cluster_state.reload_allocations(&scope.cluster).await? else {
        return Ok(());
    };
    let (namespace, name) = (metadata::namespace(&scope.cluster), metadata::name(&scope.cluster));
    let node_cidr = &stored.allocations.node_cidr;
    let ingress = ipam::ingress_address(node_cidr).map(|address| WildcardDomain {
        name: names::ingress_domain(&namespace, &name),
        address,
        is_exact: false,
    });
    // An address needs no DNS record.
    let api_server_name =
        scope.cluster.spec.control_plane_endpoint.clone().filter(|host| host.parse::<IpAddr>().is_err());
    let api_server = api_server_name.map(|name| WildcardDomain {
        name,
        address: ipam::api_server_address(node_cidr),
        is_exact: true,
    });
    let spec = NetworkSpec {
        name: scope.network(),
        bridge: stored.allocations.bridge.clone(),
        cidr: stored.allocations.node_cidr,
        dns_domain: names::dns_zone(&namespace, &name),
        wildcard_domains: ingress.into_iter().chain(api_server).collect(),
        reservations: allocations::reservations(&stored),
        owner: Owner { seed_uid: Some(ctx.seed_uid.clone()), ..scope.owner() },
    };
    Ok(hypervisor.ensure_network(&spec).await?)
}

/// Deletes allocations and reservations that belong to no machine: a delayed write can create an allocation after its machine
/// was deleted. It reads the network before the allocations, because every reservation is allocated first, and the machines
/// last. An address that now belongs to another machine is reserved for that machine.
async fn delete_stale_reservations(
    scope: &ClusterScope,
    ctx: &ControllerContext,
) -> Result<(), ReconcileError> {
    let Some((_, hypervisor)) = &scope.host else {
        return Ok(());
    };
    let (network, owner) = (scope.network(), scope.owner());
    let found = hypervisor.network(&network).await?;
    let Some(stored) = ctx.cluster_state.reload_allocations(&scope.cluster).await? else {
        return Ok(());
    };
    let machines = scope::list_machines(&scope.cluster, ctx).await?;
    let remaining = observe::current_allocations(&stored, &machines);
    if remaining != stored.allocations {
        // The next reconcile deletes the reservations.
        return ctx.cluster_state.write_allocations(&scope.cluster, &stored, &remaining).await;
    }
    let allocated = allocations::reservations(&stored);
    for stale in observe::stale_reservations(scope, &stored, found.as_ref()) {
        hypervisor.release_address(&network, &owner, &stale.mac).await?;
        if let Some(replacement) = allocated.iter().find(|reservation| reservation.mac == stale.mac) {
            hypervisor.reserve_address(&network, &owner, replacement).await?;
        }
    }
    Ok(())
}

/// Restores the reservations that running machines need and the network no longer has.
async fn restore_reservations(scope: &ClusterScope, ctx: &ControllerContext) -> Result<(), ReconcileError> {
    let Some((_, hypervisor)) = &scope.host else {
        return Ok(());
    };
    let (network, owner) = (scope.network(), scope.owner());
    let Some(stored) = ctx.cluster_state.reload_allocations(&scope.cluster).await? else {
        return Ok(());
    };
    let found = hypervisor.network(&network).await?;
    for missing in observe::missing_reservations(scope, &stored, found.as_ref()) {
        hypervisor.reserve_address(&network, &owner, &missing).await?;
    }
    Ok(())
}

/// Creates or deletes one control plane machine. It reads the machines from the API server, because a stale cache may lack the
/// last change. The status of an upgrade can be lost, but not its lock.
async fn scale_control_plane(scope: &ClusterScope, ctx: &ControllerContext) -> Result<(), ReconcileError> {
    if upgrade_journal::is_locked(&ctx.client, &scope.cluster).await? {
        return Ok(());
    }
    let machines = scope::list_machines(&scope.cluster, ctx).await?;
    let control_planes = machine::control_planes(&machines);
    let observed: Vec<_> =
        control_planes.iter().map(|machine| observe::control_plane_machine(scope, machine)).collect();
    let desired = scope.desired_control_planes();
    let prefix = names::control_plane_prefix(&metadata::name(&scope.cluster));
    match control_plane::next_change(
        desired,
        &observed,
        &local_volumes::reserved_indices(&scope.volumes, &prefix),
    ) {
        Some(Change::Create(index)) => {
            // kubeadm joins only a control plane of its own version.
            let version = worker_version::control_plane_kubelet(&machines);
            let version = version.unwrap_or(&scope.cluster.spec.version);
            create_control_plane(scope, index, version, ctx).await
        }
        Some(Change::Delete(index)) => {
            let surplus = control_planes.into_iter().find(|m| machine::control_plane_index(m) == Some(index));
            delete_control_planes(surplus.as_slice(), ctx).await
        }
        None => Ok(()),
    }
}

async fn create_control_plane(
    scope: &ClusterScope,
    index: u32,
    version: &str,
    ctx: &ControllerContext,
) -> Result<(), ReconcileError> {
    let cluster = &scope.cluster;
    let name = names::control_plane(&metadata::name(cluster), index);
    let contents = file_contents::read(cluster, None, ctx).await?.contents;
    let contents = contents.map_err(|missing| ReconcileError::step(StepKind::Render, missing))?;
    let mut labels = metadata::cluster_labels(cluster);
    labels.insert(names::ROLE_LABEL.to_owned(), names::role_label(MachineRole::ControlPlane).to_owned());
    let mut template = cluster.spec.clone();
    if template.version != version {
        // `releaseRef` belongs to the version that an upgrade has yet to install.
        (template.version, template.release_ref) = (version.to_owned(), None);
    }
    let spec = DevMachineSpec {
        cluster_ref: LocalReference { name: metadata::name(cluster) },
        pool_ref: None,
        host_ref: cluster.spec.host_ref.clone(),
        role: MachineRole::ControlPlane,
        version: version.to_owned(),
        release_ref: ctx.caches.release_ref(cluster, version),
        machine: cluster.spec.control_plane.machine.clone(),
        template_hash: machine_template::control_plane_hash(&template, &contents),
        power_state: DesiredPowerState::default(),
        network: NetworkConnection::default(),
    };
    let mut machine = DevMachine::new(&name, spec);
    machine.metadata = ObjectMeta {
        namespace: cluster.metadata.namespace.clone(),
        labels: Some(labels),
        annotations: Some(Template { cluster: &template, pool: None, contents: &contents }.annotations()),
        finalizers: Some(vec![names::FINALIZER.to_owned()]),
        owner_references: metadata::owner_reference(cluster).map(|o| vec![o]),
        ..machine.metadata
    };
    let api = Api::<DevMachine>::namespaced(ctx.client.clone(), &metadata::namespace(cluster));
    match api.create(&PostParams::default(), &machine).await {
        Ok(_) => Ok(()),
        // The cache may not contain an existing machine yet. The next reconcile reports one that belongs to
        // another cluster.
        Err(error) => Err(ReconcileError::api(format!("DevMachine {name}: create"), error)),
    }
}

/// Deletes control plane machines of a cluster that stays. A machine that has changed since the decision stays, too: it may
/// have initialized the cluster, or be the last member of etcd.
async fn delete_control_planes(
    machines: &[&DevMachine],
    ctx: &ControllerContext,
) -> Result<(), ReconcileError> {
    for machine in machines {
        delete_if_unchanged(&ctx.client, *machine).await?;
    }
    Ok(())
}

/// Deletes the Secrets and allocations of the cluster. A retained cluster keeps its Secrets, because it is
/// unusable without them.
async fn delete_secrets(scope: &ClusterScope, ctx: &ControllerContext) -> Result<(), ReconcileError> {
    let client = &ctx.client;
    let cluster = &scope.cluster;
    ctx.cluster_state.evict(&metadata::uid(cluster));
    match cluster.spec.deletion_policy {
        DeletionPolicy::Delete => secrets::delete(client, cluster).await?,
        DeletionPolicy::Retain => ctx.cluster_state.update_secret_owners(cluster).await?,
    }
    allocations::delete(client, cluster).await
}
