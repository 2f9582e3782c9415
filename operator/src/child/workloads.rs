//! Lists the objects of a child cluster that nothing acts on, and the volumes on its nodes.

use http::Request;
use kube::Client;
use seedbed_planner::local_volumes::LocalVolumes;
use seedbed_workloads::{Finding, Inventory, LISTS, is_bound, needs_pods};
use serde_json::Value;

/// Lists the objects and applies the rules. `NetworkPolicy` objects have their own condition.
pub(super) async fn find_unsupported(client: &Client) -> Result<Vec<Finding>, kube::Error> {
    let mut inventory = Inventory::new(&get(client, "/apis").await?);
    for (kind, path) in LISTS {
        if inventory.serves(path) {
            inventory.add(kind, &get(client, path).await?);
        }
    }
    Ok(seedbed_workloads::check(&inventory))
}

/// Lists the bound volumes that are on nodes. It reads nodes and pods only if a volume needs them.
pub(super) async fn local_volumes(client: &Client) -> Result<LocalVolumes, kube::Error> {
    let mut volumes = items(client, "/api/v1/persistentvolumes").await?;
    volumes.retain(is_bound);
    let nodes = if volumes.is_empty() { Vec::new() } else { items(client, "/api/v1/nodes").await? };
    let pods = if volumes.iter().any(needs_pods) { items(client, "/api/v1/pods").await? } else { Vec::new() };
    let mut found = LocalVolumes::default();
    for volume in seedbed_workloads::local_volumes(&volumes, &nodes, &pods) {
        for node in &volume.nodes {
            found.claims.entry(node.clone()).or_default().insert(volume.claim.clone());
        }
        if volume.is_provisioned {
            found.provisioned_on.extend(volume.nodes);
        }
    }
    Ok(found)
}

async fn items(client: &Client, path: &str) -> Result<Vec<Value>, kube::Error> {
    let list = get(client, path).await?;
    serde::Deserialize::deserialize(&list["items"]).map_err(kube::Error::SerdeError)
}

async fn get(client: &Client, path: &str) -> Result<Value, kube::Error> {
    client.request(Request::get(path).body(Vec::new()).map_err(kube::Error::HttpError)?).await
}
