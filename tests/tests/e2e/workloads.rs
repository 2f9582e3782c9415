//! Workloads in the cluster: a Service and a `NetworkPolicy`.

use std::process::Command;

use seedbed_tests::objects::describe_conditions;
use seedbed_tests::{Objects, TestContext, run_command};
use serde_json::{Value, json};

use super::environment::{
    CHANGE_TIMEOUT, CLUSTER, CONTROL_PLANE, WORKER, child_cluster, machine_command, name, seed_objects,
    wait_for,
};
use super::outside::{self, Outside};

/// Returns kube-proxy's image. Every node has it, and it contains a web server and a client.
pub async fn busybox_image(child: &Objects) -> String {
    let system = Objects::new(child.client.clone(), "kube-system");
    let pods = system.list("Pod", "k8s-app=kube-proxy").await;
    pods[0]["spec"]["containers"][0]["image"].as_str().unwrap().to_owned()
}

/// Returns the containers of a pod that runs a shell script.
pub fn containers(image: &str, script: &str) -> Value {
    json!([{
        "name": "main", "image": image, "imagePullPolicy": "IfNotPresent",
        "command": ["/usr/bin/busybox", "sh", "-c", script],
    }])
}

/// Responds with the name of the pod.
pub const SERVER: &str =
    "busybox mkdir -p /www && busybox hostname >/www/index.html && exec busybox httpd -f -p 8080 -h /www";
/// Succeeds when two different pods have responded. The node may learn of the second one a moment later.
const CLIENT: &str = "first=; n=0; while [ $n -lt 90 ]; do n=$((n+1)); answer=$(busybox wget -q -T 5 -O - http://web/) || { busybox sleep 1; continue; }; echo \"$answer\"; [ -n \"$first\" ] || first=$answer; [ \"$answer\" = \"$first\" ] || exit 0; busybox sleep 1; done; exit 1";

/// Runs a pod on each node. A client on each node must reach both pods by the name of their Service.
pub async fn service_is_reachable(ctx: TestContext) {
    service_is_reachable_in(&ctx, CLUSTER, [CONTROL_PLANE, WORKER]).await;
}

/// Checks the same in a cluster with these two nodes.
pub async fn service_is_reachable_in(ctx: &TestContext, cluster: &str, nodes: [&str; 2]) {
    let child = child_cluster(ctx, cluster).await;
    let image = busybox_image(&child).await;
    let labels = json!({"app": "web"});
    let apart = json!({"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [
        {"labelSelector": {"matchLabels": labels}, "topologyKey": "kubernetes.io/hostname"},
    ]}});
    let deployment = json!({
        "kind": "Deployment", "metadata": {"name": "web"},
        "spec": {
            "replicas": 2, "selector": {"matchLabels": labels},
            "template": {
                "metadata": {"labels": labels},
                "spec": {
                    "containers": containers(&image, SERVER), "affinity": apart, "terminationGracePeriodSeconds": 1,
                    "tolerations": [{"key": "node-role.kubernetes.io/control-plane", "operator": "Exists"}],
                },
            },
        },
    });
    child.create(deployment).await.unwrap();
    let service = json!({
        "kind": "Service", "metadata": {"name": "web"},
        "spec": {"type": "NodePort", "selector": labels, "ports": [{"port": 80, "targetPort": 8080}]},
    });
    child.create(service).await.unwrap();
    wait_for(ctx, CHANGE_TIMEOUT, "both web servers are available", async || {
        let found = child.get("Deployment", "web").await;
        if found["status"]["availableReplicas"] == 2 { Ok(()) } else { Err(found["status"].to_string()) }
    })
    .await;
    run_on_nodes(ctx, &child, nodes, &image, CLIENT).await;
    let port = child.get("Service", "web").await["spec"]["ports"][0]["nodePort"].to_string();
    let worker = seed_objects(ctx).get("DevMachine", nodes[1]).await;
    let url = format!("http://{}:{port}/", worker["status"]["addresses"][0]["address"].as_str().unwrap());
    let answer =
        run_command(machine_command("curl").args(["--silent", "--show-error", "--max-time", "30", &url]));
    assert!(
        answer.as_ref().is_ok_and(|name| name.starts_with("web-")),
        "{url} from this machine: {answer:?}"
    );
    child.delete("Deployment", "web").await;
    child.delete("Service", "web").await;
}

/// Lists the nodes with the kubeconfig that users get, from this machine.
pub async fn users_kubectl_reaches_the_cluster(ctx: TestContext) {
    let nodes = run_command(users_kubectl(&ctx).args(["get", "nodes", "-o", "name"])).unwrap();
    assert_eq!(nodes.lines().collect::<Vec<_>>(), ["node/demo-cp-0", "node/demo-workers-0"]);
}

/// Returns kubectl for the cluster as users run it on this machine.
pub fn users_kubectl(ctx: &TestContext) -> Command {
    let instance = ctx.env.instance();
    run_command(ctx.env.plugin("contexts").env("KUBECONFIG", instance.kubeconfig())).unwrap();
    let mut kubectl = machine_command(instance.bin_dir().join("kubectl"));
    kubectl.env("KUBECONFIG", instance.kubeconfig()).args(["--context", "default-demo"]);
    kubectl
}

/// Runs a pod on each node. Each must reach a web server that only the machine reaches, but not at an address for Services.
pub async fn machines_networks_are_reachable(ctx: TestContext) {
    let child = child_cluster(&ctx, CLUSTER).await;
    let _outside = Outside::start();
    let client = format!(
        "n=0; until [ \"$(busybox wget -q -T 5 -O - http://{}/)\" = outside ]; do n=$((n+1)); [ $n -lt 30 ] || exit 1; busybox sleep 1; done; ! busybox wget -q -T 3 -O - http://{}/",
        outside::ADDRESS,
        outside::IN_SERVICE_CIDR
    );
    run_on_each_node(&ctx, &child, &busybox_image(&child).await, &client).await;
}

/// Runs the script in a pod on each node of the sample, and waits until all have succeeded.
async fn run_on_each_node(ctx: &TestContext, child: &Objects, image: &str, script: &str) {
    run_on_nodes(ctx, child, [CONTROL_PLANE, WORKER], image, script).await;
}

async fn run_on_nodes(ctx: &TestContext, child: &Objects, nodes: [&str; 2], image: &str, script: &str) {
    for node in nodes {
        let pod = json!({
            "kind": "Pod", "metadata": {"name": format!("client-on-{node}")},
            "spec": {"nodeName": node, "restartPolicy": "Never", "containers": containers(image, script)},
        });
        child.create(pod).await.unwrap();
    }
    for node in nodes {
        let client = format!("client-on-{node}");
        wait_for(ctx, CHANGE_TIMEOUT, &format!("{client} has succeeded"), async || {
            let pod = child.get("Pod", &client).await;
            match pod["status"]["phase"].as_str() {
                Some("Succeeded") => Ok(()),
                Some("Failed") => panic!("{client} failed: {}", pod["status"]),
                _ => Err(pod["status"].to_string()),
            }
        })
        .await;
        child.delete("Pod", &client).await;
        // The next test creates pods with the same names.
        child.wait_until_deleted(CHANGE_TIMEOUT, "Pod", &client).await;
    }
}

/// Creates a policy that the CNI plugin does not enforce. A warning event and `kubectl seedbed check` must name it.
pub async fn ineffective_network_policy_is_reported(ctx: TestContext) {
    let child = child_cluster(&ctx, CLUSTER).await;
    let policy =
        json!({"kind": "NetworkPolicy", "metadata": {"name": "deny-all"}, "spec": {"podSelector": {}}});
    child.create(policy).await.unwrap();
    let seed = seed_objects(&ctx);
    wait_for(&ctx, CHANGE_TIMEOUT, "an event names the policy", async || {
        let events = seed.list("Event", "").await;
        let named = events.iter().any(|e| {
            let note = e["note"].as_str().unwrap_or_default();
            e["type"] == "Warning"
                && e["reason"] == "NetworkPoliciesNotEnforced"
                && note.contains("default/deny-all")
        });
        if named { Ok(()) } else { Err(format!("none of {} events", events.len())) }
    })
    .await;
    let cluster = seed.get("DevCluster", CLUSTER).await;
    let conditions = describe_conditions(&cluster);
    assert!(conditions.contains("NetworkPolicyEnforced=False"), "{}: {conditions}", name(&cluster));
    let output = ctx.env.plugin("check").arg(CLUSTER).output().unwrap();
    let found = String::from_utf8_lossy(&output.stdout);
    assert!(found.contains("NetworkPolicy default/deny-all"), "{found}");
    assert_eq!(output.status.code(), Some(1), "{found}");
    child.delete("NetworkPolicy", "deny-all").await;
}
