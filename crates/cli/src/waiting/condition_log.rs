//! Selects the condition changes and events to print, and prints each message once.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::events::v1::Event;
use seedbed_crds::{Condition, conditions::condition};

use crate::objects::{Key, State};

/// A line to print.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Line {
    pub(super) object: String,
    pub(super) text: String,
    /// Whether the user should still see it later: a result or a problem, and not a step on the way.
    pub(super) is_milestone: bool,
    /// Whether it is a warning, or describes a wait that can last until the user acts.
    pub(super) is_obstacle: bool,
}

impl Line {
    fn warning(object: &str, text: &str) -> Self {
        Self {
            object: object.to_owned(),
            text: format!("warning, {text}"),
            is_milestone: true,
            is_obstacle: true,
        }
    }
}

/// The last known conditions of all objects, and the messages that were printed.
#[derive(Debug, Default)]
pub(super) struct ConditionLog {
    last_seen: BTreeMap<Key, BTreeMap<String, (String, String)>>,
    printed: BTreeSet<(String, String)>,
}

impl ConditionLog {
    /// Returns the lines to print for a new state of an object.
    pub(super) fn lines_for(&mut self, object: &State) -> Vec<Line> {
        let key = &object.key;
        let first = !self.last_seen.contains_key(key);
        let last_seen = self.last_seen.entry(key.clone()).or_default();
        let mut lines = Vec::new();
        for condition in &object.conditions {
            let current = (condition.status.clone(), condition.reason.clone());
            if last_seen.insert(condition.type_.clone(), current.clone()) == Some(current) {
                continue;
            }
            let is_obstacle =
                condition.status != "True" && WAITING_REASONS.contains(&condition.reason.as_str());
            // Conditions that are not true yet when an object first appears are not changes.
            if !first || condition.status == "True" || is_obstacle {
                let is_milestone = is_obstacle || is_milestone(key, condition);
                let line = |text| Line { object: key.name.clone(), text, is_milestone, is_obstacle };
                lines.extend(describe(key, condition).map(line));
            }
        }
        // It changes no reason, and kubeadm would wait for minutes before it fails.
        lines.extend(object.component_error.iter().map(|error| Line::warning(&key.name, error)));
        lines.into_iter().filter_map(|line| self.deduplicated(line)).collect()
    }

    /// Removes a deleted object and returns the line to print.
    pub(super) fn remove(&mut self, key: &Key) -> Option<Line> {
        self.last_seen.remove(key)?;
        self.printed.retain(|(object, _)| *object != key.name);
        Some(Line {
            object: key.name.clone(),
            text: "deleted".to_owned(),
            is_milestone: true,
            is_obstacle: false,
        })
    }

    /// Returns the line for a warning event, unless a condition has the same reason.
    pub(super) fn warning(&mut self, event: &Event) -> Option<Line> {
        let reason = event.reason.as_deref().unwrap_or_default();
        let is_known = self.last_seen.values().flat_map(BTreeMap::values).any(|(_, seen)| seen == reason);
        if is_known || event.type_.as_deref() != Some("Warning") {
            return None;
        }
        let object = event.regarding.as_ref()?.name.as_ref()?;
        self.deduplicated(Line::warning(object, &format!("{reason}: {}", event.note.as_ref()?)))
    }

    fn deduplicated(&mut self, line: Line) -> Option<Line> {
        self.printed.insert((line.object.clone(), line.text.clone())).then_some(line)
    }
}

fn is_milestone(key: &Key, found: &Condition) -> bool {
    match found.type_.as_str() {
        condition::READY => key.kind == "DevMachine",
        condition::ADDONS_READY => found.status == "True",
        condition::STALLED => true,
        _ => needs_attention(&found.reason),
    }
}

fn needs_attention(reason: &str) -> bool {
    MULTILINE_REASONS.contains(&reason) || WAITING_REASONS.contains(&reason)
}

/// Reasons that can last until the user acts, although the object is not stalled.
const WAITING_REASONS: [&str; 4] =
    ["Hibernated", "NoHostAvailable", "InsufficientCapacity", "HostUnreachable"];

/// Returns the text for a condition. Returns `None` if it has no information yet, or only repeats that of
/// another condition or object.
fn describe(key: &Key, condition: &Condition) -> Option<String> {
    let Condition { type_, status, reason, message, .. } = condition;
    match type_.as_str() {
        "Reconciling" | "UpToDate" | "SpecValid" | "NetworkPolicyEnforced" => return None,
        "Stalled" | "Ready" if status != "True" => return None,
        // The machine's own condition has the same message.
        _ if key.kind != "DevMachine" && status != "True" && message.starts_with("machine ") => return None,
        _ if reason == "NotObserved" => return None,
        _ => {}
    }
    // The end of such a message says what to do.
    let needs_user = type_ == condition::STALLED || needs_attention(reason);
    let message = if needs_user { message.clone() } else { truncate(message) };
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
    use crate::objects::state_with;

    fn machine(type_: &str, status: &str, reason: &str, message: &str) -> State {
        state_with("DevMachine", type_, status, reason, message)
    }

    /// Returns a log that knows a machine and a cluster without conditions.
    fn log_with_known_objects() -> ConditionLog {
        let mut log = ConditionLog::default();
        for kind in ["DevMachine", "DevCluster"] {
            log.lines_for(&State { conditions: Vec::new(), ..state_with(kind, "", "", "", "") });
        }
        log
    }

    fn texts(log: &mut ConditionLog, object: &State) -> Vec<String> {
        log.lines_for(object).into_iter().map(|line| line.text).collect()
    }

    #[test]
    fn hibernation_and_full_hosts_are_shown_as_obstacles() {
        for reason in ["Hibernated", "NoHostAvailable"] {
            let cluster = state_with("DevCluster", "InfrastructureReady", "False", reason, "why");
            let lines = ConditionLog::default().lines_for(&cluster);
            assert!(lines[0].is_milestone && lines[0].is_obstacle, "{lines:?}");
        }
    }

    #[test]
    fn advice_for_a_stalled_object_is_not_cut_off() {
        let message = format!("{}: boot it again", "x".repeat(MAX_MESSAGE_CHARS));
        let stalled = machine("Stalled", "True", "WaitingForGuest", &message);
        assert_eq!(texts(&mut log_with_known_objects(), &stalled), [format!("Stalled: {message}")]);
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
    fn error_of_a_component_is_shown_while_kubeadm_waits() {
        let mut log = log_with_known_objects();
        let mut boot = machine("Bootstrapped", "False", "Bootstrapping", "kubeadm is running");
        log.lines_for(&boot);
        boot.component_error = Some("etcd keeps ending: unknown flag".to_owned());
        let lines = log.lines_for(&boot);
        assert_eq!(lines[0].text, "warning, etcd keeps ending: unknown flag");
        assert!(lines[0].is_milestone && lines[0].is_obstacle);
        assert_eq!(log.lines_for(&boot), []);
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
        cluster.key.kind = "DevCluster".to_owned();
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
        let event = |reason: &str| {
            let event = json!({"metadata": {}, "type": "Warning", "reason": reason, "note": "n", "regarding": {"name": "demo-cp-0"}});
            serde_json::from_value(event).unwrap()
        };
        log.lines_for(&machine("Bootstrapped", "False", "BootstrapFailed", "kubeadm: n"));
        assert_eq!(log.warning(&event("BootstrapFailed")), None);
        assert_eq!(log.warning(&event("StepFailed")).unwrap().text, "warning, StepFailed: n");
    }

    #[test]
    fn listed_reasons_exist() {
        for reason in MULTILINE_REASONS.iter().chain(&WAITING_REASONS) {
            assert!(seedbed_crds::conditions::Reason::of(reason).is_some(), "{reason}");
        }
    }
}
