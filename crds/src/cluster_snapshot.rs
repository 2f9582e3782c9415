//! The `ClusterSnapshot`, and the fields with which other objects start from one.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::common::LocalReference;
use crate::dev_cluster_rules::same;
use crate::lifetime;

/// A point-in-time copy of the disks of all machines of a cluster, together with its keys and specs. A snapshot is kept
/// when its cluster is deleted.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[kube(
    group = "seedbed.dev",
    version = "v1alpha1",
    kind = "ClusterSnapshot",
    namespaced,
    status = "ClusterSnapshotStatus",
    derive = "PartialEq",
    shortname = "csnap",
    category = "seedbed",
    doc = "A point-in-time copy of the disks of all machines of a DevCluster, together with its keys and specs.",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".status.cluster", description = "The DevCluster of which the snapshot was taken."),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].status", description = "Whether the snapshot can be restored and cloned."),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase", description = "A one-word summary of the state, for display only."),
    printcolumn(name = "Version", type_ = "string", json_path = ".status.version", description = "The Kubernetes version of the cluster."),
    printcolumn(name = "Machines", type_ = "integer", json_path = ".status.machines", description = "The number of machines."),
    printcolumn(name = "Size", type_ = "string", json_path = ".status.size", description = "The amount of data on the disks."),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Expires", type_ = "string", json_path = ".status.expiresAt", description = "When the operator deletes the snapshot."),
    printcolumn(name = "Host", type_ = "string", json_path = ".status.host", priority = 1, description = "The host that stores the disks."),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].reason", priority = 1, description = "The reason of the Ready condition."),
    printcolumn(name = "Message", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].message", priority = 1, description = "A message that explains the state and what to do."),
    validation = Rule::new(same(&["clusterRef", "importHostRef", "keepMemory"])).message("the spec of a ClusterSnapshot cannot be changed, except for expireAfter: create another one")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = ("has(self.clusterRef) != has(self.importHostRef)", "clusterRef must name the DevCluster to take the snapshot of, such as {name: demo}, and cannot be combined with importHostRef"))]
pub struct ClusterSnapshotSpec {
    /// The `DevCluster` of which to take the snapshot, in the same namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_ref: Option<LocalReference>,
    /// The `HypervisorHost` to which `kubectl seedbed snapshot import` uploads the disks. Only that command sets it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub import_host_ref: Option<LocalReference>,
    /// If true, the snapshot also has the memory of the machines, which are paused while it is taken. A restore then takes seconds, and no
    /// container restarts. This needs virtual machines.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keep_memory: bool,
    /// The time after which the operator deletes the snapshot, counted from when it was taken, such as `72h`. The
    /// operator emits a warning one hour before the deletion, or, if the duration is under four hours, when a quarter
    /// of it is left. You can change or remove the field at any time. If unset, the snapshot is kept until you delete
    /// it.
    #[serde(default, skip_serializing_if = "Option::is_none", serialize_with = "lifetime::serialize")]
    #[schemars(schema_with = "lifetime::schema")]
    pub expire_after: Option<kube::core::Duration>,
}

/// The observed state of a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterSnapshotStatus {
    /// The generation of the spec that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The conditions of the snapshot. `Ready` summarizes them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// A one-word summary of the state of the snapshot, for display only. Use the conditions in scripts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<String>,
    /// The `HypervisorHost` that stores the disks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// The name of the cluster of which the snapshot was taken.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// The Kubernetes version of the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The address range of the machines.
    #[serde(rename = "nodeCIDR", default, skip_serializing_if = "Option::is_none")]
    pub node_cidr: Option<String>,
    /// The number of machines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machines: Option<i32>,
    /// The amount of data on the disks, such as `3Gi`. The full amount counts against the host's disk capacity, even if
    /// the snapshot shares blocks with machines or other snapshots.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<String>,
    /// How much of `size` is the memory of the machines. Absent if the snapshot has only their disks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_size: Option<String>,
    /// When the snapshot was completed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub taken_at: Option<Time>,
    /// When the operator deletes the snapshot because of `spec.expireAfter`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Time>,
    /// When the operator last warned that the snapshot expires.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expiry_warned_at: Option<Time>,
}

/// The snapshot that a cluster starts from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterSource {
    /// The `ClusterSnapshot`, in the same namespace. You can delete it once the cluster is Ready.
    pub snapshot_ref: LocalReference,
}

/// The workers of a snapshot that a pool starts with.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PoolSource {
    /// The name of a pool in the snapshot that the cluster's `spec.source` refers to.
    #[schemars(length(min = 1, max = 50))]
    pub pool: String,
}

/// The machine in a snapshot whose disks this machine starts from, and the identity of the node on those disks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MachineSource {
    /// The `ClusterSnapshot`.
    pub snapshot_ref: LocalReference,
    /// The UID of the `ClusterSnapshot`.
    #[serde(rename = "snapshotUID")]
    #[schemars(length(max = 64))]
    pub snapshot_uid: String,
    /// The UID of the `DevMachine` that had the disks.
    #[serde(rename = "machineUID")]
    #[schemars(length(max = 64))]
    pub machine_uid: String,
    /// The UID of the `ClusterRestore` that created the machine. Absent in a clone that was not restored.
    #[serde(rename = "restoreUID", default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub restore_uid: Option<String>,
    /// The name of the node.
    #[schemars(length(min = 1, max = 63))]
    pub node_name: String,
    /// The provider ID of the node.
    #[serde(rename = "providerID")]
    #[schemars(length(max = 320))]
    pub provider_id: String,
    /// The position of the machine's address in the node CIDR.
    pub address_index: u32,
    /// The position in the node CIDR of the control plane node from whose data etcd is rebuilt.
    pub etcd_address_index: u32,
    /// The number of control plane nodes in the snapshot.
    pub control_plane_count: u32,
    /// The node CIDR that the configuration files on the disks contain.
    #[serde(rename = "nodeCIDR")]
    #[schemars(length(max = 64))]
    pub node_cidr: String,
    /// The DNS name or address of the API server that the configuration files on the disks contain.
    #[schemars(length(max = 253))]
    pub endpoint: String,
    /// The DNS domain that the Ingresses in the snapshot use.
    #[schemars(length(max = 253))]
    pub ingress_domain: String,
    /// Set if the machine continues with its memory from the snapshot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory: Option<SourceMemory>,
}

/// What a machine needs to continue with its memory from a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SourceMemory {
    /// The UUID of the libvirt domain that had the memory.
    #[serde(rename = "domainUUID")]
    #[schemars(length(max = 36))]
    pub domain_uuid: String,
    /// The revision that etcd has to reach, so that clients from before the restore list their objects again. If absent, etcd is rebuilt
    /// with a higher revision, which restarts the control plane.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd_revision: Option<i64>,
}
