//! Runs the checks of an upgrade in its cluster.

use std::collections::BTreeMap;

use futures::future::join_all;
use seedbed_crds::{HttpGetCheck, UpgradeCheck};
use seedbed_planner::Observed;
use seedbed_planner::upgrade::execution::{Check, ChildJobState};
use seedbed_planner::upgrade::preflight::CheckResult;

use super::Reconciler;
use super::scope::UpgradeScope;
use crate::child::{CheckJobStatus, ChildCluster, ChildClusterError, check_job_request};
use crate::error::{ReconcileError, StepKind};
use crate::kube_ext::metadata;

/// Tries the checks before the upgrade starts. A dry run of the upgrade skips the Jobs: a server-side dry run
/// stores nothing, but the cluster's audit log lists it as a write.
pub async fn dry_run(
    child: &dyn ChildCluster,
    checks: &[UpgradeCheck],
    upgrade: &str,
    dry_run: bool,
) -> Vec<CheckResult> {
    let run = |check: UpgradeCheck| async move {
        let name = check.name.clone();
        if let Some(http_get) = &check.http_get {
            return Some(CheckResult::Probe(name, Observed::from(child.probe(http_get).await)));
        }
        let job = check_job_request(upgrade, &check).filter(|_| !dry_run)?;
        Some(CheckResult::Job(name, dry_run_result(child.dry_run_job(&job).await)))
    };
    let results = join_all(checks.iter().cloned().map(run)).await;
    results.into_iter().flatten().collect()
}

/// Returns unknown results for a cluster that is unreachable.
pub fn unknown_results(checks: &[UpgradeCheck], dry_run: bool, why: &str) -> Vec<CheckResult> {
    let unknown = || Observed::unknown(why);
    checks
        .iter()
        .filter_map(|check| match &check.http_get {
            Some(_) => Some(CheckResult::Probe(check.name.clone(), unknown())),
            None => (!dry_run).then(|| CheckResult::Job(check.name.clone(), unknown())),
        })
        .collect()
}

fn dry_run_result(result: Result<(), ChildClusterError>) -> Observed<Result<(), String>> {
    match result {
        Ok(()) => Observed::Known(Ok(())),
        // 429 means that the API server is overloaded.
        Err(ChildClusterError::Refused { code, message, .. }) if code != 429 => Observed::Known(Err(message)),
        Err(error) => Observed::unknown(error.to_string()),
    }
}

/// Returns the results of the checks during the soak, and the problems of their pods. `key` identifies the soak in the cache.
pub async fn observe(
    scope: &UpgradeScope,
    key: &str,
    reconciler: &Reconciler,
) -> (Vec<(String, Check)>, BTreeMap<String, String>) {
    let checks = &scope.upgrade.spec.checks;
    let jobs = if checks.iter().any(|check| check.job.is_some()) {
        Observed::from(scope.child.check_jobs(&metadata::uid(&scope.upgrade)).await)
    } else {
        Observed::Known(Vec::new())
    };
    let mut problems = BTreeMap::new();
    for found in jobs.known().into_iter().flatten().filter(|found| found.state != ChildJobState::Complete) {
        // The problem only adds to a message, which stays true without it.
        let problem = scope.child.pod_problem(&found.job.namespace, &found.job.pod_selector()).await;
        problems.extend(problem.ok().flatten().map(|problem| (found.check.clone(), problem.to_string())));
    }
    let jobs = &jobs;
    let run = |check: UpgradeCheck| async move {
        let result = match &check.http_get {
            Some(http_get) => Check::Probe(probe(scope, &check.name, http_get, key, reconciler).await),
            None => Check::Job(jobs.clone().map(|jobs| job_state(&jobs, &check.name))),
        };
        (check.name, result)
    };
    (join_all(checks.iter().cloned().map(run)).await, problems)
}

fn job_state(jobs: &[CheckJobStatus], check: &str) -> ChildJobState {
    let job = jobs.iter().find(|job| job.check == check);
    job.map_or(ChildJobState::NotStarted, |job| job.state.clone())
}

/// Returns the cached result of an HTTP check, or runs it.
async fn probe(
    scope: &UpgradeScope,
    check: &str,
    http_get: &HttpGetCheck,
    key: &str,
    reconciler: &Reconciler,
) -> Result<(), String> {
    let ctx = &*reconciler.ctx;
    let key = format!("{key} {check}");
    let clock = &ctx.clock;
    if let Some(known) = reconciler.probe_results.get(&key, clock.elapsed()) {
        return known;
    }
    let result = scope.child.probe(http_get).await;
    let result = result.unwrap_or_else(|error| Err(error.to_string()));
    reconciler.probe_results.insert(&key, result.clone(), clock.elapsed());
    result
}

/// Creates the Job of the check, unless it exists.
pub async fn start(scope: &UpgradeScope, check: &str) -> Result<(), ReconcileError> {
    let mut checks = scope.upgrade.spec.checks.iter();
    let check = checks.find(|candidate| candidate.name == check);
    let Some(job) = check.and_then(|check| check_job_request(&metadata::uid(&scope.upgrade), check)) else {
        return Ok(());
    };
    scope.child.create_job(&job).await.map_err(|error| match error {
        ChildClusterError::Refused { .. } => ReconcileError::step(StepKind::Check, error),
        other => other.into(),
    })
}

/// Deletes the Jobs of all checks of the upgrade, including those that its spec no longer has.
pub async fn remove(child: &dyn ChildCluster, upgrade: &str) -> Result<(), ReconcileError> {
    for job in child.check_jobs(upgrade).await? {
        child.delete_job(&job.job).await?;
    }
    Ok(())
}
