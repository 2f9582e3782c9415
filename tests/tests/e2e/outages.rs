//! Nodes that a user isolates, halts and kills, and a host that reboots.

use seedbed_tests::objects::{condition, describe_conditions};
use seedbed_tests::{Objects, TestContext, eventually_within, run_command};
use serde_json::{Value, json};

use super::addons;
use super::environment::{
    CHANGE_TIMEOUT, CLUSTER, WORKER, child_cluster, list_domains, print_progress, run_in_guest, seed_objects,
    wait_for, wait_until_ready,
};
use super::workloads::users_kubectl;

/// Waits until the worker has the routes to the pods of other nodes, and returns all routes of its network card. The route of its
/// own pods is not among them, because it exists only while they do.
async fn routes(ctx: &TestContext) -> String {
    wait_for(ctx, CHANGE_TIMEOUT, "the worker has routes to other pods", async || {
        let state =
            run_in_guest(ctx, WORKER, "/usr/bin/systemctl", &["is-active", "seedbed-pod-network"]).await?;
        let routes =
            run_in_guest(ctx, WORKER, "/usr/sbin/ip", &["-4", "route", "show", "dev", "eth0"]).await?;
        if routes.contains("10.244.") { Ok(routes) } else { Err(format!("{state}: {routes}")) }
    })
    .await
}

/// Changes the worker's spec, and waits until its node is no longer Ready and the status names the reason.
async fn cause(ctx: &TestContext, spec: Value, reason: &str) {
    let seed = seed_objects(ctx);
    let child = child_cluster(ctx, CLUSTER).await;
    seed.patch("DevMachine", WORKER, &json!({"spec": spec})).await.unwrap();
    wait_for(ctx, CHANGE_TIMEOUT, &format!("the worker is {reason} and its node is not Ready"), async || {
        let node = child.get("Node", WORKER).await;
        if condition(&node, "Ready").is_none_or(|ready| ready.status == "True") {
            return Err(describe_conditions(&node));
        }
        let cluster = seed.get("DevCluster", CLUSTER).await;
        match condition(&cluster, "Ready") {
            Some(ready) if ready.reason == reason => Ok(()),
            _ => Err(describe_conditions(&cluster)),
        }
    })
    .await;
}

/// Changes the worker, and waits until its node is Ready.
async fn end(ctx: &TestContext, patch: &Value) {
    seed_objects(ctx).patch("DevMachine", WORKER, patch).await.unwrap();
    wait_until_ready(ctx, CHANGE_TIMEOUT, "DevMachine", WORKER).await;
    wait_until_ready(ctx, CHANGE_TIMEOUT, "DevCluster", CLUSTER).await;
}

/// Isolates the worker. It must come back with its address and routes. Meanwhile, the other node answers for its load balancer.
pub async fn isolated_node_comes_back(ctx: TestContext) {
    let domain = format!("default.{WORKER}");
    let domain_id = || ctx.env.virsh(&["domid", &domain]).unwrap();
    let before = routes(&ctx).await;
    let first_boot = domain_id();
    let address = addons::load_balancer_on(&ctx, WORKER).await;
    cause(&ctx, json!({"network": "Isolated"}), "Isolated").await;
    addons::wait_for_web_server(&ctx, &address).await;
    assert_eq!(domain_id(), first_boot, "the machine did not keep running");
    end(&ctx, &json!({"spec": {"network": "Connected"}})).await;
    assert_eq!(routes(&ctx).await, before);
    addons::delete_load_balancers(&ctx);
}

/// Halts the worker, and cuts its power. It must come back each time.
pub async fn stopped_node_comes_back(ctx: TestContext) {
    let domain = format!("default.{WORKER}");
    let domain_id = || ctx.env.virsh(&["domid", &domain]).unwrap();
    cause(&ctx, json!({"powerState": "Halted"}), "Halted").await;
    // systemd waits for up to 90 seconds until the processes of pods end.
    wait_for(&ctx, CHANGE_TIMEOUT, "the worker is off", async || {
        let state = ctx.env.virsh(&["domstate", &domain])?;
        if state.trim() == "shut off" { Ok(()) } else { Err(state) }
    })
    .await;
    end(&ctx, &json!({"spec": {"powerState": "Running"}})).await;
    let second_boot = domain_id();
    let annotations = json!({"seedbed.dev/restart": "PowerCut"});
    let patch = json!({"metadata": {"annotations": annotations}});
    seed_objects(&ctx).patch("DevMachine", WORKER, &patch).await.unwrap();
    wait_for(&ctx, CHANGE_TIMEOUT, "the worker is started again", async || {
        let id = ctx.env.virsh(&["domid", &domain])?;
        if id != second_boot && id.trim() != "-" { Ok(()) } else { Err(format!("the domain's ID is {id}")) }
    })
    .await;
    wait_for_heartbeat(&ctx).await;
    wait_until_ready(&ctx, CHANGE_TIMEOUT, "DevCluster", CLUSTER).await;
}

/// Waits until the worker's kubelet renews its lease. The node's condition proves less, because it stays Ready for a while
/// without a kubelet.
async fn wait_for_heartbeat(ctx: &TestContext) {
    let leases = Objects::new(child_cluster(ctx, CLUSTER).await.client, "kube-node-lease");
    let renewed = async || leases.get("Lease", WORKER).await["spec"]["renewTime"].clone();
    let before = renewed().await;
    wait_for(ctx, CHANGE_TIMEOUT, "the worker's kubelet renews its lease", async || {
        if renewed().await == before { Err(format!("it was last renewed at {before}")) } else { Ok(()) }
    })
    .await;
}

/// Stops everything that runs on the host, as a reboot does, and starts the instance again.
pub async fn cluster_survives_a_reboot_of_the_host(ctx: TestContext) {
    let machines = list_domains(&ctx);
    print_progress(run_command(ctx.env.plugin("stop").arg("--force")).unwrap().trim());
    assert_eq!(ctx.env.instance().processes().unwrap(), []);
    print_progress(run_command(&mut ctx.env.plugin("start")).unwrap().trim());
    // This case's own clients are in the network namespace that was removed.
    eventually_within(CHANGE_TIMEOUT, "the cluster's API answers again", async || {
        let running = ctx.env.virsh(&["list", "--name"])?;
        if !machines.iter().all(|machine| running.contains(machine)) {
            return Err(format!("{running:?} instead of {machines:?}"));
        }
        run_command(users_kubectl(&ctx).args(["get", "nodes", "--request-timeout=5s"])).map(drop)
    })
    .await;
    ctx.env.kubectl(&["wait", "--for=condition=Ready", "devcluster/demo", "--timeout=5m"]).unwrap();
    print_progress("the cluster is Ready");
}
