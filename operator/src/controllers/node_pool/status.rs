//! Builds the status of a `NodePool`, without I/O.

use jiff::Timestamp;
use seedbed_crds::conditions::{Reason, condition};
use seedbed_crds::{DevMachine, HibernationStage, NodePoolStatus};
use seedbed_planner::conditions::{self, ConditionUpdate, ReadySummary, Status};
use seedbed_planner::decision::Wait;
use seedbed_planner::hibernation;
use seedbed_planner::node_pool::{PoolPlan, Size};

use super::machines::selector;
use super::scope::PoolScope;
use crate::kube_ext::metadata;
use crate::resources::machine;
use crate::resources::worker_readiness::WorkerReadiness;

/// Returns the status after a reconcile. `problem` replaces the summary of the machines.
pub fn build(
    scope: &PoolScope,
    plan: &PoolPlan,
    problem: Option<ReadySummary>,
    version: Option<String>,
    now: Timestamp,
) -> NodePoolStatus {
    let PoolScope { pool, cluster, machines, .. } = scope;
    let old = pool.status.clone().unwrap_or_default();
    let workers = WorkerReadiness::new(machines);
    let missing_settings =
        |m: &DevMachine| cluster.as_ref().and_then(|cluster| machine::missing_settings(m, cluster));
    let is_current = |m: &&DevMachine| {
        cluster.as_ref().is_some_and(|cluster| scope.is_up_to_date(cluster, m))
            && scope.size(m) == Size::Current
            && missing_settings(m).is_none()
    };
    let current = i32::try_from(machines.iter().filter(is_current).count()).unwrap_or(i32::MAX);
    let kept = kept(scope, plan);
    let summary = problem.unwrap_or_else(|| match kept.clone() {
        Some(Wait { stalled: true, reason, message, .. }) => ReadySummary::Stalled(reason, message),
        Some(Wait { reason, message, .. }) => ReadySummary::Unknown(reason, message),
        None => {
            summarize(pool.spec.replicas, &workers, current, plan, machines.iter().find_map(missing_settings))
        }
    });
    let waking = cluster.as_ref().and_then(|cluster| cluster.status.as_ref()?.hibernation.as_ref());
    let waking = waking.filter(|found| found.stage == HibernationStage::Waking);
    let summary = waking
        .and_then(|found| hibernation::while_waking(&summary, now.duration_since(found.since.0)))
        .unwrap_or(summary);
    let mut updates = summary.conditions();
    let total = workers.total;
    let type_ = condition::UP_TO_DATE;
    updates.push(if let Err(message) = &scope.contents {
        ConditionUpdate::new(type_, Status::Unknown, Reason::SecretNotFound, message.clone())
    } else if cluster.is_some() && current == total {
        ConditionUpdate::new(type_, true, Reason::AsExpected, "all machines are up to date")
    } else if let Some(wait) = kept {
        ConditionUpdate::new(type_, false, wait.reason, wait.message)
    } else {
        let message = format!("{current} of {total} machines are up to date");
        ConditionUpdate::new(type_, false, Reason::RollingOut, message)
    });
    let generation = pool.metadata.generation;
    NodePoolStatus {
        observed_generation: generation,
        conditions: conditions::merge_conditions(&old.conditions, updates, generation, now),
        phase: Some(summary.phase().to_owned()),
        replicas: total,
        ready_replicas: workers.ready,
        up_to_date_replicas: current,
        selector: Some(selector(pool)),
        // A pool that is being deleted keeps its version. A pool without a cluster has none.
        version: match cluster {
            Some(_) => version,
            None => old.version.filter(|_| pool.metadata.deletion_timestamp.is_some()),
        },
    }
}

/// Returns why machines stay that the pool would delete otherwise.
fn kept(scope: &PoolScope, plan: &PoolPlan) -> Option<Wait> {
    let machines = scope.machines.iter().filter(|machine| plan.kept.contains(&metadata::name(*machine)));
    let mut protections: Vec<Wait> = machines.filter_map(|machine| scope.protection(machine)).collect();
    protections.sort_by(|a, b| a.message.cmp(&b.message));
    protections
        .into_iter()
        .reduce(|all, next| Wait { message: format!("{}; {}", all.message, next.message), ..all })
}

/// `settings` describes a machine that lacks the cluster's.
fn summarize(
    desired: i32,
    workers: &WorkerReadiness,
    current: i32,
    plan: &PoolPlan,
    settings: Option<String>,
) -> ReadySummary {
    let total = workers.total;
    let ready = workers.ready;
    if let Some(upgrade) = &plan.blocked_by_upgrade {
        let message = format!(
            "{total} of {desired} machines exist; the others are created after ClusterUpgrade {upgrade} completes"
        );
        return ReadySummary::Progressing(Reason::UpgradeInProgress, message);
    }
    if current < total {
        let message = format!("{current} of {total} machines are up to date, {ready} of {desired} are Ready");
        let message = [message].into_iter().chain(settings).collect::<Vec<_>>().join("; ");
        return ReadySummary::Progressing(Reason::RollingOut, workers.with_cause(message));
    }
    if total != desired || plan.has_changes() {
        let message = format!("{total} machines exist, but spec.replicas is {desired}");
        return ReadySummary::Progressing(Reason::Scaling, workers.with_cause(message));
    }
    if let Some(reason) = workers.outage(desired) {
        return ReadySummary::Degraded(reason, workers.message(desired));
    }
    match workers.unknown(desired) {
        _ if ready >= desired => ReadySummary::Ready,
        Some(reason) => ReadySummary::Unknown(reason, workers.message(desired)),
        None => ReadySummary::Progressing(Reason::WorkersNotReady, workers.message(desired)),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
    use seedbed_crds::{DevMachine, HibernationStatus, NodePool};
    use seedbed_planner::machine_template::{self, FileContents};
    use serde_json::json;

    use super::*;
    use crate::testing::kstatus::{Kstatus, assert_phases};
    use crate::testing::objects::{joined_machine, new_cluster, new_object};

    /// Returns a pool with one replica.
    fn new_pool() -> NodePool {
        new_object(&json!({
            "clusterRef": {"name": "demo"}, "replicas": 1,
            "machine": {"cpus": 2, "memory": "2Gi", "disk": "20Gi"},
        }))
    }

    /// Returns a machine of the current template.
    fn worker(ready: &str, reason: &str) -> DevMachine {
        let mut machine = joined_machine("Worker", ready, reason);
        let version = machine.spec.version.clone();
        machine.spec.template_hash = machine_template::worker_hash(
            &new_cluster().spec,
            &new_pool().spec,
            &version,
            &FileContents::new(),
        );
        machine
    }

    fn reconciled(
        pool: NodePool,
        machines: Vec<DevMachine>,
        plan: &PoolPlan,
        problem: Option<ReadySummary>,
    ) -> NodePool {
        let cluster = Some(new_cluster());
        let contents = Ok(FileContents::new());
        let scope = PoolScope {
            pool,
            cluster,
            machines,
            contents,
            skewed: BTreeSet::new(),
            volumes: seedbed_planner::Observed::NOT_READ,
        };
        let status = build(&scope, plan, problem, None, Timestamp::UNIX_EPOCH);
        NodePool { status: Some(status), ..scope.pool }
    }

    /// Argo CD shows an unknown state as Degraded.
    #[test]
    fn pool_wakes_with_its_cluster() {
        let mut cluster = new_cluster();
        let waking = HibernationStatus {
            stage: HibernationStage::Waking,
            since: Time(Timestamp::UNIX_EPOCH),
            saved_memory_bytes: None,
        };
        cluster.status.get_or_insert_default().hibernation = Some(waking);
        let scope = PoolScope {
            pool: new_pool(),
            cluster: Some(cluster),
            machines: vec![worker("Unknown", "ChildClusterUnreachable")],
            contents: Ok(FileContents::new()),
            skewed: BTreeSet::new(),
            volumes: seedbed_planner::Observed::NOT_READ,
        };
        let reason = |now| {
            let conditions = build(&scope, &PoolPlan::default(), None, None, now).conditions;
            conditions.into_iter().find(|found| found.type_ == condition::READY).unwrap().reason
        };
        assert_eq!(reason(Timestamp::UNIX_EPOCH), "Waking");
        assert_eq!(reason(Timestamp::UNIX_EPOCH + hibernation::WAKE_TIMEOUT), "ChildClusterUnreachable");
    }

    #[test]
    fn kstatus_reads_every_phase() {
        let with = |machines| reconciled(new_pool(), machines, &PoolPlan::default(), None);
        let blocked = |problem| reconciled(new_pool(), Vec::new(), &PoolPlan::default(), Some(problem));
        let during_upgrade = PoolPlan { blocked_by_upgrade: Some("next".to_owned()), ..PoolPlan::default() };
        let mut deleting = new_pool();
        deleting.metadata.deletion_timestamp = Some(Time(Timestamp::UNIX_EPOCH));
        assert_phases([
            ("ready", with(vec![worker("True", "AsExpected")]), Kstatus::Current),
            ("scaling", with(Vec::new()), Kstatus::InProgress),
            ("rolling out", with(vec![joined_machine("Worker", "True", "AsExpected")]), Kstatus::InProgress),
            ("worker not ready", with(vec![worker("False", "NodeNotReady")]), Kstatus::InProgress),
            ("worker unknown", with(vec![worker("Unknown", "HostUnreachable")]), Kstatus::InProgress),
            (
                "waiting for an upgrade",
                reconciled(new_pool(), Vec::new(), &during_upgrade, None),
                Kstatus::InProgress,
            ),
            ("paused", blocked(ReadySummary::Degraded(Reason::Paused, String::new())), Kstatus::InProgress),
            (
                "without a cluster",
                blocked(ReadySummary::Stalled(Reason::ClusterNotFound, String::new())),
                Kstatus::Failed,
            ),
            ("deleting", reconciled(deleting, Vec::new(), &PoolPlan::default(), None), Kstatus::Terminating),
        ]);
    }
}
