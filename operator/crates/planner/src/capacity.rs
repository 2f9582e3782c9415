//! Checks whether a host has capacity for a machine or for snapshots.

use seedbed_crds::quantity::display;

/// The capacity that a host offers to machines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HostCapacity {
    pub memory_bytes: u64,
    /// The memory that is reserved for the host itself, in bytes.
    pub reserved_memory_bytes: u64,
    /// The percentage of the remaining memory that machines can request. More than 100 overcommits it.
    pub memory_percent: u32,
    /// The size of the storage pool, in bytes.
    pub disk_bytes: u64,
    /// The percentage of the storage pool that machines can request. More than 100 overcommits it.
    pub disk_percent: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ResourceRequest {
    pub memory_bytes: u64,
    /// The requested disk space, in bytes.
    pub disk_bytes: u64,
}

impl ResourceRequest {
    fn plus(self, other: Self) -> Self {
        Self {
            memory_bytes: self.memory_bytes.saturating_add(other.memory_bytes),
            disk_bytes: self.disk_bytes.saturating_add(other.disk_bytes),
        }
    }
}

/// Checks whether a machine fits on the host besides the `allocated` ones. The error says what is missing and
/// how to fix it.
///
/// `waiting` are the machines that have nothing on the host yet and precede this one, in their order. Those
/// that fit come first, so that no two machines count on the same memory. Those that do not fit block no
/// other machine.
pub fn check_fit(
    host: &str,
    capacity: &HostCapacity,
    allocated: &[ResourceRequest],
    waiting: &[ResourceRequest],
    request: ResourceRequest,
) -> Result<(), String> {
    let memory = with_overcommit(
        capacity.memory_bytes.saturating_sub(capacity.reserved_memory_bytes),
        capacity.memory_percent,
    );
    let disk = with_overcommit(capacity.disk_bytes, capacity.disk_percent);
    let mut taken = allocated.iter().copied().fold(ResourceRequest::default(), ResourceRequest::plus);
    for older in waiting {
        let with_older = taken.plus(*older);
        if with_older.memory_bytes <= memory && with_older.disk_bytes <= disk {
            taken = with_older;
        }
    }
    let needed = taken.plus(request);
    if needed.memory_bytes > memory {
        let details = format!(
            "total {}, reserved {}, memoryOvercommitPercent {}",
            display(capacity.memory_bytes),
            display(capacity.reserved_memory_bytes),
            capacity.memory_percent,
        );
        let amounts = [memory, taken.memory_bytes, request.memory_bytes];
        return Err(shortage(host, ["memory", "memory"], &details, amounts));
    }
    if needed.disk_bytes > disk {
        let details = format!(
            "storage pool {}, diskOvercommitPercent {}",
            display(capacity.disk_bytes),
            capacity.disk_percent,
        );
        let amounts = [disk, taken.disk_bytes, request.disk_bytes];
        return Err(shortage(host, ["disk space", "disk"], &details, amounts));
    }
    Ok(())
}

/// Describes a resource that the host lacks, by its name and its field in the specs.
fn shortage(
    host: &str,
    [resource, field]: [&str; 2],
    details: &str,
    [limit, taken, request]: [u64; 3],
) -> String {
    let (left, limit_text, requested) =
        (display(limit.saturating_sub(taken)), display(limit), display(request));
    if request > limit {
        return format!(
            "host {host} has {limit_text} of {resource} for machines ({details}), and this machine requests {requested}: it never fits; reduce this machine's {field}, or raise the host's {field}OvercommitPercent"
        );
    }
    format!(
        "host {host} has {left} of {limit_text} of {resource} left for machines ({details}), and this machine requests {requested}: delete machines, reduce this machine's {field}, or raise the host's {field}OvercommitPercent"
    )
}

/// Checks whether snapshots of that size fit on the host besides all machines. The error says what is missing
/// and how to fix it.
pub fn check_snapshots_fit(
    host: &str,
    capacity: &HostCapacity,
    allocated: &[ResourceRequest],
    bytes: u64,
) -> Result<(), String> {
    let disk = with_overcommit(capacity.disk_bytes, capacity.disk_percent);
    let allocated: u64 = allocated.iter().map(|d| d.disk_bytes).sum();
    let left = disk.saturating_sub(allocated);
    if bytes <= left {
        return Ok(());
    }
    Err(format!(
        "host {host} has {} of {} of disk space left for machines, and snapshots of the control planes' disks need up to {}: delete machines, or raise the host's diskOvercommitPercent",
        display(left),
        display(disk),
        display(bytes),
    ))
}

fn with_overcommit(bytes: u64, percent: u32) -> u64 {
    u64::try_from(u128::from(bytes) * u128::from(percent) / 100).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const GI: u64 = 1 << 30;
    const CAPACITY: HostCapacity = HostCapacity {
        memory_bytes: 16 * GI,
        reserved_memory_bytes: 2 * GI,
        memory_percent: 100,
        disk_bytes: 100 * GI,
        disk_percent: 100,
    };

    fn request(memory: u64, disk: u64) -> ResourceRequest {
        ResourceRequest { memory_bytes: memory * GI, disk_bytes: disk * GI }
    }

    #[test]
    fn machine_that_uses_all_capacity_fits() {
        assert_eq!(check_fit("h", &CAPACITY, &[request(10, 50)], &[], request(4, 50)), Ok(()));
    }

    #[test]
    fn capacity_errors_contain_the_numbers() {
        let memory = check_fit("h", &CAPACITY, &[request(10, 20)], &[], request(5, 20)).unwrap_err();
        assert!(
            memory.contains("4.0Gi of 14.0Gi of memory left") && memory.contains("requests 5.0Gi"),
            "{memory}"
        );
        let disk = check_fit("h", &CAPACITY, &[request(1, 90)], &[], request(1, 20)).unwrap_err();
        assert!(
            disk.contains("10.0Gi of 100.0Gi of disk space left") && disk.contains("requests 20.0Gi"),
            "{disk}"
        );
    }

    #[test]
    fn waiting_machine_blocks_others_only_if_it_fits() {
        let fits = |waiting: &[ResourceRequest]| {
            check_fit("h", &CAPACITY, &[request(4, 10)], waiting, request(4, 10)).is_ok()
        };
        for never_or_later in [request(100, 10), request(u64::MAX / GI, 10), request(12, 10), request(1, 95)]
        {
            assert!(fits(&[never_or_later]), "{never_or_later:?}");
        }
        assert!(!fits(&[request(8, 10)]));
        assert!(!fits(&[request(12, 10), request(8, 10)]));
    }

    #[test]
    fn machine_larger_than_the_host_never_fits() {
        for request in [request(15, 1), request(1, 101)] {
            let message = check_fit("h", &CAPACITY, &[], &[], request).unwrap_err();
            assert!(message.contains("never fits"), "{message}");
        }
    }

    #[test]
    fn snapshots_fit_only_besides_all_machines() {
        let allocated = [request(4, 50), request(4, 30)];
        assert_eq!(check_snapshots_fit("h", &CAPACITY, &allocated, 20 * GI), Ok(()));
        let message = check_snapshots_fit("h", &CAPACITY, &allocated, 21 * GI).unwrap_err();
        assert!(message.contains("20.0Gi of 100.0Gi") && message.contains("up to 21.0Gi"), "{message}");
    }

    #[test]
    fn overcommit_raises_capacity() {
        let capacity = HostCapacity { memory_percent: 200, ..CAPACITY };
        assert_eq!(check_fit("h", &capacity, &[request(20, 1)], &[], request(8, 1)), Ok(()));
    }
}
