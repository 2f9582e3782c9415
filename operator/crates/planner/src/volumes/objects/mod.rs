//! What decisions need of the storage objects of a child cluster.

use std::collections::BTreeMap;
use std::fmt;

use seedbed_crds::Quantity;
use serde_json::Value;

use super::handle::Handle;
use crate::zones;

pub const DRIVER: &str = "csi.seedbed.dev";
/// Keeps an object until the operator has undone on the host what it did for it.
pub(super) const FINALIZER: &str = "csi.seedbed.dev/volume";
pub(super) const SELECTED_NODE: &str = "volume.kubernetes.io/selected-node";
/// The label of the objects of an NFS server, with the handle of its volume.
pub(super) const SERVER_LABEL: &str = "csi.seedbed.dev/share";
/// Follows the handle in the `PersistentVolume` of that server. Kubernetes would take two with one handle for the same attachment.
pub(super) const SERVER_SUFFIX: &str = ".server";

#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::Display)]
pub enum Resource {
    StorageClass,
    PersistentVolumeClaim,
    PersistentVolume,
    VolumeAttachment,
    VolumeSnapshot,
    VolumeSnapshotContent,
    Service,
    Deployment,
    Event,
}

impl Resource {
    /// The namespace of NFS servers.
    pub const SERVER_NAMESPACE: &str = "kube-system";

    pub fn api_version(self) -> &'static str {
        match self {
            Self::StorageClass | Self::VolumeAttachment => "storage.k8s.io/v1",
            Self::VolumeSnapshot | Self::VolumeSnapshotContent => "snapshot.storage.k8s.io/v1",
            Self::Deployment => "apps/v1",
            Self::PersistentVolumeClaim | Self::PersistentVolume | Self::Service | Self::Event => "v1",
        }
    }

    /// Returns the path of the objects in the namespace, or in the whole cluster if that is empty.
    pub fn path(self, namespace: &str) -> String {
        let (version, kind) = (self.api_version(), self.to_string().to_lowercase());
        let root = if version == "v1" { "api" } else { "apis" };
        let scope = if namespace.is_empty() { String::new() } else { format!("namespaces/{namespace}/") };
        format!("/{root}/{version}/{scope}{kind}{}", if kind.ends_with('s') { "es" } else { "s" })
    }
}

/// One version of an object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target {
    pub resource: Resource,
    pub namespace: String,
    pub name: String,
    pub uid: String,
    pub version: String,
    pub(super) finalizers: Vec<String>,
    pub(super) deleting: bool,
    /// The error that its status shows.
    pub(super) error: Option<String>,
}

impl Target {
    fn read(resource: Resource, object: &Value) -> Self {
        let metadata = &object["metadata"];
        Self {
            resource,
            namespace: text(&metadata["namespace"]),
            name: text(&metadata["name"]),
            uid: text(&metadata["uid"]),
            version: text(&metadata["resourceVersion"]),
            finalizers: texts(&metadata["finalizers"]),
            deleting: !metadata["deletionTimestamp"].is_null(),
            error: ["detachError", "attachError", "error"]
                .iter()
                .find_map(|key| optional(&object["status"][key]["message"])),
        }
    }

    pub(super) fn has_finalizer(&self, finalizer: &str) -> bool {
        self.finalizers.iter().any(|found| found == finalizer)
    }

    pub(super) fn key(&self) -> String {
        if self.namespace.is_empty() {
            self.name.clone()
        } else {
            format!("{}/{}", self.namespace, self.name)
        }
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.resource, self.key())
    }
}

#[derive(Debug, Clone)]
pub(super) struct Class {
    pub parameters: BTreeMap<String, String>,
    pub retains: bool,
    pub waits_for_pod: bool,
    pub mount_options: Vec<String>,
    pub zones: Vec<String>,
}

#[derive(Debug, Clone)]
pub(super) struct Claim {
    pub target: Target,
    /// Whether Kubernetes has found no existing volume, and has handed the claim to this driver.
    pub is_ours: bool,
    pub class: String,
    pub volume: Option<String>,
    pub node: Option<String>,
    pub bytes: u64,
    pub modes: Vec<String>,
    pub is_block: bool,
    /// A field that this driver cannot honor.
    pub unsupported_field: Option<&'static str>,
    /// The kind and the name of the object with its first content.
    pub source: Option<(String, String)>,
}

#[derive(Debug, Clone)]
#[allow(clippy::struct_excessive_bools, reason = "each field is an independent observation")]
pub(super) struct Volume {
    pub target: Target,
    /// None if it is invalid.
    pub handle: Option<Handle>,
    pub is_of_server: bool,
    pub is_shared: bool,
    pub is_block: bool,
    pub retains: bool,
    pub phase: String,
    pub bytes: u64,
    pub fs_type: String,
    pub zones: Vec<String>,
    pub claim_uid: String,
}

#[derive(Debug, Clone)]
pub(super) struct Attachment {
    pub target: Target,
    pub volume: String,
    pub node: String,
    pub is_attached: bool,
    pub metadata: Value,
}

#[derive(Debug, Clone)]
pub(super) struct Content {
    pub target: Target,
    /// The volume to copy, or the snapshot that exists already; none if the handle is invalid.
    pub source: Option<Handle>,
    pub is_ready: bool,
    pub retains: bool,
    /// Whether the snapshot controller has let go of it.
    pub is_released: bool,
    pub snapshot_uid: String,
    /// Whether volumes from it must be raw block volumes, or must not; none if both are allowed.
    pub is_block: Option<bool>,
}

impl Content {
    pub fn handle(&self) -> Handle {
        self.source
            .clone()
            .filter(Handle::is_snapshot)
            .unwrap_or_else(|| Handle::snapshot_for(&self.target.uid))
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct Server {
    pub address: Option<String>,
    pub deployment: Option<Target>,
}

/// All claims and `VolumeSnapshots`, and the other objects of this driver.
#[derive(Debug, Clone, Default)]
pub struct Objects {
    pub(super) classes: BTreeMap<String, Class>,
    pub(super) claims: Vec<Claim>,
    pub(super) volumes: Vec<Volume>,
    pub(super) attachments: Vec<Attachment>,
    pub(super) snapshots: Vec<Target>,
    pub(super) contents: Vec<Content>,
    pub(super) servers: BTreeMap<Handle, Server>,
}

impl Objects {
    pub fn add(&mut self, resource: Resource, object: &Value) {
        let (target, spec) = (Target::read(resource, object), &object["spec"]);
        let served = object["metadata"]["labels"][SERVER_LABEL].as_str().and_then(Handle::parse);
        match (resource, served) {
            (Resource::StorageClass, _) if object["provisioner"] == DRIVER => {
                self.classes.insert(target.name, class(object));
            }
            (Resource::PersistentVolumeClaim, _) => self.claims.push(claim(target, object)),
            (Resource::PersistentVolume, _) if spec["csi"]["driver"] == DRIVER => {
                self.volumes.push(volume(target, object));
            }
            (Resource::VolumeAttachment, _) if spec["attacher"] == DRIVER => {
                self.attachments.push(Attachment {
                    target,
                    volume: text(&spec["source"]["persistentVolumeName"]),
                    node: text(&spec["nodeName"]),
                    is_attached: object["status"]["attached"] == true,
                    metadata: object["status"]["attachmentMetadata"].clone(),
                });
            }
            (Resource::VolumeSnapshot, _) => self.snapshots.push(target),
            (Resource::VolumeSnapshotContent, _) if spec["driver"] == DRIVER => {
                self.contents.push(content(target, object));
            }
            (Resource::Service, Some(handle)) => {
                self.servers.entry(handle).or_default().address = Some(text(&spec["clusterIP"]));
            }
            (Resource::Deployment, Some(handle)) => {
                self.servers.entry(handle).or_default().deployment = Some(target);
            }
            _ => {}
        }
    }

    pub fn has_shared_volumes(&self) -> bool {
        self.volumes.iter().any(|volume| volume.is_shared)
    }

    pub(super) fn volume(&self, name: &str) -> Option<&Volume> {
        self.volumes.iter().find(|volume| volume.target.name == name)
    }

    /// Returns the `PersistentVolumes` with this handle, without that of an NFS server. A user can create several.
    pub(super) fn volumes_of(&self, handle: &Handle) -> impl Iterator<Item = &Volume> {
        self.volumes
            .iter()
            .filter(move |volume| !volume.is_of_server && volume.handle.as_ref() == Some(handle))
    }

    /// Returns the claim that is bound to the volume.
    pub(super) fn claim_of(&self, volume: &Volume) -> Option<&Claim> {
        self.claims.iter().find(|claim| {
            claim.target.uid == volume.claim_uid && claim.volume.as_ref() == Some(&volume.target.name)
        })
    }
}

fn class(object: &Value) -> Class {
    Class {
        parameters: serde_json::from_value(object["parameters"].clone()).unwrap_or_default(),
        retains: object["reclaimPolicy"] == "Retain",
        waits_for_pod: object["volumeBindingMode"] == "WaitForFirstConsumer",
        mount_options: texts(&object["mountOptions"]),
        zones: zones_in(&object["allowedTopologies"], "matchLabelExpressions"),
    }
}

fn claim(target: Target, object: &Value) -> Claim {
    let (spec, annotations) = (&object["spec"], &object["metadata"]["annotations"]);
    // The API server copies `dataSource` to this field.
    let source = &spec["dataSourceRef"];
    let unsupported = [
        ("selector", spec["selector"].is_object()),
        ("volumeAttributesClassName", optional(&spec["volumeAttributesClassName"]).is_some()),
        (
            "dataSourceRef.namespace",
            optional(&source["namespace"]).is_some_and(|other| other != target.namespace),
        ),
    ];
    Claim {
        target,
        is_ours: annotations["volume.kubernetes.io/storage-provisioner"] == DRIVER,
        class: optional(&annotations["volume.beta.kubernetes.io/storage-class"])
            .unwrap_or_else(|| text(&spec["storageClassName"])),
        volume: optional(&spec["volumeName"]),
        node: optional(&annotations[SELECTED_NODE]),
        bytes: bytes(&spec["resources"]["requests"]["storage"]),
        modes: texts(&spec["accessModes"]),
        is_block: spec["volumeMode"] == "Block",
        unsupported_field: unsupported.into_iter().find_map(|(field, is_set)| is_set.then_some(field)),
        source: optional(&source["kind"]).zip(optional(&source["name"])),
    }
}

fn volume(target: Target, object: &Value) -> Volume {
    let spec = &object["spec"];
    let handle = text(&spec["csi"]["volumeHandle"]);
    let served = handle.strip_suffix(SERVER_SUFFIX);
    Volume {
        target,
        handle: Handle::parse(served.unwrap_or(&handle)).filter(|handle| !handle.is_snapshot()),
        is_of_server: served.is_some(),
        is_shared: spec["csi"]["volumeAttributes"]["shared"] == "true",
        is_block: spec["volumeMode"] == "Block",
        retains: spec["persistentVolumeReclaimPolicy"] != "Delete",
        phase: text(&object["status"]["phase"]),
        bytes: bytes(&spec["capacity"]["storage"]),
        fs_type: text(&spec["csi"]["fsType"]),
        zones: zones_in(&spec["nodeAffinity"]["required"]["nodeSelectorTerms"], "matchExpressions"),
        claim_uid: text(&spec["claimRef"]["uid"]),
    }
}

fn content(target: Target, object: &Value) -> Content {
    let (spec, annotations) = (&object["spec"], &object["metadata"]["annotations"]);
    let handle = |key: &str, is_snapshot| {
        Handle::parse(spec["source"][key].as_str()?).filter(|found| found.is_snapshot() == is_snapshot)
    };
    let snapshot_uid = text(&spec["volumeSnapshotRef"]["uid"]);
    let may_change_mode = annotations["snapshot.storage.kubernetes.io/allow-volume-mode-change"] == "true";
    Content {
        target,
        source: handle("volumeHandle", false).or_else(|| handle("snapshotHandle", true)),
        is_ready: object["status"]["readyToUse"] == true,
        retains: spec["deletionPolicy"] != "Delete",
        is_released: snapshot_uid.is_empty()
            || annotations["snapshot.storage.kubernetes.io/volumesnapshot-being-deleted"].is_string(),
        snapshot_uid,
        is_block: spec["sourceVolumeMode"].as_str().filter(|_| !may_change_mode).map(|mode| mode == "Block"),
    }
}

fn zones_in(terms: &Value, field: &str) -> Vec<String> {
    let is_zone = |found: &&Value| {
        found["key"] == zones::LABEL && (found["operator"].is_null() || found["operator"] == "In")
    };
    items(terms)
        .flat_map(|term| items(&term[field]))
        .filter(is_zone)
        .flat_map(|found| texts(&found["values"]))
        .collect()
}

/// The API server accepts only positive sizes, so one that cannot be parsed has too many digits, and exceeds every quota.
fn bytes(value: &Value) -> u64 {
    value.as_str().and_then(|text| Quantity::from(text).bytes()).unwrap_or(i64::MAX.unsigned_abs())
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn texts(value: &Value) -> Vec<String> {
    items(value).map(text).collect()
}

fn text(value: &Value) -> String {
    optional(value).unwrap_or_default()
}

fn optional(value: &Value) -> Option<String> {
    value.as_str().filter(|text| !text.is_empty()).map(str::to_owned)
}
