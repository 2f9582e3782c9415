//! Extra disks of workers.

use std::process::Command;

use seedbed_tests::{TestContext, repository_root, run_command};
use serde_json::{Value, json};

use super::environment::{
    CHANGE_TIMEOUT, CLUSTER, CREATION_TIMEOUT, child_cluster, list_domains, run_in_guest, seed_objects,
    wait_for, wait_until_ready,
};
use super::workloads::{busybox_image, containers};

/// The pool and the worker in the sample.
const POOL: &str = "demo-disks";
const WORKER: &str = "demo-disks-0";

/// Writes to the disk and keeps running. Succeeds if it starts again and the text is still there.
const WRITER: &str = r#"[ "$(busybox head -c 4 /dev/data)" = kept ] && exit 0
busybox printf kept | busybox dd of=/dev/data conv=notrunc,fsync && busybox touch /tmp/written && exec busybox sleep 100000"#;

/// Creates the samples: a worker with an extra disk, and a volume for it. A pod writes to the disk. The text must survive
/// a power cut, and nothing of the disk must survive the deletion of the pool.
pub async fn pod_writes_to_raw_disk(ctx: TestContext) {
    let sample = repository_root().join("config/samples/nodepool-disks.yaml");
    ctx.env.kubectl(&["apply", "-f", sample.to_str().unwrap()]).unwrap();
    let child = child_cluster(&ctx, CLUSTER).await;
    let sample = std::fs::read_to_string(repository_root().join("docs/samples/raw-disk.yaml")).unwrap();
    let objects: Vec<Value> = serde_saphyr::from_multiple(&sample).unwrap();
    for object in objects {
        child.create(object).await.unwrap();
    }
    wait_until_ready(&ctx, CREATION_TIMEOUT, "NodePool", POOL).await;
    let mut containers = containers(&busybox_image(&child).await, WRITER);
    containers[0]["volumeDevices"] = json!([{"name": "data", "devicePath": "/dev/data"}]);
    containers[0]["readinessProbe"] = json!({
        "exec": {"command": ["/usr/bin/busybox", "test", "-e", "/tmp/written"]},
        "periodSeconds": 5, "timeoutSeconds": 30,
    });
    let pod = json!({
        "kind": "Pod", "metadata": {"name": "writer"},
        "spec": {
            "containers": containers, "restartPolicy": "OnFailure", "terminationGracePeriodSeconds": 1,
            "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "raw-disk"}}],
        },
    });
    child.create(pod).await.unwrap();
    wait_for(&ctx, CHANGE_TIMEOUT, "the pod has written to the disk", async || {
        let status = child.get("Pod", "writer").await["status"].clone();
        if status["containerStatuses"][0]["ready"] == true { Ok(()) } else { Err(status.to_string()) }
    })
    .await;
    let read = ["-c", "4", "/dev/disk/by-id/virtio-data"];
    assert_eq!(run_in_guest(&ctx, WORKER, "/usr/bin/head", &read).await.unwrap(), "kept");
    ctx.env.virsh(&["destroy", &format!("default.{WORKER}")]).unwrap();
    wait_for(&ctx, CREATION_TIMEOUT, "the pod finds its text after a power cut", async || {
        let status = child.get("Pod", "writer").await["status"].clone();
        if status["phase"] == "Succeeded" { Ok(()) } else { Err(status.to_string()) }
    })
    .await;
    for (kind, name) in
        [("Pod", "writer"), ("PersistentVolumeClaim", "raw-disk"), ("PersistentVolume", "demo-disks-0-data")]
    {
        child.delete(kind, name).await;
        child.wait_until_deleted(CHANGE_TIMEOUT, kind, name).await;
    }
    seed_objects(&ctx).delete("NodePool", POOL).await;
    wait_for(&ctx, CHANGE_TIMEOUT, "the worker is deleted", async || {
        match seed_objects(&ctx).find("DevMachine", WORKER).await {
            None => Ok(()),
            Some(machine) => Err(machine["status"].to_string()),
        }
    })
    .await;
    assert_eq!(list_domains(&ctx).len(), 2);
    let volumes = ctx.env.virsh(&["vol-list", "seedbed"]).unwrap();
    assert!(!volumes.contains(".vdc."), "{volumes}");
    let devices =
        run_command(Command::new("losetup").args(["--list", "--output", "NAME,BACK-FILE"])).unwrap();
    assert!(!devices.contains(".vdc."), "{devices}");
}
