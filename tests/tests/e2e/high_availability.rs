//! A control plane of three machines, one of which fails.

use std::time::Duration;

use seedbed_tests::TestContext;

use super::background_writer::{self, BackgroundWriter};
use super::environment::{
    CLUSTER, CREATION_TIMEOUT, child_cluster, list_domains, name, print_progress, run_in_guest, seed_objects,
    wait_for, wait_until_ready,
};

/// A client that waits longer would only measure its own patience.
const WRITE_TIMEOUT: Duration = Duration::from_secs(3);

/// Changes the number of control planes, and waits until the cluster is Ready.
pub async fn scale(ctx: &TestContext, replicas: usize) {
    ctx.env.kubectl(&["scale", "dc/demo", &format!("--replicas={replicas}")]).unwrap();
    wait_until_ready(ctx, CREATION_TIMEOUT, "DevCluster", CLUSTER).await;
    assert_eq!(control_planes(ctx).await.len(), replicas);
    print_progress(&format!("the control plane has {replicas} machines"));
}

async fn control_planes(ctx: &TestContext) -> Vec<String> {
    seed_objects(ctx).list("DevMachine", "seedbed.dev/role=control-plane").await.iter().map(name).collect()
}

/// Returns the machine that has the address of the API server.
async fn active_machine(ctx: &TestContext, address: &str) -> String {
    let mut found = Vec::new();
    for machine in control_planes(ctx).await {
        let arguments = ["-oneline", "address", "show", "to", address];
        let addresses = run_in_guest(ctx, &machine, "/usr/sbin/ip", &arguments).await;
        if addresses.is_ok_and(|addresses| !addresses.trim().is_empty()) {
            found.push(machine);
        }
    }
    assert_eq!(found.len(), 1, "machines with address {address}: {found:?}");
    found.remove(0)
}

/// Adds two control planes, cuts the power of the one that answers, replaces another one, and removes two again. The address of
/// the API server stays the same, and no acknowledged write is lost.
pub async fn control_plane_survives_a_failure(ctx: TestContext) {
    let objects = seed_objects(&ctx);
    let endpoint = objects.get("DevCluster", CLUSTER).await["status"]["controlPlaneEndpoint"].clone();
    let address = endpoint.as_str().and_then(|endpoint| endpoint.split(':').next()).unwrap().to_owned();
    let writer = BackgroundWriter::start(&ctx, "control-planes", WRITE_TIMEOUT).await;
    scale(&ctx, 3).await;

    let failed = active_machine(&ctx, &address).await;
    ctx.env.virsh(&["destroy", &format!("default.{failed}")]).unwrap();
    print_progress(&format!("cut the power of {failed}, which answered"));
    // etcd still misses the failed machine. This one stays until that is back.
    let replaced = control_planes(&ctx).await.into_iter().find(|machine| *machine != failed).unwrap();
    let uid = objects.get("DevMachine", &replaced).await["metadata"]["uid"].clone();
    objects.delete("DevMachine", &replaced).await;
    wait_for(&ctx, CREATION_TIMEOUT, "the deleted machine is replaced", async || {
        let machine = objects.find("DevMachine", &replaced).await.ok_or("it does not exist")?;
        if machine["metadata"]["uid"] == uid { Err("it is being deleted".to_owned()) } else { Ok(()) }
    })
    .await;
    wait_until_ready(&ctx, CREATION_TIMEOUT, "DevCluster", CLUSTER).await;
    print_progress(&format!("replaced {replaced}"));

    scale(&ctx, 1).await;
    let written = writer.stop();
    let child = child_cluster(&ctx, CLUSTER).await;
    assert_eq!(child.list("Node", "").await.len(), 2);
    assert_eq!(list_domains(&ctx).len(), 2);
    assert_eq!(background_writer::lost_writes(&child, &written).await, Vec::<String>::new());
    print_progress(&format!(
        "{} writes succeeded; the longest time without one was {:.1} s",
        written.acknowledged.len(),
        written.longest_gap.as_secs_f32()
    ));
}
