//! Builds the status of a started upgrade from its record and its current wait, without I/O.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use seedbed_crds::RollbackCause;
use seedbed_crds::conditions::{Reason, condition};
use seedbed_crds::{ClusterUpgrade, ClusterUpgradeStatus, OnFailureAfterCommit};
use seedbed_planner::conditions::{self, ConditionUpdate, ReadySummary};
use seedbed_planner::decision::Wait;
use seedbed_planner::upgrade::execution::{Outcome, UpgradeState};

use crate::resources::upgrade::JournalEntry;

/// Returns the status of a started upgrade.
pub fn build(
    upgrade: &ClusterUpgrade,
    entry: &JournalEntry,
    wait: Option<&Wait>,
    now: Timestamp,
) -> ClusterUpgradeStatus {
    let upgrade_state = entry.upgrade_state();
    let summary = summary(entry, &upgrade_state, wait);
    let generation = upgrade.metadata.generation;
    let old = upgrade.status.clone().unwrap_or_default();
    let success_message = format!(
        "the cluster runs {}{}",
        entry.to,
        if entry.settings.is_some() { " with the new settings" } else { "" }
    );
    let mut updates = summary.completion_conditions(Reason::Upgraded, &success_message);
    updates.push(point_of_no_return(upgrade, entry, &upgrade_state));
    ClusterUpgradeStatus {
        observed_generation: generation,
        conditions: conditions::merge_conditions(&old.conditions, updates, generation, now),
        phase: Some(phase(&upgrade_state, &summary)),
        cluster_uid: Some(entry.cluster_uid.clone()),
        from: Some(entry.from.clone()),
        to: Some(entry.to.clone()),
        settings: entry.settings.clone(),
        steps: entry.steps.clone(),
        step: Some(format!("{}/{}", upgrade_state.done(), upgrade_state.steps.len())),
        // After a rollback, there is nothing left to roll back.
        rollback_possible: match (upgrade_state.is_committed(), upgrade_state.outcome()) {
            (true, _) => Some("No".to_owned()),
            (false, None) => Some("Yes".to_owned()),
            (false, Some(_)) => None,
        },
        rollback: entry.rollback.clone(),
        transitions: entry.transitions,
        ..old
    }
}

/// Returns what a rollback leads to.
fn origin(entry: &JournalEntry) -> &str {
    if entry.from == entry.to { "its old settings" } else { &entry.from }
}

fn summary(entry: &JournalEntry, upgrade_state: &UpgradeState, wait: Option<&Wait>) -> ReadySummary {
    let cause = entry.rollback.as_ref().map(|rollback| rollback.message.clone()).unwrap_or_default();
    let rolled_back = format!("{cause}; the cluster was rolled back to {}", origin(entry));
    match upgrade_state.outcome() {
        Some(Outcome::Done) => return ReadySummary::Ready,
        Some(Outcome::RolledBack) if upgrade_state.is_restored() => {
            let message =
                format!("{cause}; the cluster was restored from the etcd backup and runs {}", entry.from);
            return ReadySummary::Stalled(Reason::RestoredFromSnapshot, message);
        }
        Some(Outcome::RolledBack)
            if entry
                .rollback
                .as_ref()
                .is_some_and(|rollback| rollback.cause == RollbackCause::ClusterRestored) =>
        {
            return ReadySummary::Stalled(Reason::Restored, cause);
        }
        Some(Outcome::RolledBack) => return ReadySummary::Stalled(Reason::RolledBack, rolled_back),
        // Not stalled, because the user wanted this end.
        Some(Outcome::Cancelled) => return ReadySummary::Degraded(Reason::Cancelled, rolled_back),
        None => {}
    }
    let step = upgrade_state.current().and_then(|index| upgrade_state.steps.get(index));
    let (id, description) = step.map_or(("", ""), |step| {
        let description = if upgrade_state.rollback.is_some() {
            step.compensation.as_deref()
        } else {
            Some(step.message.as_str())
        };
        (step.id.as_str(), description.unwrap_or_default())
    });
    let suffix = if cause.is_empty() { String::new() } else { format!(" ({cause})") };
    match wait {
        None if upgrade_state.rollback.is_some() => {
            ReadySummary::Progressing(Reason::RollingBack, format!("{id}: {description}{suffix}"))
        }
        None => ReadySummary::Progressing(Reason::Upgrading, format!("{id}: {description}")),
        Some(wait) => {
            let message = format!("{id}: {}{suffix}", wait.message);
            if wait.stalled {
                ReadySummary::Stalled(wait.reason, message)
            } else {
                ReadySummary::Progressing(wait.reason, message)
            }
        }
    }
}

fn point_of_no_return(
    upgrade: &ClusterUpgrade,
    entry: &JournalEntry,
    upgrade_state: &UpgradeState,
) -> ConditionUpdate {
    let type_ = condition::POINT_OF_NO_RETURN_PASSED;
    let since = |at: Option<Time>| {
        let text = at.map(|at| at.0.strftime(" since %Y-%m-%dT%H:%M:%SZ").to_string());
        text.unwrap_or_else(|| " since it was taken".to_owned())
    };
    if let Some(rollback) = entry.rollback.as_ref().filter(|_| upgrade_state.is_restored()) {
        let since = since(rollback.writes_lost_since.clone());
        let message = if upgrade_state.is_committed() {
            format!("restoring the etcd backup: writes{since} are lost")
        } else {
            format!("the etcd backup was restored: writes{since} are lost")
        };
        return ConditionUpdate::new(
            type_,
            upgrade_state.is_committed(),
            Reason::RestoredFromSnapshot,
            message,
        );
    }
    if upgrade_state.is_committed() {
        let restores = upgrade.spec.on_failure_after_commit == OnFailureAfterCommit::RestoreSnapshot;
        let loss = if !restores || upgrade_state.outcome().is_some() {
            String::new()
        } else if !upgrade_state.has_single_control_plane() {
            "; spec.onFailureAfterCommit has no effect, because an etcd backup cannot be restored in a cluster with several control plane nodes".to_owned()
        } else {
            let since = since(upgrade_state.snapshot_since());
            format!(
                "; if the upgrade fails, the etcd backup is restored, and writes{since} are lost, because spec.onFailureAfterCommit is RestoreSnapshot"
            )
        };
        let message = if entry.from == entry.to {
            format!("the new settings are committed{loss}")
        } else {
            format!("the API server may have stored objects that {} cannot read{loss}", entry.from)
        };
        return ConditionUpdate::new(type_, true, Reason::RollbackImpossible, message);
    }
    let message = format!("the cluster can be rolled back to {}", origin(entry));
    ConditionUpdate::new(type_, false, Reason::RollbackPossible, message)
}

/// Returns one word for the printer column: the phase of the current step, or the outcome.
fn phase(upgrade_state: &UpgradeState, summary: &ReadySummary) -> String {
    match (upgrade_state.outcome(), summary) {
        (Some(outcome), _) => format!("{outcome:?}"),
        (None, ReadySummary::Stalled(..)) => "Stalled".to_owned(),
        (None, ReadySummary::Progressing(Reason::Paused, _)) => "Paused".to_owned(),
        (None, ReadySummary::Progressing(Reason::WaitingForApproval, _)) => "Waiting".to_owned(),
        (None, _) if upgrade_state.rollback.is_some() => "RollingBack".to_owned(),
        (None, _) => upgrade_state
            .current()
            .and_then(|index| upgrade_state.steps.get(index))
            .map_or_else(String::new, |step| step.phase.as_str().to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::testing::kstatus::{Kstatus, assert_phases};
    use crate::testing::objects::new_object;

    /// Returns the record of a started upgrade with these states of its steps, and the cause of its rollback.
    fn entry(states: [&str; 3], undo_cause: Option<&str>) -> JournalEntry {
        let step = |(phase, state): (&str, &str)| {
            json!({
                "id": phase, "phase": phase, "state": state, "message": "m",
                "target": {"kind": "DevCluster", "name": "demo"},
            })
        };
        let steps: Vec<Value> =
            ["Preflight", "Snapshot", "Commit"].into_iter().zip(states).map(step).collect();
        let rollback =
            undo_cause.map(|cause| json!({"cause": cause, "message": "m", "since": "2026-01-01T00:00:00Z"}));
        serde_json::from_value(json!({
            "name": "demo", "uid": "1", "clusterUid": "2", "from": "v1.35.4", "to": "v1.36.3",
            "steps": steps, "rollback": rollback, "transitions": 1,
        }))
        .unwrap()
    }

    fn started(entry: &JournalEntry, wait: Option<&Wait>) -> ClusterUpgrade {
        let upgrade: ClusterUpgrade =
            new_object(&json!({"clusterRef": {"name": "demo"}, "version": "v1.36.3"}));
        let status = build(&upgrade, entry, wait, Timestamp::UNIX_EPOCH);
        ClusterUpgrade { status: Some(status), ..upgrade }
    }

    #[test]
    fn kstatus_reads_every_phase_after_the_start() {
        let running = entry(["Succeeded", "Running", "Planned"], None);
        let approval = Wait::new(Reason::WaitingForApproval, "m");
        let stalled = Wait { stalled: true, ..Wait::new(Reason::StepFailed, "m") };
        let rolling_back = entry(["Succeeded", "RollingBack", "Planned"], Some("StepFailed"));
        let rolled_back = |cause| started(&entry(["RolledBack", "RolledBack", "Planned"], Some(cause)), None);
        assert_phases([
            ("running", started(&running, None), Kstatus::InProgress),
            ("waiting for approval", started(&running, Some(&approval)), Kstatus::InProgress),
            ("stalled", started(&running, Some(&stalled)), Kstatus::Failed),
            ("rolling back", started(&rolling_back, None), Kstatus::InProgress),
            ("rolled back", rolled_back("StepFailed"), Kstatus::Failed),
            ("restored from the etcd backup", rolled_back("FailedAfterCommit"), Kstatus::Failed),
            ("cancelled", rolled_back("Cancelled"), Kstatus::Current),
            ("done", started(&entry(["Succeeded"; 3], None), None), Kstatus::Current),
        ]);
    }
}
