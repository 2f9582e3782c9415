//! The settings that the other cases do not change.

use serde_json::json;

use super::cluster::{Cluster, kubeadm_patch};
use super::issuers::{self, Issuers};
use crate::harness::Computer;
use crate::terminal::{Terminal, like};

/// The fields of `spec.controlPlane` for a taint, and for a file with the text of a Secret.
const TAINT_AND_FILE: &str = "nodeTaints: [{key: own, effect: PreferNoSchedule}], \
    files: [{path: /etc/kubernetes/own, contentFrom: {name: own, key: text}}]";

pub fn each_has_its_effect(computer: &mut Computer) {
    let t = &computer.terminal;
    let dev = Cluster::create(t, "");
    most_fields_change_together(t, &dev);

    t.seed("patch secret own --patch 'stringData: {text: second}'").run();
    dev.change("a changed Secret", "{upgrade: {soak: 2s}}");
    t.check("the file has the new text", dev.on_node("cat /etc/kubernetes/own").prints("second"));

    dev.change(
        "more memory",
        "{controlPlane: {machine: {memory: 4Gi}}, apiServer: {admissionPlugins: null, oidc: null}}",
    );
    t.check(
        "the node has the memory",
        dev.kubectl("get node dev-cp-0").field("{.status.capacity.memory}").prints("4Gi"),
    );

    dev.change_ends_with(
        "a kubelet that does not start",
        &kubeadm_patch("KubeletConfiguration", "featureGates: {NoSuchGate: true}"),
        "UpgradeFailed *kubelet*NoSuchGate*",
    );
    change_is_reverted_during_the_soak(t, &dev);
    plan_names_restarts_and_manual_edits(t, &dev);
    dev.delete();
}

fn most_fields_change_together(t: &Terminal, dev: &Cluster<'_>) {
    let issuers = Issuers::start(t, dev);
    let mut oidc = [issuers.spec("a"), issuers.spec("b")];
    oidc[1]["usernamePrefix"] = json!("b:");
    let api_server = json!({
        "runtimeConfig": {"admissionregistration.k8s.io/v1beta1": true},
        "admissionPlugins": {"enable": ["DenyServiceExternalIPs"]},
        "oidc": oidc,
    });
    let control_plane = format!("{{nodeLabels: {{edge: 'yes'}}, {TAINT_AND_FILE}}}");
    t.seed("create secret generic own --from-literal text=first").run();
    dev.change(
        "most fields together",
        &format!("{{featureGates: {{MutatingAdmissionPolicy: true}}, controlPlane: {control_plane}, apiServer: {api_server}}}"),
    );

    t.check(
        "the feature gate and the API are enabled",
        dev.kubectl("get --raw /apis/admissionregistration.k8s.io/v1beta1/mutatingadmissionpolicies")
            .output(),
    );
    let gate = r#"*"MutatingAdmissionPolicy":true*"#;
    t.check(
        "the kubelet has the gate",
        dev.kubectl("get --raw /api/v1/nodes/dev-cp-0/proxy/configz").prints(gate),
    );
    t.check("kube-proxy has the gate", dev.on_node("curl --silent 127.0.0.1:10249/configz").prints(gate));
    t.check(
        "the admission plugin rejects an external IP",
        dev.kubectl("expose --namespace kube-system deployment coredns --external-ip 192.0.2.1")
            .refuses("*external IPs is denied*"),
    );
    t.wait_for(30, "one issuer is trusted", || {
        like(&issuers.user_of("a", dev)?, &format!("{}#7 oidc:team", issuers::url("a")))
    });
    t.wait_for(30, "the other issuer is trusted", || like(&issuers.user_of("b", dev)?, "b:7 oidc:team"));
    t.check(
        "the node has the label and the taint",
        dev.kubectl("get node dev-cp-0")
            .field("{.metadata.labels.edge} {.spec.taints[*].key}")
            .prints("yes own"),
    );
}

fn change_is_reverted_during_the_soak(t: &Terminal, dev: &Cluster<'_>) {
    dev.edit("{kubeadm: null, upgrade: {soak: 1h}, controlPlane: {nodeTaints: [], files: null}}");
    t.wait_for(300, "another change soaks", || dev.phase().prints("Soak"));
    t.check("the change has removed the file", dev.on_node("test ! -e /etc/kubernetes/own").output());
    dev.change("a return to the earlier spec", &format!("{{controlPlane: {{{TAINT_AND_FILE}}}}}"));
    t.check("the file is back", dev.on_node("cat /etc/kubernetes/own").prints("second"));
    t.check(
        "the taint is back",
        dev.kubectl("get node dev-cp-0").field("{.spec.taints[*].key}").prints("own"),
    );
}

fn plan_names_restarts_and_manual_edits(t: &Terminal, dev: &Cluster<'_>) {
    let manifest = "/etc/kubernetes/manifests/kube-scheduler.yaml";
    let verbose = kubeadm_patch("ClusterConfiguration", "scheduler: {extraArgs: [{name: v, value: '2'}]}");
    let plan = t.seedbed("upgrade plan dev --patch").arg(format!("{{spec: {verbose}}}"));
    t.check("a plan names the component that restarts", plan.prints("*; restart kube-scheduler\n*"));
    dev.on_node("sed -i").args([r"s/^    - kube-scheduler$/&\n    - --profiling=false/", manifest]).run();
    t.check("a plan lists a manual edit", plan.refuses(&format!("*{manifest} has --profiling=false:*")));
}
