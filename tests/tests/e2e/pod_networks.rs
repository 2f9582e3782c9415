//! Pod networks that Helm installs.

use seedbed_tests::fixtures::{cluster, pool, with};
use seedbed_tests::objects::{condition, describe_conditions};
use seedbed_tests::{Objects, TestContext, run_command};
use serde_json::json;

use super::environment::{
    CHANGE_TIMEOUT, CREATION_TIMEOUT, child_cluster, seed_objects, wait_for, wait_until_ready,
};
use super::workloads::service_is_reachable_in;

const CLUSTER: &str = "flannel";

/// Creates a cluster with Flannel. Pods must reach each other between its nodes. If Flannel fails on one node later, the
/// condition of the cluster says so.
pub async fn flannel_connects_nodes(ctx: TestContext) {
    let seed = seed_objects(&ctx);
    let workers = format!("{CLUSTER}-workers");
    let flannel = json!({"spec": {"cni": {"type": "Flannel"}}});
    seed.create(with(cluster(CLUSTER, "local"), &flannel)).await.unwrap();
    seed.create(pool(&workers, CLUSTER)).await.unwrap();
    load_images(&ctx).await;
    wait_until_ready(&ctx, CREATION_TIMEOUT, "DevCluster", CLUSTER).await;
    wait_until_ready(&ctx, CREATION_TIMEOUT, "NodePool", &workers).await;
    wait_for_addons(&ctx, "True", "flannel").await;
    let nodes = [format!("{CLUSTER}-cp-0"), format!("{workers}-0")];
    service_is_reachable_in(&ctx, CLUSTER, [&nodes[0], &nodes[1]]).await;

    let child = child_cluster(&ctx, CLUSTER).await;
    let flannel = Objects::new(child.client, "kube-flannel");
    let node = flannel.get("Node", &nodes[0]).await;
    let public = &node["metadata"]["annotations"]["flannel.alpha.coreos.com/public-ip"];
    assert_eq!(public, &node["status"]["addresses"][0]["address"], "the API server's address moves");
    let daemon_set = flannel.get("DaemonSet", "kube-flannel-ds").await;
    let mut containers = daemon_set["spec"]["template"]["spec"]["containers"].clone();
    containers[0]["command"] = json!(["/does-not-exist"]);
    let change = json!({"spec": {"template": {"spec": {"containers": containers}}}});
    flannel.patch("DaemonSet", "kube-flannel-ds", &change).await.unwrap();
    let message = "flannel: DaemonSet kube-flannel/kube-flannel-ds has 1 of 2 replicas (the network plugin's pod kube-flannel/kube-flannel-ds-";
    wait_for_addons(&ctx, "False", message).await;

    seed.delete("NodePool", &workers).await;
    seed.delete("DevCluster", CLUSTER).await;
    seed.wait_until_deleted(CHANGE_TIMEOUT, "DevCluster", CLUSTER).await;
    seed.wait_until_deleted(CHANGE_TIMEOUT, "NodePool", &workers).await;
}

/// Follows the advice of the condition, unless the nodes reach Flannel's registry.
async fn load_images(ctx: &TestContext) {
    wait_for(
        ctx,
        CREATION_TIMEOUT,
        "Flannel runs, or the cluster names the command that loads it",
        async || {
            let cluster = seed_objects(ctx).get("DevCluster", CLUSTER).await;
            let found = condition(&cluster, "AddonsReady").ok_or("no condition")?;
            if found.status == "True" || found.message.contains("`kubectl seedbed addon load flannel`") {
                Ok(())
            } else {
                Err(found.message)
            }
        },
    )
    .await;
    run_command(ctx.env.plugin("addon").args(["load", "flannel"])).unwrap();
}

async fn wait_for_addons(ctx: &TestContext, status: &str, message: &str) {
    let seed = seed_objects(ctx);
    wait_for(ctx, CHANGE_TIMEOUT, &format!("AddonsReady is {status}: {message}"), async || {
        let found = seed.get("DevCluster", CLUSTER).await;
        match condition(&found, "AddonsReady") {
            Some(ready) if ready.status == status && ready.message.starts_with(message) => Ok(()),
            _ => Err(describe_conditions(&found)),
        }
    })
    .await;
}
