//! Specs that the schema accepts, but that would not work or would take what belongs to another cluster.

use seedbed_tests::fixtures::{
    cluster, delete_clusters, namespace_with_host, wait_until_capacity_blocked, with,
};
use seedbed_tests::{Case, Objects, TestContext};
use serde_json::{Value, json};

/// Returns the cases of this module.
pub fn cases() -> Vec<Case> {
    vec![
        Case::new("refuses: a file that the API server's pod does not have", unmounted_file),
        Case::new("refuses: three control planes without leader election", no_leader_election),
        Case::new("refuses: the key of a cluster as a file", key_of_cluster),
        Case::new("refuses: the endpoint of another cluster", taken_endpoint),
        Case::new("refuses: values that do not reach Helm", large_values),
    ]
}

/// Creates a cluster on the host that is named like the namespace.
async fn create(objects: &Objects, name: &str, spec: Value) {
    objects.create(with(cluster(name, &objects.namespace), &json!({"spec": spec}))).await.unwrap();
}

fn patch(text: &str) -> Value {
    json!({"patches": [{"target": "ClusterConfiguration", "patch": text}]})
}

async fn is_refused(objects: &Objects, name: &str, parts: &[&str]) {
    objects.wait_for_condition("DevCluster", name, "SpecValid", "False", parts).await;
}

async fn is_accepted_with(objects: &Objects, name: &str, spec: Value) {
    objects.patch("DevCluster", name, &json!({"spec": spec})).await.unwrap();
    objects.wait_for_condition("DevCluster", name, "SpecValid", "True", &[]).await;
}

async fn unmounted_file(ctx: TestContext) {
    let objects = namespace_with_host(&ctx, "unmounted", "10.180.0.0/16").await;
    let argument = "extraArgs: [{name: audit-policy-file, value: /etc/audit.yaml}]";
    create(&objects, "a", json!({"kubeadm": patch(&format!("apiServer: {{{argument}}}"))})).await;
    let volume = "{name: audit-policy-file, hostPath: /etc/audit.yaml, mountPath: /etc/audit.yaml, readOnly: true, pathType: File}";
    is_refused(&objects, "a", &[volume, "apiServer.extraVolumes"]).await;
    let advised = patch(&format!("apiServer: {{{argument}, extraVolumes: [{volume}]}}"));
    is_accepted_with(&objects, "a", json!({"kubeadm": advised})).await;
    delete_clusters(&objects, &["a"]).await;
}

async fn no_leader_election(ctx: TestContext) {
    let objects = namespace_with_host(&ctx, "leaderless", "10.181.0.0/16").await;
    let kubeadm = patch("scheduler: {extraArgs: [{name: leader-elect, value: 'false'}]}");
    create(&objects, "a", json!({"kubeadm": kubeadm, "controlPlane": {"replicas": 3}})).await;
    is_refused(&objects, "a", &["leader-elect=false", "spec.controlPlane.replicas"]).await;
    is_accepted_with(&objects, "a", json!({"controlPlane": {"replicas": 1}})).await;
    delete_clusters(&objects, &["a"]).await;
}

async fn key_of_cluster(ctx: TestContext) {
    let objects = namespace_with_host(&ctx, "keys", "10.182.0.0/16").await;
    create(&objects, "a", json!({})).await;
    wait_until_capacity_blocked(&objects, "a").await;
    let files = |key: &str| json!({"files": [{"path": "/k", "contentFrom": {"name": "a-ca", "key": key}}]});
    create(&objects, "b", files("tls.key")).await;
    is_refused(&objects, "b", &["a-ca", "cannot be copied to nodes"]).await;
    is_accepted_with(&objects, "b", files("tls.crt")).await;
    delete_clusters(&objects, &["a", "b"]).await;
}

async fn taken_endpoint(ctx: TestContext) {
    let objects = namespace_with_host(&ctx, "endpoints", "10.183.0.0/16").await;
    create(&objects, "a", json!({"controlPlaneEndpoint": "taken.example.test"})).await;
    wait_until_capacity_blocked(&objects, "a").await;
    create(&objects, "b", json!({"controlPlaneEndpoint": "taken.example.test"})).await;
    create(&objects, "c", json!({"controlPlaneEndpoint": "web.a.endpoints.seedbed.test"})).await;
    is_refused(&objects, "b", &["NameConflict", "endpoints/a"]).await;
    is_refused(&objects, "c", &["NameConflict", "api.c.endpoints.seedbed.test"]).await;
    delete_clusters(&objects, &["a"]).await;
    objects.wait_for_condition("DevCluster", "b", "SpecValid", "True", &[]).await;
    delete_clusters(&objects, &["b", "c"]).await;
}

async fn large_values(ctx: TestContext) {
    let objects = namespace_with_host(&ctx, "values", "10.184.0.0/16").await;
    create(&objects, "a", json!({"addons": [{"name": "metallb", "values": {"a": "x".repeat(130 << 10)}}]}))
        .await;
    objects
        .wait_for_condition("DevCluster", "a", "AddonsReady", "False", &["metallb", "the limit is 120 KiB"])
        .await;
    delete_clusters(&objects, &["a"]).await;
}
