//! Copies the disks of a running virtual machine with a backup job (<https://libvirt.org/kbase/live_full_disk_backup.html>).
//!
//! The copies have the content of the moment at which the job begins, and the guest continues meanwhile. Unlike an external snapshot,
//! a backup leaves the machine's own volumes as they are, so that copies depend neither on the machine nor on each other.

use std::ffi::CString;
use std::ptr::null;
use std::thread::sleep;
use std::time::Duration;

use virt::domain::Domain;
use virt::error::Error;
use virt::storage_pool::StoragePool;
use virt::storage_vol::StorageVol;
use virt::sys;

use super::session::Session;
use super::xml::{render_backup, render_volume};
use crate::{DiskCopies, HypervisorError, VolumeFormat};

impl Session {
    pub(super) fn begin_backup(
        &self,
        pool: &StoragePool,
        machine: &DiskCopies,
        domain: &Domain,
    ) -> Result<(), HypervisorError> {
        let map_error = |error| self.map_error(&error);
        let disks = self.parsed(domain)?.disks;
        let mut targets = Vec::new();
        for (position, (volume, copy)) in machine.volumes.iter().enumerate() {
            // During an upgrade, the root disk is an overlay of another name.
            let disk = if position == 0 {
                disks.first()
            } else {
                disks.iter().find(|disk| disk.volume.as_ref() == Some(volume))
            };
            let disk = disk.ok_or_else(|| {
                self.not_found(format!("a disk of domain {} with volume {volume}", machine.domain))
            })?;
            let capacity = domain.block_info(&disk.target, 0).map_err(map_error)?.capacity;
            let xml = render_volume(copy, capacity, VolumeFormat::Qcow2, None)
                .map_err(|error| self.xml_error(&error))?;
            let path = StorageVol::create_xml(pool, &xml, 0)
                .and_then(|created| created.path())
                .map_err(map_error)?;
            targets.push((disk.target.as_str(), path));
        }
        let xml = render_backup(&targets).map_err(|error| self.xml_error(&error))?;
        let xml = CString::new(xml).map_err(|error| self.operation_failed(error.to_string()))?;
        let flags = sys::VIR_DOMAIN_BACKUP_BEGIN_REUSE_EXTERNAL;
        // SAFETY: the domain's handle and the text are valid until the call returns.
        let result = unsafe { sys::virDomainBackupBegin(domain.as_ptr(), xml.as_ptr(), null(), flags) };
        if result < 0 { Err(map_error(Error::last_error())) } else { Ok(()) }
    }

    pub(super) fn finish_backup(&self, domain: &Domain) -> Result<(), HypervisorError> {
        let state = |flags| {
            let stats = domain.job_stats(flags).map_err(|error| self.map_error(&error))?;
            Ok::<_, HypervisorError>((u32::try_from(stats.r#type).unwrap_or_default(), stats.error_message))
        };
        while state(0)?.0 != sys::VIR_DOMAIN_JOB_NONE {
            sleep(Duration::from_millis(200));
        }
        match state(sys::VIR_DOMAIN_JOB_STATS_COMPLETED)? {
            (sys::VIR_DOMAIN_JOB_COMPLETED, _) => Ok(()),
            (_, message) => Err(self.operation_failed(format!(
                "a backup job did not complete: {}",
                message.as_deref().unwrap_or("it was cancelled")
            ))),
        }
    }
}
