//! The volumes that a host stores for one cluster. Only here does a handle become a name on the host.

use std::collections::BTreeMap;
use std::sync::Arc;

use kube::ResourceExt;
use seedbed_crds::{DevCluster, DevMachine};
use seedbed_hypervisor::{
    AttachedVolume, DiskCopies, DomainInfo, Hypervisor, HypervisorError, Owner, VolumeFormat, VolumeInfo,
    VolumeSpec,
};
use seedbed_planner::names;
use seedbed_planner::volumes::{Handle, Sharing, Stored, volume_prefix};

use crate::hosts::guest::{cluster_owner, machine_owner};
use crate::kube_ext::metadata;

pub struct ClusterVolumes {
    hypervisor: Arc<dyn Hypervisor>,
    owner: Owner,
}

impl ClusterVolumes {
    pub fn new(cluster: &DevCluster, hypervisor: Arc<dyn Hypervisor>) -> Self {
        Self { hypervisor, owner: cluster_owner(cluster) }
    }

    fn name(&self, handle: &Handle) -> String {
        handle.volume(&self.owner.cluster_uid)
    }

    fn domain_of(&self, machine: &DevMachine) -> (String, Owner) {
        (
            names::domain(&metadata::namespace(machine), &machine.name_any()),
            machine_owner(machine, self.owner.clone()),
        )
    }

    /// Returns all that the pool has of them, including the markers of interrupted copies.
    pub async fn files(&self) -> Result<Vec<VolumeInfo>, HypervisorError> {
        self.hypervisor.volumes(&volume_prefix(&self.owner.cluster_uid)).await
    }

    pub async fn list(&self) -> Result<BTreeMap<Handle, Stored>, HypervisorError> {
        Ok(by_handle(&self.files().await?, Handle::of_volume))
    }

    /// Returns the machine's domain, unless it has none of its own.
    pub async fn domain(&self, machine: &DevMachine) -> Result<Option<DomainInfo>, HypervisorError> {
        let (name, owner) = self.domain_of(machine);
        Ok(self
            .hypervisor
            .domain(&name)
            .await?
            .filter(|found| found.owner.as_ref().is_some_and(|found| found.same_machine(&owner))))
    }

    pub async fn create(
        &self,
        handle: &Handle,
        bytes: u64,
        snapshot: Option<&Handle>,
    ) -> Result<(), HypervisorError> {
        self.create_from(handle, bytes, snapshot.map(|snapshot| self.name(snapshot))).await
    }

    async fn create_from(
        &self,
        handle: &Handle,
        capacity_bytes: u64,
        backing: Option<String>,
    ) -> Result<(), HypervisorError> {
        self.hypervisor
            .create_volume(&VolumeSpec {
                name: self.name(handle),
                capacity_bytes,
                format: VolumeFormat::Raw,
                backing,
            })
            .await
    }

    pub async fn grow(&self, handle: &Handle, bytes: u64) -> Result<(), HypervisorError> {
        self.hypervisor.grow_volume(&self.name(handle), bytes).await
    }

    pub async fn delete(&self, handle: &Handle) -> Result<(), HypervisorError> {
        self.hypervisor.delete_volume(&self.name(handle)).await
    }

    pub async fn delete_all(&self) -> Result<(), HypervisorError> {
        for volume in self.files().await? {
            self.hypervisor.delete_volume(&volume.name).await?;
        }
        Ok(())
    }

    fn attached(&self, handle: &Handle, sharing: Sharing) -> AttachedVolume {
        AttachedVolume {
            volume: self.name(handle),
            serial: handle.to_string(),
            shared: sharing == Sharing::Shared,
        }
    }

    pub async fn attach(
        &self,
        handle: &Handle,
        machine: &DevMachine,
        sharing: Sharing,
    ) -> Result<(), HypervisorError> {
        let (domain, owner) = self.domain_of(machine);
        self.hypervisor.attach_volume(&domain, &owner, &self.attached(handle, sharing)).await
    }

    pub async fn detach(
        &self,
        handle: &Handle,
        machine: &DevMachine,
        sharing: Sharing,
    ) -> Result<(), HypervisorError> {
        let (domain, owner) = self.domain_of(machine);
        self.hypervisor.detach_volume(&domain, &owner, &self.attached(handle, sharing)).await
    }

    /// Takes all volumes from a machine without its help.
    pub async fn cut_power(&self, machine: &DevMachine) -> Result<(), HypervisorError> {
        let (domain, owner) = self.domain_of(machine);
        self.hypervisor.destroy_domain(&domain, &owner).await
    }

    /// Copies a volume while its file system, and no other, is frozen on the `machines` that have it.
    pub async fn snapshot(
        &self,
        volume: &Handle,
        snapshot: &Handle,
        machines: &[DevMachine],
    ) -> Result<(), HypervisorError> {
        let mut copies = Vec::new();
        self.add_copies(&mut copies, vec![(self.name(volume), self.name(snapshot))], machines).await?;
        for copy in &mut copies {
            copy.freezes_only = Some(volume.to_string());
        }
        self.hypervisor.copy_disks(&copies).await
    }

    /// Adds each volume and its copy to one of the machines that have it, and makes all of those freeze.
    async fn add_copies(
        &self,
        copies: &mut Vec<DiskCopies>,
        mut pairs: Vec<(String, String)>,
        machines: &[DevMachine],
    ) -> Result<(), HypervisorError> {
        let all: Vec<String> = pairs.iter().map(|(volume, _)| volume.clone()).collect();
        for machine in machines.iter().filter(|_| !all.is_empty()) {
            let attached =
                self.domain(machine).await?.map(|found| found.attached_volumes).unwrap_or_default();
            if !all.iter().any(|volume| attached.contains_key(volume)) {
                continue;
            }
            let (domain, owner) = self.domain_of(machine);
            let volumes: Vec<_> = pairs.extract_if(.., |(volume, _)| attached.contains_key(volume)).collect();
            match copies.iter_mut().find(|found| found.domain == domain) {
                Some(found) => found.volumes.extend(volumes),
                None => copies.push(DiskCopies { domain, ..DiskCopies::detached(owner, volumes) }),
            }
        }
        copies.extend((!pairs.is_empty()).then(|| DiskCopies::detached(self.owner.clone(), pairs)));
        Ok(())
    }

    /// Returns the copies that a `ClusterSnapshot` has.
    pub async fn copies(&self, snapshot_uid: &str) -> Result<BTreeMap<Handle, Stored>, HypervisorError> {
        Ok(by_handle(
            &self.hypervisor.volumes(&names::snapshot_volume_prefix(snapshot_uid)).await?,
            Handle::of_copy,
        ))
    }

    /// Copies the disks of the machines and all volumes from one moment, for a `ClusterSnapshot`.
    pub async fn copy_with(
        &self,
        mut disks: Vec<DiskCopies>,
        machines: &[DevMachine],
        snapshot_uid: &str,
    ) -> Result<(), HypervisorError> {
        let earlier: Vec<_> =
            self.copies(snapshot_uid).await?.keys().map(|handle| handle.copy(snapshot_uid)).collect();
        // Complete disks without these copies would look like the snapshot of a cluster that has no volumes.
        let first_disk = disks.iter().flat_map(|machine| &machine.volumes).map(|(_, copy)| copy).next();
        for copy in first_disk.filter(|_| !earlier.is_empty()).into_iter().chain(&earlier) {
            self.hypervisor.delete_volume(copy).await?;
        }
        let finished = self.list().await?.into_iter().filter(|(_, stored)| !stored.is_unfinished);
        let pairs = finished.map(|(handle, _)| (self.name(&handle), handle.copy(snapshot_uid))).collect();
        self.add_copies(&mut disks, pairs, machines).await?;
        self.hypervisor.copy_disks(&disks).await
    }

    /// Creates the volumes of a `ClusterSnapshot` that the cluster does not have yet.
    pub async fn restore(
        &self,
        volumes: &BTreeMap<Handle, Stored>,
        snapshot_uid: &str,
    ) -> Result<(), HypervisorError> {
        for (handle, stored) in volumes {
            let copy = handle.copy(snapshot_uid);
            if handle.is_snapshot() {
                self.hypervisor
                    .copy_disks(&[DiskCopies::detached(self.owner.clone(), vec![(copy, self.name(handle))])])
                    .await?;
            } else {
                self.create_from(handle, stored.bytes, Some(copy)).await?;
            }
        }
        Ok(())
    }
}

fn by_handle(volumes: &[VolumeInfo], handle: fn(&str) -> Option<Handle>) -> BTreeMap<Handle, Stored> {
    let stored = |found: &VolumeInfo| Stored {
        bytes: found.capacity_bytes,
        data_bytes: found.allocation_bytes,
        is_unfinished: !found.complete,
    };
    volumes.iter().filter_map(|found| Some((handle(&found.name)?, stored(found)))).collect()
}
