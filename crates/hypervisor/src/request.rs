//! Calls to a host as values.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{
    AttachedDisk, AttachedVolume, ByteSource, DiskCopies, DomainInfo, DomainSpec, HostInfo, Inventory,
    NetworkInfo, NetworkSpec, NicSpec, OwnedDomain, Owner, Reservation, VolumeFormat, VolumeInfo, VolumeSpec,
};

/// A call to a host. Each variant corresponds to a method of [`Hypervisor`](crate::Hypervisor).
#[derive(Debug, Clone, Serialize, Deserialize, strum::EnumDiscriminants)]
#[strum_discriminants(
    name(Verb),
    derive(strum::Display, strum::IntoStaticStr, strum::VariantArray),
    strum(serialize_all = "snake_case")
)]
pub enum HostRequest {
    Host,
    Inventory,
    Domain {
        name: String,
    },
    Network {
        name: String,
    },
    Volume {
        name: String,
    },
    Volumes {
        prefix: String,
    },
    HasDirectory {
        path: String,
    },
    FreeSpace,
    EnsureNetwork {
        spec: NetworkSpec,
    },
    ReserveAddress {
        network: String,
        owner: Owner,
        reservation: Reservation,
    },
    ReleaseAddress {
        network: String,
        owner: Owner,
        mac: String,
    },
    DeleteNetwork {
        name: String,
        owner: Owner,
    },
    CreateVolume {
        spec: VolumeSpec,
    },
    /// Cannot be serialized, because the source is an object of this process.
    #[serde(skip)]
    UploadVolume {
        name: String,
        format: VolumeFormat,
        source: Arc<dyn ByteSource>,
        sha256: Option<String>,
        timeout: Duration,
    },
    DeleteVolume {
        name: String,
    },
    GrowVolume {
        name: String,
        capacity_bytes: u64,
    },
    DefineDomain {
        spec: DomainSpec,
    },
    ResizeDomain {
        name: String,
        owner: Owner,
        cpus: u32,
        memory_bytes: u64,
    },
    StartDomain {
        name: String,
        owner: Owner,
    },
    ShutdownDomain {
        name: String,
        owner: Owner,
    },
    SuspendDomain {
        name: String,
        owner: Owner,
    },
    SetLink {
        domain: String,
        owner: Owner,
        nic: NicSpec,
        connected: bool,
    },
    DestroyDomain {
        name: String,
        owner: Owner,
    },
    UndefineDomain {
        name: String,
        owner: Owner,
    },
    DisownDomain {
        name: String,
        owner: Owner,
    },
    DisownNetwork {
        name: String,
        owner: Owner,
    },
    CreateSnapshot {
        domain: String,
        owner: Owner,
    },
    CommitSnapshot {
        domain: String,
        owner: Owner,
    },
    RevertToSnapshot {
        domain: String,
        owner: Owner,
    },
    CopyDisks {
        machines: Vec<DiskCopies>,
    },
    SaveMemory {
        machines: Vec<OwnedDomain>,
    },
    LoadMemory {
        name: String,
        owner: Owner,
    },
    SetClock {
        name: String,
        owner: Owner,
    },
    AttachDisk {
        domain: String,
        owner: Owner,
        disk: AttachedDisk,
    },
    DetachDisk {
        domain: String,
        owner: Owner,
        serial: String,
    },
    AttachVolume {
        domain: String,
        owner: Owner,
        volume: AttachedVolume,
    },
    DetachVolume {
        domain: String,
        owner: Owner,
        volume: AttachedVolume,
    },
    AgentCommand {
        domain: String,
        owner: Owner,
        command: String,
        timeout: Duration,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum HostResponse {
    /// Response to [`HostRequest::Host`].
    Host(HostInfo),
    /// Response to [`HostRequest::Inventory`].
    Inventory(Inventory),
    /// Response to [`HostRequest::Domain`].
    Domain(Option<DomainInfo>),
    /// Response to [`HostRequest::Network`].
    Network(Option<NetworkInfo>),
    /// Response to [`HostRequest::Volume`].
    Volume(Option<VolumeInfo>),
    /// Response to [`HostRequest::Volumes`].
    Volumes(Vec<VolumeInfo>),
    /// Response to [`HostRequest::HasDirectory`].
    Exists(bool),
    /// Response to [`HostRequest::FreeSpace`].
    Bytes(u64),
    /// Response to [`HostRequest::AgentCommand`] (JSON).
    Agent(String),
    /// Response to all other requests.
    Done,
}

impl HostRequest {
    pub fn operation(&self) -> String {
        match self {
            Self::Host => "read host information".to_owned(),
            Self::Inventory => "list all objects on the host".to_owned(),
            Self::Domain { name } => format!("read domain {name}"),
            Self::Network { name } => format!("read network {name}"),
            Self::Volume { name } => format!("read volume {name}"),
            Self::Volumes { prefix } => format!("list the volumes {prefix}*"),
            Self::HasDirectory { path } => format!("check the directory {path}"),
            Self::FreeSpace => "read the free space of the storage pool".to_owned(),
            Self::EnsureNetwork { spec } => format!("create network {}", spec.name),
            Self::ReserveAddress { network, reservation, .. } => {
                format!("reserve {} in network {network}", reservation.ip)
            }
            Self::ReleaseAddress { network, mac, .. } => {
                format!("release the reservation of {mac} in network {network}")
            }
            Self::DeleteNetwork { name, .. } => format!("delete network {name}"),
            Self::CreateVolume { spec } => format!("create volume {}", spec.name),
            Self::UploadVolume { name, .. } => format!("upload volume {name}"),
            Self::DeleteVolume { name } => format!("delete volume {name}"),
            Self::GrowVolume { name, .. } => format!("expand volume {name}"),
            Self::DefineDomain { spec } => format!("define domain {}", spec.name),
            Self::ResizeDomain { name, .. } => format!("resize domain {name}"),
            Self::StartDomain { name, .. } => format!("start domain {name}"),
            Self::ShutdownDomain { name, .. } => format!("shut domain {name} down"),
            Self::SuspendDomain { name, .. } => format!("suspend domain {name}"),
            Self::SetLink { domain, nic, connected, .. } => {
                let action = if *connected { "connect" } else { "disconnect" };
                format!("{action} network card {} of domain {domain}", nic.mac)
            }
            Self::DestroyDomain { name, .. } => format!("power off domain {name}"),
            Self::UndefineDomain { name, .. } => format!("undefine domain {name}"),
            Self::DisownDomain { name, .. } => format!("disown domain {name}"),
            Self::DisownNetwork { name, .. } => format!("disown network {name}"),
            Self::CreateSnapshot { domain, .. } => format!("create a disk checkpoint of domain {domain}"),
            Self::CommitSnapshot { domain, .. } => format!("commit the disk checkpoint of domain {domain}"),
            Self::RevertToSnapshot { domain, .. } => format!("revert domain {domain} to its disk checkpoint"),
            Self::CopyDisks { machines } => format!("copy the disks of {} domains", machines.len()),
            Self::SaveMemory { machines } => format!("save the memory of {} domains", machines.len()),
            Self::LoadMemory { name, .. } => format!("load the memory of domain {name}"),
            Self::SetClock { name, .. } => format!("set the clock of domain {name}"),
            Self::AttachDisk { domain, disk, .. } => {
                format!("attach disk {} to domain {domain}", disk.serial)
            }
            Self::DetachDisk { domain, serial, .. } => format!("detach disk {serial} from domain {domain}"),
            Self::AttachVolume { domain, volume, .. } => {
                format!("attach volume {} to domain {domain}", volume.serial)
            }
            Self::DetachVolume { domain, volume, .. } => {
                format!("detach volume {} from domain {domain}", volume.serial)
            }
            Self::AgentCommand { domain, .. } => format!("send a command to the guest agent of {domain}"),
        }
    }
}
