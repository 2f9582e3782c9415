//! Operations on domains.

use std::time::Duration;

use virt::domain::{Domain, DomainState};
use virt::sys;

use super::errors::{ErrorKind, classify};
use super::session::Session;
use super::xml::{DiskXml, DomainXml, NAMESPACE, parse_domain, parse_metadata, resized};
use crate::{DomainInfo, DomainSpec, HypervisorError, Owner, PowerState};

impl Session {
    pub(super) fn domains(&self) -> Result<Vec<DomainInfo>, HypervisorError> {
        let domains = self.connect.list_all_domains(0).map_err(|error| self.map_error(&error))?;
        let mut infos = Vec::with_capacity(domains.len());
        for domain in domains {
            match self.domain_info(&domain) {
                // Deleted since the domains were listed.
                Err(HypervisorError::NotFound { .. }) => {}
                found => infos.push(found?),
            }
        }
        Ok(infos)
    }

    pub(super) fn domain(&self, name: &str) -> Result<Option<DomainInfo>, HypervisorError> {
        let Some(domain) = self.find_domain(name)? else {
            return Ok(None);
        };
        match self.domain_info(&domain) {
            // Deleted since it was looked up.
            Err(HypervisorError::NotFound { .. }) => Ok(None),
            // Metadata of a later operator is an error here. In lists it is not, because other seed clusters can use the host.
            Ok(found) if found.owner.is_none() => self.metadata(&domain).map(|_| Some(found)),
            found => found.map(Some),
        }
    }

    pub(super) fn define_domain(&self, spec: &DomainSpec) -> Result<(), HypervisorError> {
        if let Some(domain) = self.find_domain(&spec.name)? {
            let (owner, spec_hash) = self.metadata(&domain)?;
            self.check_owner(&spec.name, owner.as_ref(), &spec.owner)?;
            if spec_hash.as_deref() == Some(&spec.spec_hash) {
                return Ok(());
            }
            if self.has_snapshot(&spec.name, &domain, &self.parsed(&domain)?)? == Some(true) {
                return Err(self.operation_failed(format!(
                    "domain {} has a disk checkpoint, and redefining it would lose the data written since; commit or revert the checkpoint first",
                    spec.name
                )));
            }
        }
        if let Some(other) = self.optional(self.connect.lookup_domain_by_uuid(spec.uuid))? {
            let name = other.name().map_err(|error| self.map_error(&error))?;
            if name != spec.name {
                return Err(self.conflict(
                    format!("a domain with UUID {}", spec.uuid),
                    format!("domain {name}"),
                    format!("domain {}", spec.name),
                ));
            }
        }
        if let Some(expected) = (self.machine_type.other_uri)(spec.domain_type) {
            return Err(self.operation_failed(format!(
                "domain type {:?} does not match the libvirt URI: it requires {expected}",
                spec.domain_type
            )));
        }
        let xml = (self.machine_type.definition)(self, spec)?;
        self.connect.define_domain_xml(&xml).map(drop).map_err(|error| self.map_error(&error))
    }

    pub(super) fn resize_domain(
        &self,
        name: &str,
        owner: &Owner,
        cpus: u32,
        memory_bytes: u64,
    ) -> Result<(), HypervisorError> {
        let map_error = |error| self.map_error(&error);
        let domain =
            self.owned_domain(name, owner)?.ok_or_else(|| self.not_found(format!("domain {name}")))?;
        self.check_off(name, &domain)?;
        let xml =
            domain.xml_desc(sys::VIR_DOMAIN_XML_INACTIVE | sys::VIR_DOMAIN_XML_SECURE).map_err(map_error)?;
        self.connect.define_domain_xml(&resized(&xml, cpus, memory_bytes)).map(drop).map_err(map_error)
    }

    pub(super) fn start_domain(&self, name: &str, owner: &Owner) -> Result<(), HypervisorError> {
        let domain =
            self.owned_domain(name, owner)?.ok_or_else(|| self.not_found(format!("domain {name}")))?;
        match self.power(&domain)? {
            PowerState::Running => return Ok(()),
            PowerState::Paused => {
                // A call that saves the memory may have paused the guest.
                let _lock = self.lock_freeze(name)?;
                self.discard_memory(name, &domain)?;
                return (self.machine_type.resume)(self, &domain);
            }
            PowerState::Crashed => self.destroy_domain(name, owner)?,
            PowerState::Off => {}
        }
        self.discard_memory(name, &domain)?;
        (self.machine_type.start)(self, name, &domain)
    }

    pub(super) fn destroy_domain(&self, name: &str, owner: &Owner) -> Result<(), HypervisorError> {
        let Some(domain) = self.owned_domain(name, owner)? else {
            return Ok(());
        };
        if self.power(&domain)? == PowerState::Off {
            return Ok(());
        }
        (self.machine_type.cut_power)(self, &domain)
    }

    pub(super) fn undefine_domain(&self, name: &str, owner: &Owner) -> Result<(), HypervisorError> {
        let Some(domain) = self.owned_domain(name, owner)? else {
            return Ok(());
        };
        self.check_off(name, &domain)?;
        // Without the definition, the snapshot could not be found again.
        (self.machine_type.delete_snapshot_data)(self, name, &domain)?;
        self.discard_memory(name, &domain)?;
        let flags = self.machine_type.undefine_flags;
        self.ok_if(domain.undefine_flags(flags), || Ok(self.find_domain(name)?.is_none()))
    }

    pub(super) fn disown_domain(&self, name: &str, owner: &Owner) -> Result<(), HypervisorError> {
        // A domain without metadata is already disowned.
        let Some(domain) = self.find_domain(name)? else {
            return Ok(());
        };
        let Some(found) = self.metadata(&domain)?.0 else {
            return Ok(());
        };
        self.check_owner(name, Some(&found), owner)?;
        let mut flags = sys::VIR_DOMAIN_AFFECT_CONFIG;
        if self.power(&domain)? != PowerState::Off {
            flags |= sys::VIR_DOMAIN_AFFECT_LIVE;
        }
        let kind = i32::try_from(sys::VIR_DOMAIN_METADATA_ELEMENT).unwrap_or_default();
        domain.set_metadata(kind, None, None, Some(NAMESPACE), flags).map_err(|error| self.map_error(&error))
    }

    /// Returns the XML with which the domain would boot.
    pub(super) fn definition(&self, domain: &Domain) -> Result<String, HypervisorError> {
        domain.xml_desc(sys::VIR_DOMAIN_XML_INACTIVE).map_err(|error| self.map_error(&error))
    }

    pub(super) fn agent_command(
        &self,
        name: &str,
        owner: &Owner,
        command: &str,
        timeout: Duration,
    ) -> Result<String, HypervisorError> {
        let domain =
            self.owned_domain(name, owner)?.ok_or_else(|| self.not_found(format!("domain {name}")))?;
        (self.machine_type.agent_command)(self, name, &domain, command, timeout)
    }

    pub(super) fn parsed(&self, domain: &Domain) -> Result<DomainXml, HypervisorError> {
        let xml = domain.xml_desc(0).map_err(|error| self.map_error(&error))?;
        parse_domain(&xml).map_err(|error| self.xml_error(&error))
    }

    fn find_domain(&self, name: &str) -> Result<Option<Domain>, HypervisorError> {
        self.optional(self.connect.lookup_domain_by_name(name))
    }

    /// Returns the domain if it exists. Returns a conflict if its metadata has another owner.
    pub(super) fn owned_domain(&self, name: &str, owner: &Owner) -> Result<Option<Domain>, HypervisorError> {
        let Some(domain) = self.find_domain(name)? else {
            return Ok(None);
        };
        let found = self.metadata(&domain)?.0;
        self.check_owner(name, found.as_ref(), owner)?;
        Ok(Some(domain))
    }

    fn check_owner(
        &self,
        name: &str,
        found: Option<&Owner>,
        expected: &Owner,
    ) -> Result<(), HypervisorError> {
        match found {
            Some(found) if found.same_machine(expected) => Ok(()),
            found => Err(self.conflict(
                format!("domain {name}"),
                found.map_or_else(|| "no Seedbed metadata".to_owned(), ToString::to_string),
                expected.to_string(),
            )),
        }
    }

    /// Reads the owner and the spec hash from the domain's metadata.
    fn metadata(&self, domain: &Domain) -> Result<(Option<Owner>, Option<String>), HypervisorError> {
        let kind = i32::try_from(sys::VIR_DOMAIN_METADATA_ELEMENT).unwrap_or_default();
        match domain.metadata(kind, Some(NAMESPACE), 0) {
            Ok(xml) => parse_metadata(&xml).map_err(|error| self.xml_error(&error)),
            Err(error) if classify(&error) == ErrorKind::NotFound => Ok((None, None)),
            Err(error) => Err(self.map_error(&error)),
        }
    }

    fn domain_info(&self, domain: &Domain) -> Result<DomainInfo, HypervisorError> {
        let xml = domain.xml_desc(0).map_err(|error| self.map_error(&error))?;
        let power = self.power(domain)?;
        let parsed = parse_domain(&xml).map_err(|error| self.xml_error(&error))?;
        let is_on = power != PowerState::Off;
        let name = domain.name().map_err(|error| self.map_error(&error))?;
        // This saves a call for each domain that is not Seedbed's.
        let has_snapshot = if parsed.owner.is_some() {
            self.has_snapshot(&name, domain, &parsed)?
        } else {
            self.supports_snapshots.then_some(false)
        };
        let connected = !is_on || parsed.owner.is_none() || self.is_connected(domain, &parsed)?;
        let attached_volumes = parsed.attachments.of_start(domain.id());
        let hotplugged_disks = if is_on && parsed.owner.is_some() {
            let hotplugged = parsed.disks.into_iter().filter(DiskXml::is_hotplugged);
            let serials = hotplugged.filter_map(|disk| disk.serial);
            serials.chain(parsed.hotplugged_disks.into_iter().map(|(serial, _)| serial)).collect()
        } else {
            Vec::new()
        };
        Ok(DomainInfo {
            name,
            uuid: parsed.uuid,
            owner: parsed.owner,
            spec_hash: parsed.spec_hash,
            power,
            connected,
            agent_connected: if is_on { parsed.agent_connected } else { Some(false) },
            memory_bytes: parsed.memory_bytes,
            cpus: parsed.cpus,
            hotplugged_disks,
            attached_volumes,
            lacks_volume_controller: self.machine_type.needs_volume_controller && !parsed.has_scsi_controller,
            has_snapshot,
            has_saved_memory: !is_on && parsed.saved_memory.is_some(),
            clock_is_behind: is_on && parsed.clock_is_behind,
        })
    }

    pub(super) fn power(&self, domain: &Domain) -> Result<PowerState, HypervisorError> {
        let (state, _) = domain.state().map_err(|error| self.map_error(&error))?;
        match state.known() {
            // A guest that is shutting down is still running.
            Some(
                DomainState::NoState | DomainState::Running | DomainState::Blocked | DomainState::Shutdown,
            ) => {
                let is_frozen = (self.machine_type.is_frozen)(self, domain)?;
                Ok(if is_frozen { PowerState::Paused } else { PowerState::Running })
            }
            Some(DomainState::Paused | DomainState::PMSuspended) => Ok(PowerState::Paused),
            Some(DomainState::Shutoff) => Ok(PowerState::Off),
            Some(DomainState::Crashed) => Ok(PowerState::Crashed),
            None => {
                // The virt crate reports a failed call as state -1. This call returns the error, such as a domain that is gone.
                domain.is_active().map_err(|error| self.map_error(&error))?;
                Err(self.operation_failed(format!("unknown domain state {}", state.to_raw())))
            }
        }
    }

    /// Returns an error if the domain is not off.
    pub(super) fn check_off(&self, name: &str, domain: &Domain) -> Result<(), HypervisorError> {
        if self.power(domain)? == PowerState::Off {
            return Ok(());
        }
        Err(self.operation_failed(format!("domain {name} is not off; destroy it first")))
    }

    /// Ignores an error if the domain reached the desired state anyway, for example because of a concurrent
    /// call.
    pub(super) fn ok_if(
        &self,
        result: Result<(), virt::error::Error>,
        reached: impl FnOnce() -> Result<bool, HypervisorError>,
    ) -> Result<(), HypervisorError> {
        match result {
            Ok(()) => Ok(()),
            Err(error) => match (classify(&error), reached()) {
                (ErrorKind::InvalidState | ErrorKind::NotFound, Ok(true)) => Ok(()),
                _ => Err(self.map_error(&error)),
            },
        }
    }
}
