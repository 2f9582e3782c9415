//! Attaches images to running container machines, and detaches them.

use virt::domain::Domain;
use virt::sys;

use crate::libvirt::domain_metadata::MetadataSlot;
use crate::libvirt::session::Session;
use crate::libvirt::xml::{ATTACHED_NAMESPACE, IMAGES_DIR, parse_disk_list, render_disk_list};
use crate::{AttachedDisk, HypervisorError, PowerState};

impl Session {
    /// Attaches an image to a running container machine.
    pub fn attach_to_container(
        &self,
        name: &str,
        domain: &Domain,
        disk: &AttachedDisk,
    ) -> Result<(), HypervisorError> {
        self.has_disk(name, &self.parsed(domain)?, disk)?;
        let mut attached = self.container_disks(domain)?;
        match attached.iter().find(|(serial, _)| *serial == disk.serial) {
            Some((_, volume)) if *volume == disk.volume => return Ok(()),
            Some((_, volume)) => {
                return Err(self.conflict(
                    format!("a disk {} of domain {name}", disk.serial),
                    format!("volume {volume}"),
                    format!("volume {}", disk.volume),
                ));
            }
            None => {}
        }
        self.share_image(&disk.volume)?;
        let image = format!("{IMAGES_DIR}/{}", disk.volume);
        self.run_in_guest(name, domain, include_str!("attach.sh"), &[&image, &disk.serial])?;
        attached.push((disk.serial.clone(), disk.volume.clone()));
        self.set_container_disks(domain, &attached)
    }

    /// Detaches an image from a container machine.
    pub fn detach_from_container(
        &self,
        name: &str,
        domain: &Domain,
        serial: &str,
    ) -> Result<(), HypervisorError> {
        if self.power(domain)? == PowerState::Off {
            return Ok(());
        }
        let mut attached = self.container_disks(domain)?;
        let before = attached.len();
        attached.retain(|(found, _)| found != serial);
        if attached.len() == before {
            return Ok(());
        }
        self.run_in_guest(name, domain, r#"rm -f "/dev/disk/by-id/virtio-$1""#, &[serial])?;
        self.set_container_disks(domain, &attached)
    }

    fn container_disks(&self, domain: &Domain) -> Result<Vec<(String, String)>, HypervisorError> {
        let kind = i32::try_from(sys::VIR_DOMAIN_METADATA_ELEMENT).unwrap_or_default();
        let live = sys::VIR_DOMAIN_AFFECT_LIVE;
        match self.optional(domain.metadata(kind, Some(ATTACHED_NAMESPACE), live))? {
            Some(xml) => parse_disk_list(&xml).map_err(|error| self.xml_error(&error)),
            None => Ok(Vec::new()),
        }
    }

    fn set_container_disks(
        &self,
        domain: &Domain,
        disks: &[(String, String)],
    ) -> Result<(), HypervisorError> {
        let xml = render_disk_list(disks).map_err(|error| self.xml_error(&error))?;
        self.write_metadata(domain, &MetadataSlot::DISKS, Some(&xml))
    }
}
