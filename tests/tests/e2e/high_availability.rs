//! A control plane of three machines, some of which fail.

use std::time::Duration;

use seedbed_tests::objects::{condition, describe_conditions};
use seedbed_tests::{TestContext, run_command};
use serde_json::json;

use super::background_writer::{self, BackgroundWriter};
use super::environment::{
    CHANGE_TIMEOUT, CLUSTER, CONTROL_PLANE, CREATION_TIMEOUT, child_cluster, list_domains, name,
    print_progress, run_in_guest, seed_objects, wait_for, wait_until_ready,
};
use super::workloads::users_kubectl;

/// The command that asks the local member of etcd, without the path.
const ASK_ETCD: &str = "timeout 3 busybox wget -q -O - http://127.0.0.1:2381";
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

/// Waits until a command succeeds on exactly `count` control planes, and returns these.
async fn machines_where(ctx: &TestContext, what: &str, count: usize, command: &str) -> Vec<String> {
    wait_for(ctx, CHANGE_TIMEOUT, what, async || {
        let mut found = Vec::new();
        for machine in control_planes(ctx).await {
            if run_in_guest(ctx, &machine, "/bin/sh", &["-c", command]).await.is_ok() {
                found.push(machine);
            }
        }
        if found.len() == count { Ok(found) } else { Err(format!("{found:?}")) }
    })
    .await
}

/// Waits until exactly this many members of etcd are part of its quorum.
async fn wait_for_healthy_members(ctx: &TestContext, count: usize) {
    let what = format!("{count} members of etcd are healthy");
    machines_where(ctx, &what, count, &format!("{ASK_ETCD}/readyz")).await;
}

async fn set_network(ctx: &TestContext, machine: &str, network: &str) {
    seed_objects(ctx).patch("DevMachine", machine, &json!({"spec": {"network": network}})).await.unwrap();
}

/// Waits until the condition `Ready` has this reason, and returns its message.
async fn wait_for_reason(ctx: &TestContext, reason: &str) -> String {
    wait_for(ctx, CHANGE_TIMEOUT, &format!("the cluster reports {reason}"), async || {
        let cluster = seed_objects(ctx).get("DevCluster", CLUSTER).await;
        let ready = condition(&cluster, "Ready").filter(|ready| ready.reason == reason);
        ready.map(|ready| ready.message).ok_or_else(|| describe_conditions(&cluster))
    })
    .await
}

async fn cut_power_of_leader(ctx: &TestContext) -> String {
    let leads = format!("{ASK_ETCD}/metrics | grep -qx 'etcd_server_is_leader 1'");
    let leader = machines_where(ctx, "etcd has a leader", 1, &leads).await.remove(0);
    ctx.env.virsh(&["destroy", &format!("default.{leader}")]).unwrap();
    print_progress(&format!("cut the power of {leader}, the leader"));
    leader
}

/// Adds two control planes, and cuts the power of etcd's leader. It comes back, and no acknowledged write is lost.
pub async fn control_plane_survives_its_leader(ctx: TestContext) {
    let writer = BackgroundWriter::start(&ctx, "leader", WRITE_TIMEOUT).await;
    scale(&ctx, 3).await;
    cut_power_of_leader(&ctx).await;
    wait_for_healthy_members(&ctx, 3).await;
    wait_until_ready(&ctx, CREATION_TIMEOUT, "DevCluster", CLUSTER).await;
    let written = writer.stop();
    assert!(!written.acknowledged.is_empty(), "no write was acknowledged");
    let child = child_cluster(&ctx, CLUSTER).await;
    let reachable =
        async || child.client.apiserver_version().await.map(drop).map_err(|error| error.to_string());
    wait_for(&ctx, CHANGE_TIMEOUT, "the API answers", reachable).await;
    assert_eq!(background_writer::lost_writes(&child, &written).await, Vec::<String>::new());
}

/// Adds two control planes, cuts the power of etcd's leader, replaces another machine, isolates the one that answers, and scales to one and
/// back to three. The address of the API server stays the same, and no acknowledged write is lost.
pub async fn control_plane_survives_a_failure(ctx: TestContext) {
    let objects = seed_objects(&ctx);
    let writer = BackgroundWriter::start(&ctx, "control-planes", WRITE_TIMEOUT).await;
    scale(&ctx, 3).await;
    let endpoint = objects.get("DevCluster", CLUSTER).await["status"]["controlPlaneEndpoint"].clone();
    let address = endpoint.as_str().and_then(|endpoint| endpoint.split(':').next()).unwrap();
    let has_address = format!("ip -oneline address show to {address} | grep -q .");

    let failed = cut_power_of_leader(&ctx).await;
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
    wait_for_healthy_members(&ctx, 3).await;

    let isolated = machines_where(&ctx, "one machine has the address", 1, &has_address).await.remove(0);
    set_network(&ctx, &isolated, "Isolated").await;
    wait_for_reason(&ctx, "Isolated").await;
    wait_for_healthy_members(&ctx, 2).await;
    assert_ne!(machines_where(&ctx, "the address has moved", 1, &has_address).await, [&*isolated]);
    set_network(&ctx, &isolated, "Connected").await;
    wait_for_healthy_members(&ctx, 3).await;
    wait_until_ready(&ctx, CREATION_TIMEOUT, "DevCluster", CLUSTER).await;

    scale(&ctx, 1).await;
    assert_one_control_plane(&ctx).await;
    scale(&ctx, 3).await;
    let written = writer.stop();
    let child = child_cluster(&ctx, CLUSTER).await;
    assert_eq!(background_writer::lost_writes(&child, &written).await, Vec::<String>::new());
    print_progress(&format!(
        "{} writes succeeded; the longest time without one was {:.1} s",
        written.acknowledged.len(),
        written.longest_gap.as_secs_f32()
    ));
    super::deletion::leaves_nothing(ctx).await;
}

/// Cuts off all three control planes, brings one back, and rebuilds etcd from it.
pub async fn lost_quorum_is_recovered(ctx: TestContext) {
    scale(&ctx, 3).await;
    let kept = json!({"kind": "ConfigMap", "metadata": {"name": "before-recovery"}});
    child_cluster(&ctx, CLUSTER).await.create(kept).await.unwrap();
    // The check of a member's health waits until the member has all earlier writes.
    wait_for_healthy_members(&ctx, 3).await;
    for machine in control_planes(&ctx).await {
        set_network(&ctx, &machine, "Isolated").await;
    }
    machines_where(&ctx, "no control plane has a network card", 0, "ip link show eth0").await;
    let has_leader = format!("{ASK_ETCD}/metrics | grep -qx 'etcd_server_has_leader 1'");
    machines_where(&ctx, "etcd has no leader", 0, &has_leader).await;
    set_network(&ctx, CONTROL_PLANE, "Connected").await;
    print_progress(&wait_for_reason(&ctx, "EtcdQuorumLost").await);
    let patch = json!({"spec": {"controlPlane": {"recoverFrom": CONTROL_PLANE, "replicas": 1}}});
    seed_objects(&ctx).patch("DevCluster", CLUSTER, &patch).await.unwrap();
    wait_until_ready(&ctx, CREATION_TIMEOUT, "DevCluster", CLUSTER).await;
    assert_one_control_plane(&ctx).await;
    child_cluster(&ctx, CLUSTER).await.get("ConfigMap", "before-recovery").await;
    super::deletion::leaves_nothing(ctx).await;
}

async fn assert_one_control_plane(ctx: &TestContext) {
    assert_eq!(list_domains(ctx).len(), 2);
    // The node of a machine that was deleted while the API did not respond stays until it is not Ready.
    wait_for(ctx, CHANGE_TIMEOUT, "the cluster has two nodes", async || {
        let nodes =
            run_command(users_kubectl(ctx).args(["get", "nodes", "--no-headers", "--request-timeout=10s"]))?;
        if nodes.lines().count() == 2 { Ok(()) } else { Err(nodes) }
    })
    .await;
}
