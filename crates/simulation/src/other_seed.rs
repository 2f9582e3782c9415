//! Another seed cluster that uses the same hosts. The operator must never change what it created.
//!
//! As the documentation requires, it has its own storage pool, so that the inventory of a host contains none of its
//! volumes.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use futures::FutureExt;
use seedbed_hypervisor::in_memory::InMemoryHypervisor;
use seedbed_hypervisor::{
    Boot, DomainSpec, DomainType, Hypervisor, NetworkSpec, NicSpec, Owner, Reservation,
};

/// Name of its network. The name of its domain starts with it.
const NETWORK: &str = "default.theirs";
const MACHINE: &str = "theirs-cp-0";
const MACHINE_UID: &str = "5eed0000-0000-4000-8000-000000000001";
const MAC: &str = "52:54:00:5e:ed:01";

/// Returns true if the domain or network with this name belongs to the other seed cluster.
pub(crate) fn owns(name: &str) -> bool {
    name.starts_with(NETWORK)
}

/// Creates a network and a machine, which is off: otherwise a reboot of the host would change it.
pub(crate) fn create_resources(host: &InMemoryHypervisor) {
    let cluster = Owner {
        seed_uid: Some("another seed".to_owned()),
        namespace: "default".to_owned(),
        cluster: "theirs".to_owned(),
        cluster_uid: "5eed0000-0000-4000-8000-000000000000".to_owned(),
        machine: None,
        machine_uid: None,
    };
    let ip = Ipv4Addr::new(10, 200, 0, 10);
    let network = NetworkSpec {
        name: NETWORK.to_owned(),
        bridge: "sb-theirs".to_owned(),
        cidr: "10.200.0.0/24".parse().expect("a CIDR"),
        dns_domain: "theirs.internal".to_owned(),
        routed_through: None,
        wildcard_domains: Vec::new(),
        reservations: vec![Reservation { mac: MAC.to_owned(), ip, hostname: MACHINE.to_owned() }],
        owner: cluster.clone(),
        records: BTreeSet::new(),
    };
    let domain = DomainSpec {
        name: format!("default.{MACHINE}"),
        uuid: MACHINE_UID.parse().expect("a UUID"),
        owner: Owner {
            machine: Some(MACHINE.to_owned()),
            machine_uid: Some(MACHINE_UID.to_owned()),
            ..cluster
        },
        spec_hash: "0".to_owned(),
        cpus: 2,
        memory_bytes: 2 << 30,
        domain_type: DomainType::Kvm,
        boot: Boot::Disk,
        disks: Vec::new(),
        nics: vec![NicSpec { network: NETWORK.to_owned(), mac: MAC.to_owned() }],
        shares: Vec::new(),
        saved_memory: None,
    };
    // An in-memory host responds at once.
    host.ensure_network(&network).now_or_never().expect("a response").expect("a network");
    host.define_domain(&domain).now_or_never().expect("a response").expect("a domain");
}
