//! Creation of the cluster, while the operator is killed several times.

use seedbed_crds::Quantity;
use seedbed_instance::OPERATOR_UNIT;
use seedbed_tests::objects::{condition, describe_conditions};
use seedbed_tests::{Objects, TestContext, run_command};
use serde_json::Value;

use super::environment::{
    CLUSTER, CONTROL_PLANE, CREATION_TIMEOUT, POOL, WORKER, assert_one_job_per_attempt, child_cluster,
    make_up, print_progress, run_in_guest, seed_objects, wait_for, wait_until_ready,
};

/// Values of a machine that never change.
#[derive(Debug, PartialEq)]
struct Identity {
    uid: Value,
    domain: String,
    provider: Value,
    addresses: Value,
}

async fn identity(ctx: &TestContext, objects: &Objects, machine: &str) -> Identity {
    let object = objects.get("DevMachine", machine).await;
    let domain = ctx.env.virsh(&["domuuid", &format!("default.{machine}")]).unwrap();
    Identity {
        uid: object["metadata"]["uid"].clone(),
        domain: domain.trim().to_owned(),
        provider: object["status"]["providerID"].clone(),
        addresses: object["status"]["addresses"].clone(),
    }
}

/// Waits until kubeadm runs on a machine. Panics if kubeadm has already finished.
async fn wait_for_bootstrap(ctx: &TestContext, objects: &Objects, machine: &str, condition: &str) {
    wait_for(ctx, CREATION_TIMEOUT, condition, async || {
        let object = objects.find("DevMachine", machine).await.ok_or("no machine")?;
        let phase = object["status"]["bootstrap"]["phase"].as_str().unwrap_or_default().to_owned();
        match phase.as_str() {
            "Started" => Ok(()),
            "Succeeded" | "Failed" => {
                panic!("{machine}: kubeadm was {phase} before the test could kill the operator")
            }
            _ => Err(describe_conditions(&object)),
        }
    })
    .await;
}

/// Runs `make up`, and kills the operator while guests boot, during `kubeadm init` and during `kubeadm join`. The operator continues each
/// time and repeats nothing.
pub async fn survives_killed_operator(ctx: TestContext) {
    let objects = seed_objects(&ctx);
    let mut up = make_up(&ctx);
    let up = std::thread::spawn(move || run_command(&mut up));
    wait_for(&ctx, CREATION_TIMEOUT, "the first machine is running", async || {
        // Containers boot within one or two seconds, so the test does not wait for a certain machine.
        for machine in [CONTROL_PLANE, WORKER] {
            let object = objects.find("DevMachine", machine).await.ok_or("no machine")?;
            if condition(&object, "InfrastructureReady").is_some_and(|c| c.status == "True") {
                return Ok(());
            }
        }
        Err("no machine is running".to_owned())
    })
    .await;
    ctx.env.kill_unit(OPERATOR_UNIT).await;
    print_progress("killed the operator while a guest booted");
    wait_for_bootstrap(&ctx, &objects, CONTROL_PLANE, "kubeadm init is running").await;
    let control_plane = identity(&ctx, &objects, CONTROL_PLANE).await;
    ctx.env.kill_unit(OPERATOR_UNIT).await;
    print_progress("killed the operator during kubeadm init");
    wait_for_bootstrap(&ctx, &objects, WORKER, "kubeadm join is running").await;
    let worker = identity(&ctx, &objects, WORKER).await;
    ctx.env.kill_unit(OPERATOR_UNIT).await;
    print_progress("killed the operator during kubeadm join");
    wait_until_ready(&ctx, CREATION_TIMEOUT, "DevCluster", CLUSTER).await;
    wait_until_ready(&ctx, CREATION_TIMEOUT, "NodePool", POOL).await;
    up.join().unwrap().unwrap();
    assert_eq!(objects.get("DevCluster", CLUSTER).await["status"]["version"], super::versions::default());
    assert_eq!(identity(&ctx, &objects, CONTROL_PLANE).await, control_plane);
    assert_eq!(identity(&ctx, &objects, WORKER).await, worker);
    for machine in [CONTROL_PLANE, WORKER] {
        assert_one_job_per_attempt(&ctx, machine).await;
    }
    assert_eq!(objects.list("DevMachine", "").await.len(), 2);
    assert_eq!(super::environment::list_domains(&ctx).len(), 2);
}

/// Compares the nodes of the child cluster with the statuses in the seed cluster.
pub async fn nodes_and_dns_are_ready(ctx: TestContext) {
    let objects = seed_objects(&ctx);
    let child = child_cluster(&ctx, CLUSTER).await;
    let nodes = child.list("Node", "").await;
    assert_eq!(nodes.len(), 2, "{nodes:?}");
    for node in &nodes {
        assert_eq!(condition(node, "Ready").unwrap().status, "True", "{node}");
        let machine = objects.get("DevMachine", node["metadata"]["name"].as_str().unwrap()).await;
        assert_eq!(node["spec"]["providerID"], machine["status"]["providerID"]);
        if !ctx.env.has_container_machines() {
            let name = node["metadata"]["name"].as_str().unwrap();
            let login =
                run_in_guest(&ctx, name, "/usr/bin/systemctl", &["is-active", "serial-getty@ttyS0"]).await;
            assert!(login.is_ok(), "the console of {name} has no login prompt: {login:?}");
        }
        let info = &machine["status"]["node"];
        assert_eq!(info["kubeletVersion"], node["status"]["nodeInfo"]["kubeletVersion"]);
        assert_eq!(info["podCIDR"], node["spec"]["podCIDR"]);
        assert!(info["allocatableMemory"].is_string(), "{info}");
        let capacity = &node["status"]["capacity"];
        let size = &machine["spec"]["machine"];
        assert_eq!(capacity["cpu"], size["cpus"].to_string());
        // The kernel of a virtual machine and the file system need a part for themselves.
        for (reported, field) in [("memory", "memory"), ("ephemeral-storage", "disk")] {
            let bytes = |size: &Value| Quantity::from(size.as_str().unwrap()).bytes().unwrap();
            let percent = bytes(&capacity[reported]) * 100 / bytes(&size[field]);
            assert!((90..=100).contains(&percent), "{field}: {capacity}, expected {size}");
        }
    }
    let system = Objects::new(child.client, "kube-system");
    let dns = system.get("Deployment", "coredns").await;
    assert_eq!(condition(&dns, "Available").unwrap().status, "True", "{dns}");
    let cluster = objects.get("DevCluster", CLUSTER).await;
    assert_eq!(cluster["status"]["nodesSummary"], "2/2");
    assert_eq!(cluster["status"]["version"], cluster["spec"]["version"]);
    let control_planes = cluster["status"]["controlPlanes"].as_array().unwrap();
    assert_eq!(control_planes.len(), 1, "{control_planes:?}");
    assert_eq!(control_planes[0]["name"], "demo-cp-0");
    assert_eq!(control_planes[0]["version"], cluster["spec"]["version"]);
    assert_eq!(control_planes[0]["ready"], true);
    assert_eq!(condition(&cluster, "DNSReady").unwrap().status, "True", "{}", describe_conditions(&cluster));
    for object in ["dc/demo", "np/demo-workers", "dm/demo-cp-0", "dm/demo-workers-0"] {
        ctx.env.kubectl(&["wait", "--for=condition=Ready", object, "--timeout=60s"]).unwrap();
    }
    let secrets = system.list("Secret", "").await;
    let tokens: Vec<String> =
        secrets.iter().map(super::environment::name).filter(|n| n.starts_with("bootstrap-token-")).collect();
    assert!(tokens.is_empty(), "join tokens are not deleted: {tokens:?}");
}

/// Checks what the guest image has to provide, so that the user's files and names have an effect, the clock stays correct,
/// and no unit fails.
pub async fn guests_accept_settings(ctx: TestContext) {
    let with_file = |path: &str, content: &str, command: &str| {
        format!("install -D /dev/null {path} && echo '{content}' > {path} && {command}; rm {path}")
    };
    let containerd = with_file(
        "/etc/containerd/conf.d/own.toml",
        "version = 3\noom_score = -123",
        "containerd config dump",
    );
    // The last value wins.
    let last_value = "/usr/lib/systemd/systemd-sysctl --cat-config | grep max_user_watches | tail -n 1";
    let sysctl = with_file("/etc/sysctl.d/90-example.conf", "fs.inotify.max_user_watches = 123", last_value);
    for (script, expected) in [
        (containerd.as_str(), "oom_score = -123"),
        (sysctl.as_str(), "= 123"),
        ("resolvectl domain eth0", "~local"),
        ("systemctl is-enabled host-clock.service", "enabled"),
        (r#"echo "failed units: [$(systemctl --failed --plain --no-legend)]""#, "failed units: []"),
    ] {
        let output = run_in_guest(&ctx, WORKER, "/bin/sh", &["-c", script]).await.unwrap();
        assert!(output.contains(expected), "{script}: {output}");
    }
}
