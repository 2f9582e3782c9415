//! Snapshots and restores while the disk of the instance fills.

use std::fs;

use serde_json::{Value, json};

use super::file_system::SmallFileSystem;
use super::{
    configure_host, create_dev, delete_cluster, dev_is_ready, machine_uids, start_with_dev, up,
    write_file_on_worker,
};
use crate::harness::Computer;
use crate::terminal::{Terminal, ensure, like};

pub fn loses_no_data(computer: &mut Computer) {
    let disk = &SmallFileSystem::mount(computer);
    start_with_dev(&mut computer.terminal);
    let t = &computer.terminal;
    little_space_is_reported(t, disk);
    node_runs_out_of_space(t, disk);
    restore_runs_out_of_space(t, disk);
    pool_shuts_down(t);
    down_needs_no_space(t, disk);
}

fn little_space_is_reported(t: &Terminal, disk: &SmallFileSystem) {
    disk.leave_free(1900 << 20);
    t.wait_for(120, "the host warns", || {
        t.seed("get hypervisorhost local")
            .condition("DiskSpaceAvailable")
            .prints("False InsufficientCapacity *")
    });
    t.check("doctor warns", t.seedbed("doctor").prints("*warning  disk*"));
    let before = machine_uids(t).text();
    t.check("a restore suggests --no-undo", t.seedbed("snapshot restore good").refuses("*--no-undo*"));
    t.check("the cluster keeps its machines", machine_uids(t).prints(&before));
    t.seedbed("snapshot restore good --no-undo").run();

    // Without any free space, the seed's etcd would exit at its next write.
    disk.leave_free(300 << 20);
    t.check(
        "a snapshot says how much space it needs",
        t.seedbed("snapshot create dev none").refuses("*the snapshot needs 1.0Gi*"),
    );
}

fn node_runs_out_of_space(t: &Terminal, disk: &SmallFileSystem) {
    disk.fill();
    t.check(
        "a node cannot write to a full disk",
        t.in_machine("dev-workers-0", "dd if=/dev/urandom of=/opt/large bs=1M count=500 conv=fsync")
            .refuses("*"),
    );
    t.seedbed("stop --force").run();
    disk.free();
    start_again(t, "with space, start brings the data back");
}

fn restore_runs_out_of_space(t: &Terminal, disk: &SmallFileSystem) {
    apply(
        t,
        "ClusterRestore",
        "full",
        &json!({"clusterRef": {"name": "dev"}, "snapshotRef": {"name": "good"}}),
    );
    t.seed("wait --for=jsonpath={.status.stage}=Starting clusterrestore/full --timeout=5m").run();
    disk.fill();
    t.seedbed("stop").run();
    disk.free();
    start_again(t, "a restore that ran out of space continues");
    t.wait_for(120, "the restore succeeds", || {
        t.seed("get clusterrestore full").condition("Succeeded").prints("True *")
    });
}

fn pool_shuts_down(t: &Terminal) {
    t.command("xfs_io -x -c shutdown").arg(t.instance().dir().join("pool")).run();
    t.check(
        "doctor says that the pool has shut down",
        t.seedbed("doctor").prints("*storage pool has shut down*"),
    );
    start_again(t, "start brings the data back after the pool has shut down");
}

/// Without reflinks, a snapshot copies whole disks, so the disk can fill in the middle of it.
pub fn interrupted_copy_is_completed(computer: &mut Computer) {
    let disk = &SmallFileSystem::mount(computer);
    up(&mut computer.terminal, "");
    let t = &computer.terminal;
    t.seedbed("stop").run();
    // This file has the pool's file system with reflinks. An instance of 0.1.0 does not have it either.
    fs::remove_file(t.instance().dir().join("pool.xfs")).unwrap();
    t.seedbed("start").run();
    configure_host(t);
    create_dev(t);
    t.check(
        "the host copies whole disks",
        t.seed("get hypervisorhost local").field("{.status.diskCopies}").prints("Full"),
    );

    write_file_on_worker(t);
    snapshot_runs_out_of_space(t, disk);
    t.seedbed("snapshot delete good").run();
    t.in_machine("dev-workers-0", "rm /opt/precious").run();
    t.seedbed("snapshot restore full --no-undo").run();
    let has_file = |node| t.in_machine(node, "cat /opt/precious").prints("precious");
    t.check("the restored cluster has the file", has_file("dev-workers-0"));
    delete_cluster(t, "dev");
    t.seedbed("cluster clone snapshot/full try --no-mounts").run();
    t.check("a clone has the file", has_file("try-workers-0"));
    down_needs_no_space(t, disk);
}

fn snapshot_runs_out_of_space(t: &Terminal, disk: &SmallFileSystem) {
    apply(t, "ClusterSnapshot", "full", &json!({"clusterRef": {"name": "dev"}}));
    t.wait_for(60, "the disks are being copied", || {
        let pool = fs::read_dir(t.instance().dir().join("pool")).map_err(|error| error.to_string())?;
        let volumes: Vec<_> =
            pool.flatten().map(|entry| entry.file_name().to_string_lossy().into_owned()).collect();
        ensure(volumes.iter().any(|name| like(name, "snapshot-*.copying").is_ok()), &volumes)
    });
    disk.fill();
    t.wait_for(300, "the snapshot fails on the full disk", || {
        let has_error = |unit| t.read(t.instance().log(unit)).is_ok_and(|log| log.contains("No space left"));
        ensure(has_error("operator") || has_error("libvirtd"), "no such error in the logs")
    });
    // The seed cluster may not respond while the disk is full.
    t.check("the snapshot is not Ready", ensure(snapshot_is_ready(t, "full").is_err(), "a Ready snapshot"));
    t.seedbed("stop --force").run();
    disk.free();
    start_again(t, "with space, start brings the data back");
    t.wait_for(600, "the interrupted snapshot is completed", || snapshot_is_ready(t, "full"));
}

/// Creates an object without waiting for the operator, unlike the commands of the plugin.
fn apply(t: &Terminal, kind: &str, name: &str, spec: &Value) {
    let object =
        json!({"apiVersion": "seedbed.dev/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec});
    t.seed("apply --filename -").input(object.to_string()).run();
}

fn snapshot_is_ready(t: &Terminal, snapshot: &str) -> Result<(), String> {
    t.seed("get clustersnapshot").arg(snapshot).condition("Ready").prints("True *")
}

/// Starts the instance, and waits for the data of the cluster. `what` is the phrase of that check.
fn start_again(t: &Terminal, what: &str) {
    t.seedbed("start").run();
    t.wait_for(600, what, || t.child("dev", "get configmap before").output());
    t.wait_for(600, "the cluster is Ready", || dev_is_ready(t));
    t.wait_for(60, "its snapshot is Ready", || snapshot_is_ready(t, "good"));
}

fn down_needs_no_space(t: &Terminal, disk: &SmallFileSystem) {
    disk.fill();
    let expected =
        format!("*warning: removing the instance deletes default/*removed {}*", t.instance().name());
    t.check(
        "on a full disk, down warns of the snapshots and removes the instance",
        t.seedbed("down").prints(&expected),
    );
}
