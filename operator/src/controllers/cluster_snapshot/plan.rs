//! What a snapshot of a cluster would contain now.

use std::collections::BTreeMap;
use std::sync::Arc;

use kube::ResourceExt;
use seedbed_crds::conditions::Reason;
use seedbed_crds::{
    BootstrapPhase, ClusterSnapshot, DesiredPowerState, DevCluster, DevMachine, DevMachineSpec,
    HypervisorHost, MachineRole, NodePoolSpec, PowerState,
};
use seedbed_hypervisor::{DiskCopies, Hypervisor, HypervisorError};
use seedbed_pki::ClusterPki;
use seedbed_planner::allocation::{self, Allocations};
use seedbed_planner::decision::{RequeueHint, Wait};
use seedbed_planner::snapshot::{Contents, Member, RescuedDisk};
use seedbed_planner::{hibernation, names};
use serde_json::json;

use super::final_snapshot;
use crate::cache::live;
use crate::capabilities;
use crate::error::ReconcileError;
use crate::hosts::guest::guest_of;
use crate::kube_ext::metadata;
use crate::reconcile::ControllerContext;
use crate::reconcile::disks::{self, Disk};
use crate::resources::cluster::{
    applied_settings, as_applied, hibernation_stage, is_initialized, missing_host,
};
use crate::resources::{machine, snapshot, worker_version};

pub struct Plan {
    pub cluster: DevCluster,
    pub hypervisor: Arc<dyn Hypervisor>,
    pub contents: Contents,
    pub keys: Arc<ClusterPki>,
    pub copies: Vec<DiskCopies>,
}

/// Returns why the snapshot has to wait if the cluster is not in a state that could be restored.
pub async fn load(
    snapshot: &ClusterSnapshot,
    cluster: DevCluster,
    ctx: &ControllerContext,
) -> Result<Result<Plan, Wait>, ReconcileError> {
    let is_final = snapshot::is_final(snapshot);
    let stored = ctx.cluster_state.allocations(&cluster).await?.map(|stored| stored.allocations);
    let allocations = match usable_allocations(stored, &cluster, is_final) {
        Ok(allocations) => allocations,
        Err(why) => return Ok(Err(why)),
    };
    let Some(keys) = ctx.cluster_state.pki(&cluster).await? else {
        return Ok(Err(Wait::stalled(
            Reason::ClusterKeysMissing,
            "a Secret with the cluster's keys does not exist",
        )));
    };
    let Some(host) = ctx.caches.host_of(&cluster) else {
        return Ok(Err(Wait::stalled(Reason::HostNotFound, missing_host(&cluster))));
    };
    let mut machines = live::machines(&ctx.client, &cluster).await?;
    if cluster.metadata.deletion_timestamp.is_some()
        && let Some(why) = final_snapshot::until_off(&cluster, &machines, ctx).await
    {
        return Ok(Err(why));
    }
    // An operation or a deletion has its own reasons to go on, and its cluster may be ruined.
    let is_by_user = !is_final && snapshot::operation(snapshot).is_none();
    if let Some(message) = change_in_progress(&cluster, &machines).filter(|_| is_by_user) {
        return Ok(Err(Wait { requeue: RequeueHint::Soon, ..Wait::new(Reason::TakingSnapshot, message) }));
    }
    let capabilities = capabilities::of(&host.spec);
    let hypervisor = ctx.hosts.hypervisor(&host);
    // A restore or a deletion destroys disks, so its snapshot takes whatever is left of the cluster.
    let takes_all = is_final
        || ctx
            .caches
            .restores_of(&cluster)
            .any(|found| found.uid().as_deref() == snapshot::operation(snapshot));
    let damaged = if takes_all {
        match take_damaged(&mut machines, &host, hypervisor.as_ref()).await {
            Ok(damaged) => damaged,
            Err(error) => return Ok(Err(Wait::unknown(Reason::HostUnreachable, error.to_string()))),
        }
    } else {
        machines.retain(machine::has_data);
        Vec::new()
    };
    // A control plane that has failed can lack the last writes.
    machines.sort_by_key(|found| {
        (found.spec.role == MachineRole::Worker, !machine::has_ready_node(found), found.name_any())
    });
    let members: Option<Vec<_>> = machines.iter().map(|found| member(found, &allocations)).collect();
    let Some(members) = members else {
        return Ok(Err(Wait::new(
            Reason::AllocationsUnusable,
            "waiting until the cluster has restored its allocations",
        )));
    };
    if !takes_all && machine::control_planes(&machines).is_empty() {
        return Ok(Err(Wait::stalled(
            Reason::NotInitialized,
            "no control plane machine has the cluster's data",
        )));
    }
    let copies_of = |found: &DevMachine, positions: Vec<usize>| {
        let (domain, owner, _) = guest_of(found, &cluster, hypervisor.clone(), &ctx.clock);
        let volumes = volume_pairs(found, snapshot, &positions, capabilities.needs_short_volume_names);
        DiskCopies {
            domain,
            owner,
            volumes,
            lacks_root: !positions.contains(&0),
            freezes_only: None,
            keeps_memory: false,
        }
    };
    let whole =
        machines.iter().map(|found| copies_of(found, (0..=found.spec.machine.extra_disks.len()).collect()));
    let remains = damaged
        .iter()
        .map(|(found, disks)| copies_of(found, disks.iter().map(|disk| disk.position).collect()));
    let copies = whole.chain(remains).collect();
    let reported = cluster.status.as_ref().and_then(|status| status.version.as_deref());
    let version =
        worker_version::control_plane_kubelet(&machines).or(reported).unwrap_or(&cluster.spec.version);
    let contents = Contents {
        host: host.name_any(),
        shares_kernel: capabilities.shares_kernel,
        namespace: metadata::namespace(snapshot),
        name: cluster.name_any(),
        cluster: as_applied(cluster.clone(), Some(&allocations)).spec,
        settings: applied_settings(&cluster, Some(&allocations)).cloned().map(Box::new),
        pools: pools(&cluster, &members, ctx),
        version: version.to_owned(),
        node_cidr: allocations.node_cidr,
        former_endpoints: allocations.former_endpoints,
        machines: members,
        storage: BTreeMap::new(),
        memory: None,
        rescued: damaged
            .iter()
            .flat_map(|(found, disks)| disks.iter().map(|disk| rescued(found, disk)))
            .collect(),
    };
    Ok(Ok(Plan { cluster, hypervisor, contents, keys, copies }))
}

/// A cluster that is being deleted no longer records anything, so its final snapshot does not wait for that.
fn usable_allocations(
    stored: Option<Allocations>,
    cluster: &DevCluster,
    is_final: bool,
) -> Result<Allocations, Wait> {
    match stored {
        Some(allocations) if is_final => Ok(allocations),
        None if is_final => {
            let name = allocation::config_map_name(&cluster.name_any());
            let message = format!(
                "ConfigMap {name} with the addresses of the machines does not exist: restore it from a backup"
            );
            Err(Wait::stalled(Reason::AllocationsUnusable, message))
        }
        Some(allocations) if is_initialized(cluster, Some(&allocations)) => {
            if applied_settings(cluster, Some(&allocations)).is_some() {
                return Ok(allocations);
            }
            let message = "waiting until the cluster has recorded its settings";
            Err(Wait { requeue: RequeueHint::Soon, ..Wait::new(Reason::NotInitialized, message) })
        }
        _ => {
            Err(Wait::new(Reason::NotInitialized, "waiting until the cluster's control plane is initialized"))
        }
    }
}

/// Returns the specs of the pools. A pool without its finalizer is gone before its workers, which then show what is known of it.
fn pools(
    cluster: &DevCluster,
    members: &[Member],
    ctx: &ControllerContext,
) -> BTreeMap<String, NodePoolSpec> {
    let of_workers = members.iter().filter_map(|member| {
        let name = member.pool()?;
        let replicas = members.iter().filter(|other| other.pool() == Some(name)).count();
        let spec = json!({"clusterRef": member.spec.cluster_ref, "replicas": replicas, "machine": member.spec.machine});
        Some((name.to_owned(), serde_json::from_value(spec).ok()?))
    });
    let existing = ctx.caches.pools_of_cluster(cluster).into_iter();
    of_workers.chain(existing.map(|pool| (pool.name_any(), pool.spec))).collect()
}

/// Leaves only the machines that were nodes and have all their disks. Returns the others that have a disk which may have data.
async fn take_damaged(
    machines: &mut Vec<DevMachine>,
    host: &HypervisorHost,
    hypervisor: &dyn Hypervisor,
) -> Result<Vec<(DevMachine, Vec<Disk>)>, HypervisorError> {
    let mut damaged = Vec::new();
    for found in std::mem::take(machines) {
        let disks = disks::with_data(&found, host, hypervisor).await?;
        if machine::had_data(&found) && disks.len() > found.spec.machine.extra_disks.len() {
            machines.push(found);
        } else if !disks.is_empty() {
            damaged.push((found, disks));
        }
    }
    Ok(damaged)
}

/// Returns the volume of each of these disks, with that of its copy.
fn volume_pairs(
    machine: &DevMachine,
    snapshot: &ClusterSnapshot,
    positions: &[usize],
    has_short_names: bool,
) -> Vec<(String, String)> {
    let copy = |position| names::snapshot_volume(&metadata::uid(snapshot), &metadata::uid(machine), position);
    let volumes = machine::disk_volumes(machine, has_short_names).into_iter().enumerate();
    volumes
        .filter(|(position, _)| positions.contains(position))
        .map(|(position, volume)| (volume, copy(position)))
        .collect()
}

fn rescued(machine: &DevMachine, disk: &Disk) -> RescuedDisk {
    RescuedDisk {
        machine_uid: metadata::uid(machine),
        node_name: machine.node_name().to_owned(),
        position: disk.position,
    }
}

fn change_in_progress(cluster: &DevCluster, machines: &[DevMachine]) -> Option<String> {
    machines.iter().find_map(|found| {
        let name = found.name_any();
        if is_changing(found) {
            return Some(format!("waiting until {name} has joined or left the cluster"));
        }
        (!cluster.spec.paused && is_going_down(found, cluster))
            .then(|| format!("waiting until {name} has shut down"))
    })
}

/// A guest that shuts down cannot be frozen.
fn is_going_down(machine: &DevMachine, cluster: &DevCluster) -> bool {
    let Some(status) = &machine.status else { return false };
    let is_wanted_off = machine.spec.power_state == DesiredPowerState::Halted
        || machine.annotations().contains_key(names::RESTART_ANNOTATION)
        || hibernation::is_resting(hibernation_stage(cluster));
    status.power_state == Some(PowerState::Running) && (is_wanted_off || status.shutdown_started_at.is_some())
}

fn is_changing(machine: &DevMachine) -> bool {
    machine.metadata.deletion_timestamp.is_some()
        || machine::bootstrap(machine).is_some_and(|bootstrap| bootstrap.phase == BootstrapPhase::Started)
        || machine::is_resuming(machine) && machine::can_still_join(machine)
}

fn member(machine: &DevMachine, allocations: &Allocations) -> Option<Member> {
    let name = machine.name_any();
    let uid = metadata::uid(machine);
    let allocation = allocations.machine(&name, &uid)?;
    let mut annotations = machine.annotations().clone();
    annotations.retain(|key, _| {
        [names::TEMPLATE_ANNOTATION, names::COMMANDS_ANNOTATION, names::SIZE_ANNOTATION]
            .contains(&key.as_str())
    });
    Some(Member {
        index: name.rsplit('-').next()?.parse().ok()?,
        address_index: allocation.host_index,
        node_name: machine.node_name().to_owned(),
        provider_id: machine::provider_id(machine, allocation),
        spec: DevMachineSpec { source: None, ..machine.spec.clone() },
        annotations,
        uid,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::objects::new_cluster;

    #[test]
    fn snapshot_waits_for_a_node_that_shuts_down() {
        let waits = |wanted: &str, power: &str| {
            let spec = json!({
                "clusterRef": {"name": "demo"}, "hostRef": {"name": "local"}, "role": "Worker", "version": "v1.35.4",
                "machine": {"cpus": 1, "memory": "1Gi", "disk": "8Gi"}, "templateHash": "a", "powerState": wanted,
            });
            let machine = json!({"metadata": {"name": "a"}, "spec": spec, "status": {"powerState": power}});
            change_in_progress(&new_cluster(), &[serde_json::from_value(machine).unwrap()])
        };
        assert_eq!(waits("Halted", "Running").as_deref(), Some("waiting until a has shut down"));
        assert_eq!([waits("Halted", "Off"), waits("Running", "Running")], [None, None]);
    }
}
