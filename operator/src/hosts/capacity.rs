//! Converts API objects to the capacity types of the planner.

use seedbed_crds::{HypervisorHostSpec, MachineResources, MachineSize};
use seedbed_hypervisor::HostInfo;
use seedbed_planner::capacity::{HostCapacity, ResourceRequest};

/// Returns the capacity of the host with its reservations and overcommit.
pub fn host_capacity(info: &HostInfo, spec: &HypervisorHostSpec) -> HostCapacity {
    HostCapacity {
        memory_bytes: info.memory_bytes,
        reserved_memory_bytes: spec.reserved_memory.bytes().unwrap_or(0),
        memory_percent: u32::try_from(spec.memory_overcommit_percent).unwrap_or(0),
        disk_bytes: info.pool_capacity_bytes,
        disk_percent: u32::try_from(spec.disk_overcommit_percent).unwrap_or(0),
    }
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
