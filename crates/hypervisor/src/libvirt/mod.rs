//! The libvirt backend for `qemu:///system`, `qemu+tls://…`, `qemu+ssh://…`, `lxc:///system`, and for tests
//! `test:///…`.
//!
//! All calls to a host share one connection, which a thread reopens when it is lost. Every call runs on its
//! own thread, with a timeout and a limit on concurrent calls. The host never accesses files of the
//! operator's machine: they are uploaded.

mod attachments;
mod backing;
mod backups;
mod blocking;
mod commands;
mod connection;
mod containers;
mod copies;
mod directories;
mod disk_copies;
mod domain_metadata;
mod domains;
mod errors;
mod events;
mod freeze;
mod host;
mod hotplug;
mod locks;
mod log_excerpt;
mod machine_types;
mod memory;
mod networks;
mod power;
mod reflinks;
mod scsi;
mod session;
mod snapshots;
mod upload;
mod virtual_machines;
mod volumes;
mod xml;

use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use blocking::BlockingPool;
use connection::ConnectionManager;
use locks::{Consoles, VolumeLocks};
use parking_lot::Mutex;
use session::Session;
use tokio::sync::broadcast;
use upload::Upload;

use crate::{HostEvent, HostRequest, HostResponse, Hypervisor, HypervisorError};

/// Number of events that a receiver may lag behind before it has to read everything again.
const EVENT_BUFFER: usize = 1024;
/// Added to the timeout of agent commands: libvirt first synchronizes with the guest agent, which may take 5
/// s.
const AGENT_MARGIN: Duration = Duration::from_secs(10);

/// Time limit for copying a volume.
const COPY_TIMEOUT: Duration = Duration::from_mins(10);

/// Time limit for a block commit, which copies everything that the guest wrote since the snapshot.
const BLOCK_COMMIT_TIMEOUT: Duration = Duration::from_mins(10);

/// Connection settings of a host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LibvirtConfig {
    /// Connection URI, such as `qemu:///system`.
    pub uri: String,
    /// Name of the storage pool for volumes: an active pool of type `dir`.
    pub pool: String,
    pub limits: Limits,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Maximum number of concurrent calls. Agent commands and hot-plug operations have a separate pool of the
    /// same size, because an unresponsive guest blocks them for a long time.
    pub running: usize,
    /// Maximum number of waiting calls in each pool.
    pub waiting: usize,
    /// Maximum number of concurrent uploads, copies and block commits. Their pool has the same limit of
    /// waiting calls.
    pub uploads: usize,
    /// Timeout of calls that read state or change a definition.
    pub call: Duration,
    /// Timeout of calls that start or stop a domain or network.
    pub power: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            running: 8,
            waiting: 64,
            uploads: 2,
            call: Duration::from_secs(30),
            power: Duration::from_secs(90),
        }
    }
}

/// A host that libvirt manages.
pub struct Libvirt {
    config: LibvirtConfig,
    connection: ConnectionManager,
    calls: BlockingPool,
    agent_calls: BlockingPool,
    uploads: BlockingPool,
    consoles: Consoles,
    volume_locks: VolumeLocks,
    container_start: Arc<Mutex<()>>,
    conversion: Arc<Mutex<()>>,
    probe: Arc<Mutex<()>>,
    reflinks: Arc<Mutex<Option<bool>>>,
    events: broadcast::Sender<HostEvent>,
}

impl Libvirt {
    /// Starts connecting to the host and returns immediately. While there is no connection, calls return
    /// [`HypervisorError::Unavailable`]. Fails only if the process cannot start the threads it needs.
    pub fn start(config: LibvirtConfig) -> Result<Self, HypervisorError> {
        let (events, _) = broadcast::channel(EVENT_BUFFER);
        let connection = ConnectionManager::start(&config.uri, events.clone())?;
        let limits = config.limits;
        Ok(Self {
            connection,
            calls: BlockingPool::new(limits.running, limits.waiting),
            agent_calls: BlockingPool::new(limits.running, limits.waiting),
            uploads: BlockingPool::new(limits.uploads, limits.waiting),
            consoles: Consoles::default(),
            volume_locks: VolumeLocks::default(),
            container_start: Arc::default(),
            conversion: Arc::default(),
            probe: Arc::default(),
            reflinks: Arc::default(),
            events,
            config,
        })
    }

    /// Returns the context of an operation as soon as there is a connection.
    async fn session(&self, operation: &str) -> Result<Session, HypervisorError> {
        let connection = self.connection.get(operation).await?;
        Ok(Session {
            connect: connection.connect,
            driver: connection.driver,
            machine_type: machine_types::of(connection.driver),
            supports_snapshots: connection.supports_snapshots,
            apparmor_denies_disks: connection.apparmor_denies_disks,
            operation: operation.to_owned(),
            pool: self.config.pool.clone(),
            consoles: self.consoles.clone(),
            volume_locks: self.volume_locks.clone(),
            container_start: Arc::clone(&self.container_start),
            conversion: Arc::clone(&self.conversion),
            probe: Arc::clone(&self.probe),
            reflinks: Arc::clone(&self.reflinks),
        })
    }
}

#[async_trait]
impl Hypervisor for Libvirt {
    async fn call(&self, request: HostRequest) -> Result<HostResponse, HypervisorError> {
        let operation = request.operation();
        let limits = self.config.limits;
        let (pool, timeout) = match &request {
            HostRequest::EnsureNetwork { .. }
            | HostRequest::DeleteNetwork { .. }
            | HostRequest::StartDomain { .. }
            | HostRequest::SuspendDomain { .. }
            | HostRequest::DestroyDomain { .. } => (&self.calls, limits.power),
            HostRequest::CreateVolume { spec } if spec.is_copy() => (&self.uploads, COPY_TIMEOUT),
            HostRequest::CreateSnapshot { .. }
            | HostRequest::RevertToSnapshot { .. }
            | HostRequest::CopyDisks { .. } => (&self.uploads, COPY_TIMEOUT),
            // A cluster that wakes must not wait for the uploads and copies of others.
            HostRequest::SaveMemory { .. } | HostRequest::LoadMemory { .. } => (&self.calls, COPY_TIMEOUT),
            HostRequest::CommitSnapshot { .. } => (&self.uploads, BLOCK_COMMIT_TIMEOUT),
            HostRequest::UploadVolume { timeout, .. } => (&self.uploads, *timeout),
            // Container machines require a raw copy of the image first.
            HostRequest::AttachDisk { .. } => (&self.agent_calls, COPY_TIMEOUT),
            // Like an agent command, this blocks its slot while the guest is unresponsive.
            HostRequest::DetachDisk { .. } => (&self.agent_calls, hotplug::DETACH_TIMEOUT + limits.call),
            HostRequest::AttachVolume { .. } | HostRequest::DetachVolume { .. } => {
                (&self.agent_calls, limits.power + limits.call)
            }
            // These wait for the guest agent, which libvirt asks first for a shutdown.
            HostRequest::SetClock { .. } | HostRequest::ShutdownDomain { .. } => {
                (&self.agent_calls, limits.power)
            }
            HostRequest::AgentCommand { timeout, .. } => (&self.agent_calls, *timeout + AGENT_MARGIN),
            _ => (&self.calls, limits.call),
        };
        let lock = match &request {
            // A concurrent upload would mistake this one for the remains of an interrupted upload, and delete
            // it.
            HostRequest::UploadVolume { name, .. } => {
                Some(self.volume_locks.try_lock(name).ok_or_else(|| HypervisorError::Busy {
                    operation: operation.clone(),
                    message: "the volume is already being written; nothing was sent".to_owned(),
                })?)
            }
            _ => None,
        };
        let deadline = Instant::now() + timeout;
        let session = self.session(&operation).await?;
        pool.run(&operation, timeout, move || {
            let result = session.execute(&request, deadline);
            drop(lock);
            result
        })
        .await
    }

    fn events(&self) -> broadcast::Receiver<HostEvent> {
        self.events.subscribe()
    }
}

impl Session {
    /// Executes a request. An upload ends at the deadline.
    fn execute(&self, request: &HostRequest, deadline: Instant) -> Result<HostResponse, HypervisorError> {
        let result = match request {
            HostRequest::Host => return self.host().map(HostResponse::Host),
            HostRequest::Inventory => return self.inventory().map(HostResponse::Inventory),
            HostRequest::Domain { name } => return self.domain(name).map(HostResponse::Domain),
            HostRequest::Network { name } => return self.network(name).map(HostResponse::Network),
            HostRequest::Volume { name } => return self.volume(name).map(HostResponse::Volume),
            HostRequest::Volumes { prefix } => {
                return self.volumes_with_prefix(prefix).map(HostResponse::Volumes);
            }
            HostRequest::HasDirectory { path } => return self.has_directory(path).map(HostResponse::Exists),
            HostRequest::FreeSpace => return self.free_space().map(HostResponse::Bytes),
            HostRequest::AgentCommand { domain, owner, command, timeout } => {
                return self.agent_command(domain, owner, command, *timeout).map(HostResponse::Agent);
            }
            HostRequest::EnsureNetwork { spec } => self.ensure_network(spec),
            HostRequest::ReserveAddress { network, owner, reservation } => {
                self.reserve_address(network, owner, reservation)
            }
            HostRequest::ReleaseAddress { network, owner, mac } => self.release_address(network, owner, mac),
            HostRequest::DeleteNetwork { name, owner } => self.delete_network(name, owner),
            HostRequest::CreateVolume { spec } => self.create_volume(spec),
            HostRequest::UploadVolume { name, format, source, sha256, .. } => self.upload_volume(&Upload {
                name,
                format: *format,
                source: source.as_ref(),
                sha256: sha256.as_deref(),
                deadline,
            }),
            HostRequest::DeleteVolume { name } => self.delete_volume(name),
            HostRequest::DefineDomain { spec } => self.define_domain(spec),
            HostRequest::StartDomain { name, owner } => self.start_domain(name, owner),
            HostRequest::ShutdownDomain { name, owner } => self.shutdown_domain(name, owner),
            HostRequest::ResizeDomain { name, owner, cpus, memory_bytes } => {
                self.resize_domain(name, owner, *cpus, *memory_bytes)
            }
            HostRequest::SuspendDomain { name, owner } => self.suspend_domain(name, owner),
            HostRequest::SetLink { domain, owner, nic, connected } => {
                self.set_link(domain, owner, nic, *connected)
            }
            HostRequest::DestroyDomain { name, owner } => self.destroy_domain(name, owner),
            HostRequest::UndefineDomain { name, owner } => self.undefine_domain(name, owner),
            HostRequest::DisownDomain { name, owner } => self.disown_domain(name, owner),
            HostRequest::DisownNetwork { name, owner } => self.disown_network(name, owner),
            HostRequest::CreateSnapshot { domain, owner } => self.create_snapshot(domain, owner),
            HostRequest::CommitSnapshot { domain, owner } => self.commit_snapshot(domain, owner),
            HostRequest::RevertToSnapshot { domain, owner } => self.revert_to_snapshot(domain, owner),
            HostRequest::CopyDisks { machines } => self.copy_disks(machines),
            HostRequest::SaveMemory { machines } => self.save_memory(machines),
            HostRequest::LoadMemory { name, owner } => self.load_memory(name, owner),
            HostRequest::SetClock { name, owner } => self.set_clock(name, owner),
            HostRequest::GrowVolume { name, capacity_bytes } => self.grow_volume(name, *capacity_bytes),
            HostRequest::AttachVolume { domain, owner, volume } => self.attach_volume(domain, owner, volume),
            HostRequest::DetachVolume { domain, owner, volume } => self.detach_volume(domain, owner, volume),
            HostRequest::AttachDisk { domain, owner, disk } => self.attach_disk(domain, owner, disk),
            HostRequest::DetachDisk { domain, owner, serial } => self.detach_disk(domain, owner, serial),
        };
        result.map(|()| HostResponse::Done)
    }
}

impl std::fmt::Debug for Libvirt {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Libvirt").field("config", &self.config).finish_non_exhaustive()
    }
}
