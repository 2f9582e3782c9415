//! Types that several kinds use.

use k8s_openapi::api::core::v1::Taint;
use kube::KubeSchema;
use kube::core::Rule;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use crate::labels;
use crate::mount::Mount;
use crate::open_enum::open_enum;
use crate::quantity::Quantity;

/// The API group of all kinds.
pub const GROUP: &str = "seedbed.dev";
/// The API version of all kinds.
pub const VERSION: &str = "v1alpha1";

/// The URL of an image registry or mirror, with an optional path.
pub(crate) const REGISTRY_URL: &str = r"^https?://([A-Za-z0-9]([-A-Za-z0-9._]*[A-Za-z0-9])?|\[[0-9A-Fa-f:.]+\])(:[0-9]{1,5})?(/[-A-Za-z0-9._~%/]*)?$";

/// A reference to an object by name. The object is in the same namespace, or of a cluster-scoped kind.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LocalReference {
    /// The name of the object.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
}

/// A reference to a key of a Secret in the same namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SecretKeyReference {
    /// The name of the Secret.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
    /// The key in the Secret's data.
    #[schemars(length(min = 1, max = 253))]
    pub key: String,
}

/// The size of a virtual machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MachineResources {
    /// The number of virtual CPUs. Defaults to 2.
    #[serde(default = "default_cpus")]
    #[schemars(range(min = 1, max = 64))]
    pub cpus: i32,
    /// The amount of memory, as a quantity. Defaults to `3Gi`.
    #[serde(default = "default_memory")]
    pub memory: Quantity,
    /// The size of the root disk, as a quantity. The guest image grows to this size at the
    /// first boot. The host only stores what the guest writes. Defaults to `20Gi`.
    #[serde(default = "default_disk")]
    pub disk: Quantity,
    /// Additional disks for the data of workloads. They are empty at first, and the host only stores what the
    /// guest writes. A rollback of an upgrade does not revert them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8))]
    pub extra_disks: Vec<ExtraDisk>,
    /// Directories of the host that are mounted on the node. Snapshots do not contain their files.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    pub mounts: Vec<Mount>,
}

impl Default for MachineResources {
    fn default() -> Self {
        Self {
            cpus: default_cpus(),
            memory: default_memory(),
            disk: default_disk(),
            extra_disks: Vec::new(),
            mounts: Vec::new(),
        }
    }
}

fn default_cpus() -> i32 {
    2
}

fn default_memory() -> Quantity {
    "3Gi".into()
}

fn default_disk() -> Quantity {
    "20Gi".into()
}

/// The CPUs and the memory of a machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MachineSize {
    /// The number of virtual CPUs.
    pub cpus: u32,
    /// The amount of memory.
    pub memory: Quantity,
}

impl MachineSize {
    /// Rounds the memory up to MiB, as QEMU does, so that a request equals what the host then reports.
    pub fn new(cpus: u32, memory_bytes: u64) -> Self {
        Self { cpus, memory: Quantity::from(format!("{}Mi", memory_bytes.div_ceil(1 << 20)).as_str()) }
    }

    /// Returns the memory in bytes.
    pub fn memory_bytes(&self) -> u64 {
        self.memory.bytes().unwrap_or_default()
    }
}

impl From<&MachineResources> for MachineSize {
    fn from(machine: &MachineResources) -> Self {
        Self::new(u32::try_from(machine.cpus).unwrap_or(1), machine.memory.bytes().unwrap_or_default())
    }
}

/// Whether the operator may delete a machine that holds a bound volume on its own disks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum LocalVolumePolicy {
    /// The operator does not delete the machine when it scales down, rolls out a change or replaces unhealthy machines.
    /// A condition lists the affected claims.
    #[default]
    Protect,
    /// The machine is deleted like any other, and the data of its volumes is lost.
    Delete,
}

/// A raw disk, without partitions or a file system.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct ExtraDisk {
    /// The name of the disk. The block device on the node is `/dev/disk/by-id/virtio-<name>`.
    #[x_kube(validation = ("!self.startsWith('seedbed')", "names that start with seedbed are reserved: upgrades attach disks with such names"))]
    #[schemars(length(min = 1, max = 20), regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))]
    pub name: String,
    /// The size of the disk, as a quantity such as `10Gi`.
    pub size: Quantity,
}

/// What a taint does to pods that do not tolerate it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum TaintEffect {
    /// New pods are not scheduled on the node.
    NoSchedule,
    /// New pods are only scheduled on the node if no other node fits.
    PreferNoSchedule,
    /// New pods are not scheduled on the node, and running pods are evicted.
    NoExecute,
}

/// A taint with which a node registers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodeTaint {
    /// The key of the taint.
    #[schemars(length(min = 1, max = 316), regex(pattern = labels::KEY))]
    pub key: String,
    /// The value of the taint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63), regex(pattern = labels::VALUE))]
    pub value: Option<String>,
    /// What the taint does to pods that do not tolerate it.
    pub effect: TaintEffect,
}

impl From<&NodeTaint> for Taint {
    fn from(taint: &NodeTaint) -> Self {
        let effect = match taint.effect {
            TaintEffect::NoSchedule => "NoSchedule",
            TaintEffect::PreferNoSchedule => "PreferNoSchedule",
            TaintEffect::NoExecute => "NoExecute",
        };
        Self {
            key: taint.key.clone(),
            value: taint.value.clone(),
            effect: effect.to_owned(),
            time_added: None,
        }
    }
}

/// A file that is written to a node before kubeadm runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = ("has(self.content) != has(self.contentFrom)", "exactly one of content and contentFrom must be set"))]
pub struct NodeFile {
    /// The absolute path on the node.
    #[x_kube(validation = is_free_path())]
    #[schemars(
        length(max = 1024),
        regex(pattern = r"^(/([^/.\x00][^/\x00]*|\.[^/.\x00][^/\x00]*|\.\.[^/\x00]+))+$")
    )]
    pub path: String,
    /// The permissions in octal notation. Defaults to `0644`.
    #[serde(default = "default_permissions")]
    #[schemars(length(max = 4), regex(pattern = r"^0?[0-7]{3}$"))]
    pub permissions: String,
    /// The text of the file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 65536))]
    pub content: Option<String>,
    /// The Secret that contains the text of the file. Use it for text that must not be in the spec. It cannot refer to
    /// a private key or a kubeconfig of a cluster. Kubernetes limits a Secret to 1 MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub content_from: Option<SecretKeyReference>,
}

/// Paths whose files the operator, kubeadm or the kernel writes. A user's file would be replaced, or kubeadm would refuse it.
const RESERVED_PATHS: [&str; 6] = [
    "^(/dev|/proc|/sys|(/var)?/run/seedbed|/etc/seedbed|/var/lib/(containerd|etcd|seedbed))/",
    "^/etc/kubernetes/(((super-)?admin|(bootstrap-)?kubelet|controller-manager|scheduler)[.]conf|manifests/(etcd|kube-(apiserver|controller-manager|scheduler))[.]yaml)$",
    "^/etc/kubernetes/pki/(((front-proxy-|etcd/)?ca|apiserver(-etcd-client|-kubelet-client)?|front-proxy-client|etcd/(server|peer|healthcheck-client))[.](crt|key)|sa[.](key|pub))$",
    "^/etc/keepalived/(keepalived[.]conf|check-api-server)$",
    "^/var/lib/kubelet/(pki/|(instance-)?config[.]yaml$|kubeadm-flags[.]env$)",
    "/([0-9]+-)?seedbed[^/]*$",
];

impl NodeFile {
    /// Returns a regular expression for the paths that a file cannot have.
    pub fn reserved_paths() -> String {
        RESERVED_PATHS.join("|")
    }
}

/// Returns the rule that a path is not reserved.
fn is_free_path() -> Rule {
    Rule::new(format!("!self.matches('{}')", NodeFile::reserved_paths())).message(
        "this path is managed by Seedbed, kubeadm or the operating system, which would overwrite the file: choose another path",
    )
}

fn default_permissions() -> String {
    "0644".to_owned()
}

/// The kubeadm configuration document that a patch changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum KubeadmDocument {
    /// The document for `kubeadm init`, on the first control plane machine.
    InitConfiguration,
    /// The document for `kubeadm join`, on every other node.
    JoinConfiguration,
    /// The settings of the whole cluster.
    ClusterConfiguration,
    /// The configuration of the kubelet, on every node.
    KubeletConfiguration,
    /// The configuration of kube-proxy, on every node.
    KubeProxyConfiguration,
}

impl KubeadmDocument {
    /// Returns the document's `kind`.
    pub fn kind(self) -> &'static str {
        match self {
            Self::InitConfiguration => "InitConfiguration",
            Self::JoinConfiguration => "JoinConfiguration",
            Self::ClusterConfiguration => "ClusterConfiguration",
            Self::KubeletConfiguration => "KubeletConfiguration",
            Self::KubeProxyConfiguration => "KubeProxyConfiguration",
        }
    }

    /// Returns the document's `apiVersion`.
    pub fn api_version(self) -> &'static str {
        match self {
            Self::InitConfiguration | Self::JoinConfiguration | Self::ClusterConfiguration => {
                "kubeadm.k8s.io/v1beta4"
            }
            Self::KubeletConfiguration => "kubelet.config.k8s.io/v1beta1",
            Self::KubeProxyConfiguration => "kubeproxy.config.k8s.io/v1alpha1",
        }
    }
}

/// Changes to kubeadm's configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct KubeadmSettings {
    /// Patches that are applied in order to the configuration documents that the operator generates.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub patches: Vec<KubeadmPatch>,
}

/// The format of a patch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum KubeadmPatchType {
    /// A partial document that is merged into the original one. Lists with a merge key are merged by it, all
    /// other lists are replaced, and `null` deletes a field.
    StrategicMerge,
    /// A JSON patch: a list of operations (RFC 6902).
    #[serde(rename = "JSON6902")]
    Json6902,
}

/// A patch of one of kubeadm's configuration documents (`kubeadm.k8s.io/v1beta4` and the component
/// configurations).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct KubeadmPatch {
    /// The document to change.
    pub target: KubeadmDocument,
    /// The format of the patch. Defaults to `StrategicMerge`.
    #[serde(rename = "type", default = "default_patch_type")]
    pub type_: KubeadmPatchType,
    /// The patch, as YAML or JSON.
    #[schemars(length(min = 1, max = 65536))]
    pub patch: String,
}

fn default_patch_type() -> KubeadmPatchType {
    KubeadmPatchType::StrategicMerge
}

/// Returns the schema of a Go duration.
pub(crate) fn duration(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "string",
        "maxLength": 32,
        "x-kubernetes-validations": [{
            "rule": "self.matches('^([0-9.]+(ns|us|µs|ms|s|m|h))+$') && duration(self) >= duration('0s')",
            "message": "must be a duration such as 90s, 1h30m or 500ms"
        }]
    })
}

open_enum! {
    /// The timeouts and intervals of a cluster's components.
    pub enum TimingProfile {
        /// The defaults of kubeadm, except for more frequent startup probes.
        Standard,
        /// Longer leases, election timeouts and probe periods, for hosts that emulate the CPUs of their guests. This
        /// differs from production clusters.
        Relaxed,
    }
}
