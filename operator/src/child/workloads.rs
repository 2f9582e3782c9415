//! Lists the objects of a child cluster that nothing acts on.

use http::Request;
use kube::Client;
use seedbed_workloads::{Finding, Inventory, LISTS};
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

async fn get(client: &Client, path: &str) -> Result<Value, kube::Error> {
    client.request(Request::get(path).body(Vec::new()).map_err(kube::Error::HttpError)?).await
}
