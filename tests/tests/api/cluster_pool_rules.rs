//! The values of a `ClusterPool` and a `ClusterClaim` that the API server rejects, and the last ones that it accepts.

use seedbed_tests::claims::claim;
use seedbed_tests::fixtures::with;
use seedbed_tests::{Case, Objects, TestContext};
use serde_json::{Map, Value, json};

use crate::cluster_pools::{claim_for, pool};
use crate::validation::{InvalidObject, rejects};

/// Returns the cases of this module.
pub fn cases() -> Vec<Case> {
    let mut cases: Vec<_> = [pools(), templates(), claims()].into_iter().flatten().map(rejects).collect();
    cases.push(Case::new("cluster pools: values at the limits are accepted", limits_are_accepted));
    cases
}

/// Returns so many node pools with the longest keys.
fn node_pools(count: usize) -> Map<String, Value> {
    (0..count).map(|number| (format!("w{number:014}"), json!({}))).collect()
}

fn pools() -> Vec<InvalidObject> {
    let wrong = |spec| pool("wrong", spec);
    vec![
        ("a cluster pool with a long name", pool(&"a".repeat(29), json!({})), &["at most 28 characters"]),
        ("a cluster pool with a dot in its name", pool("a.b", json!({})), &["must not contain dots"]),
        (
            "a cluster pool without a source",
            wrong(json!({"template": null})),
            &["exactly one of template and snapshotRef"],
        ),
        (
            "a cluster pool with two sources",
            wrong(json!({"snapshotRef": {"name": "platform"}})),
            &["exactly one of template and snapshotRef"],
        ),
        (
            "a cluster pool that is larger than its limit",
            wrong(json!({"size": 3, "maxSize": 2})),
            &["maxSize must not be less than size"],
        ),
        ("a negative size", wrong(json!({"size": -1})), &["spec.size", "greater than or equal to 0"]),
        ("a size of 501", wrong(json!({"size": 501})), &["spec.size", "less than or equal to 500"]),
        (
            "a negative number of running members",
            wrong(json!({"running": -1})),
            &["spec.running", "greater than or equal to 0"],
        ),
        (
            "a limit of 1001 members",
            wrong(json!({"maxSize": 1001})),
            &["spec.maxSize", "less than or equal to 1000"],
        ),
    ]
}

fn templates() -> Vec<InvalidObject> {
    const UNIQUE: &[&str] = &["spec.template", "only one cluster can have such a value"];
    const RESTING: &[&str] = &["spec.template", "use running to let members hibernate"];
    const KEY: &[&str] = &["spec.template.nodePools", "at most 15 lower-case letters"];
    let cluster = |spec: Value| pool("wrong", json!({"template": {"spec": spec}}));
    let workers = |pools: Value| pool("wrong", json!({"template": {"nodePools": pools}}));
    vec![
        (
            "a template with ports",
            cluster(json!({"ports": [{"hostPort": 80, "port": 80}]})),
            &["template.spec.ports cannot be set"],
        ),
        (
            "a template that expires",
            cluster(json!({"expireAfter": "1h"})),
            &["set lifetime in the ClusterClaim"],
        ),
        ("a template that is retained", cluster(json!({"deletionPolicy": "Retain"})), &["cannot be Retain"]),
        (
            "a template with a source",
            cluster(json!({"source": {"snapshotRef": {"name": "platform"}}})),
            &["use snapshotRef instead of template"],
        ),
        ("a hibernated template", cluster(json!({"powerState": "Hibernated"})), RESTING),
        ("a paused template", cluster(json!({"paused": true})), RESTING),
        ("a template with an endpoint", cluster(json!({"controlPlaneEndpoint": "api.example.test"})), UNIQUE),
        ("a template with a node CIDR", cluster(json!({"network": {"nodeCIDR": "10.65.7.0/24"}})), UNIQUE),
        (
            "a template that recovers etcd",
            cluster(json!({"controlPlane": {"recoverFrom": "a-cp-0"}})),
            UNIQUE,
        ),
        (
            "a template that breaks a rule of clusters",
            cluster(json!({"controlPlane": {"replicas": 2}})),
            &["spec.template.spec.controlPlane", "replicas must be 1, 3 or 5"],
        ),
        (
            "a template that breaks a rule of node pools",
            workers(json!({"workers": {"machine": {"memory": "512Mi"}}})),
            &["spec.template.nodePools", "workers", "at least 1Gi"],
        ),
        ("a template with a node pool named cp", workers(json!({"cp": {}})), KEY),
        ("a template with a node pool in upper case", workers(json!({"Workers": {}})), KEY),
        ("a template with a long name of a node pool", workers(json!({"sixteen-letters1": {}})), KEY),
        (
            "a template with nine node pools",
            workers(node_pools(9).into()),
            &["spec.template.nodePools", "at most 8"],
        ),
    ]
}

fn claims() -> Vec<InvalidObject> {
    const LIFETIME: &[&str] = &["spec.lifetime", "a duration of at least a minute"];
    vec![
        ("a claim with a long name", claim(&"a".repeat(64), "ci"), &["at most 63 characters"]),
        (
            "a claim without a pool",
            with(claim("wrong", "ci"), &json!({"spec": {"poolRef": null}})),
            &["spec.poolRef", "Required"],
        ),
        ("a claim for less than a minute", claim_for("59s"), LIFETIME),
        ("a claim with a lifetime in days", claim_for("2d"), LIFETIME),
    ]
}

async fn limits_are_accepted(ctx: TestContext) {
    let objects = Objects::new(ctx.client, "default");
    let harmless = json!({"ports": [], "paused": false, "deletionPolicy": "Snapshot"});
    for object in [
        pool(&"a".repeat(28), json!({"template": {"spec": harmless, "nodePools": node_pools(8)}})),
        pool("empty", json!({"size": 0, "running": 0, "maxSize": 0})),
        pool("large", json!({"size": 500, "running": 500, "maxSize": 1000})),
        pool("clones", json!({"template": null, "snapshotRef": {"name": "platform"}})),
        claim(&"a".repeat(63), "ci"),
        claim_for("1m"),
    ] {
        objects.dry_run_create(object).await.unwrap();
    }
}
