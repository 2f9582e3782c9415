//! The state of an in-memory host.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;

use super::domain::Domain;
use crate::{DomainInfo, DomainSpec, HostInfo, Inventory, NetworkInfo, VolumeInfo, WildcardDomain};

/// A change that guests and subscribers are informed about.
#[derive(Debug)]
pub(super) enum Change {
    /// A domain was started.
    PoweredOn(Box<DomainSpec>),
    /// A domain lost its power.
    PoweredOff(String),
    /// A domain was suspended (true) or resumed.
    Suspended(String, bool),
    /// A network card was connected (true) or disconnected.
    LinkChanged(String, bool),
    /// A snapshot was created: the domain and the volume.
    SnapshotCreated(String, String),
    /// A snapshot was committed: the domain and the volume.
    SnapshotCommitted(String, String),
    /// A snapshot was reverted: the domain and the volume.
    SnapshotReverted(String, String),
    /// A volume was created with the content of another one: the source and the copy.
    VolumeCopied(String, String),
    /// A domain was defined, redefined or undefined.
    DefinitionChanged(String),
}

#[derive(Debug)]
pub(super) struct State {
    host: HostInfo,
    pub(super) domains: BTreeMap<String, Domain>,
    pub(super) networks: BTreeMap<String, NetworkInfo>,
    /// The DNS domains of each network.
    pub(super) dns_domains: BTreeMap<String, Vec<WildcardDomain>>,
    pub(super) volumes: BTreeMap<String, VolumeInfo>,
    /// The volumes that were attached when each volume with memory was written.
    pub(super) saved_attachments: BTreeMap<String, BTreeMap<String, u64>>,
    pub(super) changes: Vec<Change>,
    /// Whether the storage pool is full.
    pub(super) full: bool,
    pub(super) supports_snapshots: bool,
    pub(super) missing_directories: BTreeSet<String>,
}

impl State {
    pub(super) fn new(host: HostInfo) -> Self {
        Self {
            host,
            domains: BTreeMap::new(),
            networks: BTreeMap::new(),
            dns_domains: BTreeMap::new(),
            volumes: BTreeMap::new(),
            saved_attachments: BTreeMap::new(),
            changes: Vec::new(),
            full: false,
            supports_snapshots: true,
            missing_directories: BTreeSet::new(),
        }
    }

    pub(super) fn set_host_info(&mut self, host: HostInfo) {
        self.host = host;
    }

    pub(super) fn take_changes(&mut self) -> Vec<Change> {
        take(&mut self.changes)
    }

    pub(super) fn host(&self) -> HostInfo {
        let used: u64 = self.volumes.values().map(|v| v.allocation_bytes).sum();
        HostInfo {
            pool_available_bytes: self.host.pool_capacity_bytes.saturating_sub(used),
            ..self.host.clone()
        }
    }

    pub(super) fn inventory(&self) -> Inventory {
        Inventory {
            domains: self.domains.values().map(|domain| self.info(domain)).collect(),
            networks: self.networks.values().cloned().collect(),
            volumes: self.volumes.values().cloned().collect(),
        }
    }

    pub(super) fn domain(&self, name: &str) -> Option<DomainInfo> {
        self.domains.get(name).map(|domain| self.info(domain))
    }

    fn info(&self, domain: &Domain) -> DomainInfo {
        let info = domain.info();
        DomainInfo { has_snapshot: info.has_snapshot.filter(|_| self.supports_snapshots), ..info }
    }
}
