//! Settings that a cluster has to follow, and failures that its conditions have to name.

use std::time::{Duration, Instant};

use seedbed_tests::fixtures::{cluster, pool, with};
use seedbed_tests::objects::{condition, describe_conditions};
use seedbed_tests::{Objects, TestContext, run_command};
use serde_json::{Value, json};

use super::environment::{
    CHANGE_TIMEOUT, CLUSTER, CREATION_TIMEOUT, WORKER, child_cluster, print_progress, run_in_guest,
    seed_objects, wait_for, wait_until_ready,
};
use super::workloads::users_kubectl;

/// Several times as long as these conditions take.
const REPORT_TIMEOUT: Duration = Duration::from_mins(9);

fn patches(target: &str, patch: &str) -> Value {
    json!({"patches": [{"target": target, "patch": patch}]})
}

async fn wait_for_message(ctx: &TestContext, kind: &str, name: &str, type_: &str, part: &str) {
    wait_for(ctx, REPORT_TIMEOUT, &format!("{type_} of {name} says {part}"), async || {
        let object = seed_objects(ctx).get(kind, name).await;
        let found =
            condition(&object, type_).filter(|found| found.status != "True" && found.message.contains(part));
        found.map(|found| print_progress(&found.message)).ok_or_else(|| describe_conditions(&object))
    })
    .await;
}

async fn delete(ctx: &TestContext, kind: &str, name: &str) {
    seed_objects(ctx).delete(kind, name).await;
    seed_objects(ctx).wait_until_deleted(CHANGE_TIMEOUT, kind, name).await;
}

/// Adds a worker whose kubelet requests its serving certificate. The API server has to reach that kubelet.
pub async fn serving_certificate_is_approved(ctx: TestContext) {
    let spec = json!({"spec": {"kubeadm": patches("KubeletConfiguration", "serverTLSBootstrap: true")}});
    seed_objects(&ctx).create(with(pool("serving", CLUSTER), &spec)).await.unwrap();
    wait_until_ready(&ctx, CREATION_TIMEOUT, "NodePool", "serving").await;
    wait_for(&ctx, REPORT_TIMEOUT, "the kubelet answers", async || {
        run_command(users_kubectl(&ctx).args(["get", "--raw", "/api/v1/nodes/serving-0/proxy/healthz"]))
    })
    .await;
    delete(&ctx, "NodePool", "serving").await;
}

/// Fills the disk of a worker. Its pool has to say so, and the kubelet must not delete the images of the release.
pub async fn disk_pressure_is_reported(ctx: TestContext) {
    let fill =
        "fallocate --length $(($(df --output=avail --block-size=1 / | tail -n 1) - 300000000)) /filler";
    let spec = json!({"spec": {"postKubeadmCommands": [fill], "drainTimeoutSeconds": 0}});
    seed_objects(&ctx).create(with(pool("full", CLUSTER), &spec)).await.unwrap();
    wait_for_message(&ctx, "NodePool", "full", "Ready", "DiskPressure").await;
    wait_for_message(&ctx, "DevCluster", CLUSTER, "WorkersReady", "DiskPressure").await;
    let shell = async |script: &str| run_in_guest(&ctx, "full-0", "/bin/sh", &["-c", script]).await;
    wait_for(&ctx, REPORT_TIMEOUT, "the kubelet has tried to free the disk", async || {
        shell("journalctl --identifier kubelet --quiet --grep 'must evict pod'").await
    })
    .await;
    let images = shell("ctr --namespace k8s.io images ls --quiet").await.unwrap();
    assert!(images.contains("registry.k8s.io/coredns/coredns:"), "{images}");
    delete(&ctx, "NodePool", "full").await;
}

/// Creates a cluster whose API server rejects its audit policy.
pub async fn ending_api_server_gives_its_error(ctx: TestContext) {
    let patch = "apiServer:
  extraArgs: [{name: audit-policy-file, value: /etc/audit.yaml}, {name: audit-log-path, value: '-'}]
  extraVolumes: [{name: audit, hostPath: /etc/audit.yaml, mountPath: /etc/audit.yaml}]";
    let files = json!([{"path": "/etc/audit.yaml", "content": "kind: Typo"}]);
    let spec = json!({"spec": {"kubeadm": patches("ClusterConfiguration", patch), "files": files}});
    seed_objects(&ctx).create(with(cluster("audit", "local"), &spec)).await.unwrap();
    wait_for_message(&ctx, "DevCluster", "audit", "Ready", "kubeadm is running").await;
    let started = Instant::now();
    wait_for_message(&ctx, "DevCluster", "audit", "Ready", "loading audit policy file").await;
    print_progress(&format!("that was {} s after the start of kubeadm", started.elapsed().as_secs()));
    delete(&ctx, "DevCluster", "audit").await;
}

/// Adds a worker whose kubelet rejects a flag.
pub async fn ending_kubelet_gives_its_error(ctx: TestContext) {
    let patch = "nodeRegistration: {kubeletExtraArgs: [{name: max-pdos, value: '5'}]}";
    let spec = json!({"spec": {"kubeadm": patches("JoinConfiguration", patch)}});
    seed_objects(&ctx).create(with(pool("typo", CLUSTER), &spec)).await.unwrap();
    wait_for_message(&ctx, "NodePool", "typo", "Ready", "unknown flag: --max-pdos").await;
    delete(&ctx, "NodePool", "typo").await;
}

/// Gives CoreDNS an image that does not exist.
pub async fn waiting_pod_gives_its_reason(ctx: TestContext) {
    let system = Objects::new(child_cluster(&ctx, CLUSTER).await.client, "kube-system");
    let image =
        system.get("Deployment", "coredns").await["spec"]["template"]["spec"]["containers"][0]["image"]
            .clone();
    let kubectl = |arguments: &[&str]| {
        run_command(users_kubectl(&ctx).arg("--namespace=kube-system").args(arguments)).unwrap()
    };
    kubectl(&[
        "patch",
        "deployment",
        "coredns",
        "--patch",
        r#"{"spec": {"strategy": {"type": "Recreate", "rollingUpdate": null}}}"#,
    ]);
    kubectl(&["set", "image", "deployment/coredns", "coredns=missing.invalid/coredns:1"]);
    wait_for_message(&ctx, "DevCluster", CLUSTER, "DNSReady", "missing.invalid/coredns:1").await;
    kubectl(&["set", "image", "deployment/coredns", &format!("coredns={}", image.as_str().unwrap())]);
    wait_until_ready(&ctx, CHANGE_TIMEOUT, "DevCluster", CLUSTER).await;
}

/// Creates a cluster with a name for its API server, and with etcd's probes on another port.
pub async fn endpoint_and_etcd_port_are_followed(ctx: TestContext) {
    let patch = "etcd: {local: {extraArgs: [{name: listen-metrics-urls, value: 'http://0.0.0.0:2382'}]}}";
    let spec = json!({"spec": {"kubeadm": patches("ClusterConfiguration", patch), "controlPlaneEndpoint": "corp.test"}});
    seed_objects(&ctx).create(with(cluster("named", "local"), &spec)).await.unwrap();
    wait_until_ready(&ctx, CREATION_TIMEOUT, "DevCluster", "named").await;
    let check = run_in_guest(&ctx, "named-cp-0", "/etc/keepalived/check-api-server", &[]).await;
    let mut resolves = Vec::new();
    for machine in ["named-cp-0", WORKER] {
        for name in ["corp.test", "mail.corp.test"] {
            resolves.push(run_in_guest(&ctx, machine, "/usr/bin/getent", &["ahostsv4", name]).await.is_ok());
        }
    }
    // The name of another cluster resolves, but that is all.
    let connection = run_in_guest(&ctx, WORKER, "/bin/bash", &["-c", ": </dev/tcp/corp.test/6443"]).await;
    delete(&ctx, "DevCluster", "named").await;
    assert!(connection.unwrap_err().contains("refused"));
    assert_eq!((check, resolves), (Ok(String::new()), vec![true, false, true, false]));
}
