//! Converts the fields of a schema to table rows.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    JSONSchemaProps, JSONSchemaPropsOrArray, JSONSchemaPropsOrBool,
};
use seedbed_crds::Kind;

use crate::enums::Enums;
use crate::markdown::code;

/// A field, as a table row.
pub struct Field {
    /// The path from the top of the object, with `[]` for each item of a list.
    pub path: String,
    pub type_: String,
    /// The default, or "required".
    pub default: String,
    /// The description with all constraints on the value.
    pub meaning: String,
}

/// The fields of a `ClusterPool` that contain the spec of another kind, each with that kind.
const EMBEDDED_SPECS: [(&str, Kind); 2] =
    [("spec.template.spec", Kind::DevCluster), ("spec.template.nodePools", Kind::NodePool)];

/// Adds a property of an object's schema, and everything below it. The spec of another kind gets a link instead.
pub fn collect(schema: &JSONSchemaProps, path: &str, required: bool, enums: &Enums, fields: &mut Vec<Field>) {
    let field = Field {
        path: path.to_owned(),
        type_: type_of(schema),
        default: default(schema, required),
        meaning: meaning(schema, enums),
    };
    if let Some((_, kind)) = EMBEDDED_SPECS.iter().find(|(embedded, _)| *embedded == path) {
        // The rules of a map are its own. Those of an object belong to the other kind.
        let is_map = schema.additional_properties.is_some();
        let own = if is_map { field.meaning } else { schema.description.clone().unwrap_or_default() };
        let meaning = format!("{own} See [{} spec](#{}-spec).", kind.as_str(), kind.singular());
        fields.push(Field { meaning, ..field });
        return;
    }
    fields.push(field);
    let (inner, path) = match item(schema) {
        // Items without fields get no row. The row of the list contains their constraints.
        Some(item) => (item, format!("{path}[]")),
        None => (schema, path.to_owned()),
    };
    for (name, property) in inner.properties.iter().flatten() {
        let required = inner.required.iter().flatten().any(|field| field == name);
        collect(property, &format!("{path}.{name}"), required, enums, fields);
    }
}

/// Returns the messages of the CEL rules of this schema, without those of its properties.
pub fn rules(schema: &JSONSchemaProps) -> Vec<String> {
    let rules = schema.x_kubernetes_validations.iter().flatten();
    rules.map(|rule| rule.message.clone().unwrap_or_else(|| code(&rule.rule))).collect()
}

fn item(schema: &JSONSchemaProps) -> Option<&JSONSchemaProps> {
    match &schema.items {
        Some(JSONSchemaPropsOrArray::Schema(item)) => Some(item),
        _ => None,
    }
}

fn type_of(schema: &JSONSchemaProps) -> String {
    if schema.x_kubernetes_int_or_string == Some(true) {
        return "integer or string".to_owned();
    }
    if let Some(item) = item(schema) {
        return format!("list of {}", type_of(item));
    }
    if let Some(JSONSchemaPropsOrBool::Schema(value)) = &schema.additional_properties {
        return format!("map of {}", type_of(value));
    }
    match (schema.type_.as_deref(), schema.format.as_deref()) {
        (Some("string"), Some("date-time")) => "time".to_owned(),
        (Some(type_), _) => type_.to_owned(),
        (None, _) => "any".to_owned(),
    }
}

fn default(schema: &JSONSchemaProps, required: bool) -> String {
    match &schema.default {
        Some(value) => code(&value.0.to_string()),
        None if required => "required".to_owned(),
        None => String::new(),
    }
}

fn meaning(schema: &JSONSchemaProps, enums: &Enums) -> String {
    let mut sentences: Vec<String> = schema.description.iter().cloned().collect();
    sentences.extend(constraints(schema, enums).into_iter().map(|c| format!("{}.", sentence(&c))));
    if let Some(item) = item(schema) {
        sentences.extend(constraints(item, enums).into_iter().map(|c| format!("Each: {c}.")));
    }
    sentences.join(" ")
}

fn constraints(schema: &JSONSchemaProps, enums: &Enums) -> Vec<String> {
    let mut found = Vec::new();
    found.extend(values(schema, enums));
    found.extend(bounds(schema.minimum, schema.maximum, ""));
    found.extend(bounds(schema.min_length, schema.max_length, " characters"));
    found.extend(bounds(schema.min_items, schema.max_items, " items"));
    found.extend(schema.pattern.iter().map(|pattern| format!("matches {}", code(pattern))));
    found.extend(rules(schema).into_iter().map(|rule| format!("rule: {rule}")));
    found
}

fn values(schema: &JSONSchemaProps, enums: &Enums) -> Option<String> {
    let values: Vec<String> =
        schema.enum_.as_ref()?.iter().filter_map(|value| value.0.as_str().map(str::to_owned)).collect();
    let values: Vec<String> = match enums.meanings(&values) {
        Some(meanings) => values
            .iter()
            .zip(meanings)
            .map(|(value, meaning)| format!("{} ({})", code(value), meaning.trim_end_matches('.')))
            .collect(),
        None => values.iter().map(|value| code(value)).collect(),
    };
    Some(format!("one of {}", values.join(", ")))
}

fn bounds<N: std::fmt::Display>(least: Option<N>, most: Option<N>, unit: &str) -> Option<String> {
    match (least, most) {
        (Some(least), Some(most)) => Some(format!("{least} to {most}{unit}")),
        (Some(least), None) => Some(format!("at least {least}{unit}")),
        (None, Some(most)) => Some(format!("at most {most}{unit}")),
        (None, None) => None,
    }
}

fn sentence(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map(|first| first.to_uppercase().chain(letters).collect()).unwrap_or_default()
}
