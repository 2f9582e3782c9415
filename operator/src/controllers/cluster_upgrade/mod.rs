//! `ClusterUpgrade`: plans an upgrade, checks what prevents it, and executes it unless only a dry run is
//! requested.

mod checks;
mod cluster_snapshots;
mod execute;
mod execution;
mod execution_status;
mod guest_info;
mod guest_info_parser;
mod interruptions;
mod job;
mod observe_health;
mod observe_machine;
mod observe_step;
mod preflight;
mod preflight_status;
mod record;
mod recovery;
mod resize;
mod scope;
mod settings;
mod watches;

use std::sync::Arc;
use std::time::Duration;

use execution::CleanupState;
use interruptions::Interruptions;
use jiff::Timestamp;
use kube::runtime::controller::Action;
use kube::{Api, ResourceExt};
use preflight::{PreflightOutcome, PreflightReport};
use record::UpgradeRecord;
use recovery::RecoveredState;
use seedbed_crds::conditions::Reason;
use seedbed_crds::{ClusterUpgrade, RequestCounts};
use seedbed_planner::Observed;
use seedbed_planner::conditions::{ReadySummary, update_conditions};
use seedbed_planner::upgrade::Effect;
use seedbed_planner::upgrade::execution::UpgradeState;
use seedbed_planner::upgrade::preflight::{GuestInfo, summary};

use crate::cache::SharedWatches;
use crate::cluster_state::lock;
use crate::error::ReconcileError;
use crate::kube_ext::metadata;
use crate::kube_ext::metadata::describe;
use crate::reconcile::runner::run_controller;
use crate::reconcile::{ControllerContext, finalizer};
use crate::resources::upgrade::JournalEntry;
use crate::runtime::ttl_cache::TtlCache;
use crate::runtime::{effect, jitter};

/// Interval when nothing is left to do. Most of what a preflight checks is in the child cluster and has no
/// watch.
const RESYNC_INTERVAL: Duration = Duration::from_mins(5);
/// Interval until the first state of the cluster's own API is known. Without it, a healthy cluster would be
/// reported as Unknown for a moment.
const INITIAL_SYNC_INTERVAL: Duration = Duration::from_secs(2);
/// Interval while another upgrade runs, a state is unknown, or the preflight fails. The problem may be
/// temporary, such as a pod that is not Ready right after a rollback, or a user may be fixing it.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// Time to live of completed jobs.
const COMPLETED_JOB_TTL: Duration = Duration::from_hours(2);
/// Time to live of the states of machines. A machine that waits for longer counts from then on again.
const MACHINE_STATE_TTL: Duration = Duration::from_hours(7 * 24);
/// Time to live of finished clean-ups.
const CLEANUP_TTL: Duration = Duration::from_hours(24);
/// Interval at which requests of an API server are counted during the soak. An emulated API server takes tens
/// of seconds for its metrics.
const REQUEST_COUNT_TTL: Duration = Duration::from_secs(30);
/// Minimum interval between two requests of an HTTP check.
const PROBE_TTL: Duration = Duration::from_secs(8);

/// Runs the controller until `shutdown` is ready.
pub async fn run(
    ctx: &Arc<ControllerContext>,
    watches: &SharedWatches,
    shutdown: impl Future<Output = ()> + Send + Sync + 'static,
) {
    let controller = watches::controller(ctx, watches);
    let reconciler = Arc::new(Reconciler {
        ctx: ctx.clone(),
        completed_jobs: TtlCache::with_ttl(COMPLETED_JOB_TTL),
        machine_states: TtlCache::with_ttl(MACHINE_STATE_TTL),
        interruptions: Interruptions::new(),
        cleanups: TtlCache::with_ttl(CLEANUP_TTL),
        guest_info: TtlCache::with_ttl(guest_info::TTL),
        request_counts: TtlCache::with_ttl(REQUEST_COUNT_TTL),
        probe_results: TtlCache::with_ttl(PROBE_TTL),
    });
    run_controller(controller, "clusterupgrade", ctx.clone(), shutdown, move |upgrade| {
        let reconciler = reconciler.clone();
        async move { Box::pin(reconcile(&upgrade, &reconciler)).await }
    })
    .await;
}

/// The context, and observations that are expensive or final.
struct Reconciler {
    ctx: Arc<ControllerContext>,
    /// Succeeded jobs of upgrades, by their machine's UID and their token.
    completed_jobs: TtlCache<()>,
    /// States of machines in the current step and since when they are in them, by the machine's UID and the
    /// step's token.
    machine_states: TtlCache<(&'static str, Timestamp)>,
    /// Since when upgrades have run without an interruption.
    interruptions: Interruptions,
    /// Clean-ups of completed upgrades, by the upgrade's UID.
    cleanups: TtlCache<CleanupState>,
    /// Resources of guests, by the UIDs of upgrade and machine.
    guest_info: TtlCache<GuestInfo>,
    /// Requests that an API server has answered, by the upgrade's UID.
    request_counts: TtlCache<Observed<RequestCounts>>,
    /// Results of HTTP checks, by the upgrade's UID and the check's name.
    probe_results: TtlCache<Result<(), String>>,
}

/// Plans, starts or continues the upgrade, depending on what is recorded of it.
async fn reconcile(cached: &ClusterUpgrade, reconciler: &Reconciler) -> Result<Action, ReconcileError> {
    let ctx = &*reconciler.ctx;
    let api = Api::<ClusterUpgrade>::namespaced(ctx.client.clone(), &metadata::namespace(cached));
    let found =
        api.get_opt(&cached.name_any()).await.map_err(|e| ReconcileError::api(describe(cached), e))?;
    let Some(upgrade) = found.filter(|found| found.uid() == cached.uid()) else {
        return Ok(Action::await_change());
    };
    if upgrade.metadata.deletion_timestamp.is_some() && !finalizer::is_set(&upgrade) {
        return Ok(Action::await_change());
    }
    if upgrade.spec.dry_run {
        return Box::pin(reconcile_planned(upgrade, None, reconciler)).await;
    }
    match Box::pin(reconcile_recorded(upgrade.clone(), reconciler)).await {
        Err(error) if error.is_newer_format() => {
            let (mut status, generation) =
                (upgrade.status.clone().unwrap_or_default(), upgrade.metadata.generation);
            let summary = ReadySummary::Stalled(Reason::OperatorOutdated, error.to_string());
            let updates = summary.completion_conditions(Reason::Upgraded, "");
            status.conditions = update_conditions(&status.conditions, updates, generation, ctx.clock.now());
            status.observed_generation = generation;
            update_status(&upgrade, status, RETRY_INTERVAL, ctx).await
        }
        result => result,
    }
}

/// Continues with what is recorded of an upgrade that is no dry run.
async fn reconcile_recorded(
    upgrade: ClusterUpgrade,
    reconciler: &Reconciler,
) -> Result<Action, ReconcileError> {
    match record::load(&upgrade, &reconciler.ctx.client).await? {
        UpgradeRecord::Finished(entry) => execution::reconcile_finished(upgrade, &entry, reconciler).await,
        UpgradeRecord::Active(active) => {
            Box::pin(execution::reconcile_active(upgrade, active, reconciler)).await
        }
        UpgradeRecord::None(holder) => Box::pin(reconcile_unrecorded(upgrade, holder, reconciler)).await,
    }
}

/// Reconciles an upgrade without a record: it was not started, or its records are lost.
async fn reconcile_unrecorded(
    upgrade: ClusterUpgrade,
    holder: Option<String>,
    reconciler: &Reconciler,
) -> Result<Action, ReconcileError> {
    let ctx = &*reconciler.ctx;
    // A status with a plan is not lost: the operator stopped between the plan and the start.
    let is_planned = upgrade.status.as_ref().is_some_and(|status| !status.steps.is_empty());
    let has_lost_records = finalizer::is_set(&upgrade) && !is_planned;
    if holder.is_none() && (has_lost_records || recovery::finishes_another(&upgrade, ctx)) {
        match recovery::recover(&upgrade, has_lost_records, ctx).await? {
            RecoveredState::Active(entry) => {
                start(&upgrade, &entry, ctx).await?;
                return Ok(Action::requeue(Duration::ZERO));
            }
            RecoveredState::Unknown(why) => {
                let summary = ReadySummary::Unknown(Reason::ChildClusterUnreachable, why);
                let outcome = PreflightOutcome::NotApplicable(summary.clone());
                let status = preflight_status::build(&upgrade, outcome, &summary, None, ctx.clock.now());
                return update_status(&upgrade, status, RETRY_INTERVAL, ctx).await;
            }
            RecoveredState::NotStarted => {}
        }
    }
    if upgrade.metadata.deletion_timestamp.is_some() {
        execution::remove_finalizer(&upgrade, ctx).await?;
        return Ok(Action::await_change());
    }
    Box::pin(reconcile_planned(upgrade, holder, reconciler)).await
}

/// Runs the preflight, updates the status, and starts the upgrade if nothing prevents it.
async fn reconcile_planned(
    upgrade: ClusterUpgrade,
    holder: Option<String>,
    reconciler: &Reconciler,
) -> Result<Action, ReconcileError> {
    let ctx = &*reconciler.ctx;
    let Some(preflight) = preflight::run(&upgrade, reconciler).await? else {
        return Ok(Action::requeue(INITIAL_SYNC_INTERVAL));
    };
    let now = ctx.clock.now();
    let outcome = decide(&upgrade, &preflight, holder.as_deref());
    let entry = match (&outcome, &preflight) {
        (PlanOutcome::Start, PreflightOutcome::Report(report)) => first_entry(&upgrade, report, now, ctx),
        _ => None,
    };
    let success = match &outcome {
        PlanOutcome::UpToDate(message) => Some(message.as_str()),
        _ => None,
    };
    let status = preflight_status::build(&upgrade, preflight, &outcome.summary(), success, now);
    let is_status_current = upgrade.status.as_ref() == Some(&status);
    let Some(entry) = entry else {
        let interval = match outcome {
            _ if upgrade.spec.dry_run => RESYNC_INTERVAL,
            PlanOutcome::Blocked(
                ReadySummary::Progressing(Reason::Queued, _)
                | ReadySummary::Unknown(..)
                | ReadySummary::Stalled(Reason::PreflightFailed, _),
            ) => RETRY_INTERVAL,
            _ => RESYNC_INTERVAL,
        };
        let action = update_status(&upgrade, status, interval, ctx).await?;
        if is_status_current && finalizer::is_set(&upgrade) {
            // It was started once, but no record is left that the finalizer could protect.
            execution::remove_finalizer(&upgrade, ctx).await?;
        }
        return Ok(action);
    };
    let api = Api::<ClusterUpgrade>::namespaced(ctx.client.clone(), &metadata::namespace(&upgrade));
    let postponed = ctx.statuses.write_throttled(&api, &upgrade, status).await?;
    if is_status_current {
        start(&upgrade, &entry, ctx).await?;
    }
    Ok(Action::requeue(postponed.unwrap_or(Duration::ZERO)))
}

/// Writes the status, and requeues the upgrade after the interval.
async fn update_status(
    upgrade: &ClusterUpgrade,
    status: seedbed_crds::ClusterUpgradeStatus,
    interval: Duration,
    ctx: &ControllerContext,
) -> Result<Action, ReconcileError> {
    let api = Api::<ClusterUpgrade>::namespaced(ctx.client.clone(), &metadata::namespace(upgrade));
    let postponed = ctx.statuses.write_throttled(&api, upgrade, status).await?;
    let interval = jitter(&*ctx.random, interval);
    Ok(Action::requeue(postponed.map_or(interval, |postponed| postponed.min(interval))))
}

/// What follows from a preflight.
enum PlanOutcome {
    Start,
    /// The cluster already runs the version; with the message of the status.
    UpToDate(String),
    /// The upgrade does not start; with the summary of the status.
    Blocked(ReadySummary),
}

impl PlanOutcome {
    fn summary(&self) -> ReadySummary {
        match self {
            Self::Start => {
                ReadySummary::Progressing(Reason::Upgrading, "the preflight checks passed".to_owned())
            }
            Self::UpToDate(_) => ReadySummary::Ready,
            Self::Blocked(summary) => summary.clone(),
        }
    }
}

fn decide(upgrade: &ClusterUpgrade, preflight: &PreflightOutcome, holder: Option<&str>) -> PlanOutcome {
    let report = match preflight {
        PreflightOutcome::NotApplicable(summary) => return PlanOutcome::Blocked(summary.clone()),
        PreflightOutcome::Report(report) => report,
    };
    if !upgrade.spec.dry_run && report.is_up_to_date {
        return PlanOutcome::UpToDate(format!("the cluster runs {}", report.to));
    }
    if upgrade.spec.cancel {
        let message = "spec.cancel is true; the upgrade was not started".to_owned();
        return PlanOutcome::Blocked(ReadySummary::Degraded(Reason::Cancelled, message));
    }
    let summary = summary(&report.findings);
    if upgrade.spec.dry_run || summary != ReadySummary::Ready {
        return PlanOutcome::Blocked(summary);
    }
    match holder {
        None => PlanOutcome::Start,
        Some(other) => {
            let message = format!("waiting for {other}, which is running on the same cluster");
            PlanOutcome::Blocked(ReadySummary::Progressing(Reason::Queued, message))
        }
    }
}

fn first_entry(
    upgrade: &ClusterUpgrade,
    report: &PreflightReport,
    now: Timestamp,
    ctx: &ControllerContext,
) -> Option<JournalEntry> {
    let (plan, from) = (report.plan.as_ref()?, report.from?);
    let cluster_uid =
        ctx.caches.cluster_uid(&metadata::namespace(upgrade), &upgrade.spec.cluster_ref.name)?;
    let upgrade_state = UpgradeState::started(metadata::uid(upgrade), plan.steps.clone(), now);
    let entry = JournalEntry::new(upgrade, cluster_uid, (from, report.to), upgrade_state);
    Some(JournalEntry { settings: report.settings.clone(), ..entry })
}

/// Adds the finalizer and acquires the upgrade lock of the cluster.
async fn start(
    upgrade: &ClusterUpgrade,
    entry: &JournalEntry,
    ctx: &ControllerContext,
) -> Result<(), ReconcileError> {
    let client = &ctx.client;
    let work = async {
        if !finalizer::is_set(upgrade) {
            finalizer::add(client, upgrade).await?;
        }
        lock::acquire(client, upgrade, entry).await
    };
    effect::execute(describe(upgrade), Effect::AcquireLock, work).await
}

#[cfg(test)]
mod tests {
    use seedbed_crds::{PreflightCheck, PreflightFinding, PreflightSeverity};
    use seedbed_planner::decision::Wait;
    use seedbed_planner::upgrade::Version;
    use serde_json::{Value, json};

    use super::*;
    use crate::testing::kstatus::{Kstatus, assert_phases};
    use crate::testing::objects::new_object;

    fn new_upgrade(dry_run: bool, cancel: bool) -> ClusterUpgrade {
        new_object(&json!({
            "clusterRef": {"name": "demo"}, "version": "v1.36.3", "dryRun": dry_run, "cancel": cancel,
        }))
    }

    /// Returns an upgrade that was not started, after its preflight.
    fn planned(upgrade: ClusterUpgrade, preflight: PreflightOutcome, holder: Option<&str>) -> ClusterUpgrade {
        let outcome = decide(&upgrade, &preflight, holder);
        let success = match &outcome {
            PlanOutcome::UpToDate(message) => Some(message.as_str()),
            _ => None,
        };
        let now = Timestamp::UNIX_EPOCH;
        let status = preflight_status::build(&upgrade, preflight, &outcome.summary(), success, now);
        ClusterUpgrade { status: Some(status), ..upgrade }
    }

    /// Returns a preflight with one finding of this severity, or without one.
    fn preflight(severity: Option<PreflightSeverity>) -> PreflightReport {
        let finding = |severity| PreflightFinding {
            check: PreflightCheck::Webhooks,
            object: "o".to_owned(),
            severity,
            message: "m".to_owned(),
            skipped: false,
        };
        PreflightReport {
            from: Version::parse("v1.35.4"),
            to: Version::parse("v1.36.3").unwrap(),
            plan: None,
            findings: severity.map(finding).into_iter().collect(),
            is_up_to_date: false,
            settings: None,
        }
    }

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
        let upgrade = new_upgrade(false, false);
        let status = execution_status::build(&upgrade, entry, wait, Timestamp::UNIX_EPOCH);
        ClusterUpgrade { status: Some(status), ..upgrade }
    }

    #[test]
    fn kstatus_reads_every_phase_before_the_start() {
        let dry_run =
            |severity| planned(new_upgrade(true, false), PreflightOutcome::Report(preflight(severity)), None);
        let upgrade = |cancel, report, holder: Option<&str>| {
            planned(new_upgrade(false, cancel), PreflightOutcome::Report(report), holder)
        };
        let up_to_date = PreflightReport { is_up_to_date: true, ..preflight(None) };
        let not_initialized =
            PreflightOutcome::NotApplicable(ReadySummary::Progressing(Reason::NotInitialized, String::new()));
        assert_phases([
            ("dry run without findings", dry_run(None), Kstatus::Current),
            ("dry run with a warning", dry_run(Some(PreflightSeverity::Warning)), Kstatus::Current),
            ("dry run with an error", dry_run(Some(PreflightSeverity::Error)), Kstatus::Failed),
            ("dry run without an answer", dry_run(Some(PreflightSeverity::Unknown)), Kstatus::InProgress),
            (
                "dry run of a new cluster",
                planned(new_upgrade(true, false), not_initialized, None),
                Kstatus::InProgress,
            ),
            ("planned", upgrade(false, preflight(None), None), Kstatus::InProgress),
            ("queued", upgrade(false, preflight(None), Some("ClusterUpgrade other")), Kstatus::InProgress),
            ("up to date", upgrade(false, up_to_date, None), Kstatus::Current),
            ("cancelled", upgrade(true, preflight(None), None), Kstatus::Current),
        ]);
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
