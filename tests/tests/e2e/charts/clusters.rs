//! The clusters `a` and `b`, which the operator of the chart creates on the remote hosts.

use serde_json::json;

use super::hosts::Host;
use super::seed::Seed;
use crate::terminal::Terminal;
use crate::versions;

/// Creates `a` on the second host, and `b` on the first one.
pub fn place(t: &Terminal, seed: Seed<'_>, h1: &Host, h2: &Host) {
    seed.edit("hypervisorhost h1", "{unschedulable: true}");
    let cluster = json!({
        "apiVersion": "seedbed.dev/v1alpha1",
        "kind": "DevCluster",
        "metadata": {"name": "a"},
        "spec": {
            "version": versions::previous(),
            "controlPlane": {"machine": {"cpus": 2, "memory": "3Gi", "disk": "10Gi"}},
        },
    });
    seed.apply(&cluster.to_string());
    t.wait_for(120, "a is placed on h2, and says why not on h1", || {
        seed.kubectl("get devcluster a").condition("HostSelected").prints("True*host h2*unschedulable: h1*")
    });
    let reachable = seed.kubectl("get hypervisorhost h2").condition("NodesReachable");
    t.wait_for(1200, "h2 names the missing route", || {
        reachable.prints("False RouteMissing*ip route add 10.201.0.0/16 via 192.0.2.12*")
    });
    h1.add_route(t);
    h2.add_route(t);

    seed.edit("hypervisorhost h1", "{unschedulable: false}");
    seed.edit("hypervisorhost h2", "{namespaceSelector: {matchLabels: {team: other}}}");
    t.write("kind.yaml", "kind: Cluster\napiVersion: kind.x-k8s.io/v1alpha4\nname: b\n");
    seed.plugin("cluster create --config kind.yaml --no-default-addons").run();
    t.wait_for(120, "b is placed on h1", || {
        seed.kubectl("get devcluster b").field("{.status.host}").prints("h1")
    });
    seed.wait_until_ready("a");
    seed.wait_until_ready("b");
    t.wait_for(180, "h2's nodes are reachable", || reachable.prints("True*"));
}

pub fn use_and_delete_b(t: &Terminal, seed: Seed<'_>, host: &Host) {
    seed.child("b", "run helper --image registry.seedbed.invalid/seedbed/volume-helper:v1 --restart Never")
        .args(["--overrides", r#"{"spec": {"tolerations": [{"operator": "Exists"}]}}"#])
        .words("--command -- /bin/sh -c true")
        .run();
    t.wait_for(180, "a node pulls the image of an add-on", || {
        seed.child("b", "get pod helper").field("{.status.phase}").prints("Succeeded")
    });
    t.check("describe shows its machine", seed.plugin("cluster describe b").prints("*b-cp-0*Ready*"));
    t.check(
        "a command runs on that node",
        seed.plugin("node shell b-cp-0 -- cat /etc/hostname").prints("b-cp-0"),
    );
    seed.plugin("cluster delete b").run();
    t.wait_for(300, "b's machine is deleted", || host.virsh("list --all --name").prints(""));
}

pub fn upgrade_with_killed_leader(t: &Terminal, seed: Seed<'_>) {
    let version = versions::default();
    let upgrade = json!({
        "apiVersion": "seedbed.dev/v1alpha1",
        "kind": "ClusterUpgrade",
        "metadata": {"name": "a-next"},
        "spec": {"clusterRef": {"name": "a"}, "version": version, "soak": "10s"},
    });
    seed.apply(&upgrade.to_string());
    let phase = seed.kubectl("get clusterupgrades").field("{.items[0].status.phase}");
    t.wait_for(600, "the upgrade replaces the control plane", || phase.prints("ControlPlane"));

    let leader = seed.system("get lease seedbed-operator").field("{.spec.holderIdentity}").text();
    let container =
        seed.system("get pod").arg(leader).field("{.status.containerStatuses[0].containerID}").text();
    let (_runtime, id) = container.split_once("://").unwrap();
    t.in_machine("seed-workers-0", "ctr --namespace k8s.io tasks kill --signal SIGKILL").arg(id).run();
    t.wait_for(60, "the leader was killed", || {
        seed.system("get pods")
            .field("{.items[*].status.containerStatuses[0].lastState.terminated.exitCode}")
            .prints("*137*")
    });

    t.wait_for(1200, "the upgrade is complete", || phase.prints("Done"));
    t.check(
        "the node has the new version",
        seed.child("a", "get nodes").field("{.items[0].status.nodeInfo.kubeletVersion}").prints(&version),
    );
}
