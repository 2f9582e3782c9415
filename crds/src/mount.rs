//! Directories of the host in machines.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

/// An absolute path without control characters, empty parts, `.` and `..`.
const PATH: &str = r"^(/([^/.\x00-\x1f][^/\x00-\x1f]*|\.[^/.\x00-\x1f][^/\x00-\x1f]*|\.\.[^/\x00-\x1f]+))+$";

/// A directory of the host that is mounted on a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = ("has(self.readOnly) && self.readOnly || !self.nodePath.startsWith('/etc/')", "a mount below /etc needs readOnly: true, because Seedbed and kubeadm change and delete files there"))]
pub struct Mount {
    /// The directory on the host. It has to be in `allowedMountPaths` of the `HypervisorHost`, or below one of them.
    #[schemars(length(max = 1024), regex(pattern = PATH))]
    pub host_path: String,
    /// The directory on the node, which pods mount as a `hostPath` volume.
    #[x_kube(validation = Rule::new(format!("!self.matches('{}')", Mount::RESERVED_PATHS)).message(
        "the node itself uses or cleans up this directory: choose another directory, such as /src"
    ))]
    #[schemars(length(max = 1024), regex(pattern = PATH))]
    pub node_path: String,
    /// If true, pods cannot change the directory.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub read_only: bool,
}

impl Mount {
    /// A regular expression for the directories that a node needs or cleans.
    pub const RESERVED_PATHS: &str = "^/(etc(/kubernetes)?|opt|usr(/local)?|var(/lib|/log)?)$|^/(dev|proc|sys|(var/)?run|(usr/(local/)?)?(s?bin|lib|lib64)|opt/cni|(var/)?tmp|etc/(seedbed|systemd|kubernetes/(pki|manifests|tmp))|var/lib/(containerd|etcd|kubelet|seedbed))(/|$)";

    /// Returns true if the directory with the SSH keys of the node's user is the host's because of this mount.
    pub fn covers_ssh_keys(&self) -> bool {
        std::path::Path::new("/home/debian/.ssh").starts_with(&self.node_path)
    }
}
