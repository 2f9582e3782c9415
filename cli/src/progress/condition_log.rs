//! Selects the condition changes and events to print, and prints each message once.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

const RELEASE: &str = "KubernetesRelease";

/// Identifies an object of the seed cluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Key {
    pub(crate) kind: String,
    pub(crate) namespace: String,
    pub(crate) name: String,
}

impl Key {
    /// Returns the key of a `KubernetesRelease`.
    pub(crate) fn release(version: &str) -> Self {
        Self { kind: RELEASE.to_owned(), namespace: String::new(), name: version.to_owned() }
    }

    pub(super) fn is_release(&self) -> bool {
        self.kind == RELEASE
    }

    /// Returns the kubectl arguments for the object.
    pub(crate) fn for_kubectl(&self) -> String {
        let kind = self.kind.to_lowercase();
        match self.namespace.as_str() {
            "" | "default" => format!("{kind}/{}", self.name),
            namespace => format!("{kind}/{} --namespace {namespace}", self.name),
        }
    }
}

pub(crate) fn key_of(object: &Value) -> Key {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    Key {
        kind: text(&object["kind"]),
        namespace: text(&object["metadata"]["namespace"]),
        name: text(&object["metadata"]["name"]),
    }
}

/// A condition of an object's status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Condition<'a> {
    pub(crate) type_: &'a str,
    pub(crate) status: &'a str,
    pub(crate) reason: &'a str,
    pub(crate) message: &'a str,
}

fn conditions(object: &Value) -> impl Iterator<Item = Condition<'_>> {
    let list = object["status"]["conditions"].as_array().map_or(&[][..], Vec::as_slice);
    list.iter().map(|found| Condition {
        type_: found["type"].as_str().unwrap_or_default(),
        status: found["status"].as_str().unwrap_or_default(),
        reason: found["reason"].as_str().unwrap_or_default(),
        message: found["message"].as_str().unwrap_or_default(),
    })
}

pub(crate) fn condition<'a>(object: &'a Value, type_: &str) -> Option<Condition<'a>> {
    conditions(object).find(|condition| condition.type_ == type_)
}

/// Returns true if the object is ready, and its status belongs to the current spec.
pub(crate) fn is_ready(object: &Value) -> bool {
    object["status"]["observedGeneration"] == object["metadata"]["generation"]
        && condition(object, "Ready").is_some_and(|ready| ready.status == "True")
}

/// A line to print.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Line {
    /// The object's name.
    pub(super) object: String,
    pub(super) text: String,
}

/// The last known conditions of all objects, and the messages that were printed.
#[derive(Debug, Default)]
pub(super) struct ConditionLog {
    last_seen: BTreeMap<Key, BTreeMap<String, (String, String)>>,
    printed: BTreeSet<(String, String)>,
}

impl ConditionLog {
    /// Returns the lines to print for a new state of an object.
    pub(super) fn lines_for(&mut self, object: &Value) -> Vec<Line> {
        if object["kind"] == "Event" {
            return self.warning(object).into_iter().collect();
        }
        let key = key_of(object);
        let first = !self.last_seen.contains_key(&key);
        let last_seen = self.last_seen.entry(key.clone()).or_default();
        let mut texts = Vec::new();
        for condition in conditions(object) {
            let current = (condition.status.to_owned(), condition.reason.to_owned());
            if last_seen.insert(condition.type_.to_owned(), current.clone()) == Some(current) {
                continue;
            }
            // Conditions that are not true yet when an object first appears are not changes.
            if !first || condition.status == "True" {
                texts.extend(describe(&key, condition));
            }
        }
        texts.into_iter().filter_map(|text| self.deduplicated(&key.name, text)).collect()
    }

    /// Removes a deleted object and returns the line to print.
    pub(super) fn remove(&mut self, key: &Key) -> Option<Line> {
        self.last_seen.remove(key)?;
        self.printed.retain(|(object, _)| *object != key.name);
        Some(Line { object: key.name.clone(), text: "deleted".to_owned() })
    }

    /// Returns the line for a warning event, unless a condition has the same reason.
    fn warning(&mut self, event: &Value) -> Option<Line> {
        if event["type"] != "Warning" {
            return None;
        }
        let object = event["regarding"]["name"].as_str()?;
        let note = event["note"].as_str()?;
        let reason = event["reason"].as_str().unwrap_or_default();
        let is_known = self.last_seen.values().flat_map(BTreeMap::values).any(|(_, seen)| seen == reason);
        if is_known {
            return None;
        }
        self.deduplicated(object, format!("warning, {reason}: {note}"))
    }

    fn deduplicated(&mut self, object: &str, text: String) -> Option<Line> {
        self.printed
            .insert((object.to_owned(), text.clone()))
            .then(|| Line { object: object.to_owned(), text })
    }
}

/// Returns the text for a condition. Returns `None` if it has no information yet, or only repeats that of
/// another condition or object.
fn describe(key: &Key, condition: Condition) -> Option<String> {
    let Condition { type_, status, reason, message } = condition;
    match type_ {
        "Reconciling" | "UpToDate" | "SpecValid" | "NetworkPolicyEnforced" => return None,
        "Stalled" | "Ready" if status != "True" => return None,
        // The machine's own condition has the same message.
        _ if key.kind != "DevMachine" && status != "True" && message.starts_with("machine ") => return None,
        _ if reason == "NotObserved" => return None,
        _ => {}
    }
    let message = if MULTILINE_REASONS.contains(&reason) { message.to_owned() } else { truncate(message) };
    let suffix = if message.is_empty() { String::new() } else { format!(": {message}") };
    Some(if status == "True" { format!("{type_}{suffix}") } else { format!("{reason}{suffix}") })
}

/// Reasons whose messages end with the last lines of a log, which help to find the cause.
const MULTILINE_REASONS: [&str; 2] = ["BootstrapFailed", "BootstrapAttemptsExhausted"];
const MAX_MESSAGE_CHARS: usize = 140;

fn truncate(message: &str) -> String {
    let line = message.lines().next().unwrap_or_default();
    match line.char_indices().nth(MAX_MESSAGE_CHARS) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn machine(type_: &str, status: &str, reason: &str, message: &str) -> Value {
        json!({
            "kind": "DevMachine",
            "metadata": {"namespace": "default", "name": "demo-cp-0", "generation": 1},
            "status": {"observedGeneration": 1, "conditions": [
                {"type": type_, "status": status, "reason": reason, "message": message},
            ]},
        })
    }

    /// Returns a log that knows a machine and a cluster without conditions.
    fn log_with_known_objects() -> ConditionLog {
        let mut log = ConditionLog::default();
        log.lines_for(
            &json!({"kind": "DevMachine", "metadata": {"namespace": "default", "name": "demo-cp-0"}}),
        );
        log.lines_for(
            &json!({"kind": "DevCluster", "metadata": {"namespace": "default", "name": "demo-cp-0"}}),
        );
        log
    }

    fn texts(log: &mut ConditionLog, object: &Value) -> Vec<String> {
        log.lines_for(object).into_iter().map(|line| line.text).collect()
    }

    #[test]
    fn transition_is_shown_once() {
        let mut log = log_with_known_objects();
        let boot = machine("Bootstrapped", "False", "Bootstrapping", "kubeadm init runs");
        assert_eq!(texts(&mut log, &boot), ["Bootstrapping: kubeadm init runs"]);
        assert!(texts(&mut log, &boot).is_empty());
        let done = machine("Bootstrapped", "True", "BootstrapSucceeded", "");
        assert_eq!(texts(&mut log, &done), ["Bootstrapped"]);
    }

    #[test]
    fn hides_initial_and_derived_conditions() {
        let mut log = ConditionLog::default();
        assert!(
            texts(&mut log, &machine("NodeReady", "False", "NodeNotRegistered", "no node yet")).is_empty()
        );
        assert!(texts(&mut log, &machine("Ready", "False", "Bootstrapping", "x")).is_empty());
        assert!(texts(&mut log, &machine("Stalled", "False", "AsExpected", "")).is_empty());
        assert_eq!(
            texts(&mut log, &machine("Stalled", "True", "HostNotFound", "no host x")),
            ["Stalled: no host x"]
        );
        let mut cluster =
            machine("ControlPlaneReady", "False", "Bootstrapping", "machine demo-cp-0: kubeadm is running");
        cluster["kind"] = json!("DevCluster");
        assert!(
            texts(&mut log_with_known_objects(), &cluster).is_empty(),
            "the machine has the same message"
        );
    }

    #[test]
    fn equal_messages_are_shown_once() {
        let mut log = log_with_known_objects();
        assert_eq!(
            texts(&mut log, &machine("InfrastructureReady", "False", "Provisioning", "starts")).len(),
            1
        );
        assert!(texts(&mut log, &machine("Bootstrapped", "False", "Provisioning", "starts")).is_empty());
    }

    #[test]
    fn only_failures_have_multiple_lines() {
        let long = format!("{}\nsecond", "ö".repeat(200));
        let printed = texts(
            &mut log_with_known_objects(),
            &machine("NodeReady", "False", "ChildClusterUnreachable", &long),
        );
        assert!(printed[0].ends_with("ö…") && printed[0].chars().count() < 170, "{printed:?}");
        let printed = texts(
            &mut log_with_known_objects(),
            &machine("Bootstrapped", "False", "BootstrapFailed", "exit code 1\nlast words"),
        );
        assert!(printed[0].ends_with("last words"));
    }

    #[test]
    fn shows_warnings_that_no_condition_covers() {
        let mut log = log_with_known_objects();
        let event = |reason: &str| json!({"kind": "Event", "type": "Warning", "reason": reason, "note": "n", "regarding": {"name": "demo-cp-0"}});
        log.lines_for(&machine("Bootstrapped", "False", "BootstrapFailed", "kubeadm: n"));
        assert!(texts(&mut log, &event("BootstrapFailed")).is_empty());
        assert_eq!(texts(&mut log, &event("StepFailed")), ["warning, StepFailed: n"]);
    }

    #[test]
    fn outdated_status_is_not_ready() {
        let mut object = machine("Ready", "True", "AsExpected", "");
        assert!(is_ready(&object));
        object["metadata"]["generation"] = json!(2);
        assert!(!is_ready(&object));
    }
}
