//! The `ClusterRestore`: the return of a cluster to a snapshot.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::common::LocalReference;
use crate::open_enum::open_enum;

/// Restores a cluster from a snapshot, once. The operator first takes an undo snapshot of the current state. If you
/// delete this object before the machines are replaced, the cluster is not changed.
#[derive(CustomResource, Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[kube(
    group = "seedbed.dev",
    version = "v1alpha1",
    kind = "ClusterRestore",
    namespaced,
    status = "ClusterRestoreStatus",
    derive = "PartialEq",
    shortname = "crestore",
    category = "seedbed",
    doc = "A request to restore a DevCluster from a ClusterSnapshot. The operator first takes a snapshot of the current state, so that the restore can be undone.",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.clusterRef.name", description = "The DevCluster that is restored."),
    printcolumn(name = "Snapshot", type_ = "string", json_path = ".spec.snapshotRef.name", description = "The ClusterSnapshot from which the cluster is restored."),
    printcolumn(name = "Succeeded", type_ = "string", json_path = ".status.conditions[?(@.type=='Succeeded')].status", description = "Whether the cluster is restored."),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase", description = "A one-word summary of the state, for display only."),
    printcolumn(name = "Undo", type_ = "string", json_path = ".status.undoSnapshot", description = "The ClusterSnapshot of the state before the restore."),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.conditions[?(@.type=='Succeeded')].reason", priority = 1, description = "The reason of the Succeeded condition."),
    printcolumn(name = "Message", type_ = "string", json_path = ".status.conditions[?(@.type=='Succeeded')].message", priority = 1, description = "A message that explains the state and what to do."),
    validation = Rule::new("self.spec == oldSelf.spec").message("the spec of a ClusterRestore cannot be changed: create another one")
)]
#[serde(rename_all = "camelCase")]
pub struct ClusterRestoreSpec {
    /// The `DevCluster` to restore, in the same namespace.
    pub cluster_ref: LocalReference,
    /// The `ClusterSnapshot` to restore, in the same namespace. It must be a snapshot of this cluster, or of a cluster
    /// with the same keys, such as the source of a clone.
    pub snapshot_ref: LocalReference,
    /// If true, the operator takes no undo snapshot of the current state, and everything that the cluster has written
    /// since the snapshot is lost. Use this if the host has no space for another snapshot.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skip_undo_snapshot: bool,
    /// If true, the snapshot can also come from a deleted cluster that had the same name. The cluster then takes over
    /// the certificate authorities and keys of the deleted cluster, so its current kubeconfigs and tokens stop working,
    /// and the old ones work again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replace_keys: bool,
}

/// The observed state of a restore.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterRestoreStatus {
    /// The generation of the spec that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The conditions of the restore. `Succeeded` summarizes them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// A one-word summary of the state of the restore, for display only. Use the conditions in scripts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<String>,
    /// The current stage of the restore. Absent before the restore starts and after it ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stage: Option<RestoreStage>,
    /// The UID of the cluster on which the restore has started.
    #[serde(rename = "clusterUID", default, skip_serializing_if = "Option::is_none")]
    pub cluster_uid: Option<String>,
    /// The `ClusterSnapshot` of the state before the restore. It is kept until you delete it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undo_snapshot: Option<String>,
    /// The resources of the host that are reserved for the machines and volumes of the snapshot. No other cluster can use them
    /// while the restore runs. Unclaimed members of cluster pools give them up before it starts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reserved: Option<ReservedCapacity>,
}

/// Memory and disk space of a host.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReservedCapacity {
    /// The memory of all machines, in bytes.
    pub memory_bytes: i64,
    /// The size of all their disks, in bytes.
    pub disk_bytes: i64,
}

open_enum! {
    /// A stage of a restore.
    pub enum RestoreStage {
        /// The machines are powered off, and the undo snapshot is taken.
        Stopping,
        /// The machines are deleted, and those of the snapshot are created.
        Replacing,
        /// The machines of the snapshot are starting.
        Starting,
    }
}
