//! The `DevMachine`: one virtual machine.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::cluster_snapshot::MachineSource;
use crate::common::{LocalReference, MachineResources, MachineSize};
use crate::open_enum::open_enum;

/// The rule that all fields of the spec stay the same, except for those that only users write.
const SPEC_IS_FIXED: &str = "self.spec.clusterRef == oldSelf.spec.clusterRef && self.spec.hostRef == oldSelf.spec.hostRef \
    && self.spec.role == oldSelf.spec.role && self.spec.version == oldSelf.spec.version \
    && self.spec.machine == oldSelf.spec.machine && self.spec.templateHash == oldSelf.spec.templateHash \
    && has(self.spec.poolRef) == has(oldSelf.spec.poolRef) && (!has(self.spec.poolRef) || self.spec.poolRef == oldSelf.spec.poolRef) \
    && has(self.spec.releaseRef) == has(oldSelf.spec.releaseRef) && (!has(self.spec.releaseRef) || self.spec.releaseRef == oldSelf.spec.releaseRef)";

/// One virtual machine of a cluster. The operator creates it. If you delete it, the operator replaces it.
#[derive(CustomResource, Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[kube(
    group = "seedbed.dev",
    version = "v1alpha1",
    kind = "DevMachine",
    namespaced,
    status = "DevMachineStatus",
    derive = "PartialEq",
    shortname = "dm",
    category = "seedbed",
    doc = "One virtual machine of a DevCluster. The operator creates it. If you delete it, the operator replaces it.",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.clusterRef.name", description = "The DevCluster of the machine."),
    printcolumn(name = "Role", type_ = "string", json_path = ".spec.role", description = "ControlPlane or Worker."),
    printcolumn(name = "Type", type_ = "string", json_path = ".status.type", description = "The type of the machine: kvm, qemu (emulated), lxc (a container) or simulated."),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].status", description = "Whether the node is Ready."),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase", description = "A one-word summary of the state, for display only."),
    printcolumn(name = "Power", type_ = "string", json_path = ".status.powerState", description = "The power state of the virtual machine."),
    printcolumn(name = "Address", type_ = "string", json_path = ".status.addresses[?(@.type=='InternalIP')].address", description = "The IP address in the cluster's network."),
    printcolumn(name = "Version", type_ = "string", json_path = ".status.node.kubeletVersion", description = "The version of the kubelet."),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Host", type_ = "string", json_path = ".spec.hostRef.name", priority = 1, description = "The host of the machine."),
    printcolumn(name = "ProviderID", type_ = "string", json_path = ".status.providerID", priority = 1, description = "The provider ID of the node."),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].reason", priority = 1, description = "The reason of the Ready condition."),
    printcolumn(name = "Message", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].message", priority = 1, description = "A message that explains the state and what to do."),
    validation = Rule::new("!self.metadata.name.contains('.') && size(self.metadata.name) <= 63").message("a DevMachine's name must have at most 63 characters and no dots, because it is the hostname of the node"),
    validation = Rule::new(SPEC_IS_FIXED).message("only powerState and network in the spec of a DevMachine can be changed: for the other fields, change its NodePool or DevCluster"),
    validation = Rule::new("!has(self.spec.zone) || has(oldSelf.spec.zone)").message("spec.zone of a DevMachine cannot be added: change the zones of its NodePool"),
    validation = Rule::new("!has(oldSelf.spec.zone) || has(self.spec.zone) && self.spec.zone == oldSelf.spec.zone").message("spec.zone of a DevMachine cannot be changed: change the zones of its NodePool"),
    validation = Rule::new("!has(self.spec.nodeName) || has(oldSelf.spec.nodeName)").message("spec.nodeName of a DevMachine cannot be added: a node cannot be renamed"),
    validation = Rule::new("!has(oldSelf.spec.nodeName) || has(self.spec.nodeName) && self.spec.nodeName == oldSelf.spec.nodeName").message("spec.nodeName of a DevMachine cannot be changed: a node cannot be renamed"),
    validation = Rule::new("!has(self.spec.source) || has(oldSelf.spec.source)").message("spec.source of a DevMachine cannot be added: create a ClusterRestore"),
    validation = Rule::new("!has(oldSelf.spec.source) || has(self.spec.source) && self.spec.source == oldSelf.spec.source").message("spec.source of a DevMachine cannot be changed: create a ClusterRestore")
)]
#[serde(rename_all = "camelCase")]
pub struct DevMachineSpec {
    /// The `DevCluster` of the machine.
    pub cluster_ref: LocalReference,
    /// The `NodePool` of the machine. Absent for the control plane.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pool_ref: Option<LocalReference>,
    /// The `HypervisorHost` on which the machine runs.
    pub host_ref: LocalReference,
    /// The role of the machine in its cluster.
    pub role: MachineRole,
    /// The zone of the machine. Absent if its `NodePool` or the control plane had no `zones` when it was created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub zone: Option<String>,
    /// The name of the node, from `nodeNames` of its `NodePool` or the control plane. Absent if the node got the name of
    /// its machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63), regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))]
    pub node_name: Option<String>,
    /// The Kubernetes version with which the machine is created.
    #[schemars(length(max = 20), regex(pattern = r"^v1\.[0-9]{1,3}\.[0-9]{1,3}$"))]
    pub version: String,
    /// The `KubernetesRelease` from which the machine is created. Absent if no release had its version at
    /// that time. The machine then uses the release that the cluster would choose.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release_ref: Option<LocalReference>,
    /// The disks with which a restore or a clone creates the machine. Absent if it starts with the guest image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<MachineSource>,
    /// The size with which the machine is created. `status.size` has its current CPUs and memory.
    pub machine: MachineResources,
    /// A hash of the settings with which the machine is created.
    #[schemars(length(min = 1, max = 64))]
    pub template_hash: String,
    /// Whether the machine runs. Only users change this field. Defaults to `Running`.
    #[serde(default)]
    pub power_state: DesiredPowerState,
    /// Whether the machine is connected to the network of its cluster. Only users change this field. Defaults to
    /// `Connected`.
    #[serde(default)]
    pub network: NetworkConnection,
}

impl DevMachine {
    /// Returns the name of the machine's node. It is the machine's own, except in a clone or with `nodeNames`.
    pub fn node_name(&self) -> &str {
        self.spec
            .source
            .as_ref()
            .map(|source| &source.node_name)
            .or(self.spec.node_name.as_ref())
            .or(self.metadata.name.as_ref())
            .map_or("", String::as_str)
    }
}

/// The power state in which a user wants a machine to be.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum DesiredPowerState {
    /// The machine runs. The operator starts a machine that is off, and resumes one that is suspended.
    #[default]
    Running,
    /// The machine is off. The operator shuts the guest down. If that takes longer than two minutes, it forces the
    /// machine off.
    Halted,
    /// The guest is suspended and keeps its memory. A machine that is off stays off.
    Suspended,
}

/// Whether a machine is connected to the network of its cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum NetworkConnection {
    /// The machine is connected.
    #[default]
    Connected,
    /// The host disconnects the machine, which keeps running.
    Isolated,
}

/// The role of a machine in its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
pub enum MachineRole {
    /// The machine runs the API server and etcd.
    ControlPlane,
    /// The machine runs workloads.
    Worker,
}

/// The observed state of a machine.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DevMachineStatus {
    /// The generation of the spec that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The conditions of the machine. `Ready` summarizes them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// A one-word summary of the state of the machine, for display only. Use the conditions in scripts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<String>,
    /// The type of the machine: `kvm`, `qemu` (emulated), `lxc` (a container) or `simulated`.
    #[serde(default, rename = "type", skip_serializing_if = "Option::is_none")]
    pub type_: Option<String>,
    /// The power state of the virtual machine, as the host last reported it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub power_state: Option<PowerState>,
    /// The CPUs and the memory that the host gives the machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<MachineSize>,
    /// The last update of the SSH keys and the settings of containerd. Absent if they never changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settings: Option<SettingsStatus>,
    /// The last update of the images in `spec.images` and `spec.clusterImages` of the host. Absent if the node has
    /// never pulled any of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub images: Option<SettingsStatus>,
    /// The last error of the kubelet or of a static pod that is crash-looping. The operator checks for such errors only
    /// while the node is not Ready.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub component_error: Option<String>,
    /// The addresses of the machine.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub addresses: Vec<MachineAddress>,
    /// The MAC address of the network interface.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mac_address: Option<String>,
    /// The name of the virtual machine on the host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub domain_name: Option<String>,
    /// The provider ID of the node: `seedbed://<host>/<UUID of the virtual machine>`.
    #[serde(rename = "providerID", default, skip_serializing_if = "Option::is_none")]
    pub provider_id: Option<String>,
    /// The progress of kubeadm on the machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bootstrap: Option<BootstrapStatus>,
    /// Information that the node reports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeInfo>,
    /// When the operator started the machine again. Absent once its kubelet has reported the node after that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restarted_at: Option<Time>,
    /// When the operator asked the guest to shut down. Absent unless the guest is shutting down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shutdown_started_at: Option<Time>,
    /// When the drain of the node started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drain_started_at: Option<Time>,
}

open_enum! {
    /// The power state of a virtual machine.
    pub enum PowerState {
        /// The guest is running.
        Running,
        /// The host suspended the guest.
        Paused,
        /// The guest is off.
        Off,
        /// The guest crashed.
        Crashed,
        /// The host did not respond.
        Unknown,
    }
}

open_enum! {
    /// The type of an address.
    pub enum MachineAddressType {
        /// The IP address in the cluster's network.
        InternalIP,
        /// The DNS name in the cluster's network.
        InternalDNS,
        /// The host name of the guest.
        Hostname,
    }
}

/// An address of a machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MachineAddress {
    /// The type of the address.
    #[serde(rename = "type")]
    pub type_: MachineAddressType,
    /// The address.
    pub address: String,
}

open_enum! {
    /// The state of an attempt to run kubeadm.
    pub enum BootstrapPhase {
        /// The attempt is recorded. Its token shows whether its job was started in the guest.
        Started,
        /// kubeadm succeeded.
        Succeeded,
        /// kubeadm failed, and the next attempt has not started.
        Failed,
    }
}

/// The current attempt to run kubeadm on a machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BootstrapStatus {
    /// The state of the attempt.
    pub phase: BootstrapPhase,
    /// The number of the attempt, starting at 1.
    pub attempt: i32,
    /// The token of the job in the guest. Its systemd unit is `seedbed-<token>`, and its log is in
    /// `/var/lib/seedbed/jobs/<token>`.
    pub token: String,
    /// For a worker, the job token of the control plane node that it joined. If that node was recreated, its token
    /// differs, and the API server may not know the worker's node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub control_plane_token: Option<String>,
    /// When the attempt was recorded.
    pub started_at: Time,
    /// When the operator observed that the attempt finished.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finished_at: Option<Time>,
    /// The last lines of the log, if the attempt failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

/// An update of the settings that change while a machine runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SettingsStatus {
    /// A hash of the settings.
    pub hash: String,
    /// The token of the job that applies them in the guest. Absent once they are applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
    /// When the operator observed that this job failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_at: Option<Time>,
    /// The last lines of the log of the last job that failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

/// Information that a node reports.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodeInfo {
    /// The name of the node.
    pub name: String,
    /// The UID of the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uid: Option<String>,
    /// The version of the kubelet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubelet_version: Option<String>,
    /// The version of the kernel.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kernel_version: Option<String>,
    /// The operating system.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub os_image: Option<String>,
    /// The container runtime and its version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub container_runtime_version: Option<String>,
    /// The IP range of the node's pods.
    #[serde(rename = "podCIDR", default, skip_serializing_if = "Option::is_none")]
    pub pod_cidr: Option<String>,
    /// The CPUs that pods can use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allocatable_cpu: Option<String>,
    /// The memory that pods can use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allocatable_memory: Option<String>,
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A new field can otherwise be changed without an effect.
    #[test]
    fn only_fields_of_users_can_be_changed() {
        let schema = schemars::schema_for!(DevMachineSpec);
        for field in schema.get("properties").and_then(|fields| fields.as_object()).unwrap().keys() {
            let is_fixed = SPEC_IS_FIXED.contains(&format!("self.spec.{field} == oldSelf.spec.{field}"));
            // `source`, `zone` and `nodeName` have rules of their own.
            assert_eq!(
                is_fixed,
                !["powerState", "network", "source", "zone", "nodeName"].contains(&field.as_str()),
                "{field}"
            );
        }
    }
}
