//! Spreads the machines of a node pool or a control plane over its zones.

use std::cmp::Reverse;

/// The label of a node with its zone.
pub const LABEL: &str = "topology.kubernetes.io/zone";

/// Returns the zone of a new machine: the one with the fewest machines that are `staying`. Among those, it prefers one that a
/// machine is `leaving`, because the volumes there need a new node. Both lists have one zone for each machine.
pub fn choose<'a>(zones: &'a [String], staying: &[&str], leaving: &[&str]) -> Option<&'a str> {
    let count = |machines: &[&str], zone: &str| machines.iter().filter(|found| **found == zone).count();
    zones.iter().map(String::as_str).min_by_key(|zone| (count(staying, zone), Reverse(count(leaving, zone))))
}

/// Returns true if a machine in this zone may stay in a pool with these zones.
pub fn allows(zones: &[String], zone: Option<&String>) -> bool {
    zones.is_empty() || zone.is_some_and(|zone| zones.contains(zone))
}
