//! Saves and loads the memory of domains.

use std::collections::BTreeMap;

use super::error::CallError;
use super::state::State;
use crate::{Capabilities, DiskCopies, OwnedDomain, Owner, PowerState, VolumeInfo, memory_volume};

impl State {
    pub(super) fn save_memory(&mut self, machines: &[OwnedDomain]) -> Result<(), CallError> {
        let mut names = Vec::new();
        for OwnedDomain { name, owner } in machines {
            if self.owned(name, owner)?.is_some_and(|domain| domain.power != PowerState::Off) {
                self.check_saving(name, owner)?;
                names.push(name);
            }
        }
        for name in names {
            let volume = memory_volume(name);
            self.write_memory(name, &volume);
            self.power_off(name);
            if let Some(domain) = self.domains.get_mut(name) {
                domain.saved_memory = Some(volume);
            }
        }
        Ok(())
    }

    /// Replaces the memory that belongs to the copies of these disks.
    pub(super) fn copy_memory(&mut self, machines: &[DiskCopies]) -> Result<(), CallError> {
        for machine in machines.iter().filter(|machine| machine.keeps_memory) {
            self.check_saving(&machine.domain, &machine.owner)?;
        }
        for machine in machines {
            let Some(volume) = machine.memory_volume() else { continue };
            self.volumes.remove(&volume);
            if machine.keeps_memory {
                self.write_memory(&machine.domain, &volume);
            }
        }
        Ok(())
    }

    fn check_saving(&self, name: &str, owner: &Owner) -> Result<(), CallError> {
        if Capabilities::of(self.check_on(name, owner)?.spec.domain_type).shares_kernel {
            return Err(CallError::Unsupported);
        }
        self.check_space()
    }

    fn write_memory(&mut self, name: &str, volume: &str) {
        let Some(domain) = self.domains.get(name) else { return };
        let bytes = domain.spec.memory_bytes;
        let info = VolumeInfo {
            name: volume.to_owned(),
            capacity_bytes: bytes,
            allocation_bytes: bytes,
            complete: true,
        };
        self.volumes.insert(volume.to_owned(), info);
        self.saved_attachments.insert(volume.to_owned(), domain.attached_volumes.clone());
    }

    /// Simulated guests have no processes, so the guest starts again while its domain is paused.
    pub(super) fn load_memory(&mut self, name: &str, owner: &Owner) -> Result<(), CallError> {
        let domain = self.owned(name, owner)?.ok_or_else(|| CallError::NotFound(format!("domain {name}")))?;
        if domain.power != PowerState::Off {
            return Ok(());
        }
        let attached = self.usable_attachments(domain.saved_memory.as_deref());
        self.discard_memory(name);
        let attached = attached?;
        self.start_domain(name, owner)?;
        self.suspend(name);
        if let Some(domain) = self.domains.get_mut(name) {
            domain.attached_volumes = attached;
            domain.clock_is_behind = true;
        }
        Ok(())
    }

    /// Returns the volumes that were attached when the memory was saved. Fails if the memory cannot be loaded.
    fn usable_attachments(&self, memory: Option<&str>) -> Result<BTreeMap<String, u64>, CallError> {
        let memory =
            memory.ok_or_else(|| CallError::OperationFailed("the domain has no saved memory".to_owned()))?;
        self.check_complete(memory)?;
        let attached = self.saved_attachments.get(memory).cloned().unwrap_or_default();
        for (volume, bytes) in &attached {
            let is_taken = self.domains.values().any(|domain| domain.attached_volumes.contains_key(volume));
            if is_taken || self.volumes.get(volume).is_none_or(|found| found.capacity_bytes != *bytes) {
                return Err(CallError::OperationFailed(format!(
                    "volume {volume} has changed since the memory was saved"
                )));
            }
        }
        Ok(attached)
    }

    pub(super) fn discard_memory(&mut self, name: &str) {
        self.volumes.remove(&memory_volume(name));
        if let Some(domain) = self.domains.get_mut(name) {
            domain.saved_memory = None;
        }
    }

    pub(super) fn set_clock(&mut self, name: &str, owner: &Owner) -> Result<(), CallError> {
        self.check_on(name, owner)?;
        if let Some(domain) = self.domains.get_mut(name) {
            domain.clock_is_behind = false;
        }
        Ok(())
    }
}
