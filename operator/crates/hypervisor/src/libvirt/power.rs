//! Shuts guests down, suspends them, and disconnects them from their networks.

use virt::domain::Domain;
use virt::sys;

use super::container_power::signal_init;
use super::session::Session;
use super::xml::{DomainXml, Driver, parse_domain, render_nic};
use crate::{HypervisorError, NicSpec, Owner, PowerState};

/// The signal that makes systemd power the machine off: `SIGRTMIN+4`. The C library reserves the first two real-time
/// signals, and libvirt counts them.
const SYSTEMD_POWER_OFF: sys::virDomainProcessSignal = sys::VIR_DOMAIN_PROCESS_SIGNAL_RT6;

impl Session {
    pub(super) fn shutdown_domain(&self, name: &str, owner: &Owner) -> Result<(), HypervisorError> {
        let Some(domain) = self.owned_domain(name, owner)? else {
            return Ok(());
        };
        if self.power(&domain)? == PowerState::Off {
            return Ok(());
        }
        let requested = match self.driver {
            // libvirt's own request reaches only other init systems.
            Driver::Lxc => signal_init(&domain, SYSTEMD_POWER_OFF),
            Driver::Qemu | Driver::Test => domain.shutdown(),
        };
        self.ok_if(requested, || Ok(self.power(&domain)? == PowerState::Off))
    }

    pub(super) fn suspend_domain(&self, name: &str, owner: &Owner) -> Result<(), HypervisorError> {
        let domain = self.running_domain(name, owner)?;
        if self.power(&domain)? == PowerState::Paused {
            return Ok(());
        }
        match self.ok_if(domain.suspend(), || Ok(self.power(&domain)? == PowerState::Paused)) {
            // The driver reports no special error.
            Err(HypervisorError::OperationFailed { message, .. }) if self.driver == Driver::Lxc => {
                let hint = "container machines need a host with cgroup v1 for that: halt or isolate the machine instead";
                Err(HypervisorError::Unsupported {
                    operation: format!("{} ({message}; {hint})", self.operation),
                })
            }
            result => result,
        }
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
        let live = sys::VIR_DOMAIN_AFFECT_LIVE;
        let changed = match (self.driver, connected) {
            // The driver cannot change a device of a running container.
            (Driver::Lxc, true) => domain.attach_device_flags(&xml, live),
            (Driver::Lxc, false) => domain.detach_device_flags(&xml, live),
            (Driver::Qemu, _) => domain.update_device_flags(&xml, live),
            (Driver::Test, _) => {
                return Err(HypervisorError::Unsupported { operation: self.operation.clone() });
            }
        };
        let Err(error) = changed else { return Ok(()) };
        let error = self.map_error(&error);
        // A concurrent call may have done the same.
        if is_connected(&self.parsed(&domain)?) == connected { Ok(()) } else { Err(error) }
    }

    /// Returns true if all network cards of a running domain are connected.
    pub(super) fn is_connected(&self, domain: &Domain, found: &DomainXml) -> Result<bool, HypervisorError> {
        if self.driver != Driver::Lxc || !found.nics.is_empty() {
            return Ok(found.nics.iter().all(|nic| nic.link_up));
        }
        // Only the definition still has a network card that was detached.
        let defined =
            domain.xml_desc(sys::VIR_DOMAIN_XML_INACTIVE).map_err(|error| self.map_error(&error))?;
        let defined = parse_domain(&defined).map_err(|error| self.xml_error(&error))?;
        Ok(defined.nics.is_empty())
    }

    /// Returns the domain. Fails if it is missing, off, or has another owner.
    pub(super) fn running_domain(&self, name: &str, owner: &Owner) -> Result<Domain, HypervisorError> {
        let domain =
            self.owned_domain(name, owner)?.ok_or_else(|| self.not_found(format!("domain {name}")))?;
        if matches!(self.power(&domain)?, PowerState::Running | PowerState::Paused) {
            return Ok(domain);
        }
        Err(self.operation_failed(format!("domain {name} is off, expected a running one; start it first")))
    }
}
