//! The `KubernetesRelease`: one build of a Kubernetes version.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// One Kubernetes version with all files from which its nodes are created, pinned by their digests. The
/// release can have any name. You can only change the URLs of its files, and add an upgrade disk.
#[derive(CustomResource, Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[kube(
    group = "seedbed.dev",
    version = "v1alpha1",
    kind = "KubernetesRelease",
    status = "KubernetesReleaseStatus",
    derive = "PartialEq",
    shortname = "kr",
    category = "seedbed",
    doc = "One Kubernetes version with all files from which its nodes are created, pinned by their digests.",
    printcolumn(name = "Version", type_ = "string", json_path = ".spec.version", description = "The Kubernetes version."),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].status", description = "Whether its files are on every host that needs them."),
    printcolumn(name = "Containerd", type_ = "string", json_path = ".spec.components.containerd", description = "The version of containerd."),
    printcolumn(name = "Etcd", type_ = "string", json_path = ".spec.components.etcd", description = "The version of etcd."),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].reason", priority = 1, description = "The reason of the Ready condition."),
    printcolumn(name = "Message", type_ = "string", json_path = ".status.conditions[?(@.type=='Ready')].message", priority = 1, description = "A message that explains the state and what to do."),
    validation = Rule::new("self.spec.version == oldSelf.spec.version").message("spec.version cannot be changed: create another KubernetesRelease"),
    validation = Rule::new("self.spec.architecture == oldSelf.spec.architecture").message("spec.architecture cannot be changed: create another KubernetesRelease"),
    validation = Rule::new("has(self.spec.guestImage.kernel) == has(oldSelf.spec.guestImage.kernel)").message("spec.guestImage.kernel cannot be added or removed: create another KubernetesRelease"),
    validation = Rule::new("has(self.spec.guestImage.kernelArguments) == has(oldSelf.spec.guestImage.kernelArguments) && (!has(self.spec.guestImage.kernelArguments) || self.spec.guestImage.kernelArguments == oldSelf.spec.guestImage.kernelArguments)").message("spec.guestImage.kernelArguments cannot be changed: create another KubernetesRelease"),
    validation = Rule::new("!has(oldSelf.spec.upgradeDisk) || has(self.spec.upgradeDisk)").message("spec.upgradeDisk can be added but not removed: create another KubernetesRelease"),
    validation = Rule::new("has(self.spec.containerImages) == has(oldSelf.spec.containerImages) && (!has(self.spec.containerImages) || self.spec.containerImages == oldSelf.spec.containerImages)").message("spec.containerImages cannot be changed: create another KubernetesRelease"),
    validation = Rule::new("self.spec.components == oldSelf.spec.components").message("spec.components cannot be changed: create another KubernetesRelease")
)]
#[serde(rename_all = "camelCase")]
pub struct KubernetesReleaseSpec {
    /// The Kubernetes version.
    #[schemars(length(max = 20), regex(pattern = r"^v1\.[0-9]{1,3}\.[0-9]{1,3}$"))]
    pub version: String,
    /// The CPU architecture of the machines. Currently, all hosts are `amd64`.
    #[serde(default)]
    pub architecture: Architecture,
    /// The files from which machines boot.
    pub guest_image: GuestImage,
    /// The disk that upgrades running nodes to this release: a qcow2 image with one ext4 file system. The
    /// documentation describes its content. If unset, running nodes cannot be upgraded to this release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade_disk: Option<Artifact>,
    /// The container images in the guest image, with their digests.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256))]
    pub container_images: Vec<ContainerImage>,
    /// The versions of the other components on a node.
    pub components: ReleaseComponents,
}

/// A CPU architecture, named as in container images.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Architecture {
    /// 64-bit x86.
    #[default]
    Amd64,
    /// 64-bit Arm.
    Arm64,
}

impl Architecture {
    /// Returns the architecture as it is written in a spec.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Amd64 => "amd64",
            Self::Arm64 => "arm64",
        }
    }
}

/// The files from which machines boot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = ("has(self.kernel) == has(self.initrd)", "kernel and initrd must be set together: set both to let the host load them, or neither to use the boot loader on the disk"),
    validation = ("!has(self.kernelArguments) || has(self.kernel)", "kernelArguments requires kernel: otherwise the boot loader on the disk sets the arguments")
)]
pub struct GuestImage {
    /// The disk image in qcow2 format. The documentation describes what it must contain.
    pub disk: Artifact,
    /// The kernel that the host loads. If unset, the boot loader on the disk image is used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kernel: Option<Artifact>,
    /// The initial RAM disk that the host loads with the kernel.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub initrd: Option<Artifact>,
    /// The command line of the kernel.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 2048), regex(pattern = r"^[^\x00-\x08\x0B\x0C\x0E-\x1F]*$"))]
    pub kernel_arguments: Option<String>,
}

/// A file with its digest.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Artifact {
    /// The URL from which the operator reads the file: `http://`, `https://`, or `file://` for a file on the computer
    /// that runs the operator.
    #[schemars(length(max = 2048), regex(pattern = r"^(file:///|https?://)[^\s]+$"))]
    pub url: String,
    /// The SHA-256 digest of the file, in lowercase hexadecimal notation.
    #[x_kube(validation = ("self == oldSelf", "cannot be changed, because machines depend on this file: create another KubernetesRelease"))]
    #[schemars(length(min = 64, max = 64), regex(pattern = r"^[0-9a-f]{64}$"))]
    pub sha256: String,
}

/// A container image in the guest image.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ContainerImage {
    /// The name and tag of the image.
    #[schemars(length(min = 1, max = 512))]
    pub name: String,
    /// The digest of the image's manifest.
    #[schemars(length(max = 80), regex(pattern = r"^sha256:[0-9a-f]{64}$"))]
    pub digest: String,
}

/// The versions of the other components on a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReleaseComponents {
    /// The version of containerd.
    #[schemars(length(max = 32))]
    pub containerd: String,
    /// The version of etcd.
    #[schemars(length(max = 32))]
    pub etcd: String,
    /// The version of CoreDNS.
    #[schemars(length(max = 32))]
    pub coredns: String,
}

/// The observed state of a release.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct KubernetesReleaseStatus {
    /// The generation of the spec that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The conditions of the release. `Ready` summarizes them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// Whether the guest image and the upgrade disk are on each host.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub hosts: Vec<ReleaseHostStatus>,
}

/// Whether the files of a release are on a host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReleaseHostStatus {
    /// The name of the `HypervisorHost`.
    pub name: String,
    /// Whether all files are on the host and have the correct digests.
    pub present: bool,
    /// What is missing or wrong, and what to do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}
