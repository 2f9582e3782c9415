//! The form of labels and taints. The API server of a child cluster refuses others, long after the machine was created.

use schemars::{Schema, SchemaGenerator, json_schema};

/// The form of a key: an optional DNS subdomain with a slash, and a name.
pub(crate) const KEY: &str = "^([a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$";
/// The form of a value.
pub(crate) const VALUE: &str = "^([A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?)?$";

/// Returns the schema of any labels.
pub(crate) fn labels(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object",
        "maxProperties": 64,
        "additionalProperties": {"type": "string", "maxLength": 63, "pattern": VALUE},
    })
}

/// Returns the schema of a list of zones. Each becomes the value of a label.
pub(crate) fn zones(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "array",
        "maxItems": 26,
        "x-kubernetes-list-type": "set",
        "items": {"type": "string", "minLength": 1, "maxLength": 63, "pattern": VALUE},
    })
}

/// Returns the schema of a node's labels.
pub(crate) fn node_labels(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object",
        "maxProperties": 64,
        "additionalProperties": {"type": "string", "maxLength": 63, "pattern": VALUE},
        "x-kubernetes-validations": [
            {
                "rule": format!("self.all(key, key.matches('{KEY}'))"),
                "message": "each key must be a name of at most 63 characters, with an optional DNS domain, such as tier or example.com/tier"
            },
            {
                "rule": "self.all(key, !(key in ['kubernetes.io/arch', 'kubernetes.io/hostname', 'kubernetes.io/os']))",
                "message": "kubernetes.io/arch, kubernetes.io/hostname and kubernetes.io/os are set by the kubelet and cannot be overridden"
            }
        ]
    })
}
