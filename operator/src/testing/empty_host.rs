//! A host in memory whose machines have no guests.

use std::sync::Arc;

use seedbed_hypervisor::in_memory::{GuestRuntime, InMemoryHypervisor};
use seedbed_hypervisor::{DomainSpec, HostInfo};

struct NoGuests;

impl GuestRuntime for NoGuests {
    fn powered_on(&self, _: &DomainSpec) {}

    fn powered_off(&self, _: &str) {}

    fn is_agent_connected(&self, _: &str) -> bool {
        false
    }

    fn agent_command(&self, _: &str, _: &str) -> Result<String, String> {
        Err("no guest".to_owned())
    }
}

/// Returns a host without any objects.
pub fn empty_host() -> InMemoryHypervisor {
    let info = HostInfo {
        hostname: "local".to_owned(),
        hypervisor_version: String::new(),
        manager_version: String::new(),
        cpus: 1,
        memory_bytes: 1,
        pool_capacity_bytes: 1 << 40,
        pool_available_bytes: 1 << 40,
        disk_copies: seedbed_hypervisor::CopyMethod::Overlay,
    };
    InMemoryHypervisor::new(info, Arc::new(NoGuests))
}
