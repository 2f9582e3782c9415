//! The `ClusterPool`: clusters that are kept ready for claims.

use std::borrow::Cow;
use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};
use serde_json::{Map, Value, json};

use crate::{DevClusterSpec, LocalReference, NodePoolSpec};

/// A number of identical clusters that are kept ready, so that a `ClusterClaim` gets one without waiting.
#[derive(CustomResource, Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[kube(
    group = "seedbed.dev",
    version = "v1alpha1",
    kind = "ClusterPool",
    namespaced,
    status = "ClusterPoolStatus",
    derive = "PartialEq",
    shortname = "cpool",
    category = "seedbed",
    doc = "A number of identical DevClusters, its members, that are kept ready so that a ClusterClaim gets one without waiting.",
    scale(spec_replicas_path = ".spec.size", status_replicas_path = ".status.available"),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].status", description = "Whether the pool is full."),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase", description = "A one-word summary of the state, for display only."),
    printcolumn(name = "Size", type_ = "integer", json_path = ".spec.size", description = "The desired number of unclaimed members."),
    printcolumn(name = "Available", type_ = "integer", json_path = ".status.available", description = "The number of members that can be claimed."),
    printcolumn(name = "Claimed", type_ = "integer", json_path = ".status.claimed", description = "The number of members that belong to a claim."),
    printcolumn(name = "Waiting", type_ = "integer", json_path = ".status.waitingClaims", description = "The number of claims that have no member yet."),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Snapshot", type_ = "string", json_path = ".spec.snapshotRef.name", priority = 1, description = "The snapshot that the members start from."),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].reason", priority = 1, description = "The reason of the Ready condition."),
    printcolumn(name = "Message", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].message", priority = 1, description = "A message that explains the state and what to do."),
    validation = Rule::new("size(self.metadata.name) <= 28").message("a ClusterPool's name must have at most 28 characters, because it is part of the names of its clusters and their machines"),
    validation = Rule::new("!self.metadata.name.contains('.')").message("a ClusterPool's name must not contain dots, because it is part of the names of its clusters and their machines")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = ("has(self.template) != has(self.snapshotRef)", "exactly one of template and snapshotRef must be set: it says what the clusters of the pool start from"),
    validation = ("!has(self.maxSize) || self.maxSize >= self.size", "maxSize must not be less than size, because it counts the unclaimed clusters too")
)]
pub struct ClusterPoolSpec {
    /// The number of unclaimed members to keep. The pool creates one more for each claim that waits, so with 0 every claim
    /// waits for a new cluster. Defaults to 1.
    #[serde(default = "one")]
    #[schemars(range(min = 0, max = 500))]
    pub size: i32,
    /// How many of the unclaimed members keep running. The others hibernate once they are Ready, and wake when they are
    /// claimed. If unset, all of them keep running.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 500))]
    pub running: Option<i32>,
    /// If true, new members get `spec.hibernation.keepMemory`, so that a claim wakes a hibernated one in seconds. This needs
    /// virtual machines.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keep_memory: bool,
    /// The limit on the number of members, including the claimed ones. If unset, only the capacity of the hosts limits it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 1000))]
    pub max_size: Option<i32>,
    /// The specs from which members are created. Each member has its own keys. A change replaces the unclaimed members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub template: Option<Box<ClusterTemplate>>,
    /// The `ClusterSnapshot` of which the members are clones, in the same namespace. All members share the keys of the
    /// snapshot, so the kubeconfig of one is valid for all. Another snapshot, even with the same name, replaces the
    /// unclaimed members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snapshot_ref: Option<LocalReference>,
}

fn one() -> i32 {
    1
}

/// A cluster with its node pools.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = ("!has(self.spec.ports) || size(self.spec.ports) == 0", "template.spec.ports cannot be set, because only one cluster can publish a port: add ports to the DevCluster after you have claimed it"),
    validation = ("!has(self.spec.expireAfter)", "template.spec.expireAfter cannot be set: set lifetime in the ClusterClaim instead"),
    validation = ("self.spec.deletionPolicy != 'Retain'", "template.spec.deletionPolicy cannot be Retain, because every used cluster would stay on its host"),
    validation = ("!has(self.spec.source)", "template.spec.source cannot be set: use snapshotRef instead of template"),
    validation = ("!has(self.spec.powerState) && (!has(self.spec.paused) || !self.spec.paused)", "template.spec.powerState and template.spec.paused cannot be set: use running to let members hibernate"),
    validation = ("!has(self.spec.controlPlaneEndpoint) && !has(self.spec.network.nodeCIDR) && !has(self.spec.controlPlane.recoverFrom)", "template.spec cannot have controlPlaneEndpoint, network.nodeCIDR or controlPlane.recoverFrom, because only one cluster can have such a value")
)]
pub struct ClusterTemplate {
    /// The `spec` of a `DevCluster`, without `ports`, `expireAfter`, `source`, `powerState`, `paused`, `controlPlaneEndpoint`,
    /// `network.nodeCIDR` and `deletionPolicy: Retain`. `deletionPolicy: Snapshot` applies only once a member is claimed.
    pub spec: DevClusterSpec,
    /// The `spec` of each `NodePool`, without `clusterRef` and `source`. The key, such as `workers`, ends the name of the
    /// `NodePool`. There can be 8 node pools, each with at most 16 `files`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 8))]
    #[x_kube(validation = ("self.all(key, key.matches('^[a-z0-9]([-a-z0-9]{0,13}[a-z0-9])?$') && key != 'cp')", "each key must be a name of at most 15 lower-case letters, digits and hyphens, such as workers, and must not be cp"))]
    pub node_pools: BTreeMap<String, NodePoolTemplate>,
}

/// The spec of a node pool that has no cluster yet. `clusterRef` and `source` are neither read nor written.
#[derive(Clone, Debug, PartialEq)]
pub struct NodePoolTemplate(pub NodePoolSpec);

const CLUSTER_REF: &str = "clusterRef";

fn remove_references(fields: &mut Value) {
    if let Value::Object(fields) = fields {
        fields.retain(|name, _| name != CLUSTER_REF && name != "source");
    }
}

impl Serialize for NodePoolTemplate {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut fields = serde_json::to_value(&self.0).map_err(ser::Error::custom)?;
        remove_references(&mut fields);
        fields.serialize(to)
    }
}

impl<'de> Deserialize<'de> for NodePoolTemplate {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let mut fields = Map::deserialize(from)?;
        fields.insert(CLUSTER_REF.to_owned(), json!({"name": ""}));
        serde_json::from_value(fields.into()).map(Self).map_err(de::Error::custom)
    }
}

impl JsonSchema for NodePoolTemplate {
    fn schema_name() -> Cow<'static, str> {
        "NodePoolTemplate".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let mut schema = NodePoolSpec::json_schema(generator);
        schema.get_mut("properties").into_iter().for_each(remove_references);
        if let Some(Value::Array(required)) = schema.get_mut("required") {
            required.retain(|name| name != CLUSTER_REF);
        }
        // The API server multiplies the estimated cost of each rule by the number of node pools, and rejects these two then. The rule
        // for percentages accepts the same values as that of a `NodePool`, without a regular expression.
        let percentages: Vec<_> = (0..=100).map(|number| format!("'{number}%'")).collect();
        let percentage =
            format!("type(self) == int ? self >= 0 && self <= 200 : self in [{}]", percentages.join(", "));
        for (pointer, cheaper) in [
            ("/properties/files/maxItems", json!(16)),
            ("/properties/strategy/properties/maxSurge/x-kubernetes-validations/0/rule", json!(percentage)),
            (
                "/properties/strategy/properties/maxUnavailable/x-kubernetes-validations/0/rule",
                json!(percentage),
            ),
        ] {
            if let Some(value) = schema.pointer_mut(pointer) {
                *value = cheaper;
            }
        }
        schema
    }
}

/// The observed state of a pool of clusters.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterPoolStatus {
    /// The generation of the spec that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The conditions of the pool. `Ready` summarizes them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// A one-word summary of the state of the pool, for display only. Use the conditions in scripts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<String>,
    /// The number of members that can be claimed, including the hibernated ones.
    #[serde(default)]
    pub available: i32,
    /// The number of available members that are hibernated.
    #[serde(default)]
    pub hibernated: i32,
    /// The number of unclaimed members that cannot be claimed yet, because they are being created, are shutting down or
    /// are starting.
    #[serde(default)]
    pub preparing: i32,
    /// The number of unclaimed members that have failed, and will be replaced.
    #[serde(default)]
    pub failed: i32,
    /// The number of members that belong to a claim.
    #[serde(default)]
    pub claimed: i32,
    /// The number of claims that have no member yet.
    #[serde(default)]
    pub waiting_claims: i32,
    /// The number of members that the pool has created so far.
    #[serde(default)]
    pub created: i64,
    /// The failed members that were replaced since a member last became Ready, or since the spec last changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failures: Option<MemberFailures>,
}

/// The members that have failed in a row.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberFailures {
    /// Their number. Each doubles the time for which the next failed member is kept, from one minute up to 30 minutes.
    pub count: u32,
    /// The error of the last one.
    pub message: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn template_of_a_node_pool_has_no_cluster() {
        let template: NodePoolTemplate = serde_json::from_value(json!({"replicas": 3})).unwrap();
        assert_eq!((template.0.replicas, template.0.machine.cpus), (3, 2));
        let written = serde_json::to_value(&template).unwrap();
        assert_eq!(written.get(CLUSTER_REF), None);
        assert_eq!(serde_json::from_value::<NodePoolTemplate>(written).unwrap(), template);
    }
}
