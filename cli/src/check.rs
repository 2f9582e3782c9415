//! The command `check`: lists objects in child clusters that nothing acts on.

use std::process::ExitCode;

use seedbed_seed::{
    Instance, Kubectl,
    kubeconfig::{self, ContextSelection},
};
use seedbed_workloads::{Finding, Inventory, LISTS};
use serde_json::Value;

use crate::{args::CheckArgs, console::Console, error::Error};

/// Checks one cluster, or all. The exit code is 1 if anything was found.
pub(crate) fn check(instance: &Instance, args: &CheckArgs, console: &mut Console) -> Result<ExitCode, Error> {
    let settings = instance.existing_settings()?;
    let contexts = kubeconfig::refresh(instance, &settings, ContextSelection::Keep)?;
    let kubectl = Kubectl::new(instance, &settings);
    let purpose = "read the clusters";
    let clusters = if let Some(name) = &args.name {
        vec![kubectl.json(purpose, &["get", "devcluster", name, "--namespace", &args.namespace])?]
    } else {
        let list = kubectl.json(purpose, &["get", "devclusters", "--all-namespaces"])?;
        list["items"].as_array().cloned().unwrap_or_default()
    };
    let mut is_supported = true;
    for cluster in &clusters {
        let part = |field: &str| cluster["metadata"][field].as_str().unwrap_or_default();
        let name = format!("{}/{}", part("namespace"), part("name"));
        let context = format!("{}-{}", part("namespace"), part("name"));
        if !contexts.contains(&context) || !has_condition(cluster, "ControlPlaneReady", "True") {
            console.print(&format!("{name}: not checked, because its control plane is not ready"));
            continue;
        }
        let findings = findings(&kubectl, &context, cluster)?;
        is_supported &= findings.is_empty();
        if findings.is_empty() {
            console.print(&format!("{name}: nothing is missing"));
        } else if has_condition(cluster, "AddonsReady", "False") {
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

fn has_condition(cluster: &Value, type_: &str, status: &str) -> bool {
    let mut conditions = cluster["status"]["conditions"].as_array().into_iter().flatten();
    conditions.any(|condition| condition["type"] == type_ && condition["status"] == status)
}

fn findings(kubectl: &Kubectl, context: &str, cluster: &Value) -> Result<Vec<Finding>, Error> {
    let get = |path: &str| -> Result<Value, Error> {
        let text = kubectl.run_in(context, "list the objects of the cluster", &["get", "--raw", path])?;
        serde_json::from_str(&text).map_err(|error| Error::Unexpected {
            what: format!("{path} of the cluster {context}"),
            found: error.to_string(),
            expected: "JSON; try again".to_owned(),
        })
    };
    let mut inventory = Inventory::new(&get("/apis")?);
    for (kind, path) in LISTS {
        if inventory.serves(path) {
            inventory.add(kind, &get(path)?);
        }
    }
    let mut findings = seedbed_workloads::check(&inventory);
    if has_condition(cluster, "NetworkPolicyEnforced", "False") {
        findings.extend(seedbed_workloads::unenforced_policies(&inventory));
    }
    Ok(findings)
}
