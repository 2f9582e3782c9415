//! Restores and clones when something is wrong. The cases use container machines.

pub mod certificates;
mod file_system;
pub mod full_disk;
pub mod lost_node;
pub mod mounts;
pub mod processes;
pub mod upgrades;

use crate::terminal::{CommandLine, Terminal};
use crate::versions;

/// The flags of `cluster create` for a cluster with one worker node.
const SMALL_CLUSTER: &str = "--workers 1 --memory 2Gi --no-default-addons";

/// Starts the instance with the default release.
fn up(t: &mut Terminal, flags: &str) {
    // The process that publishes names runs only if the instance has a hosts file.
    let hosts = t.write("hosts", "");
    t.export("SEEDBED_HOSTS_FILE", hosts);
    t.up("--no-sample --no-addons --release").arg(versions::default()).words(flags).run();
}

/// Lets machines mount the case's directories, and have disks that are larger than the free space.
fn configure_host(t: &Terminal) {
    let spec = format!("{{allowedMountPaths: ['{}'], diskOvercommitPercent: 1000}}", t.files().display());
    t.edit("hypervisorhost local", &spec).run();
}

/// Creates the cluster `dev`, which mounts the directories `data` and `home`, and its snapshot `good` with `configmap/before`.
fn create_dev(t: &Terminal) {
    t.write("data/db", "precious\n");
    t.write("home/.ssh/authorized_keys", "mine\n");
    t.seedbed("cluster create dev --version")
        .arg(versions::default())
        .words(SMALL_CLUSTER)
        .args(mount(t, "data", "/data"))
        .args(mount(t, "home", "/home/debian"))
        .run();
    t.child("dev", "create configmap before").run();
    t.seedbed("snapshot create dev good").run();
}

/// Starts the instance, and calls [`create_dev`].
fn start_with_dev(t: &mut Terminal) {
    up(t, "");
    configure_host(t);
    create_dev(t);
}

/// Returns the flag that mounts one of the case's directories.
fn mount(t: &Terminal, dir: &str, node_path: &str) -> [String; 2] {
    ["--mount".to_owned(), format!("{}:{node_path}", t.path(dir).display())]
}

fn machine_uids(t: &Terminal) -> CommandLine {
    t.seed("get devmachines --selector seedbed.dev/cluster=dev").field("{.items[*].metadata.uid}")
}

fn dev_is_ready(t: &Terminal) -> Result<(), String> {
    t.seed("get devcluster dev").condition("Ready").prints("True *")?;
    t.child("dev", "get --raw /readyz").output().map(drop)
}

fn write_file_on_worker(t: &Terminal) {
    t.in_machine("dev-workers-0", "sh -c 'echo precious >/opt/precious'").run();
}

fn delete_cluster(t: &Terminal, cluster: &str) {
    t.seedbed("cluster delete").args([cluster, "--yes"]).run();
}
