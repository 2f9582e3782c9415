//! Attaches writable volumes to running domains, and keeps the list of them in the metadata of the running domain.
//!
//! A volume is listed before the guest can have it, and until the guest has certainly lost it.

use virt::domain::Domain;

use super::domain_metadata::MetadataSlot;
use super::session::Session;
use super::xml::Attachments;
use crate::{AttachedVolume, HypervisorError, Owner, PowerState};

impl Session {
    pub(super) fn attach_volume(
        &self,
        name: &str,
        owner: &Owner,
        attached: &AttachedVolume,
    ) -> Result<(), HypervisorError> {
        let domain = self.running_domain(name, owner)?;
        let volume = &attached.volume;
        let found = self.volume(volume)?.ok_or_else(|| self.not_found(format!("volume {volume}")))?;
        self.list_attachment(&domain, volume, Some(0))?;
        (self.machine_type.attach_volume)(self, name, &domain, attached)?;
        self.list_attachment(&domain, volume, Some(found.capacity_bytes))
    }

    pub(super) fn detach_volume(
        &self,
        name: &str,
        owner: &Owner,
        attached: &AttachedVolume,
    ) -> Result<(), HypervisorError> {
        let Some(domain) = self.owned_domain(name, owner)? else { return Ok(()) };
        if !self.parsed(&domain)?.attachments.of_start(domain.id()).contains_key(&attached.volume) {
            return Ok(());
        }
        self.list_attachment(&domain, &attached.volume, Some(0))?;
        (self.machine_type.detach_volume)(self, name, &domain, attached)?;
        if self.power(&domain)? == PowerState::Off {
            return Ok(());
        }
        self.list_attachment(&domain, &attached.volume, None)
    }

    /// Lists the volume with this size, or removes it from the list.
    fn list_attachment(
        &self,
        domain: &Domain,
        volume: &str,
        bytes: Option<u64>,
    ) -> Result<(), HypervisorError> {
        // The handle keeps the ID from its lookup. If the machine has restarted since, this list does not count.
        let start = domain.id();
        let mut volumes = self.parsed(domain)?.attachments.of_start(start);
        match bytes {
            Some(bytes) => volumes.insert(volume.to_owned(), bytes),
            None => volumes.remove(volume),
        };
        let xml = Attachments { start, volumes }.render().map_err(|error| self.xml_error(&error))?;
        self.write_metadata(domain, &MetadataSlot::VOLUMES, Some(&xml))
    }
}
