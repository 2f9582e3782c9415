//! Copies the disks of several machines from one moment.

use std::time::Duration;

use virt::domain::Domain;
use virt::storage_pool::StoragePool;

use super::freeze::FrozenGuest;
use super::session::Session;
use super::volumes::completion_marker;
use crate::{CopyMethod, DISK_COPY_SUFFIX, DiskCopies, HypervisorError, PowerState, VolumeFormat};

/// How long guests stay frozen at most if their disks are copied at once. Emulated ones need some seconds to answer.
const SHORT_FREEZE: Duration = Duration::from_secs(30);
/// How long they stay frozen at most for full copies. That is enough for the default quota of a cluster at 40 MB/s.
const LONG_FREEZE: Duration = Duration::from_hours(4);

impl Session {
    pub(super) fn copy_disks(&self, machines: &[DiskCopies]) -> Result<(), HypervisorError> {
        let pool = self.storage_pool()?;
        let copies: Vec<&str> =
            machines.iter().flat_map(|machine| &machine.volumes).map(|(_, copy)| copy.as_str()).collect();
        let _locks = copies.iter().map(|copy| self.lock_volume(copy)).collect::<Result<Vec<_>, _>>()?;
        if copies.iter().try_fold(true, |all, copy| {
            Ok::<_, HypervisorError>(all && self.volume(copy)?.is_some_and(|found| found.complete))
        })? {
            return Ok(());
        }
        let remove_all = || {
            // The memory of an earlier attempt would not belong to the new copies.
            for volume in machines.iter().filter_map(DiskCopies::memory_volume) {
                self.remove_memory_volume(&volume)?;
            }

            copies.iter().try_for_each(|copy| {
                self.remove_volume(&pool, &completion_marker(copy))?;
                self.remove_copy(&pool, copy)
            })
        };
        remove_all()?;
        if let Err(error) = self.copy_at_once(&pool, machines) {
            // After a full disk, the machines need the space.
            remove_all()?;
            return Err(error);
        }
        copies
            .iter()
            .try_for_each(|copy| self.create_raw_volume(&pool, &completion_marker(copy), 0).map(drop))
    }

    fn copy_at_once(&self, pool: &StoragePool, machines: &[DiskCopies]) -> Result<(), HypervisorError> {
        if machines.iter().any(|machine| machine.keeps_memory) {
            return self.copy_with_memory(pool, machines);
        }
        let mut running = Vec::new();
        let mut off = Vec::new();
        for machine in machines {
            let Some(domain) = self.owned_domain(&machine.domain, &machine.owner)? else {
                off.push((machine, None));
                continue;
            };
            match self.power(&domain)? {
                PowerState::Off => off.push((machine, Some(domain))),
                power => running.push((machine, domain, power)),
            }
        }
        // A suspended guest writes nothing, and could not answer.
        let guests = running.iter().filter(|(_, _, power)| *power == PowerState::Running);
        let guests: Vec<_> = guests
            .map(|(machine, domain, _)| FrozenGuest {
                name: &machine.domain,
                domain,
                only_disk: machine.freezes_only.as_deref(),
            })
            .collect();
        let limit = if (self.machine_type.copy_method)(self) == CopyMethod::Full {
            LONG_FREEZE
        } else {
            SHORT_FREEZE
        };
        let begun = self.while_frozen(&guests, limit, || {
            self.for_all(&running, |(machine, domain, _)| {
                (self.machine_type.begin_disk_copies)(self, pool, machine, domain)
            })
        });
        begun.and(
            self.for_all(&running, |(_, domain, _)| (self.machine_type.finish_disk_copies)(self, domain)),
        )?;
        off.iter().try_for_each(|(machine, domain)| {
            self.copy_volumes(pool, machine, domain.as_ref())?;
            let found = self.owned_domain(&machine.domain, &machine.owner)?;
            found.map_or(Ok(()), |domain| self.check_off(&machine.domain, &domain))
        })
    }

    /// Copies the volumes of a machine that does not write to them.
    pub(super) fn copy_volumes(
        &self,
        pool: &StoragePool,
        machine: &DiskCopies,
        domain: Option<&Domain>,
    ) -> Result<(), HypervisorError> {
        let method = (self.machine_type.copy_method)(self);
        let format = if method == CopyMethod::Reflink { VolumeFormat::Raw } else { VolumeFormat::Qcow2 };
        let overlay = match domain.filter(|_| !machine.lacks_root) {
            Some(domain) => self.active_overlay(pool, &machine.domain, domain)?,
            None => None,
        };
        for ((volume, copy), position) in machine.volumes.iter().zip(usize::from(machine.lacks_root)..) {
            let volume = overlay.as_ref().filter(|_| position == 0).unwrap_or(volume);
            let source =
                self.find_copy(pool, volume)?.ok_or_else(|| self.not_found(format!("volume {volume}")))?;
            let is_raw = if volume.ends_with(DISK_COPY_SUFFIX) {
                format == VolumeFormat::Raw
            } else {
                position > 0 || method != CopyMethod::Overlay
            };
            if is_raw {
                self.check_raw(volume, &source)?;
            }
            self.copy_volume(pool, &self.copy_spec(&source, copy, format)?, &source)?;
        }
        Ok(())
    }
}
