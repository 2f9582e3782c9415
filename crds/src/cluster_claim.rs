//! The `ClusterClaim`: a request for one cluster of a `ClusterPool`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{LocalReference, lifetime};

/// A request for one cluster of a `ClusterPool`. Deleting the claim deletes the cluster.
#[derive(CustomResource, Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[kube(
    group = "seedbed.dev",
    version = "v1alpha1",
    kind = "ClusterClaim",
    namespaced,
    status = "ClusterClaimStatus",
    derive = "PartialEq",
    shortname = "cclaim",
    category = "seedbed",
    doc = "A request for one DevCluster of a ClusterPool. Deleting the claim deletes the cluster with its data.",
    printcolumn(name = "Pool", type_ = "string", json_path = ".spec.poolRef.name", description = "The ClusterPool that provides the cluster."),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].status", description = "Whether the cluster is Ready and the kubeconfig exists."),
    printcolumn(name = "Cluster", type_ = "string", json_path = ".status.cluster", description = "The DevCluster that belongs to the claim."),
    printcolumn(name = "Position", type_ = "integer", json_path = ".status.queuePosition", description = "The place of a waiting claim in the queue of its pool."),
    printcolumn(name = "Expires", type_ = "string", json_path = ".status.expiresAt", description = "When the operator deletes the claim and its cluster."),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase", priority = 1, description = "A one-word summary of the state, for display only."),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].reason", priority = 1, description = "The reason of the Ready condition."),
    printcolumn(name = "Message", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].message", priority = 1, description = "A message that explains the state and what to do."),
    validation = Rule::new("size(self.metadata.name) <= 63").message("a ClusterClaim's name must have at most 63 characters, because it becomes a label of its cluster"),
    validation = Rule::new("self.spec.poolRef == oldSelf.spec.poolRef").message("spec.poolRef cannot be changed: create another ClusterClaim")
)]
#[serde(rename_all = "camelCase")]
pub struct ClusterClaimSpec {
    /// The `ClusterPool` that provides the cluster, in the same namespace.
    pub pool_ref: LocalReference,
    /// The time after which the operator deletes the claim and its cluster, such as `2h`. It counts from when the claim gets
    /// its cluster. You can change or remove the field at any time. If unset, the claim is kept until you delete it.
    #[serde(default, skip_serializing_if = "Option::is_none", serialize_with = "lifetime::serialize")]
    #[schemars(schema_with = "lifetime::schema")]
    pub lifetime: Option<kube::core::Duration>,
}

/// The observed state of a claim.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterClaimStatus {
    /// The generation of the spec that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The conditions of the claim. `Ready` summarizes them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// A one-word summary of the state of the claim, for display only. Use the conditions in scripts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<String>,
    /// The place of the claim in the queue of its pool, from 1. It is unset once the claim has a cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub queue_position: Option<i32>,
    /// The member that the operator is trying to bind to the claim. Another claim can still get it first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub candidate: Option<ClaimCandidate>,
    /// The name of the `DevCluster` that belongs to the claim. It never changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// When the claim got its cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bound_at: Option<Time>,
    /// When the operator deletes the claim and its cluster because of `spec.lifetime`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Time>,
    /// The name of the Secret that contains an administrator's kubeconfig, under the key `value`. The Secret is created
    /// when the cluster is first Ready for the claim.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubeconfig_secret: Option<String>,
}

/// One version of a member of a pool.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClaimCandidate {
    /// The name of the `DevCluster`.
    pub name: String,
    /// The only resource version in which the `DevCluster` can be bound to the claim.
    pub resource_version: String,
}
