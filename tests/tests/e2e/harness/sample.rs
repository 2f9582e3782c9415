//! Brings the clusters of an instance into the state that a case needs.

use seedbed_tests::{TestContext, run_command};
use serde_json::{Value, json};

use super::Needs;
use crate::addons::wait_for_addons;
use crate::environment::{
    CHANGE_TIMEOUT, CLUSTER, CREATION_TIMEOUT, POOL, name, sample_manifest, seed_objects, wait_for,
    wait_until_ready,
};
use crate::versions;
use crate::workloads::users_kubectl;

/// Creates what the case needs, and deletes everything else. If the last case has left the sample `as_found`, this case can get it too.
///
/// The harness does not clone the sample, because a cluster without add-ons is created as fast as it is cloned.
pub async fn prepare(ctx: &TestContext, needs: Needs, as_found: bool) {
    let (version, with_addons) = match needs {
        Needs::NewInstance | Needs::Instance | Needs::ThreeReleases => return delete_clusters(ctx).await,
        Needs::Sample => (versions::default(), false),
        Needs::Addons => (versions::default(), true),
        Needs::OldSample => (versions::old(), false),
        Needs::OldAddons => (versions::old(), true),
    };
    // Only instances with container machines get the images when they start.
    if with_addons && !ctx.env.has_container_machines() {
        ctx.env.load_addons();
    }
    // `up` can give the sample one more add-on than its file has.
    let fits = |cluster: &Value| {
        let addons = addon_names(cluster);
        cluster["spec"]["version"] == version
            && (addons.is_empty() || addons == addon_names(&sample_objects()[0]))
    };
    let existing = seed_objects(ctx).find("DevCluster", CLUSTER).await;
    if let Some(cluster) = existing.filter(|cluster| as_found && fits(cluster)) {
        delete_leftovers(ctx);
        if with_addons && addon_names(&cluster).is_empty() {
            apply(ctx, &version, true);
        }
    } else {
        delete_clusters(ctx).await;
        apply(ctx, &version, with_addons);
    }
    wait_until_ready(ctx, CREATION_TIMEOUT, "NodePool", POOL).await;
    wait_until_ready(ctx, CREATION_TIMEOUT, "DevCluster", CLUSTER).await;
    wait_for(ctx, CHANGE_TIMEOUT, "the sample has two nodes", async || {
        let nodes = seed_objects(ctx).get("DevCluster", CLUSTER).await["status"]["nodesSummary"].clone();
        if nodes == "2/2" { Ok(()) } else { Err(nodes.to_string()) }
    })
    .await;
    if with_addons {
        wait_for_addons(ctx).await;
    }
}

/// Returns the cluster and the pool in the sample's file.
pub fn sample_objects() -> Vec<Value> {
    serde_saphyr::from_multiple(&std::fs::read_to_string(sample_manifest()).unwrap()).unwrap()
}

fn addon_names(cluster: &Value) -> Vec<Value> {
    cluster["spec"]["addons"].as_array().into_iter().flatten().map(|addon| addon["name"].clone()).collect()
}

fn apply(ctx: &TestContext, version: &str, with_addons: bool) {
    let mut objects = sample_objects();
    let spec = objects[0]["spec"].as_object_mut().unwrap();
    spec.insert("version".to_owned(), version.into());
    if !with_addons {
        spec.remove("addons");
    }
    let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
    ctx.env.kubectl_with_manifest(&["apply"], &list.to_string()).unwrap();
}

/// Deletes the other clusters and pools, and the workloads in the sample's namespace `default`.
fn delete_leftovers(ctx: &TestContext) {
    let except = |name: &str| format!("--field-selector=metadata.name!={name}");
    for (resource, kept) in [("nodepools", POOL), ("devclusters", CLUSTER)] {
        ctx.env.kubectl(&["delete", resource, &except(kept), "--timeout=25m"]).unwrap();
    }
    let workloads = "deployments,pods,services,ingresses,networkpolicies,persistentvolumeclaims";
    run_command(users_kubectl(ctx).args(["delete", workloads, &except("kubernetes"), "--timeout=25m"]))
        .unwrap();
}

/// Deletes all clusters, with their pools, upgrades and snapshots.
pub async fn delete_clusters(ctx: &TestContext) {
    let kinds = [
        "ClusterPool",
        "ClusterClaim",
        "ClusterRestore",
        "ClusterUpgrade",
        "NodePool",
        "DevCluster",
        "ClusterSnapshot",
    ];
    ctx.env.kubectl(&["delete", &kinds.join(",").to_lowercase(), "--all", "--wait=false"]).unwrap();
    wait_for(ctx, CHANGE_TIMEOUT, "the instance has no cluster", async || {
        let mut left = Vec::new();
        for kind in kinds.into_iter().chain(["DevMachine"]) {
            left.extend(seed_objects(ctx).list(kind, "").await.iter().map(name));
        }
        if left.is_empty() { Ok(()) } else { Err(left.join(", ")) }
    })
    .await;
}
