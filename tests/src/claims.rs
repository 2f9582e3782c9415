//! Cluster pools and claims as fixtures, and the use of a claim's kubeconfig.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kube::config::Kubeconfig;
use serde_json::{Value, json};

use crate::{Objects, client, fixtures};

/// Returns a cluster pool whose members have no worker nodes.
pub fn cluster_pool(name: &str, host: &str) -> Value {
    json!({
        "kind": "ClusterPool",
        "metadata": {"name": name},
        "spec": {"template": {"spec": fixtures::cluster(name, host)["spec"]}},
    })
}

pub fn claim(name: &str, pool: &str) -> Value {
    json!({"kind": "ClusterClaim", "metadata": {"name": name}, "spec": {"poolRef": {"name": pool}}})
}

/// Returns the names of the nodes that the kubeconfig of a Ready claim shows, in alphabetical order.
pub async fn node_names(objects: &Objects, claim: &Value) -> Vec<String> {
    let secret = objects.get("Secret", claim["status"]["kubeconfigSecret"].as_str().unwrap()).await;
    let text =
        String::from_utf8(STANDARD.decode(secret["data"]["value"].as_str().unwrap()).unwrap()).unwrap();
    let child = Objects::new(client(Kubeconfig::from_yaml(&text).unwrap()).await, "default");
    let nodes = child.list("Node", "").await;
    let mut names: Vec<_> =
        nodes.iter().map(|node| node["metadata"]["name"].as_str().unwrap().to_owned()).collect();
    names.sort();
    names
}
