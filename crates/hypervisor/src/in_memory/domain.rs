//! The state of a domain.

use std::collections::{BTreeMap, BTreeSet};

use super::error::CallError;
use crate::{AttachedDisk, DomainInfo, DomainSpec, Owner, PowerState};

#[derive(Debug)]
pub(super) struct Domain {
    /// The definition. Its owner and spec hash count only if `has_metadata` is set.
    pub(super) spec: DomainSpec,
    /// Whether the domain has Seedbed's metadata.
    pub(super) has_metadata: bool,
    pub(super) power: PowerState,
    /// MAC addresses of the network cards that were disconnected since the domain was started.
    pub(super) disconnected: BTreeSet<String>,
    /// Attached since the domain was started.
    pub(super) hotplugged_disks: Vec<AttachedDisk>,
    pub(super) attached_volumes: BTreeMap<String, u64>,
    /// Whether the first disk has a snapshot.
    pub(super) has_snapshot: bool,
    /// The volume with the memory that it may load.
    pub(super) saved_memory: Option<String>,
    pub(super) clock_is_behind: bool,
}

impl Domain {
    /// Creates a domain that is off.
    pub(super) fn new(spec: DomainSpec, has_metadata: bool) -> Self {
        Self {
            saved_memory: spec.saved_memory.clone(),
            clock_is_behind: false,
            spec,
            has_metadata,
            power: PowerState::Off,
            disconnected: BTreeSet::new(),
            hotplugged_disks: Vec::new(),
            attached_volumes: BTreeMap::new(),
            has_snapshot: false,
        }
    }

    pub(super) fn info(&self) -> DomainInfo {
        DomainInfo {
            name: self.spec.name.clone(),
            uuid: self.spec.uuid,
            owner: self.owner().cloned(),
            spec_hash: self.has_metadata.then(|| self.spec.spec_hash.clone()),
            power: self.power,
            connected: self.disconnected.is_empty(),
            agent_connected: Some(false),
            memory_bytes: self.spec.memory_bytes,
            cpus: self.spec.cpus,
            hotplugged_disks: self
                .owner()
                .map(|_| self.hotplugged_disks.iter().map(|disk| disk.serial.clone()).collect())
                .unwrap_or_default(),
            attached_volumes: self.attached_volumes.clone(),
            lacks_volume_controller: false,
            has_snapshot: Some(self.has_snapshot),
            has_saved_memory: self.saved_memory.is_some(),
            clock_is_behind: self.clock_is_behind,
        }
    }

    pub(super) fn owner(&self) -> Option<&Owner> {
        self.has_metadata.then_some(&self.spec.owner)
    }

    pub(super) fn check_owner(&self, owner: &Owner) -> Result<(), CallError> {
        match self.owner() {
            Some(found) if found.same_machine(owner) => Ok(()),
            found => Err(CallError::foreign_owner(format!("domain {}", self.spec.name), found, owner)),
        }
    }
}
