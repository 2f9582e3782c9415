//! Compares two observations of a host, to find changes that no event reported.
//!
//! libvirt reports events of domains only, and an event can be lost. One observation per minute finds changes
//! of all clusters on the host, instead of one per cluster and machine.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use seedbed_hypervisor::{DomainInfo, Inventory, NetworkInfo, Owner};

/// The last observation of each host.
#[derive(Debug, Default)]
pub struct InventoryTracker(Mutex<BTreeMap<String, HostSnapshot>>);

#[derive(Debug, Default)]
struct HostSnapshot {
    domains: BTreeMap<String, DomainInfo>,
    networks: BTreeMap<String, NetworkInfo>,
}

impl InventoryTracker {
    /// Returns the owners of domains and networks that were created, deleted or changed since the last
    /// observation; none after the first one, because all objects are reconciled then anyway.
    pub fn changed_owners(&self, host: &str, inventory: &Inventory) -> Vec<Owner> {
        let snapshot = HostSnapshot {
            domains: inventory.domains.iter().map(|d| (d.name.clone(), d.clone())).collect(),
            networks: inventory.networks.iter().map(|n| (n.name.clone(), n.clone())).collect(),
        };
        let mut snapshots = self.lock();
        let owners = snapshots.get(host).map(|previous| {
            let domains =
                changed_entries(&previous.domains, &snapshot.domains).filter_map(|d| d.owner.clone());
            let networks =
                changed_entries(&previous.networks, &snapshot.networks).filter_map(|n| n.owner.clone());
            domains.chain(networks).collect()
        });
        snapshots.insert(host.to_owned(), snapshot);
        owners.unwrap_or_default()
    }

    /// Removes a deleted host.
    pub fn remove(&self, host: &str) {
        self.lock().remove(host);
    }

    fn lock(&self) -> parking_lot::MutexGuard<'_, BTreeMap<String, HostSnapshot>> {
        self.0.lock()
    }
}

/// Returns entries that differ or exist only once: the old value, or the new one of a new entry.
fn changed_entries<'a, T: PartialEq>(
    previous: &'a BTreeMap<String, T>,
    current: &'a BTreeMap<String, T>,
) -> impl Iterator<Item = &'a T> {
    let deleted_or_changed =
        previous.iter().filter(|(name, entry)| current.get(*name) != Some(entry)).map(|(_, entry)| entry);
    let new = current.iter().filter(|(name, _)| !previous.contains_key(*name)).map(|(_, entry)| entry);
    deleted_or_changed.chain(new)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn network(cluster: &str, active: bool) -> NetworkInfo {
        NetworkInfo {
            name: format!("default.{cluster}"),
            owner: Some(Owner {
                seed_uid: None,
                namespace: "default".to_owned(),
                cluster: cluster.to_owned(),
                cluster_uid: format!("uid-{cluster}"),
                machine: None,
                machine_uid: None,
            }),
            active,
            bridge: None,
            cidr: None,
            reservations: Vec::new(),
            records: BTreeSet::new(),
        }
    }

    fn inventory(networks: Vec<NetworkInfo>) -> Inventory {
        Inventory { networks, ..Inventory::default() }
    }

    #[test]
    fn changed_networks_report_their_owners() {
        let tracker = InventoryTracker::default();
        let clusters = |networks: Vec<NetworkInfo>| {
            let owners = tracker.changed_owners("local", &inventory(networks));
            let mut clusters: Vec<String> = owners.into_iter().map(|owner| owner.cluster).collect();
            clusters.sort();
            clusters
        };
        assert!(clusters(vec![network("a", true), network("b", true)]).is_empty());
        assert!(clusters(vec![network("b", true), network("a", true)]).is_empty());
        assert_eq!(clusters(vec![network("a", false), network("c", true)]), ["a", "b", "c"]);
        tracker.remove("local");
        assert!(clusters(Vec::new()).is_empty());
    }
}
