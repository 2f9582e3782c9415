//! Cilium that a user installs with Helm in a cluster with `cni.type: None`.

use serde_json::json;

use super::steps::{api_address, create, wait_until};
use crate::harness::Computer;

pub fn is_cloned_and_reported(computer: &mut Computer) {
    let t = &computer.terminal;
    t.seedbed("addon load cilium").run();
    create(t, &json!({"cni": {"type": "None"}}), 0);
    wait_until(t, "dev", "ControlPlaneInitialized");
    let tools = t.provide("addons");
    t.program(tools.join("bin/helm"))
        .words("--kube-context default-dev --namespace kube-system install cilium")
        .arg(tools.join("charts/cilium"))
        .words("--set securityContext.privileged=true")
        .words("--set ipam.mode=kubernetes,operator.replicas=1,envoy.enabled=false,k8sServicePort=6443 --set")
        .arg(format!("k8sServiceHost={}", api_address(t, "dev")))
        .run();
    wait_until(t, "dev", "Ready");
    t.seedbed("cluster clone dev try").run();
    t.seedbed("cluster delete dev").run();

    // The agent reads this when it starts. Its CNI config file stays on the disk.
    let set_mode = |mode: &str| {
        t.child("try", "-n kube-system patch configmap cilium-config --patch")
            .arg(json!({"data": {"routing-mode": mode}}).to_string())
            .run();
    };
    set_mode("pigeon");
    t.seedbed("node kill try-cp-0").run();
    let cause = "*the network plugin's pod kube-system/cilium-*pigeon*";
    for (condition, reason) in [("Ready", "NetworkPluginNotReady"), ("DNSReady", "DNSUnavailable")] {
        t.wait_for(240, &format!("{condition} has the plugin's error"), || {
            t.seed("get devcluster try").condition(condition).prints(&format!("False {reason} {cause}"))
        });
    }
    t.check(
        "the node does not count as Ready",
        t.seed("get devcluster try").field("{.status.nodesSummary}").prints("0/1"),
    );
    println!("{}", t.seedbed("cluster describe try").outcome().1);
    set_mode("tunnel");
    t.child("try", "-n kube-system delete pods --selector k8s-app=cilium").run();
    wait_until(t, "try", "Ready");
}
