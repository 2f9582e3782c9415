//! The output of kubectl: descriptions, columns, scale and wait.

use seedbed_tests::fixtures::{cluster, ensure_release, pool, simulated_host, upgrade};
use seedbed_tests::objects::describe_conditions;
use seedbed_tests::{Case, Objects, TestContext, eventually};
use serde_json::{Value, json};

/// Returns the cases of this module.
pub fn cases() -> Vec<Case> {
    vec![
        Case::new("kubectl: every field has a description", every_field_has_a_description),
        Case::new("kubectl: explain describes fields", explain_describes_fields),
        Case::new("kubectl: short names and the category work", short_names_and_category_work),
        Case::new("kubectl: get shows the columns", get_shows_columns),
        Case::new(
            "kubectl: a simulated host without simulator is unreachable",
            simulated_host_is_unreachable,
        ),
        Case::new("kubectl: scale changes the replicas of a pool", scale_changes_replicas),
        Case::new("kubectl: wait works with conditions", wait_works_with_conditions),
    ]
}

/// The names that users type. A new kind does not compile until it is here.
const KINDS: [(&str, &str, &str); seedbed_crds::Kind::ALL.len()] = [
    ("devclusters", "dc", "DevCluster"),
    ("nodepools", "np", "NodePool"),
    ("clusterupgrades", "cu", "ClusterUpgrade"),
    ("clustersnapshots", "csnap", "ClusterSnapshot"),
    ("clusterrestores", "crestore", "ClusterRestore"),
    ("clusterpools", "cpool", "ClusterPool"),
    ("clusterclaims", "cclaim", "ClusterClaim"),
    ("devmachines", "dm", "DevMachine"),
    ("hypervisorhosts", "hh", "HypervisorHost"),
    ("kubernetesreleases", "kr", "KubernetesRelease"),
];

/// Appends the paths of all fields without description to `found`.
fn find_undescribed_fields(path: &str, schema: &Value, found: &mut Vec<String>) {
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        let path = format!("{path}.{name}");
        if field["description"].as_str().is_none_or(|text| text.trim().is_empty()) {
            found.push(path.clone());
        }
        find_undescribed_fields(&path, field, found);
    }
    for key in ["items", "additionalProperties"] {
        if schema[key].is_object() {
            find_undescribed_fields(&format!("{path}[]"), &schema[key], found);
        }
    }
}

async fn every_field_has_a_description(ctx: TestContext) {
    let objects = Objects::new(ctx.client, "default");
    for (plural, ..) in KINDS {
        let crd = objects.get("CustomResourceDefinition", &format!("{plural}.seedbed.dev")).await;
        let schema = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
        assert!(schema["description"].is_string(), "{plural}");
        let mut found = Vec::new();
        for part in ["spec", "status"] {
            find_undescribed_fields(part, &schema["properties"][part], &mut found);
        }
        assert!(found.is_empty(), "{plural}: {found:?}");
    }
}

async fn explain_describes_fields(ctx: TestContext) {
    let output = ctx.env.kubectl(&["explain", "dc.spec.network.podCIDR"]).unwrap();
    assert!(output.contains("The IPv4 range for pods"), "{output}");
    let output = ctx.env.kubectl(&["explain", "np.spec.strategy"]).unwrap();
    assert!(output.contains("How machines are replaced") && output.contains("maxSurge"), "{output}");
}

async fn short_names_and_category_work(ctx: TestContext) {
    let output = ctx.env.kubectl(&["api-resources", "--api-group=seedbed.dev", "--no-headers"]).unwrap();
    for (plural, short, kind) in KINDS {
        let line = output
            .lines()
            .find(|line| line.starts_with(plural))
            .unwrap_or_else(|| panic!("{plural}: {output}"));
        assert!(line.contains(&format!(" {short} ")) && line.contains(kind), "{line}");
    }
    let output = ctx.env.kubectl(&["api-resources", "--categories=seedbed", "-o", "name"]).unwrap();
    assert_eq!(output.lines().count(), KINDS.len(), "{output}");
}

fn header(text: &str) -> Vec<&str> {
    text.lines().next().unwrap_or_default().split_whitespace().collect()
}

async fn simulated_host_is_unreachable(ctx: TestContext) {
    let objects = Objects::new(ctx.client.clone(), "default");
    objects.create(simulated_host("kubectl-simulated", "127.67.0.0/16")).await.unwrap();
    objects
        .wait_for_condition(
            "HypervisorHost",
            "kubectl-simulated",
            "Ready",
            "Unknown",
            &["HostUnreachable", "/nowhere/simulator.sock", "start seedbed-simulator"],
        )
        .await;
    let output = ctx.env.kubectl(&["get", "hh", "kubectl-simulated"]).unwrap();
    let row: Vec<&str> = output.lines().nth(1).unwrap().split_whitespace().collect();
    assert_eq!(row[..3], ["kubectl-simulated", "Unknown", "simulated"], "{output}");
    objects.delete("HypervisorHost", "kubectl-simulated").await;
}

async fn get_shows_columns(ctx: TestContext) {
    let objects = ctx.create_namespace("columns").await;
    objects.create(cluster("a", "nowhere")).await.unwrap();
    objects.create(pool("a-workers", "a")).await.unwrap();
    objects.wait_for_condition("DevCluster", "a", "Stalled", "True", &["HostNotFound"]).await;
    // The operator may write the first status before it knows the pool.
    eventually("the cluster's status counts the pool's node", async || {
        let nodes = objects.get("DevCluster", "a").await["status"]["nodesSummary"].clone();
        (nodes == "0/2").then_some(()).ok_or_else(|| nodes.to_string())
    })
    .await;
    let get = |arguments: &[&str]| ctx.env.kubectl(&[&["get", "-n", "columns"], arguments].concat()).unwrap();
    let narrow = get(&["dc"]);
    assert_eq!(header(&narrow), ["NAME", "READY", "PHASE", "VERSION", "NODES", "AGE"]);
    let row: Vec<&str> = narrow.lines().nth(1).unwrap().split_whitespace().collect();
    assert_eq!(row[..3], ["a", "False", "Stalled"], "{narrow}");
    assert!(row.contains(&"0/2"), "{narrow}");
    let wide = get(&["dc", "-o", "wide"]);
    assert_eq!(header(&wide)[6..], ["HOST", "ENDPOINT", "REASON", "MESSAGE"]);
    assert!(wide.contains("HostNotFound") && wide.contains("HypervisorHost \"nowhere\" not found"), "{wide}");
    let pools = get(&["np"]);
    assert_eq!(
        header(&pools),
        ["NAME", "CLUSTER", "READY", "PHASE", "DESIRED", "READYREPLICAS", "UP-TO-DATE", "VERSION", "AGE"]
    );
    let wide = get(&["np", "-o", "wide"]);
    assert_eq!(header(&wide)[9..], ["HELD", "REASON", "MESSAGE"]);
    objects.create(upgrade("a-next", "nobody")).await.unwrap();
    objects.wait_for_condition("ClusterUpgrade", "a-next", "Stalled", "True", &["ClusterNotFound"]).await;
    let upgrades = get(&["cu", "-o", "wide"]);
    assert_eq!(
        header(&upgrades),
        [
            "NAME", "CLUSTER", "FROM", "TO", "PHASE", "STEP", "ROLLBACK", "ERRORS", "WARNINGS", "AGE",
            "REASON", "MESSAGE"
        ]
    );
    assert!(upgrades.contains("DevCluster \"nobody\" not found"), "{upgrades}");
    ensure_release(&objects).await;
    assert_eq!(header(&get(&["kr"]))[..3], ["NAME", "VERSION", "READY"]);
    let both = get(&["seedbed"]);
    assert!(
        both.contains("devcluster.seedbed.dev/a") && both.contains("nodepool.seedbed.dev/a-workers"),
        "{both}"
    );
}

async fn scale_changes_replicas(ctx: TestContext) {
    let objects = ctx.create_namespace("scale").await;
    objects.create(pool("a", "nobody")).await.unwrap();
    objects.wait_for_condition("NodePool", "a", "Stalled", "True", &["ClusterNotFound"]).await;
    ctx.env.kubectl(&["scale", "-n", "scale", "np/a", "--replicas=3"]).unwrap();
    let scale =
        ctx.env.kubectl(&["get", "-n", "scale", "np/a", "--subresource=scale", "-o", "json"]).unwrap();
    let scale: Value = serde_json::from_str(&scale).unwrap();
    assert_eq!(scale["spec"]["replicas"], 3);
    assert_eq!(scale["status"]["replicas"], 0);
    assert_eq!(
        scale["status"]["selector"], "seedbed.dev/pool=a",
        "a HorizontalPodAutoscaler needs the selector"
    );
    let message = ctx.env.kubectl(&["scale", "-n", "scale", "np/a", "--replicas=500"]).unwrap_err();
    assert!(message.contains("less than or equal to 200"), "{message}");
}

async fn wait_works_with_conditions(ctx: TestContext) {
    let objects = ctx.create_namespace("wait").await;
    objects.create(cluster("a", "nowhere")).await.unwrap();
    let arguments = ["wait", "-n", "wait", "dc/a", "--for=condition=Stalled", "--timeout=120s"];
    let output = ctx.env.kubectl(&arguments).unwrap();
    assert!(output.contains("condition met"), "{output}");
    // kstatus reads these conditions as a permanent failure of the current generation.
    let current = eventually("the status belongs to the current generation", async || {
        let object = objects.get("DevCluster", "a").await;
        let same = object["status"]["observedGeneration"] == object["metadata"]["generation"];
        if same { Ok(object) } else { Err(describe_conditions(&object)) }
    })
    .await;
    for (type_, status) in [("Ready", "False"), ("Reconciling", "False"), ("Stalled", "True")] {
        let found = seedbed_tests::objects::condition(&current, type_).unwrap();
        assert_eq!(found.status, status, "{}", describe_conditions(&current));
    }
    let early = ["wait", "-n", "wait", "dc/a", "--for=condition=Ready", "--timeout=1s"];
    assert!(ctx.env.kubectl(&early).unwrap_err().contains("timed out"));
    let change = json!({"metadata": {"labels": {"a": "b"}}});
    objects.patch("DevCluster", "a", &change).await.unwrap();
}
