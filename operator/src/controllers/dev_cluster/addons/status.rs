//! Reports the state of add-ons: what is being installed, and what is not Ready later.

use seedbed_crds::DevCluster;
use seedbed_crds::conditions::{Reason, condition};
use seedbed_planner::Observed;
use seedbed_planner::addons::{self, AddonJob, DesiredAddon, REMOVAL};
use seedbed_planner::conditions::{ConditionUpdate, Status};
use seedbed_planner::names::addon_job;
use seedbed_planner::upgrade::execution::ChildJobState;

use super::{AddonState, ObservedAddons, desired};
use crate::child::ExistingAddonJob;
use crate::controllers::dev_cluster::pod_problems::unready_workloads;
use crate::controllers::dev_cluster::scope::ClusterScope;
use crate::resources::conditions::HasConditions;

/// Returns true if the add-on is installed with its current settings.
pub fn is_installed(scope: &ClusterScope, state: &ObservedAddons, name: &str) -> bool {
    let Some(state) = state.as_ref().and_then(Observed::known) else {
        return false;
    };
    let desired = desired(scope, state.version);
    desired.iter().any(|addon| addon.name == name && has_completed(&state.jobs, addon))
}

fn has_completed(jobs: &[ExistingAddonJob], addon: &DesiredAddon) -> bool {
    jobs.iter().any(|existing| addon.is_installed_by(&existing.job))
}

/// Describes the workloads whose pods are not all Ready: those of one add-on, or of all.
fn describe_unready(scope: &ClusterScope, addon: Option<&str>) -> Vec<String> {
    let found = unready_workloads(&scope.cluster, &scope.view).into_iter();
    found
        .filter(|(name, _)| addon.is_none_or(|addon| addon == *name))
        .map(|(name, workload)| scope.pod_problems.explain(&workload.object, format!("{name}: {workload}")))
        .collect()
}

/// Returns true while a Job runs. No watch reports its end.
pub fn is_working(state: &ObservedAddons) -> bool {
    let state = state.as_ref().and_then(Observed::known);
    let mut jobs = state.into_iter().flat_map(|state| &state.jobs);
    jobs.any(|existing| existing.job.state == ChildJobState::Running)
}

/// Returns false until the operator has read the add-ons in the child cluster for the first time.
fn was_observed(cluster: &DevCluster) -> bool {
    let last = cluster.condition(condition::ADDONS_READY);
    last.is_some_and(|last| last.reason != Reason::WaitingForControlPlane.as_str())
}

/// Returns the condition, unless the cluster neither has nor had add-ons. `upgrade` is the one that changes of add-ons wait for.
pub fn condition(
    scope: &ClusterScope,
    state: &ObservedAddons,
    upgrade: Option<&str>,
) -> Option<ConditionUpdate> {
    let type_ = condition::ADDONS_READY;
    let unknown =
        |why: &str| Some(ConditionUpdate::new(type_, Status::Unknown, Reason::ChildClusterUnreachable, why));
    if let Some((_, message)) = addons::oversized(&scope.cluster.spec).into_iter().next() {
        return Some(ConditionUpdate::new(type_, false, Reason::InvalidSpec, message));
    }
    let AddonState { jobs, version, .. } = match state.as_ref()? {
        Observed::Unknown(why) if !was_observed(&scope.cluster) => {
            return Some(ConditionUpdate::new(
                type_,
                false,
                Reason::WaitingForControlPlane,
                format!("not installed yet: {why}"),
            ));
        }
        Observed::Unknown(why) => return unknown(why),
        Observed::Known(state) => state,
    };
    let desired = desired(scope, *version);
    let job_of = |job: &AddonJob| format!("Job kube-system/{}", addon_job(&job.addon, &job.revision));
    let failed = jobs.iter().find_map(|existing| match &existing.job.state {
        ChildJobState::Failed(why) if existing.job.is_current(&desired) => {
            let (job, why) = (&existing.job, existing.problems.last_failure.as_ref().unwrap_or(why));
            let image = existing.missing_image.as_ref().map(|image| format!("; {image}")).unwrap_or_default();
            Some(format!(
                "{}: {} failed: {why}{image}; correct the add-on, or run `kubectl --namespace kube-system delete job {}` in the cluster to try again",
                job.addon,
                job_of(job),
                addon_job(&job.addon, &job.revision)
            ))
        }
        _ => None,
    });
    let working =
        jobs.iter().filter(|existing| existing.job.state == ChildJobState::Running).map(|existing| {
            let verb = if existing.job.revision == REMOVAL { "removing" } else { "installing" };
            let (job, problems) = (&existing.job, &existing.problems);
            let mut parts = vec![format!(
                "{verb} {}: {} is running since {}",
                job.addon,
                job_of(job),
                existing.created_at
            )];
            parts.extend(problems.pending.iter().map(|why| format!("its pod does not start: {why}")));
            parts.extend(problems.last_failure.iter().map(|why| format!("its last attempt failed: {why}")));
            parts.extend(describe_unready(scope, Some(&job.addon)));
            parts.extend(existing.missing_image.clone());
            parts.join("; ")
        });
    let working = working.reduce(|all, one| format!("{all}; {one}"));
    let until = upgrade.map(|name| format!("; waiting for ClusterUpgrade {name}")).unwrap_or_default();
    let missing: Vec<&str> =
        desired.iter().filter(|addon| !has_completed(jobs, addon)).map(|addon| addon.name.as_str()).collect();
    let surplus = jobs
        .iter()
        .map(|existing| &existing.job.addon)
        .find(|name| desired.iter().all(|addon| addon.name != **name));
    Some(match (failed, working) {
        (Some(message), _) => ConditionUpdate::new(type_, false, Reason::AddonFailed, message),
        (None, Some(message)) => ConditionUpdate::new(type_, false, Reason::InstallingAddons, message),
        (None, None) if !missing.is_empty() => {
            let message = format!("not installed yet: {}{until}", missing.join(", "));
            ConditionUpdate::new(type_, false, Reason::InstallingAddons, message)
        }
        (None, None) if let Some(name) = surplus => ConditionUpdate::new(
            type_,
            false,
            Reason::InstallingAddons,
            format!("not removed yet: {name}{until}"),
        ),
        (None, None) => {
            if let Observed::Unknown(why) = &scope.view.release_workloads {
                return unknown(why);
            }
            let unready = describe_unready(scope, None);
            if !unready.is_empty() {
                let message = unready.join("; ");
                return Some(ConditionUpdate::new(type_, false, Reason::AddonNotReady, message));
            }
            let names: Vec<&str> = desired.iter().map(|addon| addon.name.as_str()).collect();
            let message = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
            ConditionUpdate::new(type_, true, Reason::AddonsInstalled, message)
        }
    })
}
