//! The `DevCluster`: one child cluster.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{CustomResource, KubeSchema};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::api_server::{ApiServer, switches};
use crate::common::{
    KubeadmSettings, LocalReference, LocalVolumePolicy, MachineResources, NodeFile, NodeTaint, TimingProfile,
    duration,
};
use crate::containerd::Containerd;
use crate::dev_cluster_rules::{self as rules, HAS_RECORD, NOT_INITIALIZED, same, same_mounts};
use crate::hibernation::{ClusterPowerState, Hibernation, HibernationStatus};
use crate::labels::{node_labels, zones};
use crate::node_names::node_names;
use crate::settings::ClusterSettings;
use crate::upgrade_checks::preserve_unknown_fields;
use crate::volumes::VolumeStatus;
use crate::{
    Addon, Approval, ClusterSource, HostAlias, LabelSelector, MachineHealthCheck, NodePoolSpec, Peer,
    PublishedPort, cidr, lifetime,
};

/// A Kubernetes cluster whose nodes are virtual machines: its version, host, control plane and network.
///
/// Once the control plane is initialized, its host, disks, address ranges and CNI plugin are immutable. A `ClusterUpgrade` applies
/// changes of its other settings.
#[derive(CustomResource, Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[kube(
    group = "seedbed.dev",
    version = "v1alpha1",
    kind = "DevCluster",
    namespaced,
    status = "DevClusterStatus",
    derive = "PartialEq",
    shortname = "dc",
    category = "seedbed",
    scale(spec_replicas_path = ".spec.controlPlane.replicas", status_replicas_path = ".status.controlPlaneReplicas"),
    doc = "A Kubernetes cluster whose nodes are virtual machines on a HypervisorHost.",
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].status", description = "Whether the cluster is in the desired state."),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase", description = "A one-word summary of the state, for display only."),
    printcolumn(name = "Version", type_ = "string", json_path = ".status.version", description = "The Kubernetes version of the API server."),
    printcolumn(name = "Nodes", type_ = "string", json_path = ".status.nodesSummary", description = "The number of Ready nodes and of desired nodes."),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Host", type_ = "string", json_path = ".status.host", priority = 1, description = "The host of the machines."),
    printcolumn(name = "Endpoint", type_ = "string", json_path = ".status.controlPlaneEndpoint", priority = 1, description = "Address and port of the API server."),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].reason", priority = 1, description = "The reason of the Ready condition."),
    printcolumn(name = "Message", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].message", priority = 1, description = "A message that explains the state and what to do."),
    validation = Rule::new("!has(self.spec.source) || has(oldSelf.spec.source) && self.spec.source == oldSelf.spec.source").message("spec.source cannot be added or changed: to restore this cluster from a snapshot, create a ClusterRestore"),
    validation = Rule::new("size(self.metadata.name) <= 40").message("a DevCluster's name must have at most 40 characters, because it is part of the names of its machines"),
    validation = Rule::new("!self.metadata.name.contains('.')").message("a DevCluster's name must not contain dots, because it is part of the names of its machines"),
    validation = Rule::new("!has(self.spec.controlPlane.recoverFrom) || self.spec.controlPlane.recoverFrom.startsWith(self.metadata.name + '-cp-')").message("spec.controlPlane.recoverFrom must name a control plane machine of this cluster: status.controlPlanes lists them"),
    validation = Rule::new("!has(self.spec.hostRef) || !has(oldSelf.spec.hostRef) || !has(oldSelf.status) || !has(oldSelf.status.initialized) || !oldSelf.status.initialized || self.spec.hostRef == oldSelf.spec.hostRef").message("spec.hostRef cannot be changed once the control plane is initialized: machines do not move between hosts"),
    validation = Rule::new(rules::control_plane_disks()).message("the disks of spec.controlPlane cannot be changed once it is initialized, because they hold the cluster's data: for more space, add a NodePool with larger disks, or create another cluster. Do not force this change, because that deletes the cluster"),
    validation = Rule::new(rules::control_plane_settings()).message("only replicas, recoverFrom and localVolumePolicy in spec.controlPlane can be changed until the operator has written status.appliedSettings: try again in a moment"),
    validation = Rule::new(format!("{} || {NOT_INITIALIZED} || self.spec.network == oldSelf.spec.network", same(&["network.podCIDR", "network.serviceCIDR", "network.nodeCIDR", "network.dnsDomain"]))).message("spec.network cannot be changed once the control plane is initialized, except for peers and peerGroup: nodes, pods and Services already use its addresses and names, and kubeadm cannot change them"),
    validation = Rule::new(same_mounts("self")).message("spec.controlPlane.machine.mounts cannot be changed once the control plane is initialized: add a NodePool with the mount"),
    validation = Rule::new(same_mounts("oldSelf")).message("spec.controlPlane.machine.mounts cannot be removed once the control plane is initialized: its machines hold the cluster's data"),
    validation = Rule::new("has(self.spec.controlPlaneEndpoint) == has(oldSelf.spec.controlPlaneEndpoint) && (!has(self.spec.controlPlaneEndpoint) || self.spec.controlPlaneEndpoint == oldSelf.spec.controlPlaneEndpoint)").message("spec.controlPlaneEndpoint cannot be changed: certificates, kubeconfigs and nodes contain it"),
    validation = Rule::new("!has(oldSelf.status) || !has(oldSelf.status.initialized) || !oldSelf.status.initialized || self.spec.cni.type == oldSelf.spec.cni.type").message("spec.cni.type cannot be changed once the control plane is initialized"),
    validation = Rule::new(format!("{HAS_RECORD} || {NOT_INITIALIZED} || {}", same(&["apiServer"]))).message("spec.apiServer cannot be changed until the operator has written status.appliedSettings: try again in a moment"),
    validation = Rule::new(rules::after_record("featureGates")).message("spec.featureGates cannot be changed until the operator has written status.appliedSettings: try again in a moment"),
    validation = Rule::new(rules::after_record("controlPlane.files")).message("spec.controlPlane.files cannot be changed until the operator has written status.appliedSettings: try again in a moment"),
    validation = Rule::new(rules::kubeadm()).message("patches of InitConfiguration and JoinConfiguration cannot be changed, because kubeadm reads them once: patch KubeletConfiguration, or spec.kubeadm of a NodePool. The rest of spec.kubeadm cannot be changed until the operator has written status.appliedSettings")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = ("!has(self.hostSelector) || !has(self.hostRef)", "hostRef and hostSelector cannot both be set: use hostRef to name a host, or hostSelector to let the operator choose one"),
    validation = ("!has(self.network.nodeCIDR) || !cidr(self.network.nodeCIDR).containsCIDR(self.network.podCIDR) && !cidr(self.network.podCIDR).containsCIDR(self.network.nodeCIDR)", "network.nodeCIDR and network.podCIDR overlap"),
    validation = ("!(self.cni.type in ['Flannel', 'Cilium', 'Calico']) || !has(self.addons) || !self.addons.exists(a, a.name == self.cni.type.lowerAscii())", "addons contains the CNI plugin that cni.type already installs: remove it from addons, or set cni.type to None")
)]
pub struct DevClusterSpec {
    /// The Kubernetes version, such as `v1.35.4`. A `KubernetesRelease` with this version must exist. Setting
    /// a newer version upgrades the cluster.
    #[schemars(length(max = 20), regex(pattern = r"^v1\.[0-9]{1,3}\.[0-9]{1,3}$"))]
    pub version: String,
    /// The `KubernetesRelease` from which new machines with `version` are created, and which an upgrade to `version`
    /// uses. The release must have that version, so change both fields together. If unset, and for all other versions,
    /// the operator uses the oldest release that has the version and the host's architecture; among releases of the
    /// same age, it uses the first by name. Existing machines keep their release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release_ref: Option<LocalReference>,
    /// The `HypervisorHost` on which the machines run. If unset, the operator chooses one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host_ref: Option<LocalReference>,
    /// A label selector that limits the hosts from which the operator chooses. Once placed, a cluster never moves to
    /// another host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host_selector: Option<LabelSelector>,
    /// Makes the cluster a clone: it starts with the control plane nodes, the keys and the data of a snapshot, in its
    /// own network. Its immutable settings must match those of the snapshot, except for `network.nodeCIDR` and
    /// `controlPlaneEndpoint`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<ClusterSource>,
    /// The machines of the control plane.
    #[serde(default)]
    pub control_plane: ControlPlane,
    /// The DNS name or IPv4 address at which nodes and users reach the API server, without a port (the port is always
    /// 6443). If unset, the endpoint is a virtual IP address: the second address of the node CIDR, which moves to
    /// another control plane node if its machine fails. A DNS name must resolve to that virtual IP address. The DNS
    /// server of the cluster's network has such a record, and you must add one to any other DNS server that clients
    /// use. An IP address must belong to a load balancer that forwards connections to the virtual IP address. No other
    /// cluster may have the same endpoint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "endpoint_host")]
    pub control_plane_endpoint: Option<String>,
    /// The address ranges and the DNS domain.
    #[serde(default)]
    pub network: Network,
    /// Ports of the cluster that are published on your computer. An instance started with `kubectl seedbed up`
    /// publishes them automatically; with any other seed cluster, run `kubectl seedbed cluster forward`. Changes apply
    /// immediately.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(validation = ("self.all(a, self.exists_one(b, b.hostPort == a.hostPort && (has(b.address) ? b.address : '127.0.0.1') == (has(a.address) ? a.address : '127.0.0.1') && (has(b.protocol) && b.protocol == 'UDP') == (has(a.protocol) && a.protocol == 'UDP')))", "two ports have the same hostPort and address"))]
    #[schemars(length(max = 128))]
    pub ports: Vec<PublishedPort>,
    /// Hostnames that nodes and pods can resolve, in addition to `host.seedbed.internal`. Changes apply to the running
    /// cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub host_aliases: Vec<HostAlias>,
    /// The pod network.
    #[serde(default)]
    pub cni: Cni,
    /// Feature gates of all components: the control plane, the kubelets and kube-proxy. A change replaces the workers.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "switches")]
    pub feature_gates: BTreeMap<String, bool>,
    /// Settings of the API server.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub api_server: Option<ApiServer>,
    /// Patches of kubeadm's configuration, for every node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubeadm: Option<KubeadmSettings>,
    /// Settings of the container runtime on every node, in addition to those of the host. Changes apply to the
    /// running nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub containerd: Option<Containerd>,
    /// Files that are written to every node before kubeadm runs. A change replaces the workers, and updates the control
    /// plane nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub files: Vec<NodeFile>,
    /// Shell commands that run as root on every node before kubeadm. A change replaces the workers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 4096)))]
    pub pre_kubeadm_commands: Vec<String>,
    /// Shell commands that run as root on every node after kubeadm. A change replaces the workers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 4096)))]
    pub post_kubeadm_commands: Vec<String>,
    /// Helm charts and manifests that are installed in the cluster once it has nodes. An add-on that is removed from the list is
    /// uninstalled.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(validation = ("self.all(a, self.exists_one(b, b.name == a.name))", "two add-ons have the same name"))]
    #[schemars(length(max = 32))]
    pub addons: Vec<Addon>,
    /// SSH access to the nodes. Changes apply to the running nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ssh: Option<Ssh>,
    /// Replaces machines whose nodes fail. If unset, only machines whose disk no longer exists are replaced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine_health_check: Option<MachineHealthCheck>,
    /// If true, the operator changes nothing in this cluster, but still updates its status.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub paused: bool,
    /// `Hibernated` shuts the cluster down, and `Running` or no value wakes it. If an upgrade is in progress, the
    /// cluster hibernates after the upgrade has finished.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub power_state: Option<ClusterPowerState>,
    /// Schedules during which the cluster hibernates, even though `powerState` is `Running`, and whether it keeps its memory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hibernation: Option<Hibernation>,
    /// The age at which the operator deletes the cluster with its data, such as `8h`. The operator emits a warning one
    /// hour before the deletion, or, if the duration is under four hours, when a quarter of it is left. If unset, the
    /// cluster does not expire.
    #[serde(default, skip_serializing_if = "Option::is_none", serialize_with = "lifetime::serialize")]
    #[schemars(schema_with = "lifetime::schema")]
    pub expire_after: Option<kube::core::Duration>,
    /// What happens to the machines when this object is deleted. Defaults to `Delete`.
    #[serde(default)]
    pub deletion_policy: DeletionPolicy,
    /// The snapshots that the operator takes while `deletionPolicy` is `Snapshot`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub final_snapshot: Option<FinalSnapshot>,
    /// Settings for the upgrades that start when you change `version`: how they are approved, and whether upgrades take
    /// a snapshot first.
    #[serde(default)]
    pub upgrade: UpgradePolicy,
    /// How many completed upgrades to keep, among those that the operator created for a change of `version`. The last
    /// upgrade that failed or was canceled is also kept as long as it explains why the cluster does not run `version`.
    /// Upgrades that a user created are never deleted. Defaults to 5.
    #[serde(default = "default_upgrade_history_limit")]
    #[schemars(range(min = 0, max = 100))]
    pub upgrade_history_limit: i32,
}

impl DevClusterSpec {
    /// Returns true if the cluster hibernates at certain times.
    pub fn has_hibernation_schedule(&self) -> bool {
        self.hibernation.as_ref().is_some_and(|hibernation| !hibernation.schedules.is_empty())
    }

    /// Returns true if the cluster saves its memory when it hibernates.
    pub fn keeps_memory(&self) -> bool {
        self.hibernation.as_ref().is_some_and(|hibernation| hibernation.keep_memory)
    }

    /// Returns how long a final snapshot of the cluster is kept.
    pub fn final_snapshot_lifetime(&self) -> kube::core::Duration {
        let given = self.final_snapshot.as_ref().and_then(|settings| settings.expire_after);
        given.unwrap_or_else(|| std::time::Duration::from_hours(72).into())
    }

    /// Returns the files of a pool's workers, or else of the control planes. Of two with the same path, the later one counts.
    pub fn files_of<'a>(&'a self, pool: Option<&'a NodePoolSpec>) -> impl Iterator<Item = &'a NodeFile> {
        self.files.iter().chain(pool.map_or(&self.control_plane.files, |pool| &pool.files))
    }
}

impl DevCluster {
    /// Returns the namespace and the name of each cluster in `spec.network.peers`.
    pub fn peers(&self) -> impl Iterator<Item = (&str, &str)> {
        let own = self.metadata.namespace.as_deref().unwrap_or_default();
        self.spec
            .network
            .peers
            .iter()
            .map(move |peer| (peer.namespace.as_deref().unwrap_or(own), peer.name.as_str()))
    }

    /// Returns the name of the host that the cluster is on, or else of the one that it asks for.
    pub fn host(&self) -> Option<&str> {
        self.assigned_host().or_else(|| Some(&self.spec.host_ref.as_ref()?.name))
    }

    /// Returns the name of the host that the cluster is on, and never leaves.
    pub fn assigned_host(&self) -> Option<&str> {
        self.status.as_ref()?.host.as_deref()
    }
}

fn default_upgrade_history_limit() -> i32 {
    5
}

/// The machines of the control plane.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = ("self.replicas in [1, 3, 5]", "controlPlane.replicas must be 1, 3 or 5: etcd needs a majority, and an even number tolerates no more failures"),
    validation = ("self.machine.cpus >= 2", "controlPlane.machine.cpus must be at least 2: this is the minimum that kubeadm requires"),
    validation = crate::quantity::at_least("self.machine.memory", "1700Mi", "controlPlane.machine.memory must be at least 1700Mi: this is the minimum that kubeadm requires"),
    validation = crate::quantity::at_least("self.machine.disk", "8Gi", "controlPlane.machine.disk must be at least 8Gi: the guest image alone takes 6Gi")
)]
pub struct ControlPlane {
    /// The number of machines: 1, 3 or 5. It can be changed at any time. With 3, the cluster survives the failure of one
    /// machine, and with 5 of two. Defaults to 1.
    #[serde(default = "one")]
    pub replicas: i32,
    /// The control plane machine from whose data etcd is rebuilt after a permanent loss of quorum, such as `demo-cp-0`.
    /// The operator replaces all other control plane machines. Writes that had not reached this machine are lost. The
    /// field takes effect once, and only if etcd has no quorum when you set it. For another recovery, remove it and set
    /// it again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub recover_from: Option<String>,
    /// Whether the operator may delete a control plane machine that holds a bound node-local volume. It does not apply if you
    /// delete the machine or the cluster. Defaults to `Protect`.
    #[serde(default)]
    pub local_volume_policy: LocalVolumePolicy,
    /// The size of each machine.
    #[serde(default)]
    pub machine: MachineResources,
    /// Labels of the control plane's nodes, in addition to those that kubeadm sets.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "node_labels")]
    pub node_labels: BTreeMap<String, String>,
    /// The zones over which new machines are spread, such as `[a, b, c]`. A node has its zone in the label
    /// `topology.kubernetes.io/zone`. Existing machines keep their zones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "zones")]
    pub zones: Vec<String>,
    /// The names of the nodes. The machine whose name ends with `-0` gets the first one, and so on. A node has the name of
    /// its machine if the list is too short, or if another node or a local volume still uses the name. Existing nodes
    /// keep their names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "node_names")]
    pub node_names: Vec<String>,
    /// Taints of the control plane's nodes. If unset, kubeadm's taint keeps workloads away.
    /// An empty list means no taints.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    pub node_taints: Option<Vec<NodeTaint>>,
    /// Files that are written only to the control plane nodes. A change restarts the components that read them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub files: Vec<NodeFile>,
}

impl Default for ControlPlane {
    fn default() -> Self {
        Self {
            replicas: one(),
            recover_from: None,
            local_volume_policy: LocalVolumePolicy::default(),
            machine: MachineResources::default(),
            node_labels: BTreeMap::new(),
            zones: Vec::new(),
            node_names: Vec::new(),
            node_taints: None,
            files: Vec::new(),
        }
    }
}

fn one() -> i32 {
    1
}

/// The address ranges and the DNS domain of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = ("!cidr(self.podCIDR).containsCIDR(self.serviceCIDR) && !cidr(self.serviceCIDR).containsCIDR(self.podCIDR)", "network.podCIDR and network.serviceCIDR overlap"),
    validation = ("!has(self.nodeCIDR) || !cidr(self.nodeCIDR).containsCIDR(self.serviceCIDR) && !cidr(self.serviceCIDR).containsCIDR(self.nodeCIDR)", "network.nodeCIDR and network.serviceCIDR overlap"),
    validation = ("cidr(self.podCIDR).prefixLength() >= 8 && cidr(self.podCIDR).prefixLength() <= 20", "network.podCIDR must be between /8 and /20: every node takes a /24 of it, and the first ten are reserved"),
    validation = ("cidr(self.serviceCIDR).prefixLength() >= 12 && cidr(self.serviceCIDR).prefixLength() <= 24", "network.serviceCIDR must be between /12 and /24"),
    validation = ("!has(self.nodeCIDR) || cidr(self.nodeCIDR).prefixLength() >= 16 && cidr(self.nodeCIDR).prefixLength() <= 26", "network.nodeCIDR must be between /16 and /26")
)]
pub struct Network {
    /// The IPv4 range for pods. Every node gets a /24 of it. Defaults to `10.244.0.0/16`.
    #[serde(rename = "podCIDR", default = "default_pod_cidr")]
    #[x_kube(
        validation = cidr::is_ipv4("10.244.0.0/16"),
        validation = cidr::is_outside(cidr::RESERVED)
    )]
    #[schemars(length(max = 64))]
    pub pod_cidr: String,
    /// The IPv4 range for Services. Defaults to `10.96.0.0/16`.
    #[serde(rename = "serviceCIDR", default = "default_service_cidr")]
    #[x_kube(
        validation = cidr::is_ipv4("10.96.0.0/16"),
        validation = cidr::is_outside(cidr::RESERVED)
    )]
    #[schemars(length(max = 64))]
    pub service_cidr: String,
    /// The IPv4 range for machines. If unset, the cluster gets a free /24 of the host's `nodeAddressRange`.
    #[serde(rename = "nodeCIDR", default, skip_serializing_if = "Option::is_none")]
    #[x_kube(
        validation = cidr::is_ipv4("10.64.7.0/24"),
        validation = cidr::is_outside(cidr::RESERVED_FOR_MACHINES)
    )]
    #[schemars(length(max = 64))]
    pub node_cidr: Option<String>,
    /// The DNS domain of the cluster's Services. Defaults to `cluster.local`.
    #[serde(default = "default_dns_domain")]
    #[schemars(
        length(min = 1, max = 253),
        regex(pattern = r"^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?(\.[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?)*$")
    )]
    pub dns_domain: String,
    /// Other clusters on the same host to connect this cluster to. If two clusters list each other, each can reach the
    /// other's API server, nodes and load balancers, and also its pods if the pod CIDRs do not overlap. Changes apply
    /// to the running clusters.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub peers: Vec<Peer>,
    /// Makes this cluster a peer of all clusters in its namespace that have the same value, as if they listed each other
    /// in `peers`. Changes apply to the running clusters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub peer_group: Option<String>,
}

impl Default for Network {
    fn default() -> Self {
        Self {
            pod_cidr: default_pod_cidr(),
            service_cidr: default_service_cidr(),
            node_cidr: None,
            dns_domain: default_dns_domain(),
            peers: Vec::new(),
            peer_group: None,
        }
    }
}

fn default_pod_cidr() -> String {
    "10.244.0.0/16".to_owned()
}

fn default_service_cidr() -> String {
    "10.96.0.0/16".to_owned()
}

fn default_dns_domain() -> String {
    "cluster.local".to_owned()
}

/// The pod network of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = ("!has(self.values) || self.type in ['Flannel', 'Cilium', 'Calico']", "values has no effect, because Bridge and None have no Helm chart: remove it, or use cni.type Flannel, Cilium or Calico"))]
pub struct Cni {
    /// The CNI plugin. Defaults to `Bridge`.
    #[serde(rename = "type", default)]
    pub type_: CniType,
    /// The values of the Helm chart of `Flannel`, `Cilium` or `Calico`. They override what Seedbed sets, such as the
    /// pod CIDR. A change updates the pod network. The values can be at most 120 KiB as JSON.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    #[schemars(schema_with = "preserve_unknown_fields")]
    pub values: Map<String, Value>,
}

/// The CNI plugin that Seedbed installs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum CniType {
    /// A bridge on each node, with routes between the nodes. It enforces network policies only with the add-on `kube-network-policies`.
    #[default]
    Bridge,
    /// No plugin. Nodes are not Ready until you install one.
    None,
    /// Flannel, which encapsulates the traffic between nodes in VXLAN. It enforces network policies only with the add-on
    /// `kube-network-policies`.
    Flannel,
    /// Cilium, from its official Helm chart. It enforces network policies.
    Cilium,
    /// Calico, from the official Helm chart of its operator. It enforces network policies.
    Calico,
}

/// Returns the schema of the API server's name or address.
fn endpoint_host(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "string",
        "maxLength": 253,
        "x-kubernetes-validations": [{
            "rule": "isIP(self) ? ip(self).family() == 4 : self.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*[.][a-z]([-a-z0-9]*[a-z0-9])?$')",
            "message": "must be a DNS name with a domain in lower case or an IPv4 address, without a port, such as api.example.com or 192.0.2.7"
        }, {
            "rule": "!isIP(self) || ip(self).isGlobalUnicast()",
            "message": "must be an address that other machines can reach, not a loopback, link-local or multicast address"
        }]
    })
}

/// SSH access to the nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Ssh {
    /// Public keys, in the format of `authorized_keys`. Their owners can log in as the default user of the
    /// guest image, `debian`, who can use sudo.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = 32),
        inner(
            length(max = 4096),
            regex(
                pattern = r"^([^\n]+ )?(ssh-(rsa|ed25519|dss)|ecdsa-sha2-nistp(256|384|521)|sk-(ssh-ed25519|ecdsa-sha2-nistp256)@openssh\.com) AAAA[A-Za-z0-9+/]*=*( [^\n]*)?\n?$"
            )
        )
    )]
    pub authorized_keys: Vec<String>,
}

/// What happens to the machines of a deleted cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum DeletionPolicy {
    /// The machines, volumes and network are deleted from the host.
    #[default]
    Delete,
    /// The machines, volumes and network stay on the host, and Seedbed no longer manages them.
    Retain,
    /// As with `Delete`, but the operator first takes a snapshot of the cluster, from which it can be restored. It also takes one before
    /// it deletes the workers of a deleted `NodePool`.
    Snapshot,
}

/// The snapshots that `deletionPolicy: Snapshot` takes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct FinalSnapshot {
    /// How long a final snapshot is kept, such as `168h`. If unset, it is kept for 72 hours.
    #[serde(default, skip_serializing_if = "Option::is_none", serialize_with = "lifetime::serialize")]
    #[schemars(schema_with = "lifetime::schema")]
    pub expire_after: Option<kube::core::Duration>,
}

/// How the upgrades that a change of `spec.version` starts are approved. Changes also apply to an upgrade
/// that is in progress.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = ("!has(self.approvedVersion) || self.approval == 'Manual'", "upgrade.approvedVersion has no effect unless upgrade.approval is Manual: set it to Manual, or remove upgrade.approvedVersion"))]
pub struct UpgradePolicy {
    /// Whether an upgrade passes `Commit`, its point of no return, automatically, or waits until its version
    /// is approved. Defaults to `Automatic`.
    #[serde(default)]
    pub approval: Approval,
    /// Approves the upgrades to all versions up to and including this one, such as `v1.36.3`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 20), regex(pattern = r"^v1\.[0-9]{1,3}\.[0-9]{1,3}$"))]
    pub approved_version: Option<String>,
    /// If true, each upgrade of the cluster first takes a `ClusterSnapshot`, which is kept until you delete it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keep_snapshot: bool,
    /// The `spec.soak` of future upgrades that the operator creates: how long the new control plane is monitored before
    /// the commit. If unset, it is `5m` for a new version, and `1m` for new settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "duration")]
    pub soak: Option<kube::core::Duration>,
}

/// The observed state of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DevClusterStatus {
    /// The generation of the spec that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The conditions of the cluster. `Ready` summarizes them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// A one-word summary of the state of the cluster, for display only. Use the conditions in scripts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<String>,
    /// The `HypervisorHost` that the cluster is on. It never changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// The Kubernetes version that the API server reports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Address and port of the API server, such as `10.64.0.2:6443`. The address moves to another control plane node if
    /// its machine fails. If `spec.controlPlaneEndpoint` is set, it is shown instead of that address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub control_plane_endpoint: Option<String>,
    /// The number of control plane machines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub control_plane_replicas: Option<i32>,
    /// The machines of the control plane.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub control_planes: Vec<ControlPlaneStatus>,
    /// Whether the control plane was initialized. From then on, the cluster contains data.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub initialized: bool,
    /// When the operator first observed that the control plane is initialized.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub initialized_at: Option<Time>,
    /// The settings that the control plane runs with. They are updated to match the spec when a `ClusterUpgrade`
    /// completes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "preserve_unknown_fields")]
    pub applied_settings: Option<Box<ClusterSettings>>,
    /// When the cluster was first Ready.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready_at: Option<Time>,
    /// The progress of hibernation; unset while the cluster runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hibernation: Option<HibernationStatus>,
    /// Identifies the version and the settings that the spec requests, and the generation since which it has requested
    /// them. If an upgrade to them failed, was canceled or was undone by a restore, the operator does not start another
    /// one until they change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade_target: Option<UpgradeGoal>,
    /// When the operator deletes the cluster because of `spec.expireAfter`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Time>,
    /// When the operator warned that the cluster is about to expire.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expiry_warned_at: Option<Time>,
    /// The desired number of nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub desired_nodes: Option<i32>,
    /// The number of Ready nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready_nodes: Option<i32>,
    /// The number of Ready nodes and of desired nodes, such as `2/3`, for display.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nodes_summary: Option<String>,
    /// The timing profile with which the cluster was created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timing_profile: Option<TimingProfile>,
    /// The addresses and names that the cluster uses on its host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network: Option<NetworkStatus>,
    /// The name of the Secret that contains an administrator's kubeconfig, under the key `value`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubeconfig_secret: Option<String>,
    /// The volumes and volume snapshots of the add-on `seedbed-csi`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub volumes: Vec<VolumeStatus>,
}

/// A machine of the control plane.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ControlPlaneStatus {
    /// The name of the `DevMachine`.
    pub name: String,
    /// The IP address in the cluster's network.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<String>,
    /// The version of the kubelet, once the machine is a node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Whether the machine is Ready.
    pub ready: bool,
}

/// The version and the settings that the spec of a cluster requests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UpgradeGoal {
    /// A hash of `spec.version`, `spec.releaseRef` and the settings of the control plane.
    pub id: String,
    /// The generation of the spec in which the operator first observed these values.
    pub generation: i64,
}

/// The addresses and names that a cluster uses on its host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NetworkStatus {
    /// The name of the network on the host.
    pub name: String,
    /// The IPv4 range for machines.
    #[serde(rename = "nodeCIDR")]
    pub node_cidr: String,
    /// The DNS domain of the machines. Their names resolve in the cluster's network.
    pub dns_domain: String,
    /// The address of the cluster's ingress controller. The add-on `traefik` uses it. For another controller, set it in
    /// its Service of type `LoadBalancer`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ingress_address: Option<String>,
    /// The DNS domain in which every name resolves to `ingressAddress`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ingress_domain: Option<String>,
    /// The addresses and names of the API servers of the clusters that this one was cloned from. Inside this cluster,
    /// they lead to its own API server, unless a peer has them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former_endpoints: Vec<FormerEndpoint>,
}

/// An address or name that the API server had before the cluster was cloned.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FormerEndpoint {
    /// The IP address or DNS name.
    pub host: String,
    /// The peer that has this address or name, and that connections therefore lead to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peer: Option<String>,
}

#[cfg(test)]
mod tests {
    use kube::CustomResourceExt;

    use super::*;

    #[test]
    fn every_immutable_field_of_the_control_plane_is_compared() {
        let crd = serde_json::to_value(DevCluster::crd()).unwrap();
        let schema = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
        let control_plane = &schema["properties"]["spec"]["properties"]["controlPlane"]["properties"];
        let rule = rules::control_plane_disks()
            + &rules::control_plane_settings()
            + &rules::after_record("controlPlane.files")
            + &same_mounts("self");
        for (prefix, fields) in [("", control_plane), ("machine.", &control_plane["machine"]["properties"])] {
            for field in fields.as_object().unwrap().keys() {
                // The fields of the machine are compared one by one, and the others can change.
                if ["machine", "replicas", "recoverFrom", "localVolumePolicy", "zones", "nodeNames"]
                    .contains(&field.as_str())
                {
                    continue;
                }
                let compared = format!("oldSelf.spec.controlPlane.{prefix}{field}");
                assert!(rule.contains(&compared), "{compared} can be changed: {rule}");
            }
        }
    }
}
