//! Shuts guests down, suspends them, and disconnects them from their networks.

use virt::domain::Domain;

use super::session::Session;
use super::xml::{DomainXml, parse_domain, render_nic};
use crate::{HypervisorError, NicSpec, Owner, PowerState};

impl Session {
    pub(super) fn shutdown_domain(&self, name: &str, owner: &Owner) -> Result<(), HypervisorError> {
        let Some(domain) = self.owned_domain(name, owner)? else {
            return Ok(());
        };
        if self.power(&domain)? == PowerState::Off {
            return Ok(());
        }
        let requested = (self.machine_type.request_shutdown)(self, &domain);
        self.ok_if(requested, || Ok(self.power(&domain)? == PowerState::Off))
    }

    pub(super) fn suspend_domain(&self, name: &str, owner: &Owner) -> Result<(), HypervisorError> {
        let domain = self.running_domain(name, owner)?;
        if self.power(&domain)? == PowerState::Paused {
            return Ok(());
        }
        (self.machine_type.suspend)(self, &domain)
    }

    pub(super) fn suspend_with_libvirt(&self, domain: &Domain) -> Result<(), HypervisorError> {
        self.ok_if(domain.suspend(), || Ok(self.power(domain)? == PowerState::Paused))
    }

    pub(super) fn resume_with_libvirt(&self, domain: &Domain) -> Result<(), HypervisorError> {
        self.ok_if(domain.resume().map(drop), || Ok(self.power(domain)? == PowerState::Running))
    }

    pub(super) fn set_link(
        &self,
        name: &str,
        owner: &Owner,
        nic: &NicSpec,
        connected: bool,
    ) -> Result<(), HypervisorError> {
        let domain = self.running_domain(name, owner)?;
        let found = self.parsed(&domain)?;
        let is_connected =
            |found: &DomainXml| found.nics.iter().any(|found| found.mac == nic.mac && found.link_up);
        if is_connected(&found) == connected {
            return Ok(());
        }
        let xml = render_nic(nic, connected).map_err(|error| self.xml_error(&error))?;
        let Some(change_link) = self.machine_type.change_link else {
            return Err(HypervisorError::Unsupported { operation: self.operation.clone() });
        };
        let changed = change_link(&domain, &xml, connected);
        let Err(error) = changed else { return Ok(()) };
        let error = self.map_error(&error);
        // A concurrent call may have done the same.
        if is_connected(&self.parsed(&domain)?) == connected { Ok(()) } else { Err(error) }
    }

    /// Returns true if all network cards of a running domain are connected.
    pub(super) fn is_connected(&self, domain: &Domain, found: &DomainXml) -> Result<bool, HypervisorError> {
        if !found.nics.is_empty() {
            return Ok(found.nics.iter().all(|nic| nic.link_up));
        }
        // Only the definition still has a network card that was detached to disconnect it.
        let defined = parse_domain(&self.definition(domain)?).map_err(|error| self.xml_error(&error))?;
        Ok(defined.nics.is_empty())
    }

    /// Returns the domain. Fails if it is missing, off, or has another owner.
    pub(super) fn running_domain(&self, name: &str, owner: &Owner) -> Result<Domain, HypervisorError> {
        let domain =
            self.owned_domain(name, owner)?.ok_or_else(|| self.not_found(format!("domain {name}")))?;
        if matches!(self.power(&domain)?, PowerState::Running | PowerState::Paused) {
            return Ok(domain);
        }
        Err(self.operation_failed(format!("domain {name} is not running; start it first")))
    }
}
