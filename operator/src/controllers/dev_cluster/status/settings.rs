//! The condition about the settings of a cluster's control plane.

use seedbed_crds::conditions::{Reason, condition};
use seedbed_planner::cluster::{Assessment, ClusterObservation};
use seedbed_planner::conditions::{ConditionUpdate, Status};
use seedbed_planner::upgrade::settings_target::{NewUpgrade, SettingsDecision};

use super::super::scope::ClusterScope;

/// `version` is the reason of the condition `VersionDrift`.
pub fn drift(
    scope: &ClusterScope,
    observed: &ClusterObservation,
    assessment: &Assessment,
    version: Reason,
) -> Option<ConditionUpdate> {
    let type_ = condition::SETTINGS_DRIFT;
    if let (Err(problem), true) = (&observed.spec, observed.control_plane.initialized) {
        return Some(ConditionUpdate::new(type_, Status::Unknown, problem.reason, problem.message.clone()));
    }
    let about =
        |name: &str, state: &str| match scope.upgrade_problems.iter().find(|(upgrade, _)| upgrade == name) {
            Some((_, problem)) => format!("ClusterUpgrade {name} {state}: {problem}"),
            None => format!("ClusterUpgrade {name} {state}"),
        };
    let ended = |name, state| {
        format!("{}; correct the spec, or delete the ClusterUpgrade to retry", about(name, state))
    };
    let (reason, message) = match assessment.settings.as_ref()? {
        SettingsDecision::UpToDate => return Some(ConditionUpdate::new(type_, false, Reason::AsExpected, "")),
        SettingsDecision::FollowsVersion => {
            let reason = if version == Reason::ChildClusterUnreachable { Reason::UpgradeInProgress } else { version };
            (reason, "the settings are applied with or after the version upgrade: see the VersionDrift condition".to_owned())
        }
        SettingsDecision::Create(NewUpgrade { name, .. }) | SettingsDecision::InProgress(name) => {
            (Reason::UpgradeInProgress, about(name, "is in progress"))
        }
        SettingsDecision::Delete(name) => (Reason::UpgradeInProgress, format!("deleting ClusterUpgrade {name}, which was not started")),
        SettingsDecision::Failed(name) => (Reason::UpgradeFailed, ended(name, "was rolled back")),
        SettingsDecision::Cancelled(name) => (Reason::UpgradeCancelled, ended(name, "was canceled")),
        SettingsDecision::Restored => (
            Reason::Restored,
            "a ClusterRestore has restored earlier settings: change the spec to match status.appliedSettings, or create a ClusterUpgrade to apply the spec".to_owned(),
        ),
    };
    Some(ConditionUpdate::new(type_, true, reason, message))
}
