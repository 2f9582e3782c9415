//! What a cluster and its machines are allocated. It is stored in a `ConfigMap` and not in the status,
//! because many backups do not restore status.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use ipnet::Ipv4Net;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::etcd_recovery::Recovery;
use crate::{ipam, names};

/// The key in the data of the `ConfigMap`.
pub const KEY: &str = "allocations.json";

pub fn config_map_name(cluster: &str) -> String {
    format!("{cluster}-allocations")
}

/// The allocations of a cluster. An allocation never changes. The cluster can release all of them as long as
/// nothing was created with them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Allocations {
    /// The subnet of the machines.
    #[serde(rename = "nodeCIDR")]
    pub node_cidr: Ipv4Net,
    /// The name of the network's bridge on the host.
    pub bridge: String,
    #[serde(default)]
    pub machines: BTreeMap<String, MachineAllocation>,
    /// Whether the control plane was initialized. From then on its machine holds the cluster's data, and
    /// Seedbed never replaces it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub initialized: bool,
    /// The progress of `spec.controlPlane.recoverFrom`. It stays as long as the field does, so that the field acts once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery: Option<Recovery>,
    /// The address indices of a clone that machines of its snapshot have yet to take, each with the pool in the snapshot.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub inherited: BTreeMap<u32, Option<String>>,
    /// The addresses and names that the API server had in the clusters from which the disks come.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub former_endpoints: BTreeSet<String>,
    /// A name of the API server that its kubeconfig expects. It tells apart the members of a pool that have the same keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_name: Option<String>,
    /// The settings that the control plane runs with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settings: Option<Box<seedbed_crds::ClusterSettings>>,
    /// The UIDs of the last restore that has deleted the cluster's volumes, and of the snapshot from which it copies the new ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volumes_restored_by: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MachineAllocation {
    /// The UID of the `DevMachine`.
    pub uid: String,
    /// The index of the machine's address in the node CIDR, and of its pod subnet in the pod CIDR.
    #[serde(rename = "number")]
    pub host_index: u32,
    /// The machine's IP address.
    pub ip: Ipv4Addr,
    /// The MAC address of the machine's network interface.
    pub mac: String,
    /// The UUID of the machine's libvirt domain, unless `spec.source.memory` names another one.
    pub domain_uuid: Uuid,
}

/// The reason why a machine cannot be allocated an address.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AllocationError {
    /// All addresses are allocated.
    #[error(
        "no free address for machine {machine}: {taken} of {possible} are allocated (node CIDR {node_cidr}; pod CIDR {pod_cidr} with a /{} for each node); delete machines, or create a new cluster with larger CIDRs",
        ipam::POD_PREFIX_LEN
    )]
    Exhausted {
        machine: String,
        /// The number of allocated addresses.
        taken: usize,
        /// The number of addresses that machines can have.
        possible: u32,
        node_cidr: Ipv4Net,
        pod_cidr: Ipv4Net,
    },
    #[error(
        "machine {machine} needs the address at position {index} of the node CIDR, as in its snapshot, but another machine already uses that address: reference each pool of the snapshot in only one NodePool"
    )]
    Taken { machine: String, index: u32 },
}

impl Allocations {
    /// Returns the allocations including the machine's. A machine keeps what it has. A recreated machine,
    /// which has the same name and another UID, gets a new identity.
    pub fn allocate(
        &self,
        cluster_uid: &str,
        machine: &str,
        uid: &str,
        pod_cidr: &Ipv4Net,
    ) -> Result<Self, AllocationError> {
        if self.machine(machine, uid).is_some() {
            return Ok(self.clone());
        }
        let mut next = self.clone();
        next.machines.remove(machine);
        let taken: BTreeSet<u32> =
            next.machines.values().map(|m| m.host_index).chain(next.inherited.keys().copied()).collect();
        let host_index = ipam::next_free_host_index(&self.node_cidr, pod_cidr, &taken);
        let (host_index, ip) = host_index
            .and_then(|n| ipam::address(&self.node_cidr, n).map(|ip| (n, ip)))
            .ok_or_else(|| AllocationError::Exhausted {
            machine: machine.to_owned(),
            taken: taken.len(),
            possible: (ipam::max_host_index(&self.node_cidr, pod_cidr) + 1)
                .saturating_sub(ipam::FIRST_HOST_INDEX),
            node_cidr: self.node_cidr,
            pod_cidr: *pod_cidr,
        })?;
        next.insert(cluster_uid, machine, uid, host_index, ip);
        Ok(next)
    }

    /// Returns the allocations including that of a machine from a snapshot, which keeps the position of its address.
    pub fn allocate_at(
        &self,
        cluster_uid: &str,
        machine: &str,
        uid: &str,
        index: u32,
    ) -> Result<Self, AllocationError> {
        let mut next = self.clone();
        next.machines.remove(machine);
        next.inherited.remove(&index);
        let is_free = next.machines.values().all(|other| other.host_index != index);
        let ip = ipam::address(&self.node_cidr, index).filter(|_| is_free);
        let ip = ip.ok_or_else(|| AllocationError::Taken { machine: machine.to_owned(), index })?;
        next.insert(cluster_uid, machine, uid, index, ip);
        Ok(next)
    }

    /// Returns the IP address that belongs to the MAC address of a machine.
    pub fn address_of(&self, cluster_uid: &str, mac: &str) -> Option<Ipv4Addr> {
        let addresses =
            (ipam::FIRST_HOST_INDEX..).map_while(|n| Some((n, ipam::address(&self.node_cidr, n)?)));
        addresses.into_iter().find(|(n, _)| names::mac(cluster_uid, *n) == mac).map(|(_, ip)| ip)
    }

    /// Returns the allocations including the machine's, which uses this address already. Returns `None` if the address
    /// cannot be the machine's: another machine has it, it is outside of the node CIDR, or the MAC address is not its.
    pub fn adopt(
        &self,
        cluster_uid: &str,
        machine: &str,
        uid: &str,
        ip: Ipv4Addr,
        mac: &str,
    ) -> Option<Self> {
        let mut next = self.clone();
        next.machines.remove(machine);
        let host_index = u32::from(ip).checked_sub(u32::from(self.node_cidr.network()))?;
        let is_its = ipam::address(&self.node_cidr, host_index) == Some(ip)
            && names::mac(cluster_uid, host_index) == mac
            && next.machines.values().all(|other| other.ip != ip);
        next.insert(cluster_uid, machine, uid, host_index, ip);
        is_its.then_some(next)
    }

    fn insert(&mut self, cluster_uid: &str, machine: &str, uid: &str, host_index: u32, ip: Ipv4Addr) {
        let allocation = MachineAllocation {
            uid: uid.to_owned(),
            host_index,
            ip,
            mac: names::mac(cluster_uid, host_index),
            domain_uuid: names::domain_uuid(uid),
        };
        self.machines.insert(machine.to_owned(), allocation);
    }

    /// Returns the allocations without the machine's. A machine with the same name and another UID keeps its
    /// own.
    #[must_use]
    pub fn release(&self, machine: &str, uid: &str) -> Self {
        let mut next = self.clone();
        if next.machines.get(machine).is_some_and(|m| m.uid == uid) {
            next.machines.remove(machine);
        }
        next
    }

    /// Returns the allocations without those of machines that do not exist. `exists` takes a UID.
    #[must_use]
    pub fn retain(&self, exists: impl Fn(&str) -> bool) -> Self {
        let mut next = self.clone();
        next.machines.retain(|_, machine| exists(&machine.uid));
        next
    }

    pub fn machine(&self, machine: &str, uid: &str) -> Option<&MachineAllocation> {
        self.machines.get(machine).filter(|m| m.uid == uid)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn empty(range: &str) -> Allocations {
        Allocations {
            node_cidr: range.parse().unwrap(),
            bridge: "sb0".into(),
            machines: BTreeMap::new(),
            initialized: false,
            recovery: None,
            server_name: None,
            volumes_restored_by: None,
            inherited: BTreeMap::new(),
            former_endpoints: BTreeSet::new(),
            settings: None,
        }
    }

    fn pods() -> Ipv4Net {
        "10.244.0.0/16".parse().unwrap()
    }

    #[test]
    fn repeated_allocation_returns_the_same_address() {
        let one = empty("10.64.0.0/24").allocate("c", "cp-0", "u1", &pods()).unwrap();
        let two = one.allocate("c", "cp-0", "u1", &pods()).unwrap();
        assert_eq!(one, two);
        assert_eq!(one.machine("cp-0", "u1").unwrap().ip.to_string(), "10.64.0.10");
        assert!(one.machine("cp-0", "another").is_none());
    }

    #[test]
    fn recreated_machine_gets_a_new_identity() {
        let old = empty("10.64.0.0/24").allocate("c", "w-0", "u1", &pods()).unwrap();
        let new = old.allocate("c", "w-0", "u2", &pods()).unwrap();
        assert_ne!(
            old.machine("w-0", "u1").unwrap().domain_uuid,
            new.machine("w-0", "u2").unwrap().domain_uuid
        );
        assert_eq!(new.release("w-0", "u1"), new);
        assert!(new.release("w-0", "u2").machines.is_empty());
    }

    #[test]
    fn address_in_use_is_adopted_unless_it_is_another_machines() {
        let all = empty("10.64.0.0/24").allocate("c", "w-0", "u0", &pods()).unwrap();
        let all = all.allocate("c", "w-1", "u1", &pods()).unwrap();
        let used = all.machine("w-1", "u1").unwrap();
        let lost = all.release("w-1", "u1");
        assert_eq!(lost.adopt("c", "w-1", "u1", used.ip, &used.mac), Some(all.clone()));
        assert_eq!(all.adopt("c", "w-2", "u2", used.ip, &used.mac), None);
        assert_eq!(lost.adopt("another", "w-1", "u1", used.ip, &used.mac), None);
        assert_eq!(lost.adopt("c", "w-1", "u1", "10.65.0.11".parse().unwrap(), &used.mac), None);
    }

    #[test]
    fn exhausted_error_contains_counts_and_pod_cidr() {
        let mut all = empty("10.64.0.0/24");
        let pods: Ipv4Net = "10.244.0.0/20".parse().unwrap();
        for i in 0..6 {
            all = all.allocate("c", &format!("w-{i}"), &format!("u{i}"), &pods).unwrap();
        }
        let error = all.allocate("c", "w-6", "u6", &pods).unwrap_err().to_string();
        assert!(error.contains("6 of 6") && error.contains("10.244.0.0/20"), "{error}");
    }

    proptest! {
        #[test]
        fn machines_never_share_an_address(ops in proptest::collection::vec((0u8..12, any::<bool>()), 1..80)) {
            let mut all = empty("10.64.0.0/26");
            for (n, add) in ops {
                let name = format!("w-{n}");
                let uid = format!("u{n}");
                all = if add { all.allocate("c", &name, &uid, &pods()).unwrap() } else { all.release(&name, &uid) };
                let ips: BTreeSet<_> = all.machines.values().map(|m| m.ip).collect();
                prop_assert_eq!(ips.len(), all.machines.len());
            }
        }
    }
}
