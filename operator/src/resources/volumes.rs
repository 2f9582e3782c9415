//! Questions about the volumes that the add-on `seedbed-csi` gives a `DevCluster`.

use seedbed_crds::{BuiltInAddon, DevCluster, VolumeStatus};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumeReport {
    pub volumes: Vec<VolumeStatus>,
    pub problems: Vec<String>,
}

pub fn has_addon(cluster: &DevCluster) -> bool {
    cluster.spec.addons.iter().any(|addon| addon.built_in() == Some(BuiltInAddon::Csi))
}

pub fn in_status(cluster: &DevCluster) -> &[VolumeStatus] {
    cluster.status.as_ref().map_or(&[], |status| &status.volumes)
}

pub fn bytes(volumes: &[VolumeStatus]) -> u64 {
    volumes.iter().map(|volume| volume.bytes).fold(0, u64::saturating_add)
}
