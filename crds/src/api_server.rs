//! The settings of the API server that have fields.

use std::collections::BTreeMap;

use kube::KubeSchema;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::upgrade_checks::preserve_unknown_fields;

/// Settings of the API server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ApiServer {
    /// Additional host names and IP addresses in the certificate of the API server.
    #[serde(rename = "extraSANs", default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "cert_sans")]
    pub extra_sans: Vec<String>,
    /// API versions to enable or disable, such as `storage.k8s.io/v1beta1: true`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "switches")]
    pub runtime_config: BTreeMap<String, bool>,
    /// Admission plugins to enable or disable. `NodeRestriction` and the API server's default plugins are enabled
    /// unless you disable them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub admission_plugins: Option<AdmissionPlugins>,
    /// Enables the audit log. Use `kubectl seedbed cluster audit-log` to print it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub audit: Option<Audit>,
    /// The `OpenID` Connect issuers whose tokens the API server accepts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    pub oidc: Vec<OidcIssuer>,
    /// Encrypts all Secrets in etcd, with a key that the operator creates. If you remove the field, they are decrypted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption_at_rest: Option<EncryptionAtRest>,
}

/// Changes to the admission plugins.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AdmissionPlugins {
    /// The plugins to enable, such as `AlwaysPullImages`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 100)))]
    pub enable: Vec<String>,
    /// The plugins to disable.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 100)))]
    pub disable: Vec<String>,
}

/// The settings of the audit log. Each control plane node keeps the last 300 MB of its log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Audit {
    /// An audit `Policy` (`audit.k8s.io/v1`). Only `rules` is required. If unset, the log records the metadata of all
    /// requests, except for probes and leases.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    #[schemars(schema_with = "preserve_unknown_fields")]
    pub policy: Map<String, Value>,
}

/// An issuer of ID tokens.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct OidcIssuer {
    /// The URL of the issuer. It must match the `iss` claim of a token.
    #[serde(rename = "issuerURL")]
    #[x_kube(validation = ("self.startsWith('https://')", "must be a URL that starts with https://, such as https://login.example.com"))]
    #[schemars(length(max = 1024))]
    pub issuer_url: String,
    /// The accepted client IDs. The `aud` claim of a token must contain at least one of them.
    #[schemars(length(min = 1, max = 16), inner(length(min = 1, max = 256)))]
    pub audiences: Vec<String>,
    /// The CA certificate that verifies the issuer's certificate, in PEM format. If unset, the API server trusts the
    /// CAs of the node, and also Seedbed's ingress CA if the issuer's hostname ends with `.seedbed.test`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16384))]
    pub certificate_authority: Option<String>,
    /// The claim that contains the username. If unset, `sub` is used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256))]
    pub username_claim: Option<String>,
    /// The prefix that is added to the username. If unset, the prefix is the issuer's URL followed by `#`, or empty if
    /// the claim is `email`. `-` means no prefix, as in the flag `--oidc-username-prefix`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256))]
    pub username_prefix: Option<String>,
    /// The claim that contains the user's groups. If unset, `groups` is used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 256))]
    pub groups_claim: Option<String>,
    /// The prefix that is added to the name of each group. If unset, `oidc:` is used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 256))]
    pub groups_prefix: Option<String>,
}

/// The encryption of Secrets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct EncryptionAtRest {
    /// Increase this number to rotate the key: the operator adds a new key, encrypts all Secrets again, and removes the
    /// old one. Defaults to 1.
    #[serde(default = "first_generation")]
    #[schemars(range(min = 1, max = 2_000_000_000))]
    pub key_generation: u32,
}

fn first_generation() -> u32 {
    1
}

/// Returns the schema of names that are turned on or off.
pub(crate) fn switches(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "object", "maxProperties": 256, "additionalProperties": {"type": "boolean"}})
}

/// Returns the schema of a certificate's names. kubeadm accepts the same names.
fn cert_sans(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "array",
        "maxItems": 32,
        "items": {
            "type": "string",
            "maxLength": 253,
            "x-kubernetes-validations": [{
                "rule": "isIP(self) || self.matches('^([*][.])?[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')",
                "message": "must be a DNS name in lower case or an IP address, without a port, such as api.example.com, *.example.com or 192.0.2.7"
            }]
        }
    })
}
