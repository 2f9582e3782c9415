//! The volume that a claim and its `StorageClass` ask for.

use serde_json::{Value, json};

use super::handle::Handle;
use super::objects::{Claim, Class, DRIVER, FINALIZER};
use crate::zones;

const FS_TYPE: &str = "csi.storage.k8s.io/fstype";
const SHARED: &str = "shared";
const MI: u64 = 1 << 20;

pub(super) struct Request<'a> {
    claim: &'a Claim,
    class: &'a Class,
    /// None for a raw block volume.
    fs_type: Option<&'a str>,
    pub is_shared: bool,
}

/// Rounds a size up to whole mebibytes.
pub(super) fn rounded(bytes: u64) -> u64 {
    bytes.next_multiple_of(MI)
}

pub(super) fn quantity(bytes: u64) -> String {
    format!("{}Mi", bytes / MI)
}

pub(super) fn volume_name(claim: &Claim) -> String {
    format!("pvc-{}", claim.target.uid)
}

impl<'a> Request<'a> {
    pub fn new(claim: &'a Claim, class: &'a Class) -> Result<Self, String> {
        let (mut fs_type, mut is_shared) = ("ext4", false);
        for (key, value) in &class.parameters {
            match (key.as_str(), value.as_str()) {
                (FS_TYPE, "ext4" | "xfs") => fs_type = value,
                (SHARED, "true" | "false") => is_shared = value == "true",
                _ => {
                    return Err(format!(
                        "StorageClass {} has the unsupported parameter {key:.80}: \"{value:.80}\": expected {FS_TYPE} with ext4 or xfs, or {SHARED} with \"true\"",
                        claim.class
                    ));
                }
            }
        }
        if let Some(field) = claim.unsupported_field {
            return Err(format!(
                "spec.{field} is not supported for new volumes: create the claim without it"
            ));
        }
        if is_shared && claim.is_block {
            return Err(
                "shared volumes do not support volumeMode Block: use Filesystem, or the StorageClass seedbed"
                    .to_owned(),
            );
        }
        if let Some(mode) = claim.modes.iter().find(|mode| !is_shared && mode.ends_with("Many")) {
            return Err(format!(
                "StorageClass {} does not support {mode}: use ReadWriteOnce, or the StorageClass seedbed-shared",
                claim.class
            ));
        }
        Ok(Self { claim, class, fs_type: (!claim.is_block).then_some(fs_type), is_shared })
    }

    /// Returns the size, which is at least what the file system needs.
    pub fn bytes(&self) -> u64 {
        rounded(self.claim.bytes).max(if self.fs_type == Some("xfs") { 300 * MI } else { 16 * MI })
    }

    pub fn persistent_volume(&self, handle: &Handle, bytes: u64, zone: Option<&str>) -> Value {
        let Self { claim, class, fs_type, is_shared } = self;
        let in_zone =
            |zone| json!({"matchExpressions": [{"key": zones::LABEL, "operator": "In", "values": [zone]}]});
        json!({
            "metadata": {"name": volume_name(claim), "annotations": {"pv.kubernetes.io/provisioned-by": DRIVER}, "finalizers": [FINALIZER]},
            "spec": {
                "accessModes": claim.modes,
                "capacity": {"storage": quantity(bytes)},
                "claimRef": {
                    "apiVersion": "v1", "kind": "PersistentVolumeClaim",
                    "namespace": claim.target.namespace, "name": claim.target.name, "uid": claim.target.uid,
                },
                "csi": {"driver": DRIVER, "volumeHandle": handle, "fsType": fs_type, "volumeAttributes": is_shared.then(|| json!({SHARED: "true"}))},
                "mountOptions": class.mount_options,
                "nodeAffinity": zone.map(|zone| json!({"required": {"nodeSelectorTerms": [in_zone(zone)]}})),
                "persistentVolumeReclaimPolicy": if class.retains { "Retain" } else { "Delete" },
                "storageClassName": claim.class,
                "volumeMode": if claim.is_block { "Block" } else { "Filesystem" },
            },
        })
    }
}
