//! An in-memory hypervisor for simulations and tests.
//!
//! It behaves like libvirt with QEMU, which the conformance suite verifies. It does not simulate the guests:
//! callers provide a [`GuestRuntime`]. It is deterministic: it neither waits nor uses random numbers or the
//! order of hash maps.
//!
//! It does not simulate the duration of calls, limits of the host's memory and disk, or the content of
//! volumes (only their size and whether they are complete).

mod domain;
mod domains;
mod error;
mod guest_help;
mod networks;
mod saved_memory;
mod state;
mod volumes;

use std::net::Ipv4Addr;
use std::sync::Arc;

use async_trait::async_trait;
use error::CallError;
use parking_lot::Mutex;
use state::{Change, State};
use tokio::sync::broadcast;

use crate::{
    AttachedDisk, DomainInfo, DomainSpec, EventKind, HostEvent, HostInfo, HostRequest, HostResponse,
    Hypervisor, HypervisorError, Inventory, Owner, VolumeInfo,
};

/// Reads a source as an upload does and returns the resulting volume. Discards the content.
#[cfg(feature = "simulator-client")]
pub(crate) fn read_volume(
    name: &str,
    format: crate::VolumeFormat,
    source: &dyn crate::ByteSource,
    sha256: Option<&str>,
) -> Result<VolumeInfo, HypervisorError> {
    volumes::read(name, format, source, sha256)
        .map_err(|error| error.with_operation(format!("upload volume {name}")))
}

/// Number of events that a receiver may lag behind before it has to read everything again.
const EVENT_BUFFER: usize = 1024;

/// Simulates the guests in the domains of an [`InMemoryHypervisor`].
pub trait GuestRuntime: Send + Sync + 'static {
    /// Called when a domain is started.
    fn powered_on(&self, machine: &DomainSpec);

    /// Called when a domain loses its power. The content of its memory is lost.
    fn powered_off(&self, domain: &str);

    /// Called when a volume is deleted.
    fn disk_deleted(&self, _volume: &str) {}

    /// Called when a volume is created with the content of another one.
    fn volume_copied(&self, _source: &str, _copy: &str) {}

    /// Called when a snapshot of a volume is created.
    fn snapshot_created(&self, _volume: &str) {}

    /// Called when a volume's snapshot is deleted and its current content stays.
    fn snapshot_committed(&self, _volume: &str) {}

    /// Called when a volume is reverted to its snapshot.
    fn snapshot_reverted(&self, _volume: &str) {}

    /// Called when a domain is suspended or resumed.
    fn suspended(&self, _domain: &str, _suspended: bool) {}

    /// Called when the host connects a domain to its network or disconnects it. A domain that starts is connected.
    fn link_changed(&self, _domain: &str, _connected: bool) {}

    /// Returns true if the guest does not do its part of a call, such as freezing its disks.
    fn hangs(&self, _domain: &str) -> bool {
        false
    }

    /// Called while a guest is frozen for a copy of its disks. Returns false if it loses its power meanwhile.
    fn survives_freeze(&self, _domain: &str) -> bool {
        true
    }

    /// Returns true if the guest agent of a running domain has opened its channel.
    fn is_agent_connected(&self, domain: &str) -> bool;

    /// Executes a guest agent command. Returns the response (JSON) or the agent's error message. Called only
    /// while the agent is connected.
    fn agent_command(&self, domain: &str, command: &str) -> Result<String, String>;
}

pub struct InMemoryHypervisor {
    state: Mutex<State>,
    guests: Arc<dyn GuestRuntime>,
    events: broadcast::Sender<HostEvent>,
}

impl std::fmt::Debug for InMemoryHypervisor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("InMemoryHypervisor").finish_non_exhaustive()
    }
}

impl InMemoryHypervisor {
    /// Creates a host without any objects.
    pub fn new(info: HostInfo, guests: Arc<dyn GuestRuntime>) -> Self {
        Self { state: Mutex::new(State::new(info)), guests, events: broadcast::channel(EVENT_BUFFER).0 }
    }

    /// Adds a domain that this cluster's operator did not create, with metadata if it belongs to another
    /// operator. Does nothing if the name is taken.
    pub fn make_foreign_domain(&self, spec: DomainSpec, with_metadata: bool) {
        self.update(|state| state.add_foreign_domain(spec, with_metadata));
    }

    /// Adds a network that Seedbed did not create. Does nothing if the name is taken.
    pub fn make_foreign_network(&self, name: &str) {
        self.update(|state| state.add_foreign_network(name));
    }

    /// Returns the address that the networks reserve for a MAC address.
    pub fn address_of(&self, mac: &str) -> Option<Ipv4Addr> {
        self.read(|state| {
            let mut reservations = state.networks.values().flat_map(|n| &n.reservations);
            reservations.find(|r| r.mac == mac).map(|r| r.ip)
        })
    }

    /// Returns the address that a machine with the address `client` finds for a DNS name.
    pub fn resolve(&self, client: Ipv4Addr, name: &str) -> Option<Ipv4Addr> {
        self.read(|state| {
            let mut networks = state.networks.values();
            let network = networks.find(|network| network.cidr.is_some_and(|cidr| cidr.contains(&client)))?;
            let mut domains = state.dns_domains.get(&network.name)?.iter();
            domains.find(|domain| domain.name == name).map(|domain| domain.address)
        })
    }

    /// Changes the host's versions and resources.
    pub fn set_host_info(&self, info: HostInfo) {
        self.update(|state| state.set_host_info(info));
    }

    /// Stores the result of an upload: the volume, or `None` if the upload failed. Does nothing if the volume
    /// is complete.
    pub fn put_volume(&self, name: &str, volume: Option<VolumeInfo>) -> Result<(), HypervisorError> {
        self.try_update(format!("upload volume {name}"), |state| {
            if state.is_complete(name) {
                return Ok(());
            }
            state.volumes.remove(name);
            state.volumes.extend(volume.map(|volume| (name.to_owned(), volume)));
            Ok(())
        })
    }

    /// Cuts the domain's power, as if its process on the host were killed.
    pub fn cut_power(&self, domain: &str) {
        self.update(|state| state.power_off(domain));
    }

    /// Suspends or resumes the guest, as a user of the host could.
    pub fn set_suspended(&self, domain: &str, suspended: bool) {
        self.update(|state| {
            if suspended {
                state.suspend(domain);
            } else {
                state.resume(domain);
            }
        });
    }

    /// Simulates a kernel panic after which the host preserves the guest's state.
    pub fn crash(&self, domain: &str) {
        self.update(|state| state.crash(domain));
    }

    /// Reboots the host. All domains are off afterwards; networks start again if `networks_come_up` is set.
    pub fn reboot(&self, networks_come_up: bool) {
        self.update(|state| {
            let domains: Vec<_> = state.domains.keys().cloned().collect();
            for domain in domains {
                state.power_off(&domain);
            }
            let networks: Vec<_> = state.networks.keys().cloned().collect();
            for network in networks {
                state.set_active(&network, networks_come_up);
            }
        });
    }

    /// Sets whether the storage pool is full.
    pub fn set_pool_full(&self, full: bool) {
        self.update(|state| state.full = full);
    }

    /// Sets whether a directory is missing on the host. By default, all exist.
    pub fn set_directory_missing(&self, path: &str, missing: bool) {
        self.update(|state| {
            if missing {
                state.missing_directories.insert(path.to_owned())
            } else {
                state.missing_directories.remove(path)
            }
        });
    }

    /// Sets whether the host supports snapshots. By default, it does.
    pub fn set_supports_snapshots(&self, keeps: bool) {
        self.update(|state| state.supports_snapshots = keeps);
    }

    /// Adds a volume that Seedbed did not create. Does nothing if the name is taken.
    pub fn make_foreign_volume(&self, name: &str) {
        self.update(|state| state.add_foreign_volume(name));
    }

    /// Removes a domain, as a user of the host could.
    pub fn remove_domain(&self, name: &str) {
        self.update(|state| state.remove_domain(name));
    }

    /// Removes a network, as a user of the host could.
    pub fn remove_network(&self, name: &str) {
        self.update(|state| state.networks.remove(name));
    }

    /// Removes a volume, as a user of the host could.
    pub fn remove_volume(&self, name: &str) {
        self.update(|state| state.volumes.remove(name));
    }

    /// Returns the disks that were attached to a running domain.
    pub fn hotplugged_disks(&self, domain: &str) -> Vec<AttachedDisk> {
        self.read(|state| state.hotplugged_disks(domain).to_vec())
    }

    /// Returns all objects on the host without asking the guests.
    pub fn inventory_snapshot(&self) -> Inventory {
        self.read(State::inventory)
    }

    /// Publishes that a guest agent opened or closed its channel.
    pub fn agent_changed(&self, domain: &str, connected: bool) {
        let kind = if connected { EventKind::AgentConnected } else { EventKind::AgentDisconnected };
        self.publish(HostEvent { domain: Some(domain.to_owned()), kind });
    }

    /// Publishes an event that does not result from a change of this host's state, such as a lost connection.
    pub fn emit(&self, event: HostEvent) {
        self.publish(event);
    }

    fn publish(&self, event: HostEvent) {
        // Fails if nobody is subscribed.
        let _ = self.events.send(event);
    }

    /// Changes the state, and then informs the guests and subscribers.
    fn update<T>(&self, work: impl FnOnce(&mut State) -> T) -> T {
        let (result, changes) = {
            let mut state = self.state.lock();
            let result = work(&mut state);
            (result, state.take_changes())
        };
        for change in changes {
            let is_on = matches!(change, Change::PoweredOn(_));
            let name = match change {
                Change::PoweredOn(machine) => {
                    self.guests.powered_on(&machine);
                    machine.name
                }
                Change::PoweredOff(name) => {
                    self.guests.powered_off(&name);
                    name
                }
                Change::Suspended(name, suspended) => {
                    self.guests.suspended(&name, suspended);
                    name
                }
                Change::LinkChanged(name, connected) => {
                    self.guests.link_changed(&name, connected);
                    name
                }
                Change::SnapshotCreated(name, disk) => {
                    self.guests.snapshot_created(&disk);
                    name
                }
                Change::SnapshotCommitted(name, disk) => {
                    self.guests.snapshot_committed(&disk);
                    name
                }
                Change::SnapshotReverted(name, disk) => {
                    self.guests.snapshot_reverted(&disk);
                    name
                }
                Change::VolumeCopied(source, copy) => {
                    self.guests.volume_copied(&source, &copy);
                    continue;
                }
                Change::DefinitionChanged(name) => name,
            };
            self.publish(HostEvent { domain: Some(name.clone()), kind: EventKind::DomainChanged });
            if is_on {
                // libvirt reports the closed channel of a domain that has just started.
                self.agent_changed(&name, false);
            }
        }
        result
    }

    fn try_update<T>(
        &self,
        operation: impl Into<String>,
        work: impl FnOnce(&mut State) -> Result<T, CallError>,
    ) -> Result<T, HypervisorError> {
        self.update(work).map_err(|error| error.with_operation(operation.into()))
    }

    fn read<T>(&self, work: impl FnOnce(&State) -> T) -> T {
        work(&self.state.lock())
    }

    fn with_agent(&self, info: DomainInfo) -> DomainInfo {
        let runs = info.power == crate::PowerState::Running && self.guests.is_agent_connected(&info.name);
        DomainInfo { agent_connected: Some(runs), ..info }
    }

    fn send_agent_command(
        &self,
        operation: String,
        domain: &str,
        owner: &Owner,
        command: &str,
    ) -> Result<String, HypervisorError> {
        let running = self.try_update(operation.as_str(), |state| state.is_running(domain, owner))?;
        if !running || !self.guests.is_agent_connected(domain) {
            return Err(HypervisorError::AgentUnresponsive {
                operation,
                domain: domain.to_owned(),
                message: if running {
                    "the agent has not opened its channel yet".to_owned()
                } else {
                    "the domain is not running".to_owned()
                },
            });
        }
        self.guests
            .agent_command(domain, command)
            .map_err(|message| CallError::OperationFailed(message).with_operation(operation))
    }
}

#[async_trait]
impl Hypervisor for InMemoryHypervisor {
    #[allow(clippy::too_many_lines, reason = "one arm for each request")]
    async fn call(&self, request: HostRequest) -> Result<HostResponse, HypervisorError> {
        let operation = request.operation();
        self.involve_guests(&request)?;
        let result = match &request {
            HostRequest::Host => return Ok(HostResponse::Host(self.read(State::host))),
            HostRequest::Inventory => {
                let inventory = self.read(State::inventory);
                let domains = inventory.domains.into_iter().map(|d| self.with_agent(d)).collect();
                return Ok(HostResponse::Inventory(Inventory { domains, ..inventory }));
            }
            HostRequest::Domain { name } => {
                let domain = self.read(|state| state.domain(name));
                return Ok(HostResponse::Domain(domain.map(|d| self.with_agent(d))));
            }
            HostRequest::Network { name } => {
                return Ok(HostResponse::Network(self.read(|state| state.networks.get(name).cloned())));
            }
            HostRequest::Volume { name } => {
                return Ok(HostResponse::Volume(self.read(|state| state.volumes.get(name).cloned())));
            }
            HostRequest::HasDirectory { path } => {
                return Ok(HostResponse::Exists(
                    self.read(|state| !state.missing_directories.contains(path)),
                ));
            }
            HostRequest::FreeSpace => {
                return Ok(HostResponse::Bytes(self.read(State::host).pool_available_bytes));
            }
            HostRequest::Volumes { prefix } => {
                return Ok(HostResponse::Volumes(self.read(|state| state.volumes_with_prefix(prefix))));
            }
            HostRequest::AgentCommand { domain, owner, command, .. } => {
                return self.send_agent_command(operation, domain, owner, command).map(HostResponse::Agent);
            }
            HostRequest::EnsureNetwork { spec } => {
                self.try_update(operation, |state| state.ensure_network(spec))
            }
            HostRequest::ReserveAddress { network, owner, reservation } => {
                self.try_update(operation, |state| state.reserve(network, owner, reservation))
            }
            HostRequest::ReleaseAddress { network, owner, mac } => {
                self.try_update(operation, |state| state.release(network, owner, mac))
            }
            HostRequest::DeleteNetwork { name, owner } => {
                self.try_update(operation, |state| state.delete_network(name, owner))
            }
            HostRequest::CreateVolume { spec } => {
                self.try_update(operation, |state| state.create_volume(spec))
            }
            HostRequest::UploadVolume { name, format, source, sha256, .. } => {
                if self.read(|state| state.is_complete(name)) {
                    return Ok(HostResponse::Done);
                }
                // Read without holding the lock, because a source may be large.
                let volume = volumes::read(name, *format, source.as_ref(), sha256.as_deref());
                self.try_update(operation, |state| state.put_volume(name, volume))
            }
            HostRequest::DeleteVolume { name } => {
                self.update(|state| state.volumes.remove(name));
                self.guests.disk_deleted(name);
                Ok(())
            }
            HostRequest::DefineDomain { spec } => {
                self.try_update(operation, |state| state.define_domain(spec))
            }
            HostRequest::StartDomain { name, owner } => {
                self.try_update(operation, |state| state.start_domain(name, owner))
            }
            HostRequest::ShutdownDomain { name, owner } => {
                let can_shut_down = self.try_update(operation, |state| state.can_shut_down(name, owner))?;
                // A guest that is still booting ignores the request.
                if can_shut_down && self.guests.is_agent_connected(name) {
                    self.cut_power(name);
                }
                Ok(())
            }
            HostRequest::ResizeDomain { name, owner, cpus, memory_bytes } => {
                self.try_update(operation, |state| state.resize_domain(name, owner, *cpus, *memory_bytes))
            }
            HostRequest::SuspendDomain { name, owner } => {
                self.try_update(operation, |state| state.suspend_domain(name, owner))
            }
            HostRequest::SetLink { domain, owner, nic, connected } => {
                self.try_update(operation, |state| state.set_link(domain, owner, nic, *connected))
            }
            HostRequest::DestroyDomain { name, owner } => {
                self.try_update(format!("destroy domain {name}"), |state| state.destroy_domain(name, owner))
            }
            HostRequest::UndefineDomain { name, owner } => {
                self.try_update(operation, |state| state.undefine_domain(name, owner))
            }
            HostRequest::DisownDomain { name, owner } => {
                self.try_update(operation, |state| state.disown_domain(name, owner))
            }
            HostRequest::DisownNetwork { name, owner } => {
                self.try_update(operation, |state| state.disown_network(name, owner))
            }
            HostRequest::CreateSnapshot { domain, owner } => {
                self.try_update(operation, |state| state.create_snapshot(domain, owner))
            }
            HostRequest::CommitSnapshot { domain, owner } => {
                self.try_update(operation, |state| state.commit_snapshot(domain, owner))
            }
            HostRequest::RevertToSnapshot { domain, owner } => {
                self.try_update(operation, |state| state.revert_to_snapshot(domain, owner))
            }
            HostRequest::CopyDisks { machines } => {
                self.try_update(operation, |state| state.copy_disks(machines))
            }
            HostRequest::SaveMemory { machines } => {
                self.try_update(operation, |state| state.save_memory(machines))
            }
            HostRequest::LoadMemory { name, owner } => {
                self.try_update(operation, |state| state.load_memory(name, owner))
            }
            HostRequest::SetClock { name, owner } => {
                self.try_update(operation, |state| state.set_clock(name, owner))
            }
            HostRequest::GrowVolume { name, capacity_bytes } => {
                self.try_update(operation, |state| state.grow_volume(name, *capacity_bytes))
            }
            HostRequest::AttachVolume { domain, owner, volume } => {
                self.try_update(operation, |state| state.attach_volume(domain, owner, volume))
            }
            HostRequest::DetachVolume { domain, owner, volume } => {
                self.try_update(operation, |state| state.detach_volume(domain, owner, &volume.volume))
            }
            HostRequest::AttachDisk { domain, owner, disk } => {
                self.try_update(operation, |state| state.attach_disk(domain, owner, disk))
            }
            HostRequest::DetachDisk { domain, owner, serial } => {
                self.try_update(operation, |state| state.detach_disk(domain, owner, serial))
            }
        };
        result.map(|()| HostResponse::Done)
    }

    fn events(&self) -> broadcast::Receiver<HostEvent> {
        self.events.subscribe()
    }
}
