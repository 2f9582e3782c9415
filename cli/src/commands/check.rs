//! The command `check`: lists objects in child clusters that nothing acts on.

use std::process::ExitCode;

use http::Request;
use kube::Client;
use seedbed_crds::{DevCluster, conditions::condition};
use seedbed_workloads::{Finding, Inventory, LISTS};
use serde_json::Value;

use crate::{
    args::CheckArgs,
    console::Console,
    error::Error,
    objects::{HasState as _, State},
    seed_cluster::SeedCluster,
};

/// Checks one cluster, or all. The exit code is 1 if anything was found.
pub(super) async fn check(
    seed: &SeedCluster,
    args: &CheckArgs,
    console: &Console,
) -> Result<ExitCode, Error> {
    let clusters: Vec<DevCluster> = match &args.name {
        Some(name) => vec![seed.api().get(name).await.map_err(seed.failed("read the cluster"))?],
        None => seed.list().await?,
    };
    let mut is_supported = true;
    for cluster in &clusters {
        let state = cluster.state();
        let name = state.key.qualified();
        let Some(child) =
            seed.child(cluster).await?.filter(|_| state.has(condition::CONTROL_PLANE_READY, "True"))
        else {
            console.print(&format!("{name}: not checked, because its control plane is not ready"));
            continue;
        };
        let findings = findings(&child, &state).await;
        let findings = findings
            .map_err(|error| Error::api(format!("list the objects of the cluster {name}"), &error))?;
        is_supported &= findings.is_empty();
        if findings.is_empty() {
            console.print(&format!("{name}: nothing is missing"));
        } else if state.has(condition::ADDONS_READY, "False") {
            console.print(&format!(
                "{name}: some add-ons are not installed yet, so wait before you change anything"
            ));
        }
        for Finding { object, problem, remedy } in findings {
            console.print(&format!("{name}: {object}\n  {problem}\n  To fix it, {remedy}."));
        }
    }
    Ok(if is_supported { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// The rules read JSON, because they also know kinds of add-ons.
async fn findings(child: &Client, cluster: &State) -> Result<Vec<Finding>, kube::Error> {
    let get = async |path: &str| {
        child.request::<Value>(Request::get(path).body(Vec::new()).map_err(kube::Error::HttpError)?).await
    };
    let mut inventory = Inventory::new(&get("/apis").await?);
    for (kind, path) in LISTS {
        if inventory.serves(path) {
            for object in get(path).await?["items"].as_array().into_iter().flatten() {
                inventory.add(kind, object);
            }
        }
    }
    let mut findings = seedbed_workloads::check(&inventory);
    if cluster.has(condition::NETWORK_POLICY_ENFORCED, "False") {
        findings.extend(seedbed_workloads::unenforced_policies(&inventory));
    }
    Ok(findings)
}
