//! Questions about a `ClusterRestore`.

use kube::ResourceExt;
use seedbed_crds::conditions::{Reason, condition};
use seedbed_crds::{ClusterRestore, DevMachine, RestoreStage};
use seedbed_planner::names;

use crate::resources::conditions::HasConditions;

/// Returns how a restore has ended; none before that. It is stored twice, because `kubectl replace` removes the annotation, and a
/// backup can lack the status.
pub fn result(restore: &ClusterRestore) -> Option<&str> {
    annotated_result(restore).or_else(|| {
        let succeeded = restore.condition(condition::SUCCEEDED)?;
        if succeeded.status == "True" {
            return Some(names::SUCCEEDED);
        }
        (succeeded.reason == Reason::RestoreFailed.as_str()).then_some(&succeeded.message)
    })
}

pub fn annotated_result(restore: &ClusterRestore) -> Option<&str> {
    restore.annotations().get(names::RESULT_ANNOTATION).map(String::as_str)
}

/// Returns the stage of a restore that has started and not ended.
pub fn stage(restore: &ClusterRestore) -> Option<RestoreStage> {
    restore.status.as_ref()?.stage.filter(|_| result(restore).is_none())
}

pub fn is_queued(restore: &ClusterRestore) -> bool {
    restore.metadata.deletion_timestamp.is_none()
        && restore
            .condition(condition::SUCCEEDED)
            .is_some_and(|found| found.reason == Reason::Queued.as_str())
}

/// Returns the UID of the cluster on which the restore has started.
pub fn started_on(restore: &ClusterRestore) -> Option<&str> {
    restore.status.as_ref()?.cluster_uid.as_deref()
}

pub fn has_created(restore: &ClusterRestore, machine: &DevMachine) -> bool {
    machine
        .spec
        .source
        .as_ref()
        .is_some_and(|source| source.restore_uid.is_some() && source.restore_uid == restore.metadata.uid)
}

/// Returns the revision of etcd that a control plane has recorded when this restore powered it off.
pub fn last_revision(restore: &ClusterRestore, machine: &DevMachine) -> Option<i64> {
    let (uid, revision) = machine.annotations().get(names::LAST_REVISION_ANNOTATION)?.split_once('/')?;
    revision.parse().ok().filter(|_| restore.metadata.uid.as_deref() == Some(uid))
}
