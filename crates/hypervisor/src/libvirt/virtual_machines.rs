//! Defines virtual machines, and talks to their guest agent.

use std::time::Duration;

use virt::domain::Domain;

use super::errors::{ErrorKind, classify};
use super::session::Session;
use super::xml::{BootPaths, PoolVolumes, render_domain};
use crate::{Boot, DomainSpec, HypervisorError};

impl Session {
    pub(super) fn virtual_machine_xml(&self, spec: &DomainSpec) -> Result<String, HypervisorError> {
        let boot = self.boot_paths(&spec.boot)?;
        let memory =
            spec.saved_memory.as_ref().map(|volume| self.inherited_memory(spec, volume)).transpose()?;
        let volumes = PoolVolumes {
            pool: &self.pool,
            boot: boot.as_ref(),
            memory: memory.as_ref(),
            without_apparmor: self.apparmor_denies_disks,
        };
        render_domain(spec, volumes, self.driver).map_err(|error| self.xml_error(&error))
    }

    /// Returns the paths of kernel and initrd on the host.
    fn boot_paths(&self, boot: &Boot) -> Result<Option<BootPaths>, HypervisorError> {
        match boot {
            Boot::Disk => Ok(None),
            Boot::Direct { kernel, initrd, .. } => Ok(Some(BootPaths {
                kernel: self.complete_volume_path(kernel)?,
                initrd: self.complete_volume_path(initrd)?,
            })),
        }
    }

    pub(super) fn qemu_agent(
        &self,
        name: &str,
        domain: &Domain,
        command: &str,
        timeout: Duration,
    ) -> Result<String, HypervisorError> {
        let seconds = i32::try_from(timeout.as_secs().max(1)).unwrap_or(i32::MAX);
        domain.qemu_agent_command(command, seconds, 0).map_err(|error| match classify(&error) {
            ErrorKind::AgentUnresponsive | ErrorKind::InvalidState => HypervisorError::AgentUnresponsive {
                operation: self.operation.clone(),
                domain: name.to_owned(),
                message: error.message().to_owned(),
            },
            ErrorKind::AgentTimedOut => {
                HypervisorError::TimedOut { operation: self.operation.clone(), timeout }
            }
            _ => self.map_error(&error),
        })
    }
}
