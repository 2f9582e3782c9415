//! The volumes of the add-on `seedbed-csi`, in the status of a cluster.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A volume or a volume snapshot that the host stores for a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct VolumeStatus {
    /// The `volumeHandle` of its `PersistentVolume`, which starts with `vol-`, or the `snapshotHandle` of its
    /// `VolumeSnapshotContent`, which starts with `snap-`.
    pub handle: String,
    /// The bytes that count against the quota and the host's capacity: the size of a volume, or the amount of data in a snapshot.
    pub bytes: u64,
    /// The namespace and name of its `PersistentVolumeClaim` or `VolumeSnapshot`, such as `shop/data`. Absent if it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub used_by: Option<String>,
    /// The nodes to which the volume is attached.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<String>,
}

impl VolumeStatus {
    /// Returns `Snapshot`, `Attached` or `Detached`.
    pub fn state(&self) -> &'static str {
        match (self.handle.starts_with("snap-"), self.nodes.is_empty()) {
            (true, _) => "Snapshot",
            (false, false) => "Attached",
            (false, true) => "Detached",
        }
    }
}
