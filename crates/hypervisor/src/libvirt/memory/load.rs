//! Starts a virtual machine with its saved memory, and leaves it paused.

use virt::sys;

use crate::libvirt::session::Session;
use crate::libvirt::volumes::completion_marker;
use crate::libvirt::xml::{SavedMemory, for_loading, parse_domain};
use crate::{HypervisorError, Owner, PowerState};

impl Session {
    pub(in crate::libvirt) fn load_memory(&self, name: &str, owner: &Owner) -> Result<(), HypervisorError> {
        let domain =
            self.owned_domain(name, owner)?.ok_or_else(|| self.not_found(format!("domain {name}")))?;
        if self.power(&domain)? != PowerState::Off {
            return Ok(());
        }
        let Some(record) = self.parsed(&domain)?.saved_memory else {
            return Err(self.operation_failed("the domain has no saved memory"));
        };
        self.write_record(&domain, None)?;
        let loaded = self.load(&record, &self.definition(&domain)?);
        self.discard_memory(name, &domain)?;
        loaded
    }

    fn load(&self, record: &SavedMemory, definition: &str) -> Result<(), HypervisorError> {
        let xml_error = |error| self.xml_error(&error);
        let xml = for_loading(&self.saved_definition(&record.volume)?, definition).map_err(xml_error)?;
        for (disk, modified) in self.disk_versions(&parse_domain(&xml).map_err(xml_error)?)? {
            if record.disks.get(&disk) != Some(&modified) {
                return Err(
                    self.operation_failed(format!("volume {disk} has changed since the memory was saved"))
                );
            }
        }
        let path = self.complete_volume_path(&record.volume)?;
        self.connect
            .restore_domain_flags(&path, Some(&xml), sys::VIR_DOMAIN_SAVE_PAUSED)
            .map_err(|error| self.map_error(&error))
    }

    /// Returns the XML that the domain had when its memory was saved.
    pub(super) fn saved_definition(&self, volume: &str) -> Result<String, HypervisorError> {
        let path = self.complete_volume_path(volume)?;
        // The file has no checksum, so QEMU would load whatever was written into its pages.
        if self.modification_time(volume)? > self.modification_time(&completion_marker(volume))? {
            return Err(self
                .operation_failed(format!("volume {volume} is damaged: it was changed after it was saved")));
        }
        self.connect.save_image_xml_desc(&path, 0).map_err(|error| self.map_error(&error))
    }
}
