//! What a cluster reaches besides the internet: names of the user's choice, and other clusters.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Hostnames that resolve to one IP address.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct HostAlias {
    /// The IPv4 address. If unset, the hostnames resolve to the address of `host.seedbed.internal`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = ("isIP(self) && ip(self).family() == 4", "must be an IPv4 address, such as 192.0.2.7"))]
    #[schemars(length(max = 45))]
    pub ip: Option<String>,
    /// The names, such as `db.example.com`.
    #[schemars(
        length(min = 1, max = 16),
        inner(
            length(max = 253),
            regex(pattern = r"^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?(\.[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?)*$")
        )
    )]
    pub hostnames: Vec<String>,
}

/// Another `DevCluster` on the same host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Peer {
    /// The name of the cluster.
    #[schemars(length(min = 1, max = 40))]
    pub name: String,
    /// The namespace of the cluster. If unset, the namespace of this cluster is used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub namespace: Option<String>,
}
