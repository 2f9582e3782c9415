//! What users wrote against a release keeps working: nothing of its interface disappears or becomes stricter.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use seedbed_crds::conditions::{Reason, condition};
use seedbed_tests::{repository_root, run_command};
use serde_json::{Value, json};

use crate::binary;

const RELEASES: [&str; 3] = ["0.1.0", "0.2.0", "0.3.0"];
/// The folders with the programs and scripts that read environment variables.
const SOURCES: [&str; 8] = [
    "crates/benchmarks",
    "crates/cli/src",
    "crates/downloads/src",
    "crates/instance/src",
    "hack",
    "operator/src",
    "tests/conformance",
    "tests/src",
];

fn read(path: &str) -> String {
    fs::read_to_string(repository_root().join(path)).unwrap()
}

/// Returns the contents of all files in a folder and below it.
fn read_all(folder: impl AsRef<Path>) -> Vec<String> {
    let paths = fs::read_dir(repository_root().join(folder)).unwrap().map(|file| file.unwrap().path());
    let text = |path| String::from_utf8_lossy(&fs::read(path).unwrap()).into_owned();
    paths.flat_map(|path| if path.is_dir() { read_all(path) } else { vec![text(path)] }).collect()
}

fn has_word(text: &str, word: &str) -> bool {
    text.split(|c: char| !(c.is_alphanumeric() || "-_".contains(c))).any(|found| found == word)
}

/// Returns the help of a command such as `kubectl-seedbed node halt`.
fn help(command: &str) -> Result<String, String> {
    let mut words = command.split(' ');
    let program = binary(words.next().unwrap());
    run_command(Command::new(program).args(words).arg("--help"))
}

#[test]
fn commands_flags_conditions_metrics_targets_and_values_still_exist() {
    let makefile = read("Makefile");
    let metrics = ["operator/src/metrics", "operator/src/monitoring"].map(read_all).concat().concat();
    let sources = SOURCES.map(read_all).concat().concat();
    let values: Value = serde_saphyr::from_str(&read("charts/seedbed-operator/values.yaml")).unwrap();
    let exists = |line: &&str| {
        let (kind, rest) = line.split_once(' ').unwrap();
        let (name, parts) = rest.split_once(": ").unwrap_or((rest, ""));
        let mut parts = parts.split_whitespace();
        match kind {
            "command" => help(name).is_ok_and(|help| parts.all(|flag| has_word(&help, flag))),
            "condition" => {
                let found = condition::ALL.iter().find(|type_| type_.name == name);
                found.is_some_and(|type_| parts.all(|kind| type_.kinds.contains(&kind)))
            }
            "reason" => Reason::of(name).is_some(),
            "metric" => metrics.contains(&format!("\"{name}\"")),
            "target" => makefile.contains(&format!("\n{name}:")),
            "variable" => has_word(&makefile, name),
            "environment" => {
                sources.contains(&format!("\"{name}\"")) || sources.contains(&format!("${{{name}"))
            }
            "value" => values.pointer(name).is_some(),
            _ => panic!("unknown line: {line}"),
        }
    };
    let released = RELEASES.map(|release| read(&format!("tests/released/{release}/interface.txt"))).concat();
    // Each command starts a process, and the releases have many lines in common.
    let lines: BTreeSet<&str> = released.lines().collect();
    let missing: Vec<&str> = lines.into_iter().filter(|line| !exists(line)).collect();
    assert!(missing.is_empty(), "missing or incomplete:\n{}", missing.join("\n"));
}

fn entries(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn is_subset(part: &Value, whole: &Value) -> bool {
    entries(part).all(|entry| entries(whole).any(|found| found == entry))
}

/// Returns true if the rule accepts all that the pattern does.
fn restates(rule: &Value, pattern: &Value) -> bool {
    let (rule, Some(pattern)) = (rule.as_str().unwrap(), pattern.as_str()) else { return false };
    match pattern.strip_suffix(r"\s*$").and_then(|rest| rest.strip_prefix('^')?.split_once(r"[\s\S]+")) {
        Some((first, last)) => {
            rule == format!("self.startsWith('{first}') && self.trim().endsWith('{last}')")
        }
        None => rule == format!("self.matches(r'{pattern}')"),
    }
}

/// Returns the stricter rule that lacks the underscore, if the rule only lists allowed characters and ends with that one.
fn without_underscore(rule: &Value) -> Option<Value> {
    let allowed = rule.as_str()?.strip_prefix("self.matches(r'^[-")?.strip_suffix("_]+$')")?;
    Some(format!("self.matches(r'^[-{allowed}]+$')").into())
}

/// Splits an expression at an operator, except within parentheses.
fn operands<'a>(expression: &'a str, operator: &str) -> Vec<&'a str> {
    let is_outside =
        |at: &usize| expression[..*at].matches('(').count() == expression[..*at].matches(')').count();
    let mut found = Vec::new();
    let mut start = 0;
    for at in expression.match_indices(operator).map(|(at, _)| at).filter(is_outside) {
        found.push(&expression[start..at]);
        start = at + operator.len();
    }
    found.push(&expression[start..]);
    found
}

/// Returns true if the rule has each alternative of the old one, at most with fewer conditions.
fn loosens(rule: &Value, old: &Value) -> bool {
    let [rule, old] = [rule, old].map(|rule| rule.as_str().unwrap());
    let is_kept =
        |old: &str, new: &str| operands(new, " && ").iter().all(|part| operands(old, " && ").contains(part));
    [rule, old].iter().all(|text| operands(text, " ? ").len() == 1)
        && operands(old, " || ").iter().all(|old| operands(rule, " || ").iter().any(|new| is_kept(old, new)))
}

/// Returns true if the old rule forbade two items with the same key, and this one only those that are equal in other values too.
fn extends_key(rule: &Value, old: &Value) -> bool {
    let [rule, old] = [rule, old]
        .map(|rule| rule.as_str()?.strip_prefix("self.all(a, self.exists_one(b, ")?.strip_suffix("))"));
    let added = rule.zip(old).and_then(|(rule, old)| rule.strip_prefix(old)?.strip_prefix(" && "));
    let compares = |part: &str| matches!(operands(part, " == ")[..], [b, a] if b.replace("b.", "a.") == a);
    added.is_some_and(|added| operands(added, " && ").into_iter().all(compares))
}

/// Returns true if the old rule forbade every change of the spec, and this one only compares some of its fields.
fn frees_fields(rule: &Value, old: &Value) -> bool {
    let parts = operands(rule.as_str().unwrap(), " && ");
    let compares = |pair: &[&str]| {
        let field = pair[0].trim_start_matches("has(self.").split(')').next().unwrap();
        field.starts_with("spec.") && pair.join(" && ") == is_unchanged(field)
    };
    old == "self.spec == oldSelf.spec" && parts.chunks(2).all(compares)
}

#[test]
fn only_a_weaker_rule_loosens_another() {
    let old = json!("a || b && (c || d)");
    for (rule, expected) in
        [("x || a || b", true), ("a || (c || d)", true), ("b", false), ("a || b && c", false)]
    {
        assert_eq!(loosens(&json!(rule), &old), expected, "{rule}");
    }
}

/// Returns true if the rule accepts every object without a field that the release did not have.
fn needs_new_field(rule: &Value, released_fields: &Value) -> bool {
    let rule = rule.as_str().unwrap();
    let rest = rule.strip_prefix("!has(self.").or_else(|| rule.strip_prefix("!has(oldSelf."));
    let guard = rest.and_then(|rest| rest.split_once(") || "));
    guard.is_some_and(|(path, _)| {
        let pointer = format!("/{}", path.replace('.', "/properties/"));
        path.chars().all(|c| c.is_alphanumeric() || c == '.') && released_fields.pointer(&pointer).is_none()
    })
}

/// Returns true if the rule is the old one, and also forbids changes of a field that the release did not have.
fn freezes_new_field(rule: &Value, old: &Value, released_fields: &Value) -> bool {
    let prefix = format!("{} && ", old.as_str().unwrap());
    let Some(added) = rule.as_str().unwrap().strip_prefix(&prefix) else { return false };
    let field = added.trim_start_matches("has(self.").split(')').next().unwrap();
    let pointer = format!("/{}", field.replace('.', "/properties/"));
    added == is_unchanged(field) && released_fields.pointer(&pointer).is_none()
}

/// Returns the rule that forbids changes of an optional field.
fn is_unchanged(field: &str) -> String {
    format!(
        "has(self.{field}) == has(oldSelf.{field}) && (!has(self.{field}) || self.{field} == oldSelf.{field})"
    )
}

#[test]
fn only_a_new_field_may_become_immutable() {
    let released = json!({"spec": {"properties": {"old": {}}}});
    for (field, expected) in [("spec.new", true), ("spec.old", false)] {
        let rule = json!(format!("a && {}", is_unchanged(field)));
        assert_eq!(freezes_new_field(&rule, &json!("a"), &released), expected, "{field}");
    }
}

/// Returns where today's schema lacks a field of the released one, or may reject or change what that accepted.
fn breaks(path: &str, released: &Value, today: &Value) -> Vec<String> {
    let (Some(old), Some(new)) = (released.as_object(), today.as_object()) else {
        return vec![format!("{path} is gone")];
    };
    let mut found = Vec::new();
    for keyword in old.keys().chain(new.keys().filter(|keyword| !old.contains_key(*keyword))) {
        let old = &released[keyword];
        let new = &today[keyword];
        let rules = |rules: &Value| entries(rules).map(|rule| rule["rule"].clone()).collect::<Value>();
        let is_compatible = match keyword.as_str() {
            "description" => true,
            "properties" => {
                for (name, field) in old.as_object().into_iter().flatten() {
                    let mut new = new[name].clone();
                    // Every released object has a required field, so a default changes none.
                    if let Some(new) = new.as_object_mut()
                        && entries(&released["required"]).any(|required| required == name)
                    {
                        new.remove("default");
                    }
                    found.extend(breaks(&format!("{path}.{name}"), field, &new));
                }
                true
            }
            "items" | "additionalProperties" if old.is_object() => {
                found.extend(breaks(&format!("{path}[]"), old, new));
                true
            }
            "required" => is_subset(new, old),
            "x-kubernetes-validations" => entries(&rules(new)).all(|rule| {
                entries(&rules(old)).any(|old| {
                    old == rule
                        || loosens(rule, old)
                        || extends_key(rule, old)
                        || frees_fields(rule, old)
                        || freezes_new_field(rule, old, &released["properties"])
                }) || restates(rule, &released["pattern"])
                    || without_underscore(rule).is_some_and(|narrower| {
                        entries(&rules(old)).any(|old| *old == narrower)
                            || restates(&narrower, &released["pattern"])
                    })
                    || needs_new_field(rule, &released["properties"])
            }),
            "enum" => new.is_null() || (!old.is_null() && is_subset(old, new)),
            limit if limit.starts_with("max") => {
                new.is_null() || (!old.is_null() && new.as_f64() >= old.as_f64())
            }
            limit if limit.starts_with("min") => {
                new.is_null() || (!old.is_null() && new.as_f64() <= old.as_f64())
            }
            // A null would no longer be replaced by the default.
            "nullable" if released["default"].is_null() => old == new || new == true,
            "pattern" => new.is_null() || old == new,
            _ => old == new,
        };
        if !is_compatible {
            found.push(format!("{path}: {keyword} was {old}, is {new}"));
        }
    }
    found
}

#[test]
fn chart_accepts_the_values_that_it_accepted() {
    let schema = |folder: &str| -> Value {
        serde_json::from_str(&read(&format!("{folder}/values.schema.json"))).unwrap()
    };
    let today = schema("charts/seedbed-operator");
    for release in ["0.2.0", "0.3.0"] {
        let released = schema(&format!("tests/released/{release}"));
        let found = breaks(&format!("values of {release}"), &released, &today);
        assert!(found.is_empty(), "{}", found.join("\n"));
    }
}

#[test]
fn crds_accept_what_the_releases_accepted() {
    for release in RELEASES {
        assert_crds_are_compatible(release);
    }
}

fn assert_crds_are_compatible(release: &str) {
    let released: Vec<Value> =
        serde_json::from_str(&read(&format!("tests/released/{release}/crds.json"))).unwrap();
    let today: Vec<Value> =
        read_all("crds/generated").iter().map(|text| serde_saphyr::from_str(text).unwrap()).collect();
    let mut found = Vec::new();
    for old in &released {
        let kind = old["names"]["kind"].as_str().unwrap();
        let new = &today.iter().find(|crd| crd["spec"]["names"]["kind"] == kind).unwrap()["spec"];
        let kind = &format!("{kind} of {release}");
        for field in ["/group", "/scope", "/names/plural", "/names/singular"] {
            assert_eq!(old.pointer(field), new.pointer(field), "{kind}");
        }
        for list in ["shortNames", "categories"] {
            assert!(is_subset(&old["names"][list], &new["names"][list]), "{kind}: {list}");
        }
        for old in entries(&old["versions"]) {
            let new = entries(&new["versions"]).find(|version| version["name"] == old["name"]).unwrap();
            assert_eq!(
                (&old["served"], &old["subresources"]),
                (&new["served"], &new["subresources"]),
                "{kind}"
            );
            let columns = |version: &Value| {
                entries(&version["additionalPrinterColumns"])
                    .map(|column| column["name"].clone())
                    .collect::<Value>()
            };
            assert!(is_subset(&columns(old), &columns(new)), "{kind}: columns");
            found.extend(breaks(kind, &old["schema"]["openAPIV3Schema"], &new["schema"]["openAPIV3Schema"]));
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn comparison_finds_stricter_schemas_and_allows_looser_ones() {
    let released = json!({"properties": {"a": {"maxLength": 5, "enum": ["x", "y"]}}});
    let looser = json!({"properties": {"a": {"maxLength": 6, "enum": ["x", "y", "z"]}, "b": {"minimum": 1}}});
    assert_eq!(breaks("", &released, &looser), Vec::<String>::new());
    for stricter in [
        json!({"properties": {}}),
        json!({"properties": {"a": {"maxLength": 4}}}),
        json!({"properties": {"a": {"enum": ["x"]}}}),
        json!({"properties": {"a": {"minLength": 1}}}),
        json!({"properties": {"a": {"default": "x"}}}),
        json!({"properties": {"a": {}}, "required": ["a"]}),
        json!({"properties": {"a": {}}, "x-kubernetes-validations": [{"rule": "has(self.a)"}]}),
    ] {
        assert_eq!(breaks("", &released, &stricter).len(), 1, "{stricter}");
    }
}
