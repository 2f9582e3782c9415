//! Tests the in-memory hypervisor: the conformance suite, and behavior that only this backend has.

// Helpers may panic: this fails the test that calls them.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stdout)]

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use seedbed_hypervisor::conformance::{self, Fixture};
use seedbed_hypervisor::in_memory::{GuestRuntime, InMemoryHypervisor};
use seedbed_hypervisor::{
    AttachedDisk, Boot, DiskSpec, DomainSpec, DomainType, HostInfo, Hypervisor, HypervisorError, NetworkSpec,
    NicSpec, PowerState, VolumeFormat, VolumeInfo, VolumeSpec,
};
use uuid::Uuid;

/// Guests whose agents respond with the command itself.
#[derive(Default)]
struct Echo {
    on: Mutex<BTreeSet<String>>,
}

impl GuestRuntime for Echo {
    fn powered_on(&self, machine: &DomainSpec) {
        self.on.lock().unwrap().insert(machine.name.clone());
    }

    fn powered_off(&self, domain: &str) {
        self.on.lock().unwrap().remove(domain);
    }

    fn is_agent_connected(&self, domain: &str) -> bool {
        self.on.lock().unwrap().contains(domain)
    }

    fn agent_command(&self, _: &str, command: &str) -> Result<String, String> {
        Ok(command.to_owned())
    }
}

fn host() -> InMemoryHypervisor {
    let info = HostInfo {
        hostname: "simulated".to_owned(),
        hypervisor_version: "simulated".to_owned(),
        manager_version: "simulated".to_owned(),
        cpus: 8,
        memory_bytes: 64 << 30,
        pool_capacity_bytes: 1 << 40,
        pool_available_bytes: 1 << 40,
        disk_copies: seedbed_hypervisor::CopyMethod::Overlay,
    };
    InMemoryHypervisor::new(info, Arc::new(Echo::default()))
}

fn fixture() -> Fixture {
    Fixture {
        prefix: "conformance".to_owned(),
        domain_type: DomainType::Kvm,
        cidr: "10.203.17.0/24".parse().unwrap(),
        bridge: "sb-conf".to_owned(),
        image: None,
        foreign_domain: Some("foreign".to_owned()),
        foreign_network: Some("foreign".to_owned()),
        guests_release_disks: true,
    }
}

fn machine(name: &str) -> DomainSpec {
    DomainSpec {
        name: name.to_owned(),
        uuid: Uuid::new_v5(&Uuid::NAMESPACE_URL, name.as_bytes()),
        owner: fixture().owner(0),
        spec_hash: "1".to_owned(),
        cpus: 2,
        memory_bytes: 1 << 30,
        domain_type: DomainType::Kvm,
        boot: Boot::Disk,
        disks: Vec::new(),
        nics: Vec::new(),
        shares: Vec::new(),
        saved_memory: None,
    }
}

#[tokio::test]
async fn in_memory_host_passes_conformance_suite() {
    let host = host();
    host.make_foreign_domain(machine("foreign"), false);
    host.make_foreign_network("foreign");
    let report = conformance::run(&host, &fixture()).await;
    println!("{report}");
    assert!(report.failed.is_empty() && report.unsupported.is_empty(), "{report}");
}

#[tokio::test]
async fn domain_start_requires_disks_and_network() {
    let host = host();
    let fixture = fixture();
    let owner = fixture.owner(0);
    let spec = DomainSpec {
        disks: vec![DiskSpec {
            volume: "disk".to_owned(),
            format: VolumeFormat::Qcow2,
            read_only: false,
            serial: None,
        }],
        nics: vec![NicSpec { network: "net".to_owned(), mac: "52:54:00:00:00:01".to_owned() }],
        ..machine("default.m")
    };
    host.define_domain(&spec).await.unwrap();
    let refused = |result| matches!(result, Err(HypervisorError::OperationFailed { .. }));
    assert!(refused(host.start_domain(&spec.name, &owner).await));
    let disk = VolumeSpec {
        name: "disk".to_owned(),
        capacity_bytes: 1 << 30,
        format: VolumeFormat::Qcow2,
        backing: None,
    };
    host.create_volume(&disk).await.unwrap();
    assert!(refused(host.start_domain(&spec.name, &owner).await));
    let network = NetworkSpec {
        name: "net".to_owned(),
        bridge: fixture.bridge.clone(),
        cidr: fixture.cidr,
        dns_domain: "demo.seedbed".to_owned(),
        routed_through: None,
        wildcard_domains: Vec::new(),
        reservations: Vec::new(),
        owner: owner.clone(),
        records: BTreeSet::new(),
    };
    host.ensure_network(&network).await.unwrap();
    host.start_domain(&spec.name, &owner).await.unwrap();
    let info = host.domain(&spec.name).await.unwrap().unwrap();
    assert_eq!((info.power, info.agent_connected), (PowerState::Running, Some(true)));
}

#[tokio::test]
async fn attached_disk_disappears_when_power_is_lost() {
    let host = host();
    let spec = machine("default.m");
    let disk = AttachedDisk {
        volume: "upgrade".to_owned(),
        format: VolumeFormat::Qcow2,
        serial: "upgrade".to_owned(),
    };
    let complete = VolumeInfo {
        name: disk.volume.clone(),
        capacity_bytes: 1 << 20,
        allocation_bytes: 1 << 20,
        complete: true,
    };
    host.put_volume(&disk.volume, Some(complete)).unwrap();
    host.define_domain(&spec).await.unwrap();
    for stop in [InMemoryHypervisor::cut_power, InMemoryHypervisor::crash] {
        host.start_domain(&spec.name, &spec.owner).await.unwrap();
        host.attach_disk(&spec.name, &spec.owner, &disk).await.unwrap();
        let redefined = DomainSpec { spec_hash: "2".to_owned(), ..spec.clone() };
        host.define_domain(&redefined).await.unwrap();
        assert_eq!(host.hotplugged_disks(&spec.name), std::slice::from_ref(&disk));
        stop(&host, &spec.name);
        assert_eq!(host.hotplugged_disks(&spec.name), []);
    }
}

#[tokio::test]
async fn networks_cannot_share_range_or_bridge() {
    let host = host();
    let fixture = fixture();
    let network = |name: &str, bridge: &str, cidr: &str| NetworkSpec {
        name: name.to_owned(),
        bridge: bridge.to_owned(),
        cidr: cidr.parse().unwrap(),
        dns_domain: "demo.seedbed".to_owned(),
        routed_through: None,
        wildcard_domains: Vec::new(),
        reservations: Vec::new(),
        owner: fixture.owner(0),
        records: BTreeSet::new(),
    };
    host.ensure_network(&network("a", "br-a", "10.64.0.0/24")).await.unwrap();
    for (bridge, cidr) in [("br-a", "10.64.1.0/24"), ("br-b", "10.64.0.128/25")] {
        let result = host.ensure_network(&network("b", bridge, cidr)).await;
        assert!(matches!(result, Err(HypervisorError::OperationFailed { .. })), "{result:?}");
        assert_eq!(host.network("b").await.unwrap(), None);
    }
    host.ensure_network(&network("b", "br-b", "10.64.1.0/24")).await.unwrap();
}

#[tokio::test]
async fn agent_responds_only_while_domain_runs() {
    let host = host();
    let spec = machine("default.m");
    let name = &spec.name;
    let owner = &spec.owner;
    let ask = || host.agent_command(name, owner, "{}", Duration::from_secs(1));
    host.define_domain(&spec).await.unwrap();
    assert!(matches!(ask().await, Err(HypervisorError::AgentUnresponsive { .. })));
    host.start_domain(name, owner).await.unwrap();
    assert_eq!(ask().await, Ok("{}".to_owned()));
    host.destroy_domain(name, owner).await.unwrap();
    assert!(matches!(ask().await, Err(HypervisorError::AgentUnresponsive { .. })));
}
