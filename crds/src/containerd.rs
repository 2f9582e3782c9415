//! Settings of containerd, for a cluster or for all machines of a host.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::common::REGISTRY_URL;

/// Settings of the container runtime.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Containerd {
    /// Mirrors from which images are pulled instead of their registry.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub registry_mirrors: Vec<RegistryMirror>,
    /// Certificate authorities that the nodes trust, in addition to those of the distribution.
    #[serde(rename = "trustedCAs", default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub trusted_cas: Vec<TrustedCa>,
    /// The HTTP proxy through which the nodes pull images.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proxy: Option<HttpProxy>,
}

/// An HTTP proxy for image pulls.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = ("has(self.http) || has(self.https)", "set http or https, or remove the proxy"))]
pub struct HttpProxy {
    /// The URL of the proxy for `http://` registries, without a user name and password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024), regex(pattern = REGISTRY_URL))]
    pub http: Option<String>,
    /// The URL of the proxy for `https://` registries, without a user name and password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024), regex(pattern = REGISTRY_URL))]
    pub https: Option<String>,
    /// Hosts, domains and IP ranges that are reached without the proxy. Mirrors with IP addresses, and the
    /// addresses and names of the cluster itself, never use the proxy.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(
        length(max = 512),
        inner(length(min = 1, max = 253), regex(pattern = r"^[-A-Za-z0-9.*:/\[\]_]+$"))
    )]
    pub no_proxy: Vec<String>,
}

/// The mirrors of one registry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RegistryMirror {
    /// The registry as in image names, such as `docker.io`, or `_default` for all registries that are not in the
    /// list.
    #[schemars(
        length(min = 1, max = 253),
        regex(pattern = r"^([A-Za-z0-9]([-A-Za-z0-9.]*[A-Za-z0-9])?(:[0-9]{1,5})?|_default)$")
    )]
    pub registry: String,
    /// URLs of the mirrors, in the order in which they are tried. The registry itself is tried last.
    #[schemars(
        length(min = 1, max = 8),
        inner(
            length(max = 1024),
            regex(pattern = REGISTRY_URL)
        )
    )]
    pub endpoints: Vec<String>,
}

/// A certificate authority that the nodes trust.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TrustedCa {
    /// The name of the certificate's file on the nodes.
    #[schemars(length(min = 1, max = 63), regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))]
    pub name: String,
    /// The certificate in PEM format.
    #[schemars(
        length(max = 65536),
        regex(pattern = r"^-----BEGIN CERTIFICATE-----[\s\S]+-----END CERTIFICATE-----\s*$")
    )]
    pub pem: String,
}
