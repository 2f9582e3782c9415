//! Manages virtual machines, container machines, networks and volumes on a host.
//!
//! [`Hypervisor`] is the contract of all backends: libvirt, an in-memory host and a client of the simulator.
//! Every call is idempotent and identifies its object by name and [`Owner`]. If an object of the same name
//! belongs to another owner, the call changes nothing and returns [`HypervisorError::Conflict`]. A failed
//! read is an error; `None` means that the host reported the object as missing.

mod capabilities;
#[cfg(feature = "conformance")]
pub mod conformance;
#[cfg(any(feature = "libvirt", feature = "in-memory"))]
pub mod digest;
mod error;
mod hypervisor;
#[cfg(feature = "in-memory")]
pub mod in_memory;
#[cfg(feature = "libvirt")]
pub mod libvirt;
mod middleware;
mod request;
#[cfg(feature = "simulator-client")]
pub mod simulator_client;
mod types;
mod unavailable;

pub use capabilities::Capabilities;
pub use error::{BUSY_MESSAGE, HypervisorError};
pub use hypervisor::Hypervisor;
pub use middleware::{Call, Middleware, WithMiddleware};
pub use request::{HostRequest, HostResponse, Verb};
pub use types::{
    AttachedDisk, AttachedVolume, Boot, ByteSource, CopyMethod, DISK_COPY_SUFFIX, DiskCopies, DiskSpec,
    DnsRecord, DomainInfo, DomainSpec, DomainType, EventKind, HostEvent, HostInfo, Inventory, NetworkInfo,
    NetworkSpec, NicSpec, OwnedDomain, Owner, PowerState, Reservation, Share, VolumeFormat, VolumeInfo,
    VolumeSpec, WildcardDomain, memory_volume,
};
pub use unavailable::Unavailable;
