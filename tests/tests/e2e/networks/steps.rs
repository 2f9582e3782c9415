//! The steps that the cases share.

use seedbed_tests::fixtures::with;
use serde_json::{Value, json};

use crate::terminal::{CommandLine, Terminal};
use crate::versions;

/// Creates the cluster `dev` with these fields in its spec. Its control plane runs pods. It does not wait.
pub fn create(t: &Terminal, spec: &Value, workers: u8) {
    // While a plugin is down, packets for Services and pods follow the default route. They must not leave the computer.
    for range in ["10.96.0.0/16", "10.244.0.0/16"] {
        t.command(&format!("ip -netns seedbed-{} route replace unreachable {range}", t.instance().name()))
            .run();
    }
    t.edit("hypervisorhost local", "{memoryOvercommitPercent: 200}").run();
    let apply = |kind: &str, name: &str, spec: Value| {
        let object = json!({"apiVersion": "seedbed.dev/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec});
        t.seed("apply --filename -").input(object.to_string()).run();
    };
    apply(
        "DevCluster",
        "dev",
        with(json!({"version": versions::default(), "controlPlane": {"nodeTaints": []}}), spec),
    );
    if workers > 0 {
        apply("NodePool", "dev-workers", json!({"clusterRef": {"name": "dev"}, "replicas": workers}));
    }
}

pub fn wait_until(t: &Terminal, cluster: &str, condition: &str) {
    t.wait_for(600, &format!("{cluster} is {condition}"), || {
        t.seed("get devcluster").arg(cluster).condition(condition).prints("True *")
    });
    t.update_contexts();
}

pub fn wait_for_addons(t: &Terminal, cluster: &str) {
    wait_until(t, cluster, "AddonsReady");
    wait_until(t, cluster, "Ready");
}

/// Returns the address with this last byte in the cluster's network.
pub fn address(t: &Terminal, cluster: &str, last: u8) -> String {
    let range = t.seed("get devcluster").arg(cluster).field("{.status.network.nodeCIDR}").text();
    range.replace(".0/24", &format!(".{last}"))
}

pub fn api_address(t: &Terminal, cluster: &str) -> String {
    address(t, cluster, 2)
}

/// Creates a Deployment whose pod responds with its name on port 80, and has busybox and kubectl.
pub fn deploy(t: &Terminal, cluster: &str, name: &str, node: &str) {
    let script = format!("busybox mkdir /www; echo {name} >/www/index.html; exec busybox httpd -f -h /www");
    let container = json!({"name": "main", "image": "registry.seedbed.invalid/seedbed/addons:v1", "command": ["sh", "-c", script]});
    let pod = json!({"nodeSelector": {"kubernetes.io/hostname": node}, "terminationGracePeriodSeconds": 1, "containers": [container]});
    let deployment = json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name},
        "spec": {"selector": {"matchLabels": {"app": name}}, "template": {"metadata": {"labels": {"app": name}}, "spec": pod}},
    });
    t.child(cluster, "apply --validate=false --filename -").input(deployment.to_string()).run();
}

pub fn exec(t: &Terminal, cluster: &str, deployment: &str, words: &str) -> CommandLine {
    t.child(cluster, &format!("exec deployment/{deployment} --")).words(words)
}

/// Returns a command with which a pod opens a TCP connection. `target` is a host and a port, with a space between them.
pub fn connect(t: &Terminal, cluster: &str, from: &str, target: &str) -> CommandLine {
    exec(t, cluster, from, &format!("busybox nc -w 3 {target} -e /bin/sh -c true"))
}

pub fn curl(t: &Terminal, url: &str) -> CommandLine {
    t.seedbed("run curl --silent --show-error --fail --max-time 3").arg(url)
}
