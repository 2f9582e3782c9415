//! The schema of the names that users give to nodes.

use schemars::{Schema, SchemaGenerator, json_schema};

/// The names of machines end with a hyphen and a number, so no name in the list can be that of another machine's node.
pub(crate) fn node_names(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "array",
        "maxItems": 200,
        "x-kubernetes-list-type": "set",
        "items": {
            "type": "string",
            "maxLength": 63,
            "pattern": "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$",
            "x-kubernetes-validations": [{
                "rule": "!self.matches('-[0-9]+$')",
                "message": "a node name must not end with a hyphen and a number, because the operator gives such names to other nodes"
            }]
        },
    })
}
