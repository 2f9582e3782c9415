//! `ClusterPool` and `ClusterClaim` in the API: their defaults, and what kubectl does with them. The pools have no host, so they get no members.

use seedbed_tests::claims::{claim, cluster_pool};
use seedbed_tests::fixtures::{VERSION, with};
use seedbed_tests::{Case, Objects, TestContext, eventually};
use serde_json::{Value, json};

/// Returns the cases of this module.
pub fn cases() -> Vec<Case> {
    vec![
        Case::new("cluster pools: a template gets the defaults of its kinds", template_gets_defaults),
        Case::new("cluster pools: only the lifetime of a claim can change", only_lifetime_changes),
        Case::new("cluster pools: kubectl get shows the columns", get_shows_columns),
        Case::new("cluster pools: kubectl scale changes the size", scale_changes_size),
        Case::new("cluster pools: kubectl diff finds no difference", diff_finds_no_difference),
    ]
}

pub fn pool(name: &str, spec: Value) -> Value {
    with(cluster_pool(name, "nowhere"), &Value::from_iter([("spec", spec)]))
}

pub fn claim_for(lifetime: &str) -> Value {
    with(claim("tester", "ci"), &json!({"spec": {"lifetime": lifetime}}))
}

async fn template_gets_defaults(ctx: TestContext) {
    let objects = Objects::new(ctx.client, "default");
    let spec_of = async |kind: &str, spec: Value| {
        let object = json!({"kind": kind, "metadata": {"name": "defaults"}, "spec": spec});
        objects.dry_run_create(object).await.unwrap()["spec"].take()
    };
    let cluster = spec_of("DevCluster", json!({"version": VERSION})).await;
    let workers = spec_of("NodePool", json!({"clusterRef": {"name": "a"}})).await;
    let workers = with(workers, &json!({"clusterRef": null}));
    assert_eq!((&cluster["controlPlane"]["replicas"], &workers["replicas"]), (&json!(1), &json!(1)));
    let template = json!({"spec": {"version": VERSION}, "nodePools": {"workers": {}}});
    assert_eq!(
        spec_of("ClusterPool", json!({"template": template})).await,
        json!({"size": 1, "template": {"spec": cluster, "nodePools": {"workers": workers}}})
    );
    let reference = json!({"poolRef": {"name": "ci"}});
    assert_eq!(spec_of("ClusterClaim", reference.clone()).await, reference);
    for (field, value) in [("clusterRef", json!({"name": "a"})), ("source", json!({"pool": "a"}))] {
        let object = pool("defaults", json!({"template": {"nodePools": {"workers": {field: value}}}}));
        let message = ctx.env.kubectl_with_manifest(&["create", "--dry-run=server"], &manifest(object));
        assert!(message.is_err_and(|text| text.contains("unknown field") && text.contains(field)), "{field}");
    }
}

fn manifest(object: Value) -> String {
    with(object, &json!({"apiVersion": "seedbed.dev/v1alpha1"})).to_string()
}

async fn only_lifetime_changes(ctx: TestContext) {
    let objects = ctx.create_namespace("claim-that-moves").await;
    objects.create(claim_for("1h")).await.unwrap();
    objects.wait_for_condition("ClusterClaim", "tester", "Stalled", "True", &["ClusterPoolNotFound"]).await;
    let change = json!({"spec": {"poolRef": {"name": "other"}}});
    let message = objects.patch("ClusterClaim", "tester", &change).await.unwrap_err();
    assert!(message.contains("spec.poolRef cannot be changed"), "{message}");
    for lifetime in [json!("2h"), Value::Null] {
        let changed = objects.patch("ClusterClaim", "tester", &json!({"spec": {"lifetime": lifetime}})).await;
        assert_eq!(changed.unwrap()["spec"]["lifetime"], lifetime);
    }
}

/// Waits until the pool `ci` and the claim `tester` both report that the claim waits for a host.
async fn wait_until_queued(objects: &Objects) {
    let cause = "HypervisorHost \"nowhere\" not found";
    objects
        .wait_for_condition("ClusterClaim", "tester", "Ready", "False", &["WaitingForMember", cause])
        .await;
    eventually("the pool counts the claim", async || {
        let status = objects.get("ClusterPool", "ci").await["status"].take();
        (status["waitingClaims"] == 1).then_some(()).ok_or_else(|| status.to_string())
    })
    .await;
}

async fn get_shows_columns(ctx: TestContext) {
    let objects = ctx.create_namespace("pool-columns").await;
    objects.create(pool("ci", json!({"size": 2}))).await.unwrap();
    objects.create(claim("tester", "ci")).await.unwrap();
    wait_until_queued(&objects).await;
    let assert_table = |resource: &str, output: &str, header: &str, parts: &[&str]| {
        let table = ctx.env.kubectl(&["get", resource, "--namespace=pool-columns", output]).unwrap();
        let lines: Vec<_> =
            table.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" ")).collect();
        assert_eq!(lines[0], header);
        assert!(parts.iter().all(|part| lines[1].contains(part)), "{table}");
    };
    let header = "NAME READY PHASE SIZE AVAILABLE CLAIMED WAITING AGE";
    assert_table("cpool", "--output=", header, &["ci False Degraded 2 0 0 1 "]);
    let header = format!("{header} SNAPSHOT REASON MESSAGE");
    assert_table("cpool", "--output=wide", &header, &["NoHostAvailable 0 of 3 members can be claimed"]);
    let header = "NAME POOL READY CLUSTER POSITION EXPIRES AGE";
    assert_table("cclaim", "--output=", header, &["tester ci False 1 "]);
    let header = format!("{header} PHASE REASON MESSAGE");
    assert_table(
        "cclaim",
        "--output=wide",
        &header,
        &["Progressing WaitingForMember", "number 1 in the queue"],
    );
}

async fn scale_changes_size(ctx: TestContext) {
    let objects = ctx.create_namespace("pool-scale").await;
    objects.create(pool("ci", json!({"maxSize": 3}))).await.unwrap();
    objects.wait_for_condition("ClusterPool", "ci", "Ready", "False", &["NoHostAvailable"]).await;
    let kubectl = |verb: &str, flags: &[&str]| {
        ctx.env.kubectl(&[&[verb, "cpool/ci", "--namespace=pool-scale"], flags].concat())
    };
    kubectl("scale", &["--replicas=3"]).unwrap();
    objects.wait_for_condition("ClusterPool", "ci", "Ready", "False", &["0 of 3 members"]).await;
    let scale = kubectl("get", &["--subresource=scale", "--output=json"]).unwrap();
    let scale: Value = serde_json::from_str(&scale).unwrap();
    assert_eq!((&scale["spec"]["replicas"], &scale["status"]["replicas"]), (&json!(3), &json!(0)));
    let message = kubectl("scale", &["--replicas=4"]).unwrap_err();
    assert!(message.contains("maxSize must not be less than size"), "{message}");
    kubectl("scale", &["--replicas=0"]).unwrap();
    objects.wait_for_condition("ClusterPool", "ci", "Ready", "True", &[]).await;
}

/// Argo CD would undo every difference, again and again.
async fn diff_finds_no_difference(ctx: TestContext) {
    let objects = ctx.create_namespace("pool-diff").await;
    let workers = json!({"machine": {"memory": "2048Mi"}, "files": [{"path": "/etc/a", "content": "x"}]});
    let pool = pool("ci", json!({"template": {"nodePools": {"workers": workers}}}));
    let manifests = [pool, claim_for("90m")].map(manifest);
    let kubectl =
        |verb: &str, text: &str| ctx.env.kubectl_with_manifest(&[verb, "--namespace=pool-diff"], text);
    for text in &manifests {
        kubectl("apply", text).unwrap();
    }
    wait_until_queued(&objects).await;
    for text in &manifests {
        assert_eq!(kubectl("diff", text), Ok(String::new()));
    }
}
