//! Data that callers exchange with a host.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Debug};
use std::io::{self, Read};
use std::net::Ipv4Addr;

use ipnet::Ipv4Net;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// The owner of a domain or network, as stored in its metadata.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Owner {
    /// The UID of the seed cluster that created the object. Calls that only identify an object need none, and
    /// objects of earlier operators have none.
    pub seed_uid: Option<String>,
    pub namespace: String,
    /// The `DevCluster`'s name.
    pub cluster: String,
    /// The `DevCluster`'s UID.
    pub cluster_uid: String,
    /// The `DevMachine`'s name; `None` for a network.
    pub machine: Option<String>,
    /// The `DevMachine`'s UID; `None` for a network.
    pub machine_uid: Option<String>,
}

impl Owner {
    /// Returns true if both belong to the same cluster, compared by UID. This identifies the owner of a
    /// network.
    pub fn same_cluster(&self, other: &Self) -> bool {
        self.cluster_uid == other.cluster_uid
    }

    /// Returns true if both are the same machine of the same cluster, compared by UID. This identifies the
    /// owner of a domain.
    pub fn same_machine(&self, other: &Self) -> bool {
        self.same_cluster(other) && self.machine_uid.is_some() && self.machine_uid == other.machine_uid
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "DevCluster {}/{} (UID {})", self.namespace, self.cluster, self.cluster_uid)?;
        if let (Some(machine), Some(uid)) = (&self.machine, &self.machine_uid) {
            write!(f, ", DevMachine {machine} (UID {uid})")?;
        }
        if let Some(seed_uid) = &self.seed_uid {
            write!(f, ", of the seed cluster with UID {seed_uid}")?;
        }
        Ok(())
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum DomainType {
    /// A virtual machine that uses hardware virtualization (KVM).
    Kvm,
    /// A virtual machine whose processor QEMU emulates (TCG).
    Qemu,
    /// A container machine: a libvirt LXC domain that runs its own systemd on the host's kernel.
    Lxc,
}

/// Versions and resources of a host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostInfo {
    pub hostname: String,
    /// Version of the hypervisor, such as `QEMU 10.0.3`.
    pub hypervisor_version: String,
    /// Version of the management daemon, such as `libvirt 11.3.0`.
    pub manager_version: String,
    /// Logical processors.
    pub cpus: u32,
    pub memory_bytes: u64,
    /// Size of the storage pool in bytes.
    pub pool_capacity_bytes: u64,
    /// Free space of the storage pool in bytes.
    pub pool_available_bytes: u64,
    #[serde(default)]
    pub disk_copies: CopyMethod,
}

/// How a host copies the disks of its machines.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, strum::Display)]
pub enum CopyMethod {
    /// A new disk is an overlay above its source. A running guest's disk is copied while the guest continues.
    #[default]
    Overlay,
    /// A copy shares the blocks of its source.
    Reflink,
    /// A copy takes time and space, and a running guest has to wait for it.
    Full,
}

/// The suffix of volumes that hold a copy of a disk.
pub const DISK_COPY_SUFFIX: &str = ".snapshot";

/// Returns the name of the volume with the memory that was saved together with this copy of a root disk.
pub fn memory_volume(root_copy: &str) -> String {
    format!("{root_copy}.memory")
}

/// A domain, and the owner that it must have.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwnedDomain {
    pub name: String,
    pub owner: Owner,
}

/// The disks of one machine, and where to copy them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskCopies {
    pub domain: String,
    pub owner: Owner,
    /// The volume of each disk and that of its copy, which ends with [`DISK_COPY_SUFFIX`]. The root disk comes first.
    pub volumes: Vec<(String, String)>,
    /// Whether `volumes` has only other disks than the root disk.
    #[serde(default)]
    pub lacks_root: bool,
    /// The serial of the attached volume whose file system is frozen. Without one, all file systems of the guest are.
    #[serde(default)]
    pub freezes_only: Option<String>,
    /// Whether the memory of the guest is copied too, to [`Self::memory_volume`]. All machines that run must agree on this.
    #[serde(default)]
    pub keeps_memory: bool,
}

impl DiskCopies {
    /// Returns the copies of volumes that no domain uses.
    pub fn detached(owner: Owner, volumes: Vec<(String, String)>) -> Self {
        // The domains of machines have a dot in their names, and a domain that does not exist counts as off.
        Self {
            domain: "seedbed-no-domain".to_owned(),
            owner,
            volumes,
            lacks_root: true,
            freezes_only: None,
            keeps_memory: false,
        }
    }

    /// Returns the volume for the memory that belongs to these copies; none without a root disk.
    pub fn memory_volume(&self) -> Option<String> {
        let (_, root_copy) = self.volumes.first().filter(|_| !self.lacks_root)?;
        Some(memory_volume(root_copy))
    }
}

/// All objects on a host, whether Seedbed manages them or not.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inventory {
    /// All domains, running or not.
    pub domains: Vec<DomainInfo>,
    /// All networks, active or not.
    pub networks: Vec<NetworkInfo>,
    pub volumes: Vec<VolumeInfo>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum PowerState {
    Running,
    /// The guest is suspended.
    Paused,
    Off,
    /// The guest crashed, and its state was preserved.
    Crashed,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(clippy::struct_excessive_bools, reason = "each field is an independent observation")]
pub struct DomainInfo {
    pub name: String,
    pub uuid: Uuid,
    /// Owner; `None` without Seedbed's metadata.
    pub owner: Option<Owner>,
    /// Hash of the spec that the domain was defined from; `None` without Seedbed's metadata.
    pub spec_hash: Option<String>,
    pub power: PowerState,
    /// Whether all network cards are connected to their networks. Always true if the domain is off.
    pub connected: bool,
    /// Whether the guest agent has opened its channel; `None` if the host cannot tell.
    pub agent_connected: Option<bool>,
    pub memory_bytes: u64,
    /// Virtual processors.
    pub cpus: u32,
    /// Serials of the disks that were attached while the domain is running, without those of its definition.
    /// Empty for domains without Seedbed's metadata.
    pub hotplugged_disks: Vec<String>,
    /// The volumes that the guest may have, each with the size that it sees. The size is 0 if an attach or a detach is
    /// unfinished.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub attached_volumes: BTreeMap<String, u64>,
    /// Whether it is a virtual machine without the controller to which volumes are attached.
    #[serde(default)]
    pub lacks_volume_controller: bool,
    /// Whether the first disk has a snapshot; `None` if the host has no snapshots.
    pub has_snapshot: Option<bool>,
    /// Whether the domain is off, and has memory to load.
    #[serde(default)]
    pub has_saved_memory: bool,
    /// Whether the guest's clock has not been set since it was paused to save its memory.
    #[serde(default)]
    pub clock_is_behind: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetworkInfo {
    pub name: String,
    /// Owner; `None` without Seedbed's metadata.
    pub owner: Option<Owner>,
    /// Whether the network is started.
    pub active: bool,
    /// Name of the bridge on the host, if any.
    pub bridge: Option<String>,
    /// IPv4 address range, if any.
    pub cidr: Option<Ipv4Net>,
    /// DHCP reservations.
    pub reservations: Vec<Reservation>,
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub records: BTreeSet<DnsRecord>,
}

impl NetworkInfo {
    /// Returns true if the network's metadata has that cluster UID.
    pub fn belongs_to(&self, cluster_uid: &str) -> bool {
        let owner = self.owner.as_ref();
        owner.is_some_and(|owner| owner.cluster_uid == cluster_uid)
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeInfo {
    pub name: String,
    /// Virtual size in bytes.
    pub capacity_bytes: u64,
    /// Space used on the host's disk, in bytes.
    pub allocation_bytes: u64,
    /// Whether an upload into the volume finished and was verified, or the copy of a disk did. False for a machine's volume.
    pub complete: bool,
}

/// The NAT network of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NetworkSpec {
    pub name: String,
    /// Name of the bridge on the host: at most 15 characters (the kernel's limit for interfaces).
    pub bridge: String,
    /// Address range. The host has the first address.
    pub cidr: Ipv4Net,
    /// DNS domain of the machines, which the host resolves on its address in this network. Machines search it for short
    /// names.
    pub dns_domain: String,
    /// DNS domains in which every name has the same address. They must not be part of `dns_domain`: otherwise, machines would
    /// find every name of the internet in them.
    pub wildcard_domains: Vec<WildcardDomain>,
    /// The interface of the host through which other computers reach the machines. Without one, the network uses NAT.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub routed_through: Option<String>,
    /// Initial DHCP reservations. They are not compared with those of an existing network, which may have
    /// more.
    pub reservations: Vec<Reservation>,
    /// These replace the records of an existing network. No two have the same address or name.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub records: BTreeSet<DnsRecord>,
    pub owner: Owner,
}

/// A record of a network's DNS server.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum DnsRecord {
    Host { address: Ipv4Addr, names: BTreeSet<String> },
    Text { name: String, value: String },
}

/// A DNS domain with one address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WildcardDomain {
    pub name: String,
    pub address: Ipv4Addr,
    /// Whether only the domain itself has the address. Otherwise, all names below it have it too.
    #[serde(default)]
    pub is_exact: bool,
}

/// A DHCP reservation: an address for one network card.
///
/// Within a network, always give an address the same MAC address, even when another machine takes it over.
/// The host's DHCP server keeps an address for the card that had it until the lease ends (one hour), and does
/// not offer it to other cards before.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reservation {
    /// MAC address in lower case, with colons.
    pub mac: String,
    /// Reserved address.
    pub ip: Ipv4Addr,
    /// Hostname in DHCP and DNS.
    pub hostname: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum VolumeFormat {
    /// QEMU's copy-on-write format.
    Qcow2,
    /// Plain bytes without a header.
    Raw,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeSpec {
    pub name: String,
    /// Virtual size in bytes.
    pub capacity_bytes: u64,
    pub format: VolumeFormat,
    /// Name of a complete volume in the same pool whose content the new volume starts with: a qcow2 image, or the copy of a disk.
    pub backing: Option<String>,
}

impl VolumeSpec {
    /// Returns true if the volume needs a full copy of its backing volume: only qcow2 volumes can share data.
    pub fn is_copy(&self) -> bool {
        self.format == VolumeFormat::Raw && self.backing.is_some()
    }
}

/// How a domain boots.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Boot {
    /// The host loads a kernel and an initrd from volumes of the pool.
    Direct {
        /// Volume of the kernel.
        kernel: String,
        /// Volume of the initrd.
        initrd: String,
        /// The kernel's command line.
        arguments: String,
    },
    /// The boot loader on the first disk.
    Disk,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskSpec {
    pub volume: String,
    pub format: VolumeFormat,
    /// Whether the guest can only read the disk.
    pub read_only: bool,
    /// Identifies an extra disk in the guest, as `/dev/disk/by-id/virtio-<serial>`. The root disk and the cloud-init
    /// volume have none.
    pub serial: Option<String>,
}

/// A read-only disk that is attached to a running domain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttachedDisk {
    /// Volume in the pool, which has to be complete.
    pub volume: String,
    pub format: VolumeFormat,
    /// Identifies the disk in the domain and in the guest, as `/dev/disk/by-id/virtio-<serial>`.
    pub serial: String,
}

impl AttachedDisk {
    /// Maximum length of a serial. A guest sees only the first 20 characters of a longer one.
    pub const SERIAL_LIMIT: usize = 20;

    /// Returns the problem with the serial, if there is one.
    pub fn validate_serial(&self) -> Option<String> {
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || c == '-' || c == '_';
        let serial = &self.serial;
        let length = self.serial.chars().count();
        (length == 0 || length > Self::SERIAL_LIMIT || !serial.chars().all(is_allowed)).then(|| {
            format!(
                "invalid disk serial {serial:?}: must be 1 to {} letters, digits, - and _",
                Self::SERIAL_LIMIT
            )
        })
    }
}

/// A raw volume that a running guest can read and write.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttachedVolume {
    pub volume: String,
    /// Identifies the device in the guest, as `/dev/disk/by-id/scsi-0QEMU_QEMU_HARDDISK_<serial>`. It consists of at most 20
    /// letters, digits and hyphens.
    pub serial: String,
    /// Whether several machines may have it. That is safe only if they share a kernel.
    pub shared: bool,
}

/// A network card of a domain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NicSpec {
    pub network: String,
    /// MAC address in lower case, with colons.
    pub mac: String,
}

/// A domain to define.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DomainSpec {
    pub name: String,
    /// Stable UUID of the domain.
    pub uuid: Uuid,
    pub owner: Owner,
    /// Hash of the spec that the domain is defined from.
    pub spec_hash: String,
    /// Virtual processors.
    pub cpus: u32,
    pub memory_bytes: u64,
    /// Type of the domain. The driver behind the connection determines which types are possible.
    pub domain_type: DomainType,
    /// How the domain boots.
    pub boot: Boot,
    /// Disks, in the order vda, vdb, …
    pub disks: Vec<DiskSpec>,
    /// Network cards, in the order eth0, eth1, …
    pub nics: Vec<NicSpec>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shares: Vec<Share>,
    /// The volume with the memory that the domain may load instead of its first boot. All its disks and volumes must be new, and made from
    /// the copies that belong to that memory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub saved_memory: Option<String>,
}

/// A directory of the host in a guest. A container has the one at position N at `/dev/seedbed-N`. A virtual machine has to
/// mount it there, from the virtiofs `seedbed-N`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Share {
    pub path: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostEvent {
    /// The affected domain; `None` if the event concerns the whole host.
    pub domain: Option<String>,
    pub kind: EventKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventKind {
    /// A domain was started, stopped, suspended, resumed, defined or undefined, or it crashed: read it again.
    DomainChanged,
    /// The guest agent opened its channel.
    AgentConnected,
    /// The guest agent closed its channel.
    AgentDisconnected,
    /// The connection to the host was established: read everything again.
    HostConnected,
    /// The connection to the host was lost.
    HostDisconnected,
}

/// The source of an upload. It can be read more than once.
pub trait ByteSource: Debug + Send + Sync + 'static {
    /// Opens the source at its beginning and returns its length in bytes.
    fn open(&self) -> io::Result<(Box<dyn Read + Send>, u64)>;
    fn describe(&self) -> String;
}
