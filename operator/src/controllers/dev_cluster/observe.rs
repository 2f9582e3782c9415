//! Observes everything that decisions about a cluster depend on.

use kube::core::ObjectMeta;
use seedbed_crds::{DeletionPolicy, DevCluster, DevMachine};
use seedbed_planner::cluster::{
    AllocationState, ClusterDeletion, ClusterObservation, ControlPlaneObservation, NetworkObservation,
    NodesObservation, SecretsObservation, SnapshotUse, UpgradesObservation,
};
use seedbed_planner::control_plane::ControlPlaneMachine;
use seedbed_planner::machine_template::{FileContents, Template};
use seedbed_planner::{Observed, local_volumes, machine_template, names};

use super::addons::ObservedAddons;
use super::scope::ClusterScope;
use super::{
    addons, etcd_recovery, final_snapshot, health_check, lost_allocations, network, orphaned_nodes, settings,
    upgrades, validation,
};
use crate::cache::live;
use crate::cluster_state::access::api_server_address;
use crate::cluster_state::{allocations, secrets};
use crate::error::ReconcileError;
use crate::hosts::volumes::ClusterVolumes;
use crate::kube_ext::metadata;
use crate::reconcile::{ControllerContext, file_contents};
use crate::resources::cluster::is_initialized;
use crate::resources::deletion::{blocked_by_finalizers, blocked_machines};
use crate::resources::machine;
use crate::resources::upgrade::updates_addons;

/// Observes a cluster that is not being deleted.
pub async fn observe(
    scope: &ClusterScope,
    addons: &ObservedAddons,
    ctx: &ControllerContext,
) -> Result<ClusterObservation, ReconcileError> {
    let name = metadata::name(&scope.cluster);
    let stored = scope.stored.as_ref();
    let initialized = is_initialized(&scope.cluster, scope.allocations());
    let api_server = api_server_address(&name, scope.stored.as_ref());
    let files = file_contents::read(&scope.cluster, None, ctx).await?;
    let control_planes = scope.control_planes();
    // The keys are created after their machines.
    let pki = !control_planes.is_empty() && ctx.cluster_state.pki(&scope.cluster).await?.is_some();
    let with_keys = if pki || control_planes.is_empty() {
        Vec::new()
    } else {
        machines_with_keys(&scope.cluster, ctx).await?
    };
    let network_info = match &scope.host {
        None => Ok(None),
        Some((_, hypervisor)) => hypervisor.network(&scope.network()).await,
    };
    let found_network = network_info.as_ref().ok().and_then(Option::as_ref);
    let uid = metadata::uid(&scope.cluster);
    let lacks_network =
        network_info.is_ok() && !found_network.is_some_and(|network| network.belongs_to(&uid));
    Ok(ClusterObservation {
        paused: scope.cluster.spec.paused,
        spec: validation::validate(scope, &files, lacks_network, ctx).await?,
        snapshots: observe_snapshots(scope, ctx),
        host: match &scope.host {
            None => Observed::unknown("the HypervisorHost does not exist"),
            Some((_, hypervisor)) => Observed::from(hypervisor.host().await).map(drop),
        },
        network: NetworkObservation {
            allocations: match (&scope.allocations_problem, stored) {
                (Some(problem), _) => AllocationState::Unusable(problem.clone()),
                _ if lost_allocations::exist(scope, found_network) => AllocationState::Lost,
                (None, Some(_)) => AllocationState::Stored,
                (None, None) => AllocationState::Missing,
            },
            cidr_conflict: network::has_cidr_conflict(scope, ctx).await?,
            stale_reservations: stored.is_some_and(|stored| {
                network::current_allocations(stored, &scope.machines) != stored.allocations
                    || !network::stale_reservations(scope, stored, found_network).is_empty()
            }),
            missing_reservations: stored.is_some_and(|stored| {
                !network::missing_reservations(scope, stored, found_network).is_empty()
            }),
            state: network::state(scope, network_info),
        },
        secrets: SecretsObservation {
            pki,
            have_current_owners: !pki || ctx.cluster_state.has_current_secret_owners(&scope.cluster).await?,
            // There is no kubeconfig before there are keys.
            kubeconfig: (pki || initialized)
                && ctx.cluster_state.has_kubeconfig(&scope.cluster, stored).await?,
        },
        control_plane: ControlPlaneObservation {
            initialized,
            initialized_persisted: stored.is_some_and(|stored| stored.allocations.initialized),
            replicas: scope.desired_control_planes(),
            machines: control_planes
                .into_iter()
                .map(|machine| ControlPlaneMachine {
                    up_to_date: files
                        .contents
                        .as_ref()
                        .is_ok_and(|contents| is_up_to_date(scope, machine, contents)),
                    kubeadm_started: with_keys.contains(&metadata::uid(machine)),
                    ..control_plane_machine(scope, machine)
                })
                .collect(),
            reserved_indices: local_volumes::reserved_indices(
                &scope.volumes,
                &names::control_plane_prefix(&name),
            ),
            etcd: etcd_recovery::observe(scope, ctx).await?,
            lacks_settings: initialized
                && scope.allocations().is_some_and(|stored| stored.settings.is_none()),
        },
        nodes: NodesObservation {
            orphaned: orphaned_nodes::names(scope),
            health_check: scope.cluster.spec.machine_health_check.clone(),
            machines: health_check::observe(scope, &*ctx.clock),
        },
        endpoint_known: api_server.is_some(),
        addons: addons::for_planner(scope, addons),
        upgrades: observe_upgrades(scope, files.contents.as_ref().ok(), ctx),
    })
}

fn observe_snapshots(scope: &ClusterScope, ctx: &ControllerContext) -> SnapshotUse {
    SnapshotUse {
        source_problem: scope
            .source
            .as_ref()
            .and_then(|source| source.as_ref().err().cloned())
            .filter(|_| !scope.is_bootstrapped()),
        missing_from_source: scope
            .source()
            .into_iter()
            .flat_map(|source| source.missing(&scope.machines))
            .filter_map(|member| member.pool().is_none().then_some(member.address_index))
            .collect(),
        restore: ctx.caches.active_restore(&scope.cluster).as_ref().map(metadata::name),
    }
}

fn observe_upgrades(
    scope: &ClusterScope,
    contents: Option<&FileContents>,
    ctx: &ControllerContext,
) -> UpgradesObservation {
    UpgradesObservation {
        updates_addons: ctx.caches.active_upgrade(&scope.cluster).as_ref().is_some_and(updates_addons),
        preflight_failed: upgrades::has_failed_preflight(&scope.cluster, ctx),
        active: ctx.caches.active_upgrade(&scope.cluster).is_some(),
        versions: upgrades::observe(scope, contents, ctx),
        settings: contents.and_then(|contents| settings::observe(scope, contents, ctx.clock.now())),
        // The schema allows no negative limit.
        history_limit: usize::try_from(scope.cluster.spec.upgrade_history_limit).unwrap_or(usize::MAX),
    }
}

fn is_up_to_date(scope: &ClusterScope, machine: &DevMachine, contents: &FileContents) -> bool {
    let spec = &scope.cluster.spec;
    if is_initialized(&scope.cluster, scope.allocations()) {
        return Template { cluster: spec, pool: None, contents }.has_commands(machine);
    }
    // A new machine of a clone would get the same disks.
    machine.spec.source.is_some()
        || machine_template::control_plane_hash(spec, contents) == machine.spec.template_hash
}

/// Returns what the machine itself shows, as if it matched the spec.
pub fn control_plane_machine(scope: &ClusterScope, machine: &DevMachine) -> ControlPlaneMachine {
    ControlPlaneMachine {
        index: machine::control_plane_index(machine).unwrap_or_default(),
        up_to_date: true,
        deleting: machine.metadata.deletion_timestamp.is_some(),
        awaits_successor: machine::awaits_successor(machine),
        kubeadm_started: machine::bootstrap(machine).is_some(),
        bootstrapped: machine::is_bootstrapped(machine),
        ready: machine::is_working(machine),
        protection: scope.protection(machine),
    }
}

/// Returns the UIDs of the control plane machines on which kubeadm was started. It reads the machines from the API
/// server, because a stale cache entry would cause new keys for a machine that has others.
async fn machines_with_keys(
    cluster: &DevCluster,
    ctx: &ControllerContext,
) -> Result<Vec<String>, ReconcileError> {
    let machines = live::machines(&ctx.client, cluster).await?;
    let control_planes = machine::control_planes(&machines).into_iter();
    let is_started = |machine: &&DevMachine| machine.status.as_ref().is_some_and(|s| s.bootstrap.is_some());
    Ok(control_planes.filter(is_started).map(metadata::uid).collect())
}

/// Observes a cluster that is being deleted.
pub async fn observe_deletion(
    scope: &ClusterScope,
    ctx: &ControllerContext,
) -> Result<ClusterDeletion, ReconcileError> {
    let uid = metadata::uid(&scope.cluster);
    let retain = scope.cluster.spec.deletion_policy == DeletionPolicy::Retain;
    let network = match &scope.host {
        // The network is created after the allocations.
        None if scope.stored.is_none() || retain => Observed::Known(false),
        None => Observed::unknown(format!(
            "HypervisorHost {} does not exist: create it again to delete the network there, or set spec.deletionPolicy to Retain to leave the network on the host",
            scope.cluster.host().unwrap_or_default()
        )),
        Some((_, hypervisor)) => Observed::from(hypervisor.network(&scope.network()).await)
            .map(|found| found.is_some_and(|network| network.belongs_to(&uid))),
    };
    let volumes: Observed<Vec<String>> = match &scope.host {
        // The network reports the missing host.
        None => Observed::Known(Vec::new()),
        Some(_) if retain || !scope.machines.is_empty() => Observed::NOT_READ,
        Some((_, hypervisor)) => {
            // A volume may just be created.
            let _lock = ctx.volume_locks.lock(&uid).await;
            let files = ClusterVolumes::new(&scope.cluster, hypervisor.clone()).files().await;
            Observed::from(files).map(|files| files.into_iter().map(|file| file.name).collect())
        }
    };
    let has_volumes = volumes.known().is_some_and(|volumes| !volumes.is_empty());
    let final_snapshot = if has_volumes { final_snapshot::observe(scope, ctx).await? } else { None };
    let mut secrets = secrets::owned_secrets(&ctx.client, &scope.cluster).await?;
    if retain {
        // The others stay.
        secrets.retain(|secret| secret.owner_references.is_some());
    }
    let allocations = allocations::find(&ctx.client, &scope.cluster).await?;
    let upgrades = upgrades::generated(&scope.cluster, ctx);
    let of = |kind: &'static str| move |metadata: &ObjectMeta| blocked_by_finalizers(kind, metadata);
    let blocked = blocked_machines(&scope.machines)
        .into_iter()
        .chain(upgrades.iter().map(|upgrade| &upgrade.metadata).filter_map(of("ClusterUpgrade")))
        .chain(secrets.iter().filter_map(of("Secret")))
        .chain(allocations.iter().filter_map(of("ConfigMap")))
        .collect();
    let is_undeleted = |metadata: &ObjectMeta| metadata.deletion_timestamp.is_none();
    Ok(ClusterDeletion {
        paused: scope.cluster.spec.paused,
        retain,
        undeleted_machines: scope.machines.iter().filter(|m| is_undeleted(&m.metadata)).count(),
        machines: scope.machines.len(),
        undeleted_upgrades: upgrades
            .iter()
            .filter(|u| is_undeleted(&u.metadata))
            .map(metadata::name)
            .collect(),
        upgrades: upgrades.len(),
        volumes,
        final_snapshot,
        network,
        undeleted_secrets: secrets.iter().chain(&allocations).filter(|m| is_undeleted(m)).count(),
        secrets: secrets.len() + usize::from(allocations.is_some()),
        blocked,
    })
}
