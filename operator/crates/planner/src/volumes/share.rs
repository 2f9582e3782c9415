//! The NFS server through which virtual machines share a volume.
//!
//! The server is a pod that uses the volume as `ReadWriteOnce`, so Kubernetes moves it like any other. The shared `PersistentVolume` owns
//! all its objects.

use serde_json::{Value, json};

use super::handle::Handle;
use super::objects::{DRIVER, FINALIZER, Resource, SERVER_LABEL, SERVER_SUFFIX, Volume};
use super::request::quantity;

/// The image of the node plugin, which `images/csi-image` builds.
pub const IMAGE: &str = "registry.seedbed.invalid/seedbed/seedbed-csi:v1";
const PORT: u16 = 2049;

/// Returns the objects in the order of their creation. The server counts as complete if the last two exist.
pub(super) fn objects(volume: &Volume, handle: &Handle) -> Vec<(Resource, Value)> {
    let (name, namespace, labels) =
        (format!("seedbed-share-{handle}"), Resource::SERVER_NAMESPACE, json!({SERVER_LABEL: handle}));
    let owners = json!([{"apiVersion": "v1", "kind": "PersistentVolume", "name": volume.target.name, "uid": volume.target.uid}]);
    let object = |spec| json!({"metadata": {"namespace": namespace, "name": name, "labels": labels, "ownerReferences": owners}, "spec": spec});
    let size = json!({"storage": quantity(volume.bytes)});
    let device = json!({
        "metadata": {"name": name, "labels": labels, "ownerReferences": owners, "finalizers": [FINALIZER]},
        "spec": {
            "accessModes": ["ReadWriteOncePod"], "capacity": size, "claimRef": {"namespace": namespace, "name": name},
            "csi": {"driver": DRIVER, "volumeHandle": format!("{handle}{SERVER_SUFFIX}"), "fsType": volume.fs_type},
            "persistentVolumeReclaimPolicy": "Retain",
        },
    });
    let claim = json!({"accessModes": ["ReadWriteOncePod"], "resources": {"requests": size}, "storageClassName": "", "volumeName": name});
    let pod = json!({
        "automountServiceAccountToken": false,
        "priorityClassName": "system-cluster-critical",
        // When the only worker node is drained, its pods still need the server to unmount.
        "tolerations": [{"key": "node-role.kubernetes.io/control-plane", "operator": "Exists"}],
        "containers": [{
            "name": "nfs", "image": IMAGE, "args": ["share", handle], "securityContext": {"privileged": true},
            "startupProbe": {"tcpSocket": {"port": PORT}, "periodSeconds": 1, "failureThreshold": 120},
            "volumeMounts": [{"name": "export", "mountPath": "/export"}, {"name": "devices", "mountPath": "/dev"}],
        }],
        "volumes": [{"name": "export", "persistentVolumeClaim": {"claimName": name}}, {"name": "devices", "hostPath": {"path": "/dev"}}],
    });
    let deployment = json!({
        "selector": {"matchLabels": labels}, "strategy": {"type": "Recreate"}, "template": {"metadata": {"labels": labels}, "spec": pod},
    });
    vec![
        (Resource::PersistentVolume, device),
        (Resource::PersistentVolumeClaim, object(claim)),
        (Resource::Service, object(json!({"selector": labels, "ports": [{"name": "nfs", "port": PORT}]}))),
        (Resource::Deployment, object(deployment)),
    ]
}
