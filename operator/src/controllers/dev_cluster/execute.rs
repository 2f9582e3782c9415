//! Executes one effect on a cluster. Every effect is idempotent.

use std::collections::BTreeMap;

use kube::Api;
use kube::api::PostParams;
use seedbed_crds::{
    DeletionPolicy, DesiredPowerState, DevCluster, DevMachine, DevMachineSpec, LocalReference, MachineRole,
    NetworkConnection,
};
use seedbed_planner::allocation::Allocations;
use seedbed_planner::cluster::Effect;
use seedbed_planner::control_plane::Change;
use seedbed_planner::machine_template::{self, Template};
use seedbed_planner::node_names::NodeNames;
use seedbed_planner::{names, zones};

use super::addons::ObservedAddons;
use super::scope::ClusterScope;
use super::{
    addons, etcd_recovery, health_check, lost_allocations, network, observe, orphaned_nodes, settings,
    upgrades,
};
use crate::cache::live;
use crate::cluster_state::argocd_secret::ArgoCdSecret;
use crate::cluster_state::{allocations, lock, secrets};
use crate::error::{ReconcileError, StepKind};
use crate::kube_ext::metadata;
use crate::reconcile::delete::{delete, delete_if_unchanged};
use crate::reconcile::{ControllerContext, file_contents, final_snapshots, finalizer};
use crate::resources::cluster::{as_applied, host_ref};
use crate::resources::{machine, worker_version};

pub async fn execute(
    effect: Effect,
    addons: &ObservedAddons,
    scope: &ClusterScope,
    ctx: &ControllerContext,
) -> Result<(), ReconcileError> {
    let cluster = &scope.cluster;
    match effect {
        Effect::AddFinalizer => add_finalizer(cluster, ctx).await,
        Effect::Allocate => network::allocate(scope, ctx).await,
        Effect::RestoreAllocations => lost_allocations::restore(scope, ctx).await,
        Effect::ReleaseNodeCidr => network::release_node_cidr(scope, ctx).await,
        Effect::CreatePki => {
            // Its credentials and watches are based on keys that no longer exist.
            ctx.child_clients.evict(cluster);
            ctx.cluster_state.create_pki(cluster, scope.source().map(|source| &source.keys)).await
        }
        Effect::UpdateSecretOwners => ctx.cluster_state.update_secret_owners(cluster).await,
        Effect::EnsureNetwork | Effect::UpdateNetwork => network::ensure_network(scope, ctx).await,
        Effect::DeleteStaleReservations => network::delete_stale_reservations(scope, ctx).await,
        Effect::RestoreReservations => network::restore_reservations(scope, ctx).await,
        Effect::CreateControlPlane => create_control_plane(scope, 0, &cluster.spec.version, ctx).await,
        Effect::CloneControlPlanes(indices) => {
            let Some(source) = scope.source() else { return Ok(()) };
            if indices.len() == source.contents.control_planes().count() {
                source.clone_volumes(cluster, ctx).await?;
            }
            for member in
                source.contents.control_planes().filter(|member| indices.contains(&member.address_index))
            {
                source.create_machine(member, cluster, None, None, ctx).await?;
            }
            Ok(())
        }
        Effect::ScaleControlPlane(change) => scale_control_plane(change, scope, ctx).await,
        Effect::RecordRecovery(recovery) => etcd_recovery::record(recovery, scope, ctx).await,
        Effect::RebuildEtcd(recovery) => etcd_recovery::start_job(&recovery, scope, ctx).await,
        Effect::DeleteFencedMachines(uids) => {
            for machine in scope.machines.iter().filter(|machine| uids.contains(&metadata::uid(*machine))) {
                delete(&ctx.client, machine).await?;
            }
            Ok(())
        }
        Effect::ReplaceUnhealthyMachine(name) => health_check::replace(&name, scope, ctx).await,
        Effect::ReplaceControlPlane => delete_control_planes(&scope.control_planes(), ctx).await,
        Effect::DeleteOrphanedNodes(names) => orphaned_nodes::delete(&names, scope, ctx).await,
        Effect::PersistInitialized => persist_initialized(scope, ctx).await,
        Effect::WriteKubeconfig => ctx.cluster_state.write_kubeconfig(cluster, scope.stored.as_ref()).await,
        Effect::ChangeAddons(change) => addons::execute(change, addons, scope, ctx).await,
        Effect::CreateUpgrade(name, version) => {
            upgrades::create(&upgrades::to_version(&name, version, cluster), ctx).await
        }
        Effect::CreateSettingsUpgrade(new) => {
            upgrades::create(&upgrades::to_settings(new, cluster), ctx).await
        }
        Effect::RecordSettings => {
            ctx.cluster_state.record_settings(cluster, &settings::first(scope, ctx).await?).await
        }
        Effect::DeleteUpgrades(names) => upgrades::delete(&names, cluster, ctx).await,
        Effect::DeleteMachines => {
            for machine in scope.machines.iter().filter(|m| m.metadata.deletion_timestamp.is_none()) {
                delete(&ctx.client, machine).await?;
            }
            Ok(())
        }
        Effect::CreateFinalSnapshotOfVolumes => {
            final_snapshots::create(cluster, &[metadata::uid(cluster)], ctx).await
        }
        Effect::DeleteVolumes(volumes) => {
            let Some((_, hypervisor)) = &scope.host else { return Ok(()) };
            for volume in volumes {
                hypervisor.delete_volume(&volume).await?;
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
            if let Some(namespace) = &ctx.settings.argocd_namespace {
                ArgoCdSecret::new(&ctx.client, namespace, cluster).delete().await?;
            }
            ctx.child_clients.evict(cluster);
            ctx.cluster_state.evict(&metadata::uid(cluster));
            ctx.volume_locks.remove(&metadata::uid(cluster));
            ctx.paused_guests.remove(&metadata::uid(cluster));
            ctx.writes.remove_finalizer(&ctx.client, cluster).await
        }
    }
}

pub async fn add_finalizer(cluster: &DevCluster, ctx: &ControllerContext) -> Result<(), ReconcileError> {
    let written = finalizer::add(&ctx.client, cluster).await?;
    ctx.writes.record_write(&written);
    Ok(())
}

async fn persist_initialized(scope: &ClusterScope, ctx: &ControllerContext) -> Result<(), ReconcileError> {
    let Some(stored) = &scope.stored else {
        return Ok(());
    };
    let settings = Some(Box::new(settings::first(scope, ctx).await?));
    let allocations = Allocations { initialized: true, settings, ..stored.allocations.clone() };
    ctx.cluster_state.write_allocations(&scope.cluster, stored, &allocations).await
}

/// Creates or deletes one control plane machine, unless the cache that the decision came from lacks a change. The status of an upgrade
/// can be lost, but not its lock.
async fn scale_control_plane(
    change: Change,
    scope: &ClusterScope,
    ctx: &ControllerContext,
) -> Result<(), ReconcileError> {
    if lock::is_locked(&ctx.client, &scope.cluster).await? {
        return Ok(());
    }
    let machines = live::machines(&ctx.client, &scope.cluster).await?;
    let control_planes = machine::control_planes(&machines);
    let states = |machines: &[&DevMachine]| -> BTreeMap<_, _> {
        machines.iter().map(|m| (metadata::uid(*m), observe::control_plane_machine(scope, m))).collect()
    };
    if states(&control_planes) != states(&scope.control_planes()) {
        return Ok(());
    }
    match change {
        Change::Create(index) => {
            // kubeadm joins only a control plane of its own version.
            let version = worker_version::control_plane_kubelet(&machines);
            let version = version.unwrap_or(&scope.cluster.spec.version);
            create_control_plane(scope, index, version, ctx).await
        }
        Change::Delete(index) => {
            let surplus = control_planes.into_iter().find(|m| machine::control_plane_index(m) == Some(index));
            delete_control_planes(surplus.as_slice(), ctx).await
        }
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
    let mut template = as_applied(cluster.clone(), scope.allocations()).spec;
    if template.version != version {
        // `releaseRef` belongs to the version that an upgrade has yet to install.
        template.version = version.to_owned();
        template.release_ref = None;
    }
    let zones_of = |is_leaving: bool| -> Vec<&str> {
        let machines = scope.control_planes().into_iter();
        machines
            .filter(|m| m.metadata.deletion_timestamp.is_some() == is_leaving)
            .filter_map(|m| m.spec.zone.as_deref())
            .collect()
    };
    let spread = zones::Spread {
        staying: zones_of(false),
        leaving: zones_of(true),
        with_volumes: scope.volumes.known().map(|volumes| volumes.zones.clone()).unwrap_or_default(),
    };
    let node_names = NodeNames {
        wanted: &cluster.spec.control_plane.node_names,
        machines: &scope.machines,
        volumes: scope.volumes.known(),
    };
    let spec = DevMachineSpec {
        cluster_ref: LocalReference { name: metadata::name(cluster) },
        pool_ref: None,
        host_ref: host_ref(cluster),
        role: MachineRole::ControlPlane,
        zone: spread.choose(&cluster.spec.control_plane.zones).map(str::to_owned),
        node_name: node_names.choose(&name, index),
        version: version.to_owned(),
        release_ref: ctx.caches.release_ref(cluster, version),
        source: None,
        machine: template.control_plane.machine.clone(),
        template_hash: machine_template::control_plane_hash(&template, &contents),
        power_state: DesiredPowerState::default(),
        network: NetworkConnection::default(),
    };
    let annotations = Template { cluster: &template, pool: None, contents: &contents }.all_annotations();
    let machine = machine::new(cluster, None, index, spec, annotations);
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
        DeletionPolicy::Delete | DeletionPolicy::Snapshot => secrets::delete(client, cluster).await?,
        DeletionPolicy::Retain => secrets::update_owners(client, cluster).await?,
    }
    allocations::delete(client, cluster).await
}
