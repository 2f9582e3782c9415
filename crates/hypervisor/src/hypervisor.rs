//! The trait that all backends implement.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tokio::sync::broadcast;

use crate::DiskCopies;
use crate::{
    AttachedDisk, AttachedVolume, ByteSource, DomainInfo, DomainSpec, HostEvent, HostInfo, HostRequest,
    HostResponse, HypervisorError, Inventory, NetworkInfo, NetworkSpec, NicSpec, OwnedDomain, Owner,
    Reservation, VolumeFormat, VolumeInfo, VolumeSpec,
};

/// Sends a request and returns the content of the response.
macro_rules! read {
    ($self:ident, $request:expr, $response:ident) => {
        match $self.call($request).await? {
            HostResponse::$response(content) => Ok(content),
            _ => Err(HypervisorError::OperationFailed {
                operation: "read the response".to_owned(),
                message: concat!("received the response to another call, expected ", stringify!($response))
                    .to_owned(),
            }),
        }
    };
}

/// A host that runs virtual machines or container machines.
///
/// Backends implement [`Hypervisor::call`] and [`Hypervisor::events`]. The other methods create the request
/// and return the content of the response.
#[async_trait]
pub trait Hypervisor: Send + Sync + 'static {
    /// Executes a request. See the method that corresponds to it.
    async fn call(&self, request: HostRequest) -> Result<HostResponse, HypervisorError>;

    /// Subscribes to the host's events. A receiver that lags has to read everything again.
    fn events(&self) -> broadcast::Receiver<HostEvent>;

    /// Returns the host's versions and resources.
    async fn host(&self) -> Result<HostInfo, HypervisorError> {
        read!(self, HostRequest::Host, Host)
    }

    /// Returns all domains and networks of the host and all volumes of its pool, including those that Seedbed
    /// does not manage.
    async fn inventory(&self) -> Result<Inventory, HypervisorError> {
        read!(self, HostRequest::Inventory, Inventory)
    }

    /// Returns the domain, or `None` if the host reports that it does not exist.
    async fn domain(&self, name: &str) -> Result<Option<DomainInfo>, HypervisorError> {
        read!(self, HostRequest::Domain { name: name.to_owned() }, Domain)
    }

    /// Returns the network, or `None` if the host reports that it does not exist.
    async fn network(&self, name: &str) -> Result<Option<NetworkInfo>, HypervisorError> {
        read!(self, HostRequest::Network { name: name.to_owned() }, Network)
    }

    /// Returns the volume in the host's pool, or `None` if the host reports that it does not exist.
    async fn volume(&self, name: &str) -> Result<Option<VolumeInfo>, HypervisorError> {
        read!(self, HostRequest::Volume { name: name.to_owned() }, Volume)
    }

    /// Returns the volumes whose names start with the prefix. Here, a volume is `complete` unless it is an unfinished copy.
    async fn volumes(&self, prefix: &str) -> Result<Vec<VolumeInfo>, HypervisorError> {
        read!(self, HostRequest::Volumes { prefix: prefix.to_owned() }, Volumes)
    }

    /// Returns false if the host reports that it has no directory with this absolute path.
    async fn has_directory(&self, path: &str) -> Result<bool, HypervisorError> {
        read!(self, HostRequest::HasDirectory { path: path.to_owned() }, Exists)
    }

    /// Returns the bytes that are free in the storage pool now. The number in [`HostInfo`] can be hours old.
    async fn free_space(&self) -> Result<u64, HypervisorError> {
        read!(self, HostRequest::FreeSpace, Bytes)
    }

    /// Defines the network, marks it for autostart and starts it. Skips the steps that are already done.
    async fn ensure_network(&self, spec: &NetworkSpec) -> Result<(), HypervisorError> {
        self.call(HostRequest::EnsureNetwork { spec: spec.clone() }).await.map(drop)
    }

    /// Adds a DHCP reservation to the running network and to its definition. Does nothing if the reservation
    /// exists.
    async fn reserve_address(
        &self,
        network: &str,
        owner: &Owner,
        reservation: &Reservation,
    ) -> Result<(), HypervisorError> {
        self.call(HostRequest::ReserveAddress {
            network: network.to_owned(),
            owner: owner.clone(),
            reservation: reservation.clone(),
        })
        .await
        .map(drop)
    }

    /// Removes the DHCP reservation for the MAC address. Succeeds if there is none.
    async fn release_address(&self, network: &str, owner: &Owner, mac: &str) -> Result<(), HypervisorError> {
        self.call(HostRequest::ReleaseAddress {
            network: network.to_owned(),
            owner: owner.clone(),
            mac: mac.to_owned(),
        })
        .await
        .map(drop)
    }

    /// Stops and undefines the network if its metadata has the owner's cluster UID. Succeeds if the network
    /// does not exist.
    async fn delete_network(&self, name: &str, owner: &Owner) -> Result<(), HypervisorError> {
        self.call(HostRequest::DeleteNetwork { name: name.to_owned(), owner: owner.clone() }).await.map(drop)
    }

    /// Creates an empty volume or one that starts as a copy of another volume. Does nothing if a volume with
    /// the same name and size exists.
    async fn create_volume(&self, spec: &VolumeSpec) -> Result<(), HypervisorError> {
        self.call(HostRequest::CreateVolume { spec: spec.clone() }).await.map(drop)
    }

    /// Uploads the source to a volume and marks the volume as complete. If `sha256` (lower-case hex) is
    /// given, the digest has to match. Does nothing if the volume is complete; replaces an incomplete one.
    /// `timeout` limits the whole transfer.
    async fn upload_volume(
        &self,
        name: &str,
        format: VolumeFormat,
        source: Arc<dyn ByteSource>,
        sha256: Option<&str>,
        timeout: Duration,
    ) -> Result<(), HypervisorError> {
        self.call(HostRequest::UploadVolume {
            name: name.to_owned(),
            format,
            source,
            sha256: sha256.map(str::to_owned),
            timeout,
        })
        .await
        .map(drop)
    }

    /// Deletes the volume and its completion marker. Succeeds if the volume does not exist. There is no owner
    /// check: the names of machine volumes contain the machine's UID, those of shared base volumes their
    /// digest.
    async fn delete_volume(&self, name: &str) -> Result<(), HypervisorError> {
        self.call(HostRequest::DeleteVolume { name: name.to_owned() }).await.map(drop)
    }

    /// Expands a raw volume, and never shrinks it. A guest sees the new size after [`Self::attach_volume`].
    async fn grow_volume(&self, name: &str, capacity_bytes: u64) -> Result<(), HypervisorError> {
        self.call(HostRequest::GrowVolume { name: name.to_owned(), capacity_bytes }).await.map(drop)
    }

    /// Defines the domain and stores the owner in its metadata. Does nothing if the domain exists with the
    /// same owner and `spec_hash`. Refuses to redefine a domain that has a snapshot: the new definition would
    /// refer to the disk itself and lose what the guest wrote to the overlay.
    async fn define_domain(&self, spec: &DomainSpec) -> Result<(), HypervisorError> {
        self.call(HostRequest::DefineDomain { spec: spec.clone() }).await.map(drop)
    }

    /// Gives a domain that is off other processors and memory. The rest of its definition stays, such as the kernel that belongs
    /// to its disk.
    async fn resize_domain(
        &self,
        name: &str,
        owner: &Owner,
        cpus: u32,
        memory_bytes: u64,
    ) -> Result<(), HypervisorError> {
        self.call(HostRequest::ResizeDomain {
            name: name.to_owned(),
            owner: owner.clone(),
            cpus,
            memory_bytes,
        })
        .await
        .map(drop)
    }

    /// Starts the domain, or resumes it if it is suspended. Succeeds if it is running. Destroys a crashed domain
    /// first; as a separate call, that could hit a guest that was restarted in the meantime.
    async fn start_domain(&self, name: &str, owner: &Owner) -> Result<(), HypervisorError> {
        self.call(HostRequest::StartDomain { name: name.to_owned(), owner: owner.clone() }).await.map(drop)
    }

    /// Asks the guest to shut down, and does not wait for that. Succeeds if the domain is off. A guest that is
    /// still booting can ignore the request.
    async fn shutdown_domain(&self, name: &str, owner: &Owner) -> Result<(), HypervisorError> {
        self.call(HostRequest::ShutdownDomain { name: name.to_owned(), owner: owner.clone() }).await.map(drop)
    }

    /// Suspends the guest, which keeps its memory. Succeeds if it is suspended. Returns
    /// [`HypervisorError::OperationFailed`] if the domain is off.
    async fn suspend_domain(&self, name: &str, owner: &Owner) -> Result<(), HypervisorError> {
        self.call(HostRequest::SuspendDomain { name: name.to_owned(), owner: owner.clone() }).await.map(drop)
    }

    /// Connects a network card of a running domain to its network, or disconnects it until the domain is powered
    /// off. Succeeds if the card is in that state. Returns [`HypervisorError::OperationFailed`] if the domain is
    /// off.
    async fn set_link(
        &self,
        domain: &str,
        owner: &Owner,
        nic: &NicSpec,
        connected: bool,
    ) -> Result<(), HypervisorError> {
        self.call(HostRequest::SetLink {
            domain: domain.to_owned(),
            owner: owner.clone(),
            nic: nic.clone(),
            connected,
        })
        .await
        .map(drop)
    }

    /// Cuts the domain's power. Succeeds if the domain is off.
    async fn destroy_domain(&self, name: &str, owner: &Owner) -> Result<(), HypervisorError> {
        self.call(HostRequest::DestroyDomain { name: name.to_owned(), owner: owner.clone() }).await.map(drop)
    }

    /// Removes the definition of a domain that is off, and the overlay of its snapshot. Succeeds if the
    /// domain does not exist.
    async fn undefine_domain(&self, name: &str, owner: &Owner) -> Result<(), HypervisorError> {
        self.call(HostRequest::UndefineDomain { name: name.to_owned(), owner: owner.clone() }).await.map(drop)
    }

    /// Removes Seedbed's metadata from the domain, which keeps running unmanaged. Succeeds if the domain does
    /// not exist.
    async fn disown_domain(&self, name: &str, owner: &Owner) -> Result<(), HypervisorError> {
        self.call(HostRequest::DisownDomain { name: name.to_owned(), owner: owner.clone() }).await.map(drop)
    }

    /// Removes Seedbed's metadata from the network, which stays active but unmanaged. Succeeds if the network
    /// does not exist.
    async fn disown_network(&self, name: &str, owner: &Owner) -> Result<(), HypervisorError> {
        self.call(HostRequest::DisownNetwork { name: name.to_owned(), owner: owner.clone() }).await.map(drop)
    }

    /// Creates a snapshot of the domain's first disk: from now on, the guest writes to an overlay. Does
    /// nothing if the disk has a snapshot. Returns [`HypervisorError::Unsupported`] if the host has no
    /// snapshots; [`DomainInfo::has_snapshot`] tells that in advance.
    async fn create_snapshot(&self, domain: &str, owner: &Owner) -> Result<(), HypervisorError> {
        self.call(HostRequest::CreateSnapshot { domain: domain.to_owned(), owner: owner.clone() })
            .await
            .map(drop)
    }

    /// Merges the overlay into the domain's disk (block commit) and deletes the snapshot. The guest may keep
    /// running. Does nothing if there is no snapshot.
    async fn commit_snapshot(&self, domain: &str, owner: &Owner) -> Result<(), HypervisorError> {
        self.call(HostRequest::CommitSnapshot { domain: domain.to_owned(), owner: owner.clone() })
            .await
            .map(drop)
    }

    /// Discards the overlay and deletes the snapshot. The domain has to be off. Does nothing if there is no
    /// snapshot. After a failure, the domain has the snapshot until another call completes the revert.
    async fn revert_to_snapshot(&self, domain: &str, owner: &Owner) -> Result<(), HypervisorError> {
        self.call(HostRequest::RevertToSnapshot { domain: domain.to_owned(), owner: owner.clone() })
            .await
            .map(drop)
    }

    /// Copies the disks of several domains as they are at one moment. Running guests pause meanwhile, and continue by themselves if
    /// the caller disappears. Does nothing if all copies are complete, and otherwise makes all of them again. A copy can be the
    /// `backing` of new volumes, which keep working after it is deleted. A domain that does not exist counts as off.
    async fn copy_disks(&self, machines: &[DiskCopies]) -> Result<(), HypervisorError> {
        self.call(HostRequest::CopyDisks { machines: machines.to_vec() }).await.map(drop)
    }

    /// Pauses all domains that are not off, saves their memory, and powers them off. If one cannot be saved, all continue. The memory of a
    /// domain is deleted when the domain is started or undefined.
    async fn save_memory(&self, machines: &[OwnedDomain]) -> Result<(), HypervisorError> {
        self.call(HostRequest::SaveMemory { machines: machines.to_vec() }).await.map(drop)
    }

    /// Starts a domain with its saved memory and its attached volumes, and leaves it suspended. Does nothing unless the domain is off. Fails
    /// if a disk or volume has changed. The domain has no saved memory afterwards, also after a failure.
    async fn load_memory(&self, name: &str, owner: &Owner) -> Result<(), HypervisorError> {
        self.call(HostRequest::LoadMemory { name: name.to_owned(), owner: owner.clone() }).await.map(drop)
    }

    /// Sets the clock of a running guest if [`DomainInfo::clock_is_behind`].
    async fn set_clock(&self, name: &str, owner: &Owner) -> Result<(), HypervisorError> {
        self.call(HostRequest::SetClock { name: name.to_owned(), owner: owner.clone() }).await.map(drop)
    }

    /// Attaches a read-only disk to a running domain, until the domain is powered off. The guest sees it as
    /// `/dev/disk/by-id/virtio-<serial>` shortly afterwards. Several domains can use the same volume.
    /// Succeeds if the domain has a disk with this serial and volume. Returns
    /// [`HypervisorError::OperationFailed`] if the domain is off.
    async fn attach_disk(
        &self,
        domain: &str,
        owner: &Owner,
        disk: &AttachedDisk,
    ) -> Result<(), HypervisorError> {
        self.call(HostRequest::AttachDisk {
            domain: domain.to_owned(),
            owner: owner.clone(),
            disk: disk.clone(),
        })
        .await
        .map(drop)
    }

    /// Detaches the disk with that serial and waits until it is gone. Unmount the disk first: the host does
    /// not check whether the guest uses it. Succeeds if there is no such disk, for example because the domain
    /// is off. Returns [`HypervisorError::TimedOut`] if the guest does not release the disk within some
    /// seconds; retry in that case.
    async fn detach_disk(&self, domain: &str, owner: &Owner, serial: &str) -> Result<(), HypervisorError> {
        self.call(HostRequest::DetachDisk {
            domain: domain.to_owned(),
            owner: owner.clone(),
            serial: serial.to_owned(),
        })
        .await
        .map(drop)
    }

    /// Attaches a volume to a running domain, until the domain is powered off. If it is attached, updates the size that the guest
    /// sees. Fails if the volume is not shared and another domain has it.
    async fn attach_volume(
        &self,
        domain: &str,
        owner: &Owner,
        volume: &AttachedVolume,
    ) -> Result<(), HypervisorError> {
        self.call(HostRequest::AttachVolume {
            domain: domain.to_owned(),
            owner: owner.clone(),
            volume: volume.clone(),
        })
        .await
        .map(drop)
    }

    /// Detaches a volume. Unless it is shared, the guest cannot write to it afterwards, even if it has not unmounted it. To
    /// ensure that, a container machine that still uses the volume is powered off. Succeeds if the domain does not have the volume.
    async fn detach_volume(
        &self,
        domain: &str,
        owner: &Owner,
        volume: &AttachedVolume,
    ) -> Result<(), HypervisorError> {
        self.call(HostRequest::DetachVolume {
            domain: domain.to_owned(),
            owner: owner.clone(),
            volume: volume.clone(),
        })
        .await
        .map(drop)
    }

    /// Sends a guest agent command (JSON) and returns the response (JSON). `timeout` limits the wait for the
    /// guest. Returns [`HypervisorError::OperationFailed`] with the agent's message if the agent reports an
    /// error, and [`HypervisorError::AgentUnresponsive`] if the agent does not respond. The command may
    /// have been executed then, because libvirt before 11.2 reports a late response in the same way.
    async fn agent_command(
        &self,
        domain: &str,
        owner: &Owner,
        command: &str,
        timeout: Duration,
    ) -> Result<String, HypervisorError> {
        read!(
            self,
            HostRequest::AgentCommand {
                domain: domain.to_owned(),
                owner: owner.clone(),
                command: command.to_owned(),
                timeout
            },
            Agent
        )
    }
}
