//! What restores, clones and upgrades do with snapshots: take one, load one, and create its machines.

use std::collections::BTreeMap;
use std::sync::Arc;

use kube::api::{ObjectMeta, PostParams};
use kube::{Api, Resource, ResourceExt};
use seedbed_crds::conditions::Reason;
use seedbed_crds::{
    ClusterRestore, ClusterSnapshot, ClusterSnapshotSpec, DesiredPowerState, DevCluster, DevMachine,
    DevMachineSpec, LocalReference, MachineSource, Mount, NetworkConnection, NodePool, SourceMemory,
    VolumeStatus,
};
use seedbed_hypervisor::{Hypervisor, HypervisorError, memory_volume};
use seedbed_pki::ClusterPki;
use seedbed_planner::decision::{RequeueHint, Wait};
use seedbed_planner::names;
use seedbed_planner::snapshot::clone::CloneOptions;
use seedbed_planner::snapshot::memory::OTHER_CLUSTER;
use seedbed_planner::snapshot::restore::OwnSnapshot;
use seedbed_planner::snapshot::{Contents, Member};
use seedbed_planner::volumes::Capacity;

use crate::cluster_state::lock::Operation;
use crate::cluster_state::snapshot_secret;
use crate::error::ReconcileError;
use crate::hosts::volumes::ClusterVolumes;
use crate::kube_ext::metadata;
use crate::reconcile::{ControllerContext, file_contents, saved_memory, volume_capacity};
use crate::resources::cluster::{host_ref, missing_host};
use crate::resources::volumes::VolumeReport;
use crate::resources::{machine, snapshot};

/// The hash of settings that no spec has, so that a machine from a snapshot gets the cluster's current ones.
const SETTINGS_OF_SNAPSHOT: &str = "v2-snapshot";

/// A complete snapshot that fits a cluster.
pub struct Source {
    snapshot: ClusterSnapshot,
    pub contents: Contents,
    pub keys: ClusterPki,
    sizes: BTreeMap<String, Option<u64>>,
    /// The volumes of the cluster.
    volumes: ClusterVolumes,
}

/// Reads the snapshot from the API server. Returns none if it does not exist.
pub async fn get(
    namespace: &str,
    name: &str,
    ctx: &ControllerContext,
) -> Result<Option<ClusterSnapshot>, ReconcileError> {
    let found = Api::<ClusterSnapshot>::namespaced(ctx.client.clone(), namespace).get_opt(name).await;
    found.map_err(|error| ReconcileError::api(format!("ClusterSnapshot {namespace}/{name}: get"), error))
}

fn not_found(name: &str) -> Wait {
    Wait::stalled(Reason::SnapshotNotFound, format!("ClusterSnapshot \"{name}\" not found in this namespace"))
}

fn incomplete(name: &str) -> Wait {
    let message = format!("waiting until ClusterSnapshot {name} is complete");
    Wait { requeue: RequeueHint::Soon, ..Wait::new(Reason::TakingSnapshot, message) }
}

fn unusable(name: &str, why: &str) -> Wait {
    Wait::stalled(Reason::SnapshotUnusable, format!("ClusterSnapshot {name}: {why}"))
}

/// Reads the Secret of the snapshot, or returns why it cannot be used.
async fn stored(
    snapshot: &ClusterSnapshot,
    ctx: &ControllerContext,
) -> Result<Result<(Contents, ClusterPki), Wait>, ReconcileError> {
    let name = snapshot.name_any();
    Ok(match (snapshot_secret::load(&ctx.client, snapshot).await, snapshot::progress(Some(snapshot))) {
        (Ok(Some(stored)), _) => Ok(stored),
        (Err(error), _) if error.is_permanent() && !error.is_newer_format() => {
            Err(unusable(&name, &error.to_string()))
        }
        (Err(error), _) => return Err(error),
        (Ok(None), OwnSnapshot::Stalled(why)) => Err(unusable(&name, &why)),
        (Ok(None), OwnSnapshot::Complete) => Err(unusable(&name, "its Secret no longer exists")),
        (Ok(None), _) => Err(incomplete(&name)),
    })
}

/// Returns the contents of the snapshot with this name, or why no new clone can start from it.
pub async fn contents_for_clones(
    name: &str,
    snapshot: Option<&ClusterSnapshot>,
    ctx: &ControllerContext,
) -> Result<Result<Contents, Wait>, ReconcileError> {
    let Some(snapshot) = snapshot else { return Ok(Err(not_found(name))) };
    if snapshot.metadata.deletion_timestamp.is_some() {
        return Ok(Err(unusable(name, "it is being deleted")));
    }
    Ok(stored(snapshot, ctx).await?.and_then(|(contents, _)| {
        if !snapshot::was_taken(snapshot) {
            return Err(incomplete(name));
        }
        let clone = CloneOptions::default().cluster(&contents, name, "");
        contents.mismatch(&clone.spec, &contents.host).map_or(Ok(()), |why| Err(unusable(name, &why)))?;
        Ok(contents)
    }))
}

/// Loads the snapshot from which `user` creates machines of the cluster, or returns why it cannot.
pub async fn load(
    name: &str,
    cluster: &DevCluster,
    user: &(impl Resource + Sync),
    ctx: &ControllerContext,
) -> Result<Result<Source, Wait>, ReconcileError> {
    let unusable = |why: &str| Ok(Err(unusable(name, why)));
    let Some(snapshot) = get(&metadata::namespace(cluster), name, ctx).await? else {
        return Ok(Err(not_found(name)));
    };
    if !snapshot::is_available_to(&snapshot, user) {
        return unusable("it is being deleted");
    }
    let (contents, keys) = match stored(&snapshot, ctx).await? {
        Ok(stored) => stored,
        Err(wait) => return Ok(Err(wait)),
    };
    let Some(host) = ctx.caches.host_of(cluster) else {
        return Ok(Err(Wait::stalled(Reason::HostNotFound, missing_host(cluster))));
    };
    if let Some(why) = contents.mismatch(&cluster.spec, &host.name_any()) {
        return unusable(&why);
    }
    match volume_sizes(&contents.volumes(&metadata::uid(&snapshot)), ctx.hosts.hypervisor(&host).as_ref())
        .await
    {
        Err(error) => Ok(Err(Wait::unknown(Reason::HostUnreachable, error.to_string()))),
        Ok(sizes) => match sizes.iter().find(|(_, size)| size.is_none()) {
            Some((volume, _)) => unusable(&format!("the host no longer has volume {volume}")),
            None => Ok(Ok(Source {
                snapshot,
                contents,
                keys,
                sizes,
                volumes: ClusterVolumes::new(cluster, ctx.hosts.hypervisor(&host)),
            })),
        },
    }
}

/// Returns the space that each volume takes; none for one that is missing or incomplete.
pub async fn volume_sizes(
    volumes: &[String],
    host: &dyn Hypervisor,
) -> Result<BTreeMap<String, Option<u64>>, HypervisorError> {
    let mut sizes = BTreeMap::new();
    for name in volumes {
        let found = host.volume(name).await?.filter(|volume| volume.complete);
        sizes.insert(name.clone(), found.map(|volume| volume.allocation_bytes));
    }
    Ok(sizes)
}

/// Returns the names that the volumes with the memory of the machines have, if the snapshot has them.
pub fn memory_volumes(contents: &Contents, snapshot_uid: &str) -> Vec<String> {
    contents
        .machines
        .iter()
        .map(|member| memory_volume(&names::snapshot_volume(snapshot_uid, &member.uid, 0)))
        .collect()
}

/// The restore that creates a machine.
pub struct RestoredBy<'a> {
    pub restore: &'a ClusterRestore,
    pub memory: Option<SourceMemory>,
}

impl Source {
    /// Returns the space that each disk of the member takes, the root disk first.
    pub fn disk_bytes(&self, member: &Member) -> Vec<u64> {
        let volumes = member.volumes(&metadata::uid(&self.snapshot));
        volumes.iter().map(|volume| self.sizes.get(volume).copied().flatten().unwrap_or(0)).collect()
    }

    /// Returns the members for which none of the machines was created.
    pub fn missing<'a>(&'a self, machines: &'a [DevMachine]) -> impl Iterator<Item = &'a Member> {
        let taken = |member: &Member| {
            machines
                .iter()
                .flat_map(|found| &found.spec.source)
                .any(|source| source.machine_uid == member.uid)
        };
        self.contents.machines.iter().filter(move |member| !taken(member))
    }

    /// Gives a clone the volumes of the snapshot, and counts them against its host. The controller of volumes reports them only after the
    /// machines have passed their check of the capacity.
    pub async fn clone_volumes(
        &self,
        cluster: &DevCluster,
        ctx: &ControllerContext,
    ) -> Result<(), HypervisorError> {
        if self.contents.storage.is_empty() {
            return Ok(());
        }
        let volumes = self.contents.storage.iter().map(|(handle, stored)| VolumeStatus {
            handle: handle.to_string(),
            bytes: stored.cost(handle),
            used_by: None,
            nodes: Vec::new(),
        });
        let report = VolumeReport { volumes: volumes.collect(), problems: Vec::new() };
        ctx.volume_reports.insert(&metadata::uid(cluster), Arc::new(report), ctx.clock.elapsed());
        self.create_volumes().await
    }

    async fn create_volumes(&self) -> Result<(), HypervisorError> {
        self.volumes.restore(&self.contents.storage, &metadata::uid(&self.snapshot)).await
    }

    /// Replaces the volumes of a cluster that has no machines. Old and new ones have the same names, so the allocations record that the old
    /// ones are gone. The next attempt then keeps the copies that are complete.
    pub async fn replace_volumes(
        &self,
        cluster: &DevCluster,
        restore: &ClusterRestore,
        ctx: &ControllerContext,
    ) -> Result<(), ReconcileError> {
        let _lock = ctx.volume_locks.lock(&metadata::uid(cluster)).await;
        if self.contents.storage.is_empty() {
            return Ok(self.volumes.delete_all().await?);
        }
        let record = Some(format!("{}/{}", metadata::uid(restore), metadata::uid(&self.snapshot)));
        let stored = ctx.cluster_state.allocations(cluster).await?;
        if stored.is_none_or(|stored| stored.allocations.volumes_restored_by != record) {
            self.volumes.delete_all().await?;
            ctx.cluster_state.change_allocations(cluster, |all| all.volumes_restored_by = record).await?;
        }
        Ok(self.create_volumes().await?)
    }

    /// Returns the snapshot if a new clone has the room for its volumes.
    pub async fn if_volumes_fit(self, cluster: &DevCluster, ctx: &ControllerContext) -> Result<Self, Wait> {
        if let Some(host) = ctx.caches.host_of(cluster).filter(|_| !self.contents.storage.is_empty()) {
            let info = ctx
                .hosts
                .hypervisor(&host)
                .host()
                .await
                .map_err(|error| Wait::unknown(Reason::HostUnreachable, error.to_string()))?;
            self.check_volumes(volume_capacity::of(cluster, &host, &info, ctx))
                .map_err(|why| Wait::stalled(Reason::InsufficientCapacity, why))?;
        }
        Ok(self)
    }

    pub fn check_volumes(&self, mut capacity: Capacity) -> Result<(), String> {
        capacity
            .take(self.contents.storage_bytes())
            .map_err(|why| format!("the volumes of the snapshot do not fit: {why}"))
    }

    /// Creates the machine that starts with the member's disks. `pool` is that of a worker.
    pub async fn create_machine(
        &self,
        member: &Member,
        cluster: &DevCluster,
        pool: Option<&NodePool>,
        restored_by: Option<RestoredBy<'_>>,
        ctx: &ControllerContext,
    ) -> Result<(), ReconcileError> {
        let restore = restored_by.as_ref().map(|by| by.restore);
        if restore.is_none() && self.contents.memory.is_some() {
            saved_memory::report(
                cluster,
                format!("the machines boot from their disks, because {OTHER_CLUSTER}"),
                ctx,
            )
            .await;
        }
        let mounts = mounts_of(cluster, pool);
        let member = &if member.spec.machine.mounts == mounts {
            member.clone()
        } else {
            let files = file_contents::read(cluster, pool, ctx).await?.contents.unwrap_or_default();
            self.contents.with_mounts(member, mounts, &files)
        };
        let source = self.contents.source(member, &self.snapshot.name_any(), &metadata::uid(&self.snapshot));
        let spec = DevMachineSpec {
            cluster_ref: LocalReference { name: cluster.name_any() },
            pool_ref: pool.map(|pool| LocalReference { name: pool.name_any() }),
            host_ref: host_ref(cluster),
            source: Some(MachineSource {
                restore_uid: restore.and_then(ResourceExt::uid),
                memory: restored_by.and_then(|by| by.memory),
                ..source
            }),
            power_state: DesiredPowerState::default(),
            network: NetworkConnection::default(),
            role: member.spec.role,
            zone: member.spec.zone.clone(),
            node_name: member.spec.node_name.clone(),
            version: member.spec.version.clone(),
            release_ref: member.spec.release_ref.clone(),
            machine: member.spec.machine.clone(),
            template_hash: member.spec.template_hash.clone(),
        };
        let mut annotations = member.annotations.clone();
        annotations.insert(names::SETTINGS_ANNOTATION.to_owned(), SETTINGS_OF_SNAPSHOT.to_owned());
        if restore.is_some() {
            annotations.insert(
                names::RESTORED_ANNOTATION.to_owned(),
                cluster.metadata.generation.unwrap_or_default().to_string(),
            );
        }
        let machine = machine::new(cluster, pool, member.index, spec, annotations);
        let created = Api::namespaced(ctx.client.clone(), &metadata::namespace(cluster))
            .create(&PostParams::default(), &machine)
            .await;
        created
            .map(drop)
            .map_err(|error| ReconcileError::api(format!("DevMachine {}: create", machine.name_any()), error))
    }
}

/// Returns the mounts of a machine from a snapshot. They follow the spec, because the directories are not part of the snapshot, and a
/// clone must not write to those of its source unasked.
pub fn mounts_of<'a>(cluster: &'a DevCluster, pool: Option<&'a NodePool>) -> &'a [Mount] {
    &pool.map_or(&cluster.spec.control_plane.machine, |pool| &pool.spec.machine).mounts
}

/// Returns the name of the snapshot that an operation takes before it changes its cluster.
pub fn name_before(operation: &impl Operation) -> String {
    names::snapshot_before(&metadata::name(operation), &metadata::uid(operation))
}

/// Creates that snapshot. It has no owner, so that it outlives the operation and the cluster.
pub async fn create_before(
    operation: &(impl Operation + Sync),
    ctx: &ControllerContext,
) -> Result<(), ReconcileError> {
    let cluster_ref = Some(LocalReference { name: operation.cluster().to_owned() });
    let name = name_before(operation);
    let mut snapshot =
        ClusterSnapshot::new(&name, ClusterSnapshotSpec { cluster_ref, ..ClusterSnapshotSpec::default() });
    snapshot.metadata = ObjectMeta {
        labels: Some(metadata::managed_labels(operation.cluster())),
        annotations: Some([(names::OPERATION_ANNOTATION.to_owned(), metadata::uid(operation))].into()),
        finalizers: Some(vec![names::FINALIZER.to_owned()]),
        ..snapshot.metadata
    };
    let created = Api::namespaced(ctx.client.clone(), &metadata::namespace(operation))
        .create(&PostParams::default(), &snapshot)
        .await;
    created.map(drop).map_err(|error| ReconcileError::api(format!("ClusterSnapshot {name}: create"), error))
}
