//! Operations on domains.

use super::domain::Domain;
use super::error::CallError;
use super::state::{Change, State};
use crate::{AttachedDisk, AttachedVolume, Boot, DomainSpec, NicSpec, Owner, PowerState};

impl State {
    pub(super) fn add_foreign_domain(&mut self, spec: DomainSpec, with_metadata: bool) {
        self.domains.entry(spec.name.clone()).or_insert_with(|| Domain::new(spec, with_metadata));
    }

    pub(super) fn define_domain(&mut self, spec: &DomainSpec) -> Result<(), CallError> {
        if let Some(known) = self.domains.get(&spec.name) {
            known.check_owner(&spec.owner)?;
            if known.spec.spec_hash == spec.spec_hash {
                return Ok(());
            }
            if known.has_snapshot {
                return Err(CallError::OperationFailed(format!(
                    "domain {} has a disk checkpoint, and redefining it would lose the data written since; commit or revert the checkpoint first",
                    spec.name
                )));
            }
        }
        let other = self.domains.values().find(|d| d.spec.uuid == spec.uuid && d.spec.name != spec.name);
        if let Some(other) = other {
            return Err(CallError::conflict(
                format!("a domain with UUID {}", spec.uuid),
                format!("domain {}", other.spec.name),
                &format_args!("domain {}", spec.name),
            ));
        }
        if let Boot::Direct { kernel, initrd, .. } = &spec.boot {
            self.check_complete(kernel)?;
            self.check_complete(initrd)?;
        }
        // A running domain keeps running after a redefinition.
        let known = self.domains.remove(&spec.name);
        let domain = match known {
            Some(known) => Domain { spec: spec.clone(), has_metadata: true, ..known },
            None => Domain::new(spec.clone(), true),
        };
        self.domains.insert(spec.name.clone(), domain);
        self.changes.push(Change::DefinitionChanged(spec.name.clone()));
        Ok(())
    }

    pub(super) fn resize_domain(
        &mut self,
        name: &str,
        owner: &Owner,
        cpus: u32,
        memory_bytes: u64,
    ) -> Result<(), CallError> {
        self.owned(name, owner)?;
        let domain =
            self.domains.get_mut(name).ok_or_else(|| CallError::NotFound(format!("domain {name}")))?;
        if domain.power != PowerState::Off {
            return Err(CallError::OperationFailed(format!("domain {name} is not off; destroy it first")));
        }
        domain.spec.cpus = cpus;
        domain.spec.memory_bytes = memory_bytes;
        self.changes.push(Change::DefinitionChanged(name.to_owned()));
        Ok(())
    }

    pub(super) fn start_domain(&mut self, name: &str, owner: &Owner) -> Result<(), CallError> {
        let domain = self.owned(name, owner)?.ok_or_else(|| CallError::NotFound(format!("domain {name}")))?;
        let spec = match domain.power {
            PowerState::Running => return Ok(()),
            // Starting a suspended domain resumes it.
            PowerState::Paused => {
                self.resume(name);
                return Ok(());
            }
            PowerState::Off | PowerState::Crashed => domain.spec.clone(),
        };
        self.power_off(name);
        self.discard_memory(name);
        for disk in &spec.disks {
            if !self.volumes.contains_key(&disk.volume) {
                return Err(CallError::OperationFailed(format!("no storage vol {}", disk.volume)));
            }
        }
        if let Some(share) = spec.shares.iter().find(|share| self.missing_directories.contains(&share.path)) {
            return Err(CallError::OperationFailed(format!("cannot access {}", share.path)));
        }
        for nic in &spec.nics {
            if !self.networks.get(&nic.network).is_some_and(|n| n.active) {
                return Err(CallError::OperationFailed(format!("network {} is not active", nic.network)));
            }
        }
        self.set_power(name, PowerState::Running);
        self.changes.push(Change::PoweredOn(Box::new(spec)));
        Ok(())
    }

    pub(super) fn suspend_domain(&mut self, name: &str, owner: &Owner) -> Result<(), CallError> {
        self.check_on(name, owner)?;
        self.suspend(name);
        Ok(())
    }

    pub(super) fn set_link(
        &mut self,
        name: &str,
        owner: &Owner,
        nic: &NicSpec,
        connected: bool,
    ) -> Result<(), CallError> {
        self.check_on(name, owner)?;
        let Some(domain) = self.domains.get_mut(name).filter(|domain| domain.spec.nics.contains(nic)) else {
            return Err(CallError::NotFound(format!("network card {} of domain {name}", nic.mac)));
        };
        let changed = if connected {
            domain.disconnected.remove(&nic.mac)
        } else {
            domain.disconnected.insert(nic.mac.clone())
        };
        if changed {
            self.changes.push(Change::LinkChanged(name.to_owned(), connected));
        }
        Ok(())
    }

    /// Fails if the domain is off.
    pub(super) fn check_on(&self, name: &str, owner: &Owner) -> Result<&Domain, CallError> {
        let domain = self.owned(name, owner)?.ok_or_else(|| CallError::NotFound(format!("domain {name}")))?;
        if matches!(domain.power, PowerState::Running | PowerState::Paused) {
            return Ok(domain);
        }
        Err(CallError::OperationFailed(format!("domain {name} is not running; start it first")))
    }

    pub(super) fn destroy_domain(&mut self, name: &str, owner: &Owner) -> Result<(), CallError> {
        if self.owned(name, owner)?.is_some() {
            self.power_off(name);
        }
        Ok(())
    }

    pub(super) fn undefine_domain(&mut self, name: &str, owner: &Owner) -> Result<(), CallError> {
        match self.owned(name, owner)? {
            None => Ok(()),
            Some(domain) if domain.power != PowerState::Off => {
                Err(CallError::OperationFailed(format!("domain {name} is not off; destroy it first")))
            }
            Some(_) => {
                self.discard_memory(name);
                self.domains.remove(name);
                self.changes.push(Change::DefinitionChanged(name.to_owned()));
                Ok(())
            }
        }
    }

    pub(super) fn disown_domain(&mut self, name: &str, owner: &Owner) -> Result<(), CallError> {
        match self.domains.get_mut(name) {
            // A domain without metadata is already disowned.
            Some(domain) if domain.has_metadata => {
                domain.check_owner(owner)?;
                domain.has_metadata = false;
                Ok(())
            }
            _ => Ok(()),
        }
    }

    pub(super) fn create_snapshot(&mut self, name: &str, owner: &Owner) -> Result<(), CallError> {
        self.owned(name, owner)?.ok_or_else(|| CallError::NotFound(format!("domain {name}")))?;
        if !self.supports_snapshots {
            return Err(CallError::Unsupported);
        }
        self.set_snapshot(name, true, Change::SnapshotCreated);
        Ok(())
    }

    pub(super) fn commit_snapshot(&mut self, name: &str, owner: &Owner) -> Result<(), CallError> {
        self.owned(name, owner)?;
        self.set_snapshot(name, false, Change::SnapshotCommitted);
        Ok(())
    }

    pub(super) fn revert_to_snapshot(&mut self, name: &str, owner: &Owner) -> Result<(), CallError> {
        let found = self.owned(name, owner)?;
        if found.is_some_and(|domain| domain.has_snapshot && domain.power != PowerState::Off) {
            return Err(CallError::OperationFailed(format!("domain {name} is not off; destroy it first")));
        }
        self.set_snapshot(name, false, Change::SnapshotReverted);
        Ok(())
    }

    /// Creates or deletes the snapshot of the first disk, and records the change if there is one.
    fn set_snapshot(&mut self, name: &str, has_snapshot: bool, change: fn(String, String) -> Change) {
        let Some(domain) = self.domains.get_mut(name) else {
            return;
        };
        if domain.has_snapshot != has_snapshot {
            domain.has_snapshot = has_snapshot;
            let disk = domain.spec.disks.first().map(|disk| disk.volume.clone());
            self.changes.push(change(name.to_owned(), disk.unwrap_or_default()));
        }
    }

    pub(super) fn attach_disk(
        &mut self,
        name: &str,
        owner: &Owner,
        disk: &AttachedDisk,
    ) -> Result<(), CallError> {
        if let Some(problem) = disk.validate_serial() {
            return Err(CallError::OperationFailed(problem));
        }
        let domain = self.check_on(name, owner)?;
        let defined = domain.spec.disks.iter().filter_map(|d| Some((d.serial.as_ref()?, &d.volume)));
        let hotplugged = domain.hotplugged_disks.iter().map(|d| (&d.serial, &d.volume));
        if let Some((_, volume)) = defined.chain(hotplugged).find(|(serial, _)| **serial == disk.serial) {
            if *volume == disk.volume {
                return Ok(());
            }
            return Err(CallError::conflict(
                format!("a disk {} of domain {name}", disk.serial),
                format!("volume {volume}"),
                &format_args!("volume {}", disk.volume),
            ));
        }
        self.check_complete(&disk.volume)?;
        if let Some(domain) = self.domains.get_mut(name) {
            domain.hotplugged_disks.push(disk.clone());
        }
        Ok(())
    }

    /// Detaches the disk. A simulated guest releases it immediately.
    pub(super) fn detach_disk(&mut self, name: &str, owner: &Owner, serial: &str) -> Result<(), CallError> {
        self.owned(name, owner)?;
        if let Some(domain) = self.domains.get_mut(name) {
            domain.hotplugged_disks.retain(|disk| disk.serial != serial);
        }
        Ok(())
    }

    pub(super) fn attach_volume(
        &mut self,
        name: &str,
        owner: &Owner,
        attached: &AttachedVolume,
    ) -> Result<(), CallError> {
        self.check_on(name, owner)?;
        let volume = &attached.volume;
        let bytes = self
            .volumes
            .get(volume)
            .ok_or_else(|| CallError::NotFound(format!("volume {volume}")))?
            .capacity_bytes;
        if !attached.shared
            && self
                .domains
                .iter()
                .any(|(other, domain)| other != name && domain.attached_volumes.contains_key(volume))
        {
            return Err(CallError::OperationFailed("another machine still uses the volume".to_owned()));
        }
        if let Some(domain) = self.domains.get_mut(name) {
            domain.attached_volumes.insert(volume.clone(), bytes);
        }
        Ok(())
    }

    pub(super) fn detach_volume(&mut self, name: &str, owner: &Owner, volume: &str) -> Result<(), CallError> {
        self.owned(name, owner)?;
        if let Some(domain) = self.domains.get_mut(name) {
            domain.attached_volumes.remove(volume);
        }
        Ok(())
    }

    pub(super) fn hotplugged_disks(&self, name: &str) -> &[AttachedDisk] {
        self.domains.get(name).map_or(&[], |domain| &domain.hotplugged_disks)
    }

    /// Returns true if the domain exists and its guest is running. Fails if the domain has another owner.
    pub(super) fn can_shut_down(&self, name: &str, owner: &Owner) -> Result<bool, CallError> {
        Ok(self.owned(name, owner)?.is_some_and(|domain| domain.power == PowerState::Running))
    }

    /// Returns true if the domain is running. Fails if it is missing or has another owner.
    pub(super) fn is_running(&self, name: &str, owner: &Owner) -> Result<bool, CallError> {
        let domain = self.owned(name, owner)?.ok_or_else(|| CallError::NotFound(format!("domain {name}")))?;
        Ok(domain.power == PowerState::Running)
    }

    /// Returns the domain if it exists. Returns a conflict if its metadata has another owner.
    pub(super) fn owned(&self, name: &str, owner: &Owner) -> Result<Option<&Domain>, CallError> {
        let Some(domain) = self.domains.get(name) else {
            return Ok(None);
        };
        domain.check_owner(owner)?;
        Ok(Some(domain))
    }

    fn set_power(&mut self, name: &str, power: PowerState) {
        if let Some(domain) = self.domains.get_mut(name) {
            domain.power = power;
            if matches!(power, PowerState::Off | PowerState::Crashed) {
                domain.hotplugged_disks.clear();
                domain.attached_volumes.clear();
                domain.disconnected.clear();
                domain.clock_is_behind = false;
            }
        }
    }

    /// Suspends a running guest.
    pub(super) fn suspend(&mut self, name: &str) {
        if self.domains.get(name).is_some_and(|d| d.power == PowerState::Running) {
            self.set_power(name, PowerState::Paused);
            self.changes.push(Change::Suspended(name.to_owned(), true));
        }
    }

    /// Resumes a suspended guest.
    pub(super) fn resume(&mut self, name: &str) {
        if self.domains.get(name).is_some_and(|d| d.power == PowerState::Paused) {
            self.set_power(name, PowerState::Running);
            self.changes.push(Change::Suspended(name.to_owned(), false));
        }
    }

    /// Simulates a kernel panic after which the host preserves the guest's state.
    pub(super) fn crash(&mut self, name: &str) {
        if self.domains.get(name).is_some_and(|d| d.power == PowerState::Running) {
            self.set_power(name, PowerState::Crashed);
            self.changes.push(Change::PoweredOff(name.to_owned()));
        }
    }

    pub(super) fn remove_domain(&mut self, name: &str) {
        self.discard_memory(name);
        self.power_off(name);
        if self.domains.remove(name).is_some() {
            self.changes.push(Change::DefinitionChanged(name.to_owned()));
        }
    }

    pub(super) fn power_off(&mut self, name: &str) {
        if self.domains.get(name).is_some_and(|d| d.power != PowerState::Off) {
            self.set_power(name, PowerState::Off);
            self.changes.push(Change::PoweredOff(name.to_owned()));
        }
    }
}
