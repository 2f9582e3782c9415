//! Converts API objects to the capacity types of the planner.

use seedbed_crds::{DevMachine, HypervisorHost, HypervisorHostSpec, MachineResources, MachineSize, Quantity};
use seedbed_hypervisor::HostInfo;
use seedbed_planner::capacity::{Claim, HostCapacity, ResourceRequest};

/// Returns the capacity of the host with its reservations and overcommit.
pub fn host_capacity(info: &HostInfo, spec: &HypervisorHostSpec) -> HostCapacity {
    capacity(info.memory_bytes, info.pool_capacity_bytes, spec)
}

/// Returns the capacity without a call to the host. The sizes in its status are rounded down.
pub fn reported_capacity(host: &HypervisorHost) -> Option<HostCapacity> {
    let resources = host.status.as_ref()?.resources.as_ref()?;
    let bytes = |size: &str| Quantity::from(size).bytes();
    Some(capacity(bytes(&resources.memory)?, bytes(&resources.disk)?, &host.spec))
}

fn capacity(memory_bytes: u64, disk_bytes: u64, spec: &HypervisorHostSpec) -> HostCapacity {
    HostCapacity {
        memory_bytes,
        reserved_memory_bytes: spec.reserved_memory.bytes().unwrap_or(0),
        memory_percent: u32::try_from(spec.memory_overcommit_percent).unwrap_or(0),
        disk_bytes,
        disk_percent: u32::try_from(spec.disk_overcommit_percent).unwrap_or(0),
        namespace_memory_bytes: spec.memory_per_namespace.as_ref().map(|limit| limit.bytes().unwrap_or(0)),
    }
}

/// Returns what a machine of that size holds of its host.
pub fn claim<'a>(machine: &'a DevMachine, size: &MachineSize) -> Claim<'a> {
    let namespace = machine.metadata.namespace.as_deref().unwrap_or_default();
    Claim { namespace, request: resource_request(&machine.spec.machine, size) }
}

/// Returns what snapshots or volumes of that size hold of their host.
pub fn disk_claim(disk_bytes: u64) -> Claim<'static> {
    Claim { namespace: "", request: ResourceRequest { memory_bytes: 0, disk_bytes } }
}

/// Returns the claim without its memory, unless the machine `holds_memory`.
pub fn held(mut claim: Claim<'_>, holds_memory: bool) -> Claim<'_> {
    if !holds_memory {
        claim.request.memory_bytes = 0;
    }
    claim
}

/// Returns the memory of a machine with that size, and the size of all its disks.
pub fn resource_request(machine: &MachineResources, size: &MachineSize) -> ResourceRequest {
    let extra = machine.extra_disks.iter().filter_map(|disk| disk.size.bytes());
    ResourceRequest {
        memory_bytes: size.memory_bytes(),
        disk_bytes: extra.fold(machine.disk.bytes().unwrap_or(0), u64::saturating_add),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn request_includes_extra_disks() {
        let disks = json!([{"name": "a", "size": "2Gi"}, {"name": "b", "size": "512Mi"}]);
        let machine = json!({"cpus": 2, "memory": "3Gi", "disk": "20Gi", "extraDisks": disks});
        let machine: MachineResources = serde_json::from_value(machine).unwrap();
        let request = resource_request(&machine, &MachineSize::from(&machine));
        assert_eq!(request, ResourceRequest { memory_bytes: 3 << 30, disk_bytes: (22 << 30) + (512 << 20) });
    }
}
