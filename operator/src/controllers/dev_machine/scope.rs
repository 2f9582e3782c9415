//! A `DevMachine` with everything that its reconcile loads for it.

use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use seedbed_crds::{
    DevCluster, DevMachine, ExtraDisk, HypervisorHost, KubernetesRelease, MachineRole, NodeFile, NodePool,
    RestoreStage,
};
use seedbed_guest_agent::Guest;
use seedbed_guest_jobs::config;
use seedbed_guest_jobs::former_endpoints::FormerEndpoints;
use seedbed_hypervisor::{Hypervisor, Owner};
use seedbed_planner::allocation::{Allocations, MachineAllocation};
use seedbed_planner::hibernation::{self, Rest};
use seedbed_planner::{former_endpoints, names};

use crate::capabilities;
use crate::child::{ChildCluster, NodeSettings};
use crate::cluster_state::allocations::StoredAllocations;
use crate::error::{ReconcileError, StepKind};
use crate::hosts::guest::guest_of;
use crate::kube_ext::metadata;
use crate::reconcile::ControllerContext;
use crate::render::ClusterConfig;
use crate::resources::cluster::{as_applied, hibernation_stage, is_initialized};
use crate::resources::machine::{check_format, source_memory};
use crate::resources::{restore, snapshot, timing_profile};

/// A machine with the objects that it references.
pub struct MachineScope {
    pub machine: DevMachine,
    pub cluster: DevCluster,
    /// Its pool; none for a control plane, and for a worker whose pool was deleted.
    pub pool: Option<NodePool>,
    pub host: HypervisorHost,
    /// The connection to its host.
    pub hypervisor: Arc<dyn Hypervisor>,
    pub release: Option<KubernetesRelease>,
    /// The cluster's allocations; none before they are written, and while they are unusable.
    pub stored: Option<StoredAllocations>,
    /// The cluster's kubeadm configuration.
    pub config: ClusterConfig,
    /// The client of its cluster; none before the cluster has an address, and while its allocations or keys are
    /// unusable.
    pub child: Option<Arc<dyn ChildCluster>>,
    /// Why there is no client.
    pub child_error: String,
    pub guest: Guest,
    /// The stage of the restore that replaces the machine.
    pub restore: Option<RestoreStage>,
    /// Whether the restore that has created the machine can still load its memory. No machine of that restore has run then.
    pub awaits_memory: bool,
    /// When the final snapshot was taken for which it has waited as the worker of a deleted pool.
    pub saved_at: Option<Timestamp>,
    /// The owner that the domain's metadata has to name.
    pub owner: Owner,
}

impl MachineScope {
    /// Returns what the hibernation of its cluster asks of the machine.
    pub fn rest(&self) -> Option<Rest> {
        hibernation::rest(hibernation_stage(&self.cluster), self.machine.spec.role)
    }

    pub fn name(&self) -> String {
        metadata::name(&self.machine)
    }

    pub fn node_name(&self) -> &str {
        self.machine.node_name()
    }

    /// Returns the volume of a snapshot with which its disk at this position starts.
    pub fn source_volume(&self, position: usize) -> Option<String> {
        let source = self.machine.spec.source.as_ref()?;
        Some(names::snapshot_volume(&source.snapshot_uid, &source.machine_uid, position))
    }

    /// Returns true unless all that it boots is on the disks of a snapshot.
    pub fn needs_release(&self) -> bool {
        self.machine.spec.source.is_none() || !capabilities::of(&self.host.spec).shares_kernel
    }

    pub fn domain_name(&self) -> String {
        names::domain(&metadata::namespace(&self.machine), &self.name())
    }

    /// Returns its allocation: addresses, and the UUID of its domain.
    pub fn allocation(&self) -> Option<&MachineAllocation> {
        self.stored.as_ref()?.allocations.machine(&self.name(), &metadata::uid(&self.machine))
    }

    /// Returns the cluster's allocations without their stored object.
    pub fn allocations(&self) -> Option<&Allocations> {
        self.stored.as_ref().map(|stored| &stored.allocations)
    }

    /// Returns what the node has to do about the endpoints of its cluster's ancestors.
    pub fn former_endpoints(&self) -> FormerEndpoints {
        let Some(allocations) = self.allocations() else { return FormerEndpoints::default() };
        let of_peers = former_endpoints::of_peers(&self.cluster);
        let usable = former_endpoints::usable(&self.cluster.spec, allocations)
            .filter_map(|host| former_endpoints::address(host));
        FormerEndpoints {
            all: allocations.former_endpoints.iter().cloned().collect(),
            own: usable.filter(|address| !of_peers.contains(address)).collect(),
            of_peers,
        }
    }

    /// Returns the names of its volumes: root and cloud-init.
    pub fn volumes(&self) -> [String; 2] {
        let namespace = metadata::namespace(&self.machine);
        let name = self.name();
        let uid = metadata::uid(&self.machine);
        [
            names::root_volume(
                &namespace,
                &name,
                &uid,
                capabilities::of(&self.host.spec).needs_short_volume_names,
            ),
            names::cidata_volume(&namespace, &name, &uid),
        ]
    }

    /// Returns its extra disks with the names of their volumes.
    pub fn extra_disks(&self) -> Vec<(&ExtraDisk, String)> {
        let disks = &self.machine.spec.machine.extra_disks;
        let volumes = names::extra_volumes(
            &metadata::namespace(&self.machine),
            &self.name(),
            &metadata::uid(&self.machine),
            capabilities::of(&self.host.spec).needs_short_volume_names,
            disks.len(),
        );
        disks.iter().zip(volumes).collect()
    }

    pub fn files(&self) -> impl Iterator<Item = &NodeFile> {
        self.cluster.spec.files_of(self.pool.as_ref().map(|pool| &pool.spec))
    }

    /// Returns true if its kubelet may ask the cluster for its serving certificate.
    pub fn requests_serving_certificate(&self) -> bool {
        let of_pool = self.pool.iter().flat_map(|pool| &pool.spec.kubeadm);
        config::requests_serving_certificate(
            self.cluster.spec.kubeadm.iter().chain(of_pool).flat_map(|k| &k.patches),
        )
    }

    /// Returns when the drain of its node started, and when it ends at the latest. Without a start time, the time of the
    /// deletion counts, or that of the final snapshot which it has waited for. Neither is later.
    pub fn drain_period(&self) -> Option<(Timestamp, Timestamp)> {
        let status = self.machine.status.as_ref();
        let started = status.and_then(|status| status.drain_started_at.as_ref());
        let deleted = self.machine.metadata.deletion_timestamp.as_ref().map(|at| at.0);
        let started = started.map(|at| at.0).or(deleted.max(self.saved_at))?;
        let timeout = self.pool.as_ref().map_or(300, |pool| pool.spec.drain_timeout_seconds);
        let end = started.checked_add(SignedDuration::from_secs(timeout)).unwrap_or(Timestamp::MAX);
        Some((started, end))
    }

    /// Returns true if the machine joins an existing cluster: it is a worker, or a control plane was initialized before it.
    pub fn joins(&self) -> bool {
        self.machine.spec.role == MachineRole::Worker || is_initialized(&self.cluster, self.allocations())
    }

    /// Returns true if the machine must not run, because etcd is rebuilt without it.
    pub fn is_fenced(&self) -> bool {
        let recovery = self.allocations().and_then(|allocations| allocations.recovery.as_ref());
        recovery.is_some_and(|recovery| recovery.fenced.contains(&metadata::uid(&self.machine)))
    }

    /// Returns the token of its kubeadm job in the guest, for that attempt.
    pub fn token(&self, attempt: i32) -> String {
        names::job_token(
            &metadata::uid(&self.cluster),
            &metadata::uid(&self.machine),
            names::BOOTSTRAP_JOB,
            attempt,
        )
    }

    /// Returns what to do if the machine has no release.
    pub fn missing_release(&self) -> String {
        let spec = &self.machine.spec;
        let Some(release) = &spec.release_ref else {
            return format!("no KubernetesRelease has version {}: create one", spec.version);
        };
        let message = format!(
            "KubernetesRelease {} of version {}, from which the machine is created, does not exist: create it again",
            release.name, spec.version
        );
        // An initialized control plane holds the cluster's data.
        let is_replaceable =
            spec.role == MachineRole::Worker || !is_initialized(&self.cluster, self.allocations());
        if is_replaceable { message + ", or delete the DevMachine to use another release" } else { message }
    }

    /// Returns the labels and the pod CIDR that the node should have.
    pub fn node_settings(&self) -> NodeSettings {
        let mut labels = match self.machine.spec.role {
            MachineRole::ControlPlane => self.cluster.spec.control_plane.node_labels.clone(),
            MachineRole::Worker => self.pool.as_ref().map(|p| p.spec.node_labels.clone()).unwrap_or_default(),
        };
        labels.extend(
            self.machine.spec.zone.clone().map(|zone| (seedbed_planner::zones::LABEL.to_owned(), zone)),
        );
        let pod_cidr = self.stored.as_ref().zip(self.allocation()).and_then(|(stored, allocation)| {
            self.config.bridge(stored.allocations.node_cidr).ok().flatten()?.pod_cidr_of(allocation.ip).ok()
        });
        let is_control_plane = self.machine.spec.role == MachineRole::ControlPlane;
        NodeSettings { labels, is_control_plane, pod_cidr: pod_cidr.map(|c| c.to_string()) }
    }
}

/// Loads everything that the machine references; none if its cluster or host is not in the caches.
pub async fn load(
    machine: DevMachine,
    ctx: &ControllerContext,
) -> Result<Option<MachineScope>, ReconcileError> {
    check_format(&machine)?;
    let namespace = metadata::namespace(&machine);
    let Some(cluster) = ctx.caches.cluster(&namespace, &machine.spec.cluster_ref.name) else {
        return Ok(None);
    };
    if metadata::cluster_uid(&machine) != cluster.uid().as_deref() {
        return Ok(None);
    }
    let Some(host) = ctx.caches.host(&machine.spec.host_ref.name) else {
        return Ok(None);
    };
    let pool = machine.spec.pool_ref.as_ref().and_then(|p| ctx.caches.pool(&namespace, &p.name));
    let hypervisor = ctx.hosts.hypervisor(&host);
    let mut child_error = "the address of the API server is unknown".to_owned();
    let stored = ctx.cluster_state.allocations(&cluster).await;
    let stored = unless_permanent(stored, &mut child_error)?;
    let cluster = as_applied(cluster, stored.as_ref().map(|stored| &stored.allocations));
    let config = ClusterConfig::new(&cluster, timing_profile::for_cluster(&cluster, &host), &host.spec)
        .map_err(|e| ReconcileError::step(StepKind::Render, e))?;
    let child = ctx.child_clients.client_for(&cluster, stored.as_ref()).await;
    let child = unless_permanent(child, &mut child_error)?;
    let (_, owner, guest) = guest_of(&machine, &cluster, hypervisor.clone(), &ctx.clock);
    let release = ctx.caches.release_of_machine(&cluster, &machine.spec);
    let active = ctx.caches.active_restore(&cluster);
    let stage = active.as_ref().and_then(restore::stage);
    let is_restored = active.is_some_and(|found| restore::has_created(&found, &machine));
    Ok(Some(MachineScope {
        restore: stage.filter(|_| !is_restored),
        awaits_memory: is_restored
            && stage == Some(RestoreStage::Replacing)
            && source_memory(&machine).is_some(),
        saved_at: ctx
            .caches
            .final_snapshots(&cluster)
            .iter()
            .find(|found| snapshot::is_final_for(found, &metadata::uid(&machine)))
            .and_then(snapshot::taken_at),
        machine,
        cluster,
        pool,
        host,
        hypervisor,
        release,
        stored,
        config,
        child,
        child_error,
        guest,
        owner,
    }))
}

/// Returns none instead of an error that stays until a user solves it, so that the machine can still be deleted. The
/// cluster reports the error, too.
fn unless_permanent<T>(
    result: Result<Option<T>, ReconcileError>,
    message: &mut String,
) -> Result<Option<T>, ReconcileError> {
    match result {
        Err(error) if error.is_permanent() && !error.is_newer_format() => {
            *message = error.to_string();
            Ok(None)
        }
        other => other,
    }
}
