//! The `HypervisorHost`: a machine that runs virtual machines.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::core::Duration;
use kube::{CustomResource, KubeSchema};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use crate::cidr;
use crate::common::{TimingProfile, duration};
use crate::containerd::Containerd;
use crate::label_selector::LabelSelector;
use crate::quantity::Quantity;

/// A computer that runs the machines of clusters, and the share of its resources that they can use.
#[derive(CustomResource, Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[kube(
    group = "seedbed.dev",
    version = "v1alpha1",
    kind = "HypervisorHost",
    status = "HypervisorHostStatus",
    derive = "PartialEq",
    shortname = "hh",
    category = "seedbed",
    doc = "A computer that runs the machines of clusters, and the share of its resources that they can use.",
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].status", description = "Whether the host can run machines."),
    printcolumn(name = "Type", type_ = "string", json_path = ".status.type", description = "The type of its machines: kvm, qemu (emulated), lxc (containers) or simulated."),
    printcolumn(name = "CPUs", type_ = "integer", json_path = ".status.resources.cpus", description = "The number of logical CPUs."),
    printcolumn(name = "Memory", type_ = "string", json_path = ".status.resources.memory", description = "The total memory."),
    printcolumn(name = "Free", type_ = "string", json_path = ".status.resources.memoryFree", description = "The memory that is neither reserved nor used by machines."),
    printcolumn(name = "Machines", type_ = "integer", json_path = ".status.machines", description = "The number of virtual machines that Seedbed manages."),
    printcolumn(name = "Orphans", type_ = "integer", json_path = ".status.orphanCount", description = "The number of resources whose owner no longer exists."),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Unschedulable", type_ = "boolean", json_path = ".spec.unschedulable", priority = 1, description = "Whether the host rejects new clusters."),
    printcolumn(name = "URI", type_ = "string", json_path = ".spec.libvirt.uri", priority = 1, description = "The connection URI of libvirt."),
    printcolumn(name = "Hypervisor", type_ = "string", json_path = ".status.hypervisorVersion", priority = 1, description = "The hypervisor and its version."),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].reason", priority = 1, description = "The reason of the Ready condition."),
    printcolumn(name = "Message", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].message", priority = 1, description = "A message that explains the state and what to do."),
    validation = Rule::new("!self.metadata.name.contains('/') && size(self.metadata.name) <= 63").message("a HypervisorHost's name must have at most 63 characters, because it is part of the nodes' provider IDs")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = ("has(self.libvirt) != has(self.simulated)", "set exactly one of libvirt and simulated"),
    validation = ("!has(self.libvirt) || self.libvirt.uri.startsWith('lxc') == (self.libvirt.domainType == 'lxc')", "libvirt.domainType lxc requires a libvirt.uri such as lxc:///system, and the other types require a URI such as qemu:///system"),
    validation = ("!has(self.simulated) || !isCIDR(self.nodeAddressRange) || (cidr('127.0.0.0/8').containsCIDR(self.nodeAddressRange) && !cidr(self.nodeAddressRange).containsIP('127.0.0.1'))", "nodeAddressRange of a simulated host must be within 127.0.0.0/8 and must not contain 127.0.0.1, such as 127.64.0.0/12: simulated clusters listen on the loopback interface"),
    validation = ("has(self.simulated) || !isCIDR(self.nodeAddressRange) || !cidr('127.0.0.0/8').containsCIDR(self.nodeAddressRange)", "nodeAddressRange of a libvirt host must be outside of 127.0.0.0/8, such as 10.64.0.0/16: machines cannot have loopback addresses"),
    validation = ("has(self.simulated) == has(oldSelf.simulated)", "a host cannot be changed between libvirt and simulated, because its machines cannot move: create another HypervisorHost")
)]
pub struct HypervisorHostSpec {
    /// How to connect to libvirt on the host. Set either this field or `simulated`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub libvirt: Option<LibvirtHost>,
    /// A simulated host for trying out workflows and for measurements. It exists only in the memory of
    /// seedbed-simulator, which runs on the same computer as the operator, and it runs no real guests. Set either this
    /// field or `libvirt`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub simulated: Option<SimulatedHost>,
    /// The IPv4 range from which every cluster gets a /24 for its machines. Nothing else that the host or the
    /// operator connects to may use it.
    #[x_kube(
        validation = cidr::is_ipv4("10.64.0.0/16"),
        validation = cidr::is_outside(cidr::RESERVED_FOR_MACHINES),
        validation = ("!isCIDR(self) || cidr(self).prefixLength() >= 8 && cidr(self).prefixLength() <= 24", "must be between /8 and /24: every cluster gets a /24 of it")
    )]
    #[schemars(length(max = 64))]
    pub node_address_range: String,
    /// Settings of containerd for all machines on this host. Its registry mirrors are tried before those of a
    /// cluster, and a cluster can replace the proxy. Existing machines keep the settings with which they were created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub containerd: Option<Containerd>,
    /// The registry to which users of this host push their images. New clusters announce it to tools such as Tilt and
    /// Skaffold in the `ConfigMap` `kube-public/local-registry-hosting` (KEP-1755). The registry has to be a mirror in
    /// `containerd`, because machines reach it at another address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub local_registry_hosting: Option<LocalRegistryHosting>,
    /// Images that are preloaded on every node on this host, so that pods can use them with any pull policy. Each entry
    /// is a full name with tag and digest, such as `docker.io/library/web:dev@sha256:2c26…`. Nodes pull the images
    /// through the mirrors in `containerd`, and delete an image when it is removed from the list. `kubectl seedbed
    /// image load` and `image remove` change the list.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "images")]
    pub images: Vec<String>,
    /// Images that are preloaded only on the nodes of one cluster. An entry overrides an entry of `images` with the
    /// same name and tag. The nodes of a clone keep the images on their disks as long as an entry has the same name and
    /// tag. `kubectl seedbed image load --cluster` and `image remove` change the list.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = MAX_IMAGES))]
    pub cluster_images: Vec<ClusterImage>,
    /// The directories of the host that machines can mount, including their subdirectories. Anyone who can create a
    /// cluster on this host has root access to these directories, and the host follows symbolic links in them. Existing
    /// machines keep their mounts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 1024), regex(pattern = "^/")))]
    pub allowed_mount_paths: Vec<String>,
    /// The IPv4 address of `host.seedbed.internal`. If unset, it is the host's address in each cluster's network.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = ("isIP(self) && ip(self).family() == 4", "must be an IPv4 address, such as 192.0.2.7"))]
    #[schemars(length(max = 45))]
    pub host_address: Option<String>,
    /// Whether the host's libvirt runs the hook `seedbed-peers`, which is required for peering clusters.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub connects_peers: bool,
    /// Memory that is reserved for the host itself, as a quantity. Defaults to `2Gi`.
    #[serde(default = "default_reserved_memory")]
    pub reserved_memory: Quantity,
    /// How much memory machines can use, as a percentage of the memory that is not reserved. Above 100, the
    /// host may have to swap. Defaults to 100.
    #[serde(default = "default_memory_overcommit")]
    #[schemars(range(min = 1, max = 1000))]
    pub memory_overcommit_percent: i32,
    /// How much disk space machines can use, as a percentage of the storage pool. Volumes are
    /// thin-provisioned and only take up what guests write. Defaults to 200.
    #[serde(default = "default_disk_overcommit")]
    #[schemars(range(min = 1, max = 10_000))]
    pub disk_overcommit_percent: i32,
    /// The total memory that the machines of one namespace can use on this host, as a quantity. Lowering the limit does
    /// not stop existing machines. If unset, there is no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_per_namespace: Option<Quantity>,
    /// The total size of the volumes and volume snapshots that one cluster can create with the add-on `seedbed-csi`, as a
    /// quantity. Lowering the limit does not affect existing volumes. If unset, the limit is 500Gi.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage_per_cluster: Option<Quantity>,
    /// A label selector for the namespaces that can create clusters on this host. Existing clusters are not affected.
    /// If unset, all namespaces can.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace_selector: Option<LabelSelector>,
    /// If true, the host accepts no new clusters. Its existing clusters keep running, and can still add machines.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unschedulable: bool,
    /// The timing profile for clusters on this host. If unset, it is `Relaxed` if the host emulates CPUs, and
    /// `Standard` otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timing_profile: Option<TimingProfile>,
    /// What to do with orphaned machines and networks: those whose metadata names an owner that no longer
    /// exists. Defaults to `Keep`.
    #[serde(default)]
    pub orphan_policy: OrphanPolicy,
    /// How long a resource must be without an owner until it counts as orphaned, in seconds. Defaults to
    /// 3600.
    #[serde(default = "default_orphan_grace")]
    #[schemars(range(min = 60, max = 604_800))]
    pub orphan_grace_period_seconds: i64,
}

/// An image for the nodes of one cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
pub struct ClusterImage {
    /// The namespace of the `DevCluster`.
    #[schemars(length(min = 1, max = 63))]
    pub namespace: String,
    /// The name of the `DevCluster`. The entry also applies to a later cluster with this name.
    #[schemars(length(min = 1, max = 253))]
    pub cluster: String,
    /// The full name of the image with tag and digest, such as `docker.io/library/web:dev@sha256:2c26…`.
    #[schemars(schema_with = "image")]
    pub image: String,
}

/// The maximum number of entries in `spec.images`, and in `spec.clusterImages`.
pub const MAX_IMAGES: usize = 128;

fn images(generator: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "array", "maxItems": MAX_IMAGES, "items": image(generator)})
}

fn image(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "string",
        "maxLength": 512,
        "x-kubernetes-validations": [{
            "rule": "self.matches('^[A-Za-z0-9][-A-Za-z0-9.:]*/[-a-z0-9._/]+:[-A-Za-z0-9._]+@sha256:[0-9a-f]{64}$')",
            "message": "must be a full name with registry, tag and digest, such as docker.io/library/web:dev@sha256:2c26b46b…"
        }]
    })
}

fn default_memory_overcommit() -> i32 {
    100
}

fn default_disk_overcommit() -> i32 {
    200
}

fn default_reserved_memory() -> Quantity {
    "2Gi".into()
}

fn default_orphan_grace() -> i64 {
    3600
}

impl HypervisorHostSpec {
    /// Returns the type of the host's machines: `kvm`, `qemu`, `lxc` or `simulated`.
    pub fn type_name(&self) -> &'static str {
        self.machine_type().name()
    }
}

/// The registry to which users of a host push their images.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LocalRegistryHosting {
    /// The address of the registry as users reach it, such as `localhost:5000`.
    #[schemars(
        length(min = 1, max = 253),
        regex(pattern = r"^[A-Za-z0-9]([-A-Za-z0-9.]*[A-Za-z0-9])?(:[0-9]{1,5})?$")
    )]
    pub host: String,
}

/// How to connect to libvirt on a host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LibvirtHost {
    /// The connection URI, such as `qemu:///system` or `qemu+tls://host/system`, or `lxc:///system` for
    /// `domainType: lxc`.
    #[schemars(length(min = 1, max = 1024), regex(pattern = r"^(qemu|lxc|test)(\+(unix|ssh|tls|tcp))?://"))]
    pub uri: String,
    /// The type of the machines on this host.
    pub domain_type: DomainType,
    /// The name of the storage pool for volumes. The pool must exist, be active, and store volumes as files.
    #[schemars(length(min = 1, max = 253))]
    pub storage_pool: String,
    /// Makes the machines of new clusters reachable from other computers. This is required if the operator runs on
    /// another computer. If unset, the networks of clusters use NAT, and only the host can reach the machines. Existing
    /// clusters keep their networks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub routed: Option<RoutedNetworks>,
}

impl LibvirtHost {
    /// Returns the name or address of the host in the URI; none if libvirt runs on the operator's machine.
    pub fn remote_host(&self) -> Option<&str> {
        let authority = self.uri.split_once("://")?.1.split(['/', '?']).next()?;
        let host = authority.rsplit('@').next()?;
        let name = match host.strip_prefix('[') {
            Some(ipv6) => ipv6.split(']').next(),
            None => host.split(':').next(),
        };
        name.filter(|name| !name.is_empty())
    }
}

/// Networks without NAT. Other computers need a route to `nodeAddressRange` through the host, and so does the router through which
/// machines reach the internet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct RoutedNetworks {
    /// The network interface of the host, such as `eth0`. Traffic from and to machines is forwarded only through this
    /// interface, which keeps the clusters on the host isolated from each other.
    #[x_kube(validation = ("self.matches('^[A-Za-z0-9][-A-Za-z0-9_.]*$')", "must be the name of a network interface, such as eth0"))]
    #[schemars(length(min = 1, max = 15))]
    pub interface: String,
}

/// The type of the machines on a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum DomainType {
    /// Virtual machines that run on the host's CPU (KVM).
    Kvm,
    /// Virtual machines whose CPU QEMU emulates (TCG). They work on every host, and are about 20 times slower.
    Qemu,
    /// Containers that run a whole system (libvirt LXC), with their own systemd, containerd and kubelet. They
    /// have native speed and share the host's kernel. Use them on hosts without KVM, in CI and for quick
    /// trials. They do not isolate tenants who do not trust each other.
    Lxc,
}

/// A host that only exists in the memory of seedbed-simulator: its connection, its size, and the duration of
/// its operations.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SimulatedHost {
    /// The path of the Unix socket on which seedbed-simulator listens. Defaults to
    /// `/run/seedbed/simulator.sock`.
    #[serde(default = "default_socket")]
    #[schemars(length(min = 2, max = 107), regex(pattern = r"^/"))]
    pub socket: String,
    /// The number of logical CPUs. Defaults to 64.
    #[serde(default = "default_cpus")]
    #[schemars(range(min = 1, max = 65_536))]
    pub cpus: i32,
    /// The amount of memory, as a quantity. Defaults to `256Gi`.
    #[serde(default = "default_memory")]
    pub memory: Quantity,
    /// The size of the storage pool, as a quantity. Defaults to `4Ti`.
    #[serde(default = "default_storage")]
    pub storage: Quantity,
    /// How long operations take. Changes apply to operations that start later.
    #[serde(default)]
    pub durations: SimulatedDurations,
}

/// How long operations take on a simulated host, as durations such as `500ms`, `4s` or `1m30s`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SimulatedDurations {
    /// The time from power-on to the first response of the guest agent. Defaults to `4s`.
    #[serde(default = "four_seconds")]
    #[schemars(schema_with = "duration")]
    pub boot: Duration,
    /// The time from the start of the control plane's kubeadm job, or from a later boot, until the API server
    /// responds. Defaults to `6s`.
    #[serde(default = "six_seconds")]
    #[schemars(schema_with = "duration")]
    pub api_server: Duration,
    /// The time from the first response of the API server to the end of the control plane's kubeadm job.
    /// Defaults to `5s`.
    #[serde(default = "five_seconds")]
    #[schemars(schema_with = "duration")]
    pub init: Duration,
    /// The duration of a worker's kubeadm job, once the API server accepts the worker. Defaults to `4s`.
    #[serde(default = "four_seconds")]
    #[schemars(schema_with = "duration")]
    pub join: Duration,
    /// The time from the registration of a node until it is Ready. Defaults to `3s`.
    #[serde(default = "three_seconds")]
    #[schemars(schema_with = "duration")]
    pub node_ready: Duration,
    /// The time from the end of the control plane's kubeadm job until CoreDNS is available. Defaults to `5s`.
    #[serde(default = "five_seconds")]
    #[schemars(schema_with = "duration")]
    pub dns: Duration,
}

impl Default for SimulatedDurations {
    /// Returns durations that are typical for a host with KVM.
    fn default() -> Self {
        Self {
            boot: four_seconds(),
            api_server: six_seconds(),
            init: five_seconds(),
            join: four_seconds(),
            node_ready: three_seconds(),
            dns: five_seconds(),
        }
    }
}

fn default_socket() -> String {
    "/run/seedbed/simulator.sock".to_owned()
}

fn default_cpus() -> i32 {
    64
}

fn default_memory() -> Quantity {
    "256Gi".into()
}

fn default_storage() -> Quantity {
    "4Ti".into()
}

fn three_seconds() -> Duration {
    std::time::Duration::from_secs(3).into()
}

fn four_seconds() -> Duration {
    std::time::Duration::from_secs(4).into()
}

fn five_seconds() -> Duration {
    std::time::Duration::from_secs(5).into()
}

fn six_seconds() -> Duration {
    std::time::Duration::from_secs(6).into()
}

/// What to do with orphaned resources.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum OrphanPolicy {
    /// List them in the status.
    #[default]
    Keep,
    /// Delete them after the grace period.
    Delete,
}

/// The observed state of a host.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HypervisorHostStatus {
    /// The generation of the spec that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The conditions of the host. `Ready` summarizes them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// The type of the host's machines: `kvm`, `qemu` (emulated), `lxc` (containers) or `simulated`.
    #[serde(default, rename = "type", skip_serializing_if = "Option::is_none")]
    pub type_: Option<String>,
    /// The hypervisor and its management daemon, with their versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hypervisor_version: Option<String>,
    /// The resources of the host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resources: Option<HostResources>,
    /// How the disks of machines are copied: `Overlay` for virtual machines, `Reflink` for container machines in a storage pool
    /// that has reflinks, and otherwise `Full`. With `Full`, a cluster pauses until its snapshot is complete.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_copies: Option<String>,
    /// The number of virtual machines on the host that Seedbed manages.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machines: Option<i32>,
    /// The number of orphaned resources.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub orphan_count: Option<i32>,
    /// The orphaned resources on the host.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub orphans: Vec<OrphanedResource>,
    /// The volumes and volume snapshots of `seedbed-csi` that clusters with `deletionPolicy: Retain` have left on the host.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub retained_volumes: Vec<RetainedVolume>,
}

/// A volume or a volume snapshot of a deleted cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RetainedVolume {
    /// Its name in libvirt's storage pool.
    pub name: String,
    /// The namespace and name of the deleted `DevCluster`, such as `default/dev`.
    pub cluster: String,
    /// The handle that it has in that cluster.
    pub handle: String,
    /// Its size in bytes.
    pub bytes: u64,
}

/// The resources of a host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HostResources {
    /// The number of logical CPUs.
    pub cpus: i32,
    /// The total memory.
    pub memory: String,
    /// The memory that is neither reserved nor used by machines.
    pub memory_free: String,
    /// The size of the storage pool.
    pub disk: String,
}

/// A resource on a host whose owner no longer exists. Domains and networks name their owner in their
/// metadata, volumes in their name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OrphanedResource {
    /// The kind of the resource: `Domain`, `Network` or `Volume`. Volumes are never deleted automatically,
    /// because a retained machine may use them.
    pub kind: String,
    /// The name of the resource on the host.
    pub name: String,
    /// The UID of the `DevCluster` or `DevMachine` for which the resource was created.
    pub owner_uid: String,
    /// When the operator first observed the resource without an owner.
    pub since: k8s_openapi::apimachinery::pkg::apis::meta::v1::Time,
}
