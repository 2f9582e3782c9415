//! Shared volumes, as manifests for an NFS server use them.

use serde_json::json;

use super::cluster::{Cluster, claim, pod};
use crate::harness::Computer;

const NODES: [&str; 2] = ["dev-cp-0", "dev-workers-0"];

pub fn work_as_in_production(computer: &mut Computer) {
    let t = &computer.terminal;
    let dev = Cluster::create(t, "--workers 1");
    for fs_type in ["ext4", "xfs"] {
        let class = json!({
            "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": fs_type},
            "provisioner": "csi.seedbed.dev", "reclaimPolicy": "Retain",
            "parameters": {"shared": "true", "csi.storage.k8s.io/fstype": fs_type},
            "mountOptions": ["nfsvers=4.1", "hard", "noresvport"],
        });
        let mut claim = claim(fs_type, Some(fs_type), "32Mi");
        claim["spec"]["accessModes"] = json!(["ReadWriteMany"]);
        dev.apply(&[class, claim]);
    }
    let mut user = pod("user", NODES[0], &["ext4", "xfs", "plain"]);
    user["spec"]["securityContext"] = json!({"runAsUser": 1234});
    dev.start(&[claim("plain", None, "32Mi"), user]);
    t.check("every user can write", dev.shell("user", "echo kept | tee /ext4/file /xfs/file").output());
    t.check(
        "other volumes need an fsGroup",
        dev.shell("user", "touch /plain/file").refuses("*Permission denied*"),
    );
    retained_volume_is_shared_again(dev);
}

fn retained_volume_is_shared_again(dev: Cluster<'_>) {
    let name = dev.kubectl("get pvc ext4").field("pv/{.spec.volumeName}").text();
    let handle = dev.kubectl("get").arg(&name).field("{.spec.csi.volumeHandle}").text();
    dev.kubectl("delete pod/user pvc/ext4").arg(&name).run();
    let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "found"}, "spec": {
        "capacity": {"storage": "32Mi"}, "accessModes": ["ReadWriteMany"],
        "csi": {"driver": "csi.seedbed.dev", "volumeHandle": handle},
    }});
    let mut claim = claim("found", Some(""), "32Mi");
    claim["spec"]["accessModes"] = json!(["ReadWriteMany"]);
    dev.start(&[volume, claim, pod("left", NODES[0], &["found"]), pod("right", NODES[1], &["found"])]);
    dev.shell("left", "echo more >>/found/file").run();
    dev.t.check(
        "two nodes have the retained volume",
        dev.shell("right", "cat /found/file").prints("kept\nmore"),
    );
}
