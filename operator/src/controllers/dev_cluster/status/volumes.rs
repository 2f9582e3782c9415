//! The volumes of the add-on `seedbed-csi`, and the condition about them.

use seedbed_crds::conditions::{Reason, condition};
use seedbed_crds::{DevCluster, VolumeStatus};
use seedbed_planner::conditions::ConditionUpdate;

use crate::resources::conditions::HasConditions;
use crate::resources::volumes::{VolumeReport, has_addon, in_status};

const NAMED_PROBLEMS: usize = 3;

/// Without a report, the status stays as it is: the operator has just started, or the cluster does not respond.
pub fn list<'a>(cluster: &'a DevCluster, report: Option<&'a VolumeReport>) -> &'a [VolumeStatus] {
    report.map_or(in_status(cluster), |report| &report.volumes)
}

pub fn condition(cluster: &DevCluster, report: Option<&VolumeReport>) -> Option<ConditionUpdate> {
    if !has_addon(cluster) && list(cluster, report).is_empty() {
        return None;
    }
    let message = match report {
        None => cluster.condition(condition::VOLUMES_READY)?.message.clone(),
        Some(VolumeReport { problems, .. }) => {
            let more = (problems.len() > NAMED_PROBLEMS)
                .then(|| format!("and {} more", problems.len() - NAMED_PROBLEMS));
            problems.iter().take(NAMED_PROBLEMS).cloned().chain(more).collect::<Vec<_>>().join("\n")
        }
    };
    let reason = if message.is_empty() { Reason::AsExpected } else { Reason::VolumeOperationFailed };
    Some(ConditionUpdate::new(condition::VOLUMES_READY, message.is_empty(), reason, message))
}
