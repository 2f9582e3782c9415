//! The context of a single operation on an open connection.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use virt::connect::Connect;
use virt::domain::Domain;
use virt::error::Error;
use virt::storage_pool::StoragePool;

use super::errors::{ErrorKind, classify, xml_error};
use super::locks::{Consoles, VolumeLocks};
use super::log_excerpt;
use super::xml::{DomainXml, Driver, XmlError};
use crate::{AttachedDisk, AttachedVolume, CopyMethod, DiskCopies, DomainSpec, DomainType, HypervisorError};

type Outcome<T = ()> = Result<T, HypervisorError>;
type OnDomain = fn(&Session, &str, &Domain) -> Outcome;
type ChangeLink = fn(&Domain, &str, bool) -> Result<(), Error>;

/// All that differs between the types of machines. The operations get the name of a domain whose owner is checked.
pub(super) struct MachineType {
    /// The name before the version that the driver reports.
    pub hypervisor: &'static str,
    /// Returns which URI a domain of that type needs, unless it is this driver's.
    pub other_uri: fn(DomainType) -> Option<&'static str>,
    pub definition: fn(&Session, &DomainSpec) -> Outcome<String>,
    pub start: OnDomain,
    pub request_shutdown: fn(&Session, &Domain) -> Result<(), Error>,
    pub cut_power: fn(&Session, &Domain) -> Outcome,
    pub suspend: fn(&Session, &Domain) -> Outcome,
    pub resume: fn(&Session, &Domain) -> Outcome,
    /// Returns true if a domain that libvirt reports as running is suspended.
    pub is_frozen: fn(&Session, &Domain) -> Outcome<bool>,
    /// Connects or disconnects the network card with this XML.
    pub change_link: Option<ChangeLink>,
    pub agent_command: fn(&Session, &str, &Domain, &str, Duration) -> Outcome<String>,
    pub attach_disk: fn(&Session, &str, &Domain, &AttachedDisk) -> Outcome,
    pub detach_disk: fn(&Session, &str, &Domain, &str) -> Outcome,
    pub attach_volume: fn(&Session, &str, &Domain, &AttachedVolume) -> Outcome,
    pub detach_volume: fn(&Session, &str, &Domain, &AttachedVolume) -> Outcome,
    pub needs_volume_controller: bool,
    pub saves_memory: bool,
    pub has_snapshot: fn(&Session, &str, &Domain, &DomainXml) -> Outcome<bool>,
    pub create_snapshot: OnDomain,
    pub commit_snapshot: OnDomain,
    pub revert_to_snapshot: OnDomain,
    /// Deletes what a snapshot has in the pool, before the domain is undefined with `undefine_flags`.
    pub delete_snapshot_data: OnDomain,
    pub undefine_flags: u32,
    pub copy_method: fn(&Session) -> CopyMethod,
    /// Fixes the content of the copies of a machine that is not off, while its guest is frozen.
    pub begin_disk_copies: fn(&Session, &StoragePool, &DiskCopies, &Domain) -> Outcome,
    pub finish_disk_copies: fn(&Session, &Domain) -> Outcome,
    pub before_volume_deletion: fn(&Session, &str),
    pub volume_deleted: fn(&Session, &str) -> Outcome,
}

/// An operation on an open connection.
pub(super) struct Session {
    pub connect: Connect,
    pub driver: Driver,
    pub machine_type: &'static MachineType,
    pub supports_snapshots: bool,
    pub apparmor_denies_disks: bool,
    /// Description of the operation for error messages.
    pub operation: String,
    /// Name of the storage pool.
    pub pool: String,
    pub consoles: Consoles,
    pub volume_locks: VolumeLocks,
    /// Held while a container machine starts.
    pub container_start: Arc<Mutex<()>>,
    /// Held while a guest image is converted for container machines.
    pub conversion: Arc<Mutex<()>>,
    /// Held while a transient pool looks at a directory.
    pub probe: Arc<Mutex<()>>,
    /// Whether the storage pool has reflinks, once that is known.
    pub reflinks: Arc<Mutex<Option<bool>>>,
}

impl Session {
    /// Converts an error of libvirt.
    pub(super) fn map_error(&self, error: &Error) -> HypervisorError {
        let operation = self.operation.clone();
        let summary = log_excerpt::summary(error.message());
        if summary.is_some() {
            tracing::warn!(operation, error = error.message(), "failed to call libvirt");
        }
        let message = summary.unwrap_or_else(|| error.message().to_owned());
        match classify(error) {
            ErrorKind::NotFound => {
                HypervisorError::NotFound { operation, object: format!("a required object ({message})") }
            }
            ErrorKind::Unsupported => HypervisorError::Unsupported { operation },
            ErrorKind::Connection => HypervisorError::Unavailable { operation, message },
            // A lost connection has many error codes, so check whether it is alive.
            _ if !self.connect.is_alive().unwrap_or(false) => {
                HypervisorError::Unavailable { operation, message }
            }
            _ => HypervisorError::OperationFailed { operation, message },
        }
    }

    pub(super) fn xml_error(&self, error: &XmlError) -> HypervisorError {
        xml_error(&self.operation, error)
    }

    pub(super) fn operation_failed(&self, message: impl Into<String>) -> HypervisorError {
        HypervisorError::OperationFailed { operation: self.operation.clone(), message: message.into() }
    }

    pub(super) fn not_found(&self, object: impl Into<String>) -> HypervisorError {
        HypervisorError::NotFound { operation: self.operation.clone(), object: object.into() }
    }

    pub(super) fn conflict(&self, object: String, found: String, expected: String) -> HypervisorError {
        HypervisorError::Conflict { operation: self.operation.clone(), object, found, expected }
    }

    /// Returns `None` if the host reports that the object does not exist.
    pub(super) fn optional<T>(&self, found: Result<T, Error>) -> Result<Option<T>, HypervisorError> {
        match found {
            Ok(found) => Ok(Some(found)),
            Err(error) if classify(&error) == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(self.map_error(&error)),
        }
    }

    /// Returns the storage pool. Fails if it is missing or inactive.
    pub(super) fn storage_pool(&self) -> Result<StoragePool, HypervisorError> {
        let pool = self.optional(self.connect.lookup_storage_pool_by_name(&self.pool))?.ok_or_else(|| {
            self.not_found(format!(
                "storage pool {} (define and start it, or configure another pool)",
                self.pool
            ))
        })?;
        if pool.is_active().map_err(|error| self.map_error(&error))? {
            return Ok(pool);
        }
        Err(self.operation_failed(format!(
            "storage pool {} is not active; start it with virsh pool-start",
            self.pool
        )))
    }
}
