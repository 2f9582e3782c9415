//! The `NodePool`: a group of identical workers.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::cluster_snapshot::PoolSource;
use crate::common::{
    KubeadmSettings, LocalReference, LocalVolumePolicy, MachineResources, NodeFile, NodeTaint,
};
use crate::labels::{node_labels, zones};
use crate::node_names::node_names;

/// A group of identical workers of one `DevCluster`.
#[derive(CustomResource, Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[kube(
    group = "seedbed.dev",
    version = "v1alpha1",
    kind = "NodePool",
    namespaced,
    status = "NodePoolStatus",
    derive = "PartialEq",
    shortname = "np",
    category = "seedbed",
    doc = "A group of identical workers of one DevCluster. Scale it with kubectl scale.",
    scale(spec_replicas_path = ".spec.replicas", status_replicas_path = ".status.replicas", label_selector_path = ".status.selector"),
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.clusterRef.name", description = "The DevCluster of the workers."),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].status", description = "Whether all workers are in the desired state."),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase", description = "A one-word summary of the state, for display only."),
    printcolumn(name = "Desired", type_ = "integer", json_path = ".spec.replicas", description = "The desired number of workers."),
    printcolumn(name = "ReadyReplicas", type_ = "integer", json_path = ".status.readyReplicas", description = "The number of Ready workers."),
    printcolumn(name = "Up-To-Date", type_ = "integer", json_path = ".status.upToDateReplicas", description = "The number of workers that match the current template."),
    printcolumn(name = "Version", type_ = "string", json_path = ".status.version", description = "The Kubernetes version of new workers."),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Held", type_ = "boolean", json_path = ".spec.holdVersion", priority = 1, description = "Whether the workers keep their version when the cluster is upgraded."),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].reason", priority = 1, description = "The reason of the Ready condition."),
    printcolumn(name = "Message", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].message", priority = 1, description = "A message that explains the state and what to do."),
    validation = Rule::new("size(self.metadata.name) <= 50").message("a NodePool's name must have at most 50 characters, because it is part of the names of its machines"),
    validation = Rule::new("!self.metadata.name.contains('.')").message("a NodePool's name must not contain dots, because it is part of the names of its machines"),
    validation = Rule::new("self.spec.clusterRef == oldSelf.spec.clusterRef").message("spec.clusterRef cannot be changed: workers do not move between clusters")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = crate::quantity::at_least("self.machine.memory", "1Gi", "machine.memory must be at least 1Gi: a node does not start with less"),
    validation = crate::quantity::at_least("self.machine.disk", "8Gi", "machine.disk must be at least 8Gi: the guest image alone takes 6Gi")
)]
pub struct NodePoolSpec {
    /// The `DevCluster` of the workers, in the same namespace.
    pub cluster_ref: LocalReference,
    /// In a clone, the pool in the snapshot whose workers this pool starts with. The pool then scales to `replicas`.
    /// Nodes of the snapshot that no pool refers to are removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<PoolSource>,
    /// The desired number of workers. Defaults to 1.
    #[serde(default = "one")]
    #[schemars(range(min = 0, max = 200))]
    pub replicas: i32,
    /// The size of each machine. A change of `cpus` or `memory` drains and restarts the machines. A change of the disks
    /// replaces them.
    #[serde(default)]
    pub machine: MachineResources,
    /// Labels of the nodes. Changes apply to the running nodes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "node_labels")]
    pub node_labels: BTreeMap<String, String>,
    /// The zones over which the machines are spread, such as `[a, b, c]`. A node has its zone in the label
    /// `topology.kubernetes.io/zone`. A machine keeps its zone, and is replaced if it is in none of these.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "zones")]
    pub zones: Vec<String>,
    /// The names of the nodes. The machine whose name ends with `-0` gets the first one, and so on. A node has the name of
    /// its machine if the list is too short, or if another node or a local volume still uses the name. Existing nodes
    /// keep their names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "node_names")]
    pub node_names: Vec<String>,
    /// Taints with which the nodes register. A change replaces the machines.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub node_taints: Vec<NodeTaint>,
    /// Patches of kubeadm's configuration for these nodes, which are applied after those of the cluster. A
    /// change replaces the machines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = ("!has(self.patches) || self.patches.all(p, p.target in ['JoinConfiguration', 'KubeletConfiguration'])", "a NodePool's patches must target JoinConfiguration or KubeletConfiguration: patch the other documents in the DevCluster"))]
    pub kubeadm: Option<KubeadmSettings>,
    /// Files that are written to these nodes before kubeadm runs, in addition to those of the cluster. A
    /// change replaces the machines.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub files: Vec<NodeFile>,
    /// Shell commands that run as root on these nodes before kubeadm, after those of the cluster. A change
    /// replaces the machines.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 4096)))]
    pub pre_kubeadm_commands: Vec<String>,
    /// Shell commands that run as root on these nodes after kubeadm, after those of the cluster. A change
    /// replaces the machines.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 4096)))]
    pub post_kubeadm_commands: Vec<String>,
    /// If true, the workers keep their kubelet version in upgrades that start from now on, and new workers
    /// get the same version. Kubelets can be at most three minor versions older than the API server, so an
    /// upgrade that exceeds this does not start.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hold_version: bool,
    /// How the workers get the new version when the cluster is upgraded. Defaults to `InPlace`.
    #[serde(default)]
    pub upgrade_strategy: UpgradeStrategy,
    /// How machines are replaced when the template changes.
    #[serde(default)]
    pub strategy: RolloutStrategy,
    /// Whether the operator may delete a worker that holds a bound node-local volume. It does not apply if you delete the
    /// machine, the pool or the cluster. Defaults to `Protect`.
    #[serde(default)]
    pub local_volume_policy: LocalVolumePolicy,
    /// How long to drain a node before its machine is deleted or restarted anyway, in seconds. Defaults to 300.
    #[serde(default = "default_drain_timeout")]
    #[schemars(range(min = 0, max = 86400))]
    pub drain_timeout_seconds: i64,
}

fn one() -> i32 {
    1
}

fn default_drain_timeout() -> i64 {
    300
}

/// How workers get the new version when their cluster is upgraded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum UpgradeStrategy {
    /// The upgrade drains the nodes and replaces their kubelets, as many in parallel as
    /// `strategy.maxUnavailable` allows.
    #[default]
    InPlace,
    /// After the upgrade, the machines are replaced by new ones, as `strategy` allows.
    Replace,
}

/// How machines are replaced when the template changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = ("!(string(self.maxSurge) in ['0', '0%'] && string(self.maxUnavailable) in ['0', '0%'])", "strategy.maxSurge and strategy.maxUnavailable cannot both be 0: nothing could ever be replaced"))]
pub struct RolloutStrategy {
    /// How many machines can exist in addition to `replicas` during a replacement, as a number or a
    /// percentage, which is rounded up. Defaults to 1.
    #[serde(default = "IntOrPercent::one")]
    pub max_surge: IntOrPercent,
    /// How many of `replicas` can be unavailable during a replacement, as a number or a percentage, which is rounded
    /// down. Defaults to 0. In-place upgrades and changes of `cpus` or `memory` always make at least one worker
    /// unavailable.
    #[serde(default = "IntOrPercent::zero")]
    pub max_unavailable: IntOrPercent,
}

impl Default for RolloutStrategy {
    fn default() -> Self {
        Self { max_surge: IntOrPercent::one(), max_unavailable: IntOrPercent::zero() }
    }
}

/// A number, or a percentage such as `25%`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum IntOrPercent {
    /// A number of machines.
    Int(i32),
    /// A percentage of `replicas`, such as `25%`.
    Percent(String),
}

impl IntOrPercent {
    pub(crate) fn one() -> Self {
        Self::Int(1)
    }

    fn zero() -> Self {
        Self::Int(0)
    }
}

impl JsonSchema for IntOrPercent {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "IntOrPercent".into()
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        schemars::json_schema!({
            "x-kubernetes-int-or-string": true,
            "x-kubernetes-validations": [{
                "rule": "type(self) == int ? self >= 0 && self <= 200 : self.matches('^([0-9]|[1-9][0-9]|100)%$')",
                "message": "must be a number from 0 to 200 or a percentage from 0% to 100%"
            }]
        })
    }
}

/// The observed state of a pool.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodePoolStatus {
    /// The generation of the spec that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The conditions of the pool. `Ready` summarizes them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// A one-word summary of the state of the pool, for display only. Use the conditions in scripts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<String>,
    /// The number of machines.
    #[serde(default)]
    pub replicas: i32,
    /// The number of machines whose nodes are Ready.
    #[serde(default)]
    pub ready_replicas: i32,
    /// The number of machines that match the current template.
    #[serde(default)]
    pub up_to_date_replicas: i32,
    /// The label selector of the pool's machines, for the scale subresource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,
    /// The Kubernetes version with which new machines of the pool are created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
}
