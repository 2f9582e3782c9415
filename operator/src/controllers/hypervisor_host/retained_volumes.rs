//! Lists the volumes that clusters with `deletionPolicy: Retain` have left on a host.

use seedbed_crds::RetainedVolume;
use seedbed_hypervisor::{Inventory, VolumeInfo};
use seedbed_planner::volumes::{Handle, cluster_of_volume};

use super::orphans::network_of;

pub fn find(inventory: &Inventory) -> Vec<RetainedVolume> {
    let mut volumes: Vec<_> =
        inventory.volumes.iter().filter_map(|volume| as_retained(volume, inventory)).collect();
    volumes.sort_by(|left, right| left.name.cmp(&right.name));
    volumes
}

/// A retained cluster keeps its network, which then has no owner.
fn as_retained(volume: &VolumeInfo, inventory: &Inventory) -> Option<RetainedVolume> {
    let network = network_of(cluster_of_volume(&volume.name)?, inventory)?;
    if network.owner.is_some() {
        return None;
    }
    Some(RetainedVolume {
        name: volume.name.clone(),
        cluster: network.name.replacen('.', "/", 1),
        handle: Handle::of_volume(&volume.name)?.to_string(),
        bytes: volume.capacity_bytes,
    })
}
