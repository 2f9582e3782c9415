//! The controllers of the embedded seed: they delete namespaces, and objects whose owner was deleted.

use seedbed_tests::fixtures::{cluster, namespace_with_host, pool, wait_until_capacity_blocked};
use seedbed_tests::{Case, TIMEOUT, TestContext};
use serde_json::json;

/// Returns the cases of this module.
pub fn cases() -> Vec<Case> {
    vec![
        Case::new("garbage collection: a namespace is deleted with its objects", namespace_is_deleted),
        Case::new("garbage collection: objects are deleted with their owner", dependents_are_deleted),
        Case::new("garbage collection: a namespace is deleted with its clusters", clusters_are_deleted),
    ]
}

async fn namespace_is_deleted(ctx: TestContext) {
    let objects = ctx.create_namespace("team-a").await;
    objects.create(json!({"kind": "ConfigMap", "metadata": {"name": "a"}})).await.unwrap();
    ctx.env
        .kubectl(&["wait", "--for=create", "serviceaccount/default", "--namespace=team-a", "--timeout=2m"])
        .unwrap();
    objects.delete("Namespace", "team-a").await;
    objects.wait_until_deleted(TIMEOUT, "Namespace", "team-a").await;
}

async fn dependents_are_deleted(ctx: TestContext) {
    let objects = ctx.create_namespace("dependents").await;
    let owner = objects.create(json!({"kind": "ConfigMap", "metadata": {"name": "owner"}})).await.unwrap();
    let reference =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "name": "owner", "uid": owner["metadata"]["uid"]});
    let dependent = json!({
        "kind": "ConfigMap", "metadata": {"name": "dependent", "ownerReferences": [reference]},
    });
    objects.create(dependent).await.unwrap();
    objects.delete("ConfigMap", "owner").await;
    objects.wait_until_deleted(TIMEOUT, "ConfigMap", "dependent").await;
}

/// The namespace controller deletes all objects at the same time, also those that the operator reads. The operator can
/// create nothing in the namespace any more.
async fn clusters_are_deleted(ctx: TestContext) {
    let objects = namespace_with_host(&ctx, "team-b", "10.231.0.0/16").await;
    objects.create(cluster("a", "team-b")).await.unwrap();
    objects.create(pool("a-workers", "a")).await.unwrap();
    wait_until_capacity_blocked(&objects, "a").await;
    objects.delete("Namespace", "team-b").await;
    objects.wait_until_deleted(TIMEOUT, "Namespace", "team-b").await;
    let networks = ctx.env.virsh(&["net-list", "--all", "--name"]).unwrap();
    assert!(!networks.contains("team-b"), "{networks}");
}
