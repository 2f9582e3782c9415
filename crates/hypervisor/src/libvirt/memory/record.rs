//! Keeps the record of which memory belongs to the disks of a domain.

use std::collections::BTreeMap;

use uuid::Uuid;
use virt::domain::Domain;

use crate::libvirt::domain_metadata::MetadataSlot;
use crate::libvirt::session::Session;
use crate::libvirt::volumes::completion_marker;
use crate::libvirt::xml::{DomainXml, SavedMemory, parse_domain};
use crate::{DomainSpec, HypervisorError, memory_volume};

/// Returns the name of the volume with the memory of a hibernated domain.
pub(super) fn own_volume(name: &str, uuid: Uuid) -> String {
    memory_volume(&format!("{name}.{uuid}"))
}

impl Session {
    /// Returns when each writable disk of the domain was last changed.
    pub(super) fn disk_versions(
        &self,
        domain: &DomainXml,
    ) -> Result<BTreeMap<String, u128>, HypervisorError> {
        let mut versions = BTreeMap::new();
        for disk in domain.disks.iter().filter(|disk| !disk.read_only) {
            let Some(volume) = &disk.volume else {
                return Err(self
                    .operation_failed(format!("disk {} is not a volume of the storage pool", disk.target)));
            };
            versions.insert(volume.clone(), self.modification_time(volume)?);
        }
        Ok(versions)
    }

    /// Returns when the file of a volume was last changed, in nanoseconds of the host's clock.
    pub(super) fn modification_time(&self, name: &str) -> Result<u128, HypervisorError> {
        let volume = self.find_volume(&self.storage_pool()?, name)?;
        let volume = volume.ok_or_else(|| self.not_found(format!("volume {name}")))?;
        let modified = self.parsed_volume(&volume)?.modified;
        modified.ok_or_else(|| self.operation_failed(format!("volume {name} has no modification time")))
    }

    /// Returns the record for a new domain whose disks were just created from the copies that belong to this memory.
    pub(in crate::libvirt) fn inherited_memory(
        &self,
        spec: &DomainSpec,
        volume: &str,
    ) -> Result<SavedMemory, HypervisorError> {
        let mut names: Vec<String> =
            spec.disks.iter().filter(|disk| !disk.read_only).map(|disk| disk.volume.clone()).collect();
        // An incomplete record loads nothing. The attempt to load it then reports what is wrong with the memory.
        if let Ok(xml) = self.saved_definition(volume) {
            let saved = parse_domain(&xml).map_err(|error| self.xml_error(&error))?;
            names.extend(saved.attachments.volumes.into_keys());
        }
        let mut disks = BTreeMap::new();
        for name in names {
            if let Ok(modified) = self.modification_time(&name) {
                disks.insert(name, modified);
            }
        }
        Ok(SavedMemory { volume: volume.to_owned(), disks })
    }

    pub(super) fn write_record(
        &self,
        domain: &Domain,
        record: Option<&SavedMemory>,
    ) -> Result<(), HypervisorError> {
        let xml = record.map(SavedMemory::render).transpose().map_err(|error| self.xml_error(&error))?;
        self.write_metadata(domain, &MetadataSlot::MEMORY, xml.as_deref())
    }

    /// Makes sure that the domain never loads the memory that it has now, and frees the space of its own.
    pub(in crate::libvirt) fn discard_memory(
        &self,
        name: &str,
        domain: &Domain,
    ) -> Result<(), HypervisorError> {
        if !self.machine_type.saves_memory {
            return Ok(());
        }
        let defined = parse_domain(&self.definition(domain)?).map_err(|error| self.xml_error(&error))?;
        if defined.saved_memory.is_some() {
            self.write_record(domain, None)?;
        }
        self.remove_memory_volume(&own_volume(name, defined.uuid))
    }

    pub(in crate::libvirt) fn remove_memory_volume(&self, volume: &str) -> Result<(), HypervisorError> {
        let pool = self.storage_pool()?;
        self.remove_volume(&pool, &completion_marker(volume))?;
        self.remove_volume(&pool, volume)
    }
}
