//! Finds the disks with data that a host has of a machine.

use seedbed_crds::{DevMachine, HypervisorHost};
use seedbed_hypervisor::{Hypervisor, HypervisorError};

use crate::capabilities;
use crate::resources::machine;

#[derive(Debug, Clone)]
pub struct Disk {
    /// 0 for the root disk, and from 1 for the extra disks.
    pub position: usize,
    /// The space that it takes.
    pub bytes: u64,
}

/// Asks the host, because the status of a machine can be older than the loss of a disk. A machine without any recorded job may have lost
/// its status, so its disks count too.
pub async fn with_data(
    machine: &DevMachine,
    host: &HypervisorHost,
    hypervisor: &dyn Hypervisor,
) -> Result<Vec<Disk>, HypervisorError> {
    let mut disks = Vec::new();
    if machine::had_data(machine) || machine::bootstrap(machine).is_none() {
        let volumes = machine::disk_volumes(machine, capabilities::of(&host.spec).needs_short_volume_names);
        for (position, volume) in volumes.into_iter().enumerate() {
            if let Some(found) = hypervisor.volume(&volume).await? {
                disks.push(Disk { position, bytes: found.allocation_bytes });
            }
        }
    }
    Ok(disks)
}
