//! Saves the memory of a cluster's machines from one moment.
//!
//! It uses external snapshots without disks (<https://libvirt.org/formatsnapshot.html>). Unlike `virDomainSave`, they leave the guest
//! paused, so that all guests can continue if the last one cannot be saved.

use std::collections::BTreeMap;

use virt::storage_pool::StoragePool;
use virt::sys;

use super::pause::Guest;
use super::record::own_volume;
use crate::libvirt::locks::VolumeLock;
use crate::libvirt::session::Session;
use crate::libvirt::volumes::completion_marker;
use crate::libvirt::xml::{SavedMemory, render_memory_snapshot};
use crate::{DiskCopies, HypervisorError, OwnedDomain, PowerState};

/// The space that saved memory leaves to the machines that run.
const RESERVE_BYTES: u64 = 1 << 30;

impl Session {
    pub(in crate::libvirt) fn save_memory(&self, machines: &[OwnedDomain]) -> Result<(), HypervisorError> {
        let mut guests = Vec::new();
        for OwnedDomain { name, owner } in machines {
            if let Some(domain) = self.owned_domain(name, owner)?
                && self.power(&domain)? != PowerState::Off
            {
                guests.push(Guest { name, domain });
            }
        }
        let _locks = self.prepare_saving(&guests)?;
        let saved =
            self.pause_all(&guests).and_then(|()| self.for_all(&guests, |guest| self.save_own(guest)));
        if saved.is_err() {
            self.resume_all(&guests)?;
            return saved;
        }
        self.for_all(&guests, |guest| (self.machine_type.cut_power)(self, &guest.domain))
    }

    fn save_own(&self, guest: &Guest<'_>) -> Result<(), HypervisorError> {
        let found = self.parsed(&guest.domain)?;
        let record =
            SavedMemory { volume: own_volume(guest.name, found.uuid), disks: self.disk_versions(&found)? };
        self.write_memory(guest, &record.volume, &record.disks)?;
        self.write_record(&guest.domain, Some(&record))
    }

    /// Copies the disks and the memory. The guests stay paused until the end, because libvirt runs one job of a domain at a time.
    pub(in crate::libvirt) fn copy_with_memory(
        &self,
        pool: &StoragePool,
        machines: &[DiskCopies],
    ) -> Result<(), HypervisorError> {
        let (running, detached): (Vec<_>, Vec<_>) = machines.iter().partition(|machine| machine.keeps_memory);
        let mut guests = Vec::new();
        for machine in &running {
            guests.push(Guest {
                name: &machine.domain,
                domain: self.running_domain(&machine.domain, &machine.owner)?,
            });
        }
        let _locks = self.prepare_saving(&guests)?;
        let pairs: Vec<_> = running.into_iter().zip(&guests).collect();
        let copied = self
            .pause_all(&guests)
            .and_then(|()| self.for_all(&pairs, |(machine, guest)| self.copy_paused(pool, machine, guest)));
        let resumed = self.resume_all(&guests);
        copied.and(resumed)?;
        for machine in detached {
            if let Some(domain) = self.owned_domain(&machine.domain, &machine.owner)? {
                self.check_off(&machine.domain, &domain)?;
            }
            self.copy_volumes(pool, machine, None)?;
        }
        Ok(())
    }

    fn copy_paused(
        &self,
        pool: &StoragePool,
        machine: &DiskCopies,
        guest: &Guest<'_>,
    ) -> Result<(), HypervisorError> {
        let disks = self.disk_versions(&self.parsed(&guest.domain)?)?;
        let has_all_disks = disks.keys().all(|disk| machine.volumes.iter().any(|(volume, _)| volume == disk));
        let Some(volume) = machine.memory_volume().filter(|_| has_all_disks) else {
            return Err(self.operation_failed(format!("domain {} has a disk that is not copied", guest.name)));
        };
        // QEMU gives up the disks when it saves the memory, until the guest continues.
        self.begin_backup(pool, machine, &guest.domain)?;
        self.finish_backup(&guest.domain)?;
        self.write_memory(guest, &volume, &disks)
    }

    /// Checks what it can before a guest is paused, and keeps other copies away from the guests.
    fn prepare_saving(&self, guests: &[Guest<'_>]) -> Result<Vec<VolumeLock>, HypervisorError> {
        if !self.machine_type.saves_memory {
            return Err(HypervisorError::Unsupported { operation: self.operation.clone() });
        }
        let locks = guests.iter().map(|guest| self.lock_freeze(guest.name)).collect::<Result<_, _>>()?;
        let mut needed = RESERVE_BYTES;
        for guest in guests {
            needed += self.parsed(&guest.domain)?.memory_bytes;
        }
        let free = self.free_space()?;
        if free < needed && !guests.is_empty() {
            return Err(self.operation_failed(format!(
                "the storage pool has {}Mi free, but saving the memory needs {}Mi",
                free >> 20,
                needed >> 20
            )));
        }
        Ok(locks)
    }

    /// Writes the memory of a paused guest. Fails if its disks no longer have these versions.
    fn write_memory(
        &self,
        guest: &Guest<'_>,
        volume: &str,
        disks: &BTreeMap<String, u128>,
    ) -> Result<(), HypervisorError> {
        let map_error = |error| self.map_error(&error);
        let pool = self.storage_pool()?;
        self.remove_memory_volume(volume)?;
        // The pool would not notice a file that the snapshot creates.
        let path = self.create_raw_volume(&pool, volume, 0)?.path().map_err(map_error)?;
        let found = self.parsed(&guest.domain)?;
        let xml = render_memory_snapshot(&path, &found.disks).map_err(|error| self.xml_error(&error))?;
        guest
            .domain
            .create_snapshot_xml(&xml, sys::VIR_DOMAIN_SNAPSHOT_CREATE_NO_METADATA)
            .map_err(map_error)?;
        if self.power(&guest.domain)? != PowerState::Paused || self.disk_versions(&found)? != *disks {
            return Err(self.operation_failed(format!("domain {} did not stay paused", guest.name)));
        }
        self.create_raw_volume(&pool, &completion_marker(volume), 0).map(drop)
    }
}
