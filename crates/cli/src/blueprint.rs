//! A cluster with its pools, before it becomes objects. It has only what the user has chosen, so the schema's defaults apply to the rest.

use std::collections::BTreeMap;

use seedbed_crds::{CniType, GROUP, Mount, VERSION};
use serde_json::{Value, json};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Blueprint {
    pub(crate) name: Option<String>,
    pub(crate) version: Option<String>,
    /// The spec of the `DevCluster`, without its version.
    pub(crate) spec: Value,
    /// The specs of the pools, without their cluster.
    pub(crate) pools: Vec<Value>,
    /// The position in `pools` of each worker, in the order of the config file.
    pub(crate) pools_of_workers: Vec<usize>,
    /// The labels of the `DevCluster`.
    pub(crate) labels: BTreeMap<String, String>,
    /// Whether the user relies on what kind installs: the `StorageClass` `standard`, and a network that enforces policies.
    pub(crate) expects_defaults_of_kind: bool,
    /// Whether kubelets taint their nodes until a cloud provider has initialized them.
    pub(crate) has_external_cloud_provider: bool,
}

impl Blueprint {
    /// Returns the `DevCluster` and then its pools.
    pub(crate) fn objects(&self, namespace: Option<&str>, name: &str, version: &str) -> Vec<Value> {
        let object = |kind: &str, name: &str, spec: Value| manifest(kind, namespace, name, &spec);
        let mut spec = self.spec.clone();
        spec["version"] = version.into();
        if self.pools.is_empty() && spec["controlPlane"]["nodeTaints"].is_null() {
            spec["controlPlane"]["nodeTaints"] = json!([]);
        }
        let pools = self.pools.iter().zip(1..).map(|(pool, number)| {
            let mut pool = pool.clone();
            pool["clusterRef"] = json!({"name": name});
            let suffix = if number == 1 { String::new() } else { format!("-group{number}") };
            object("NodePool", &format!("{name}-workers{suffix}"), pool)
        });
        let mut cluster = object("DevCluster", name, spec);
        if !self.labels.is_empty() {
            cluster["metadata"]["labels"] = json!(self.labels);
        }
        [cluster].into_iter().chain(pools).collect()
    }

    /// Returns the same as the `template` of a `ClusterPool`.
    pub(crate) fn template(&self, version: &str) -> Value {
        let mut template = json!({});
        for mut object in self.objects(None, "", version) {
            let mut spec = object["spec"].take();
            match object["metadata"]["name"].as_str().and_then(|name| name.strip_prefix('-')) {
                Some(key) => {
                    spec.as_object_mut().and_then(|fields| fields.remove("clusterRef"));
                    template["nodePools"][key] = spec;
                }
                None => template["spec"] = spec,
            }
        }
        template
    }

    /// Returns the names of the add-ons.
    pub(crate) fn addons(&self) -> impl Iterator<Item = &str> {
        self.spec["addons"].as_array().into_iter().flatten().filter_map(|addon| addon["name"].as_str())
    }

    /// Returns true if the user has chosen this pod network.
    pub(crate) fn has_cni(&self, type_: CniType) -> bool {
        self.spec["cni"]["type"] == json!(type_)
    }

    /// Returns what the user has to install before the cluster can become Ready.
    pub(crate) fn left_to_user(&self) -> Option<&'static str> {
        if self.has_cni(CniType::None) {
            return Some("a pod network");
        }
        self.has_external_cloud_provider.then_some("your cloud provider")
    }

    /// Returns the mounts of all machines, each once.
    pub(crate) fn mounts(&self) -> Vec<Mount> {
        let mut all = Vec::new();
        for mount in self.pools.iter().chain([&self.spec["controlPlane"]]).flat_map(Self::mounts_of) {
            if !all.contains(&mount) {
                all.push(mount);
            }
        }
        all
    }

    /// Returns the mounts of a pool or a control plane.
    pub(crate) fn mounts_of(machines: &Value) -> Vec<Mount> {
        serde_json::from_value(machines["machine"]["mounts"].clone()).unwrap_or_default()
    }
}

/// Returns an object of one of Seedbed's kinds.
pub(crate) fn manifest(kind: &str, namespace: Option<&str>, name: &str, spec: &Value) -> Value {
    let mut metadata = json!({"name": name});
    if let Some(namespace) = namespace {
        metadata["namespace"] = namespace.into();
    }
    json!({"apiVersion": format!("{GROUP}/{VERSION}"), "kind": kind, "metadata": metadata, "spec": spec})
}

/// Adds an entry to a list that may not exist yet, unless the list has it.
pub(crate) fn push(list: &mut Value, entry: Value) {
    match list.as_array_mut() {
        Some(entries) if entries.contains(&entry) => {}
        Some(entries) => entries.push(entry),
        None => *list = json!([entry]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_plane_without_workers_runs_workloads() {
        let taints = |pools: Vec<Value>| {
            Blueprint { pools, ..Blueprint::default() }.objects(None, "a", "v1.35.4")[0]["spec"]["controlPlane"]["nodeTaints"].clone()
        };
        assert_eq!(taints(Vec::new()), json!([]));
        assert_eq!(taints(vec![json!({"replicas": 1})]), Value::Null);
    }

    #[test]
    fn template_has_node_pools_without_a_cluster() {
        let pools = vec![json!({"replicas": 1}), json!({"replicas": 2})];
        assert_eq!(
            Blueprint { pools, ..Blueprint::default() }.template("v1.35.4"),
            json!({
                "spec": {"version": "v1.35.4"},
                "nodePools": {"workers": {"replicas": 1}, "workers-group2": {"replicas": 2}},
            })
        );
    }
}
