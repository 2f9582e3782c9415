//! Observes what the next decision of an upgrade depends on, and only as much as the current step needs.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Node;
use kube::ResourceExt;
use seedbed_crds::conditions::condition;
use seedbed_crds::{OnFailureAfterCommit, RequestCounts, UpgradePhase, UpgradeStep, UpgradeStepState};
use seedbed_planner::Observed;
use seedbed_planner::addons::pending_update;
use seedbed_planner::machine::{Drain, Outage};
use seedbed_planner::upgrade::Version;
use seedbed_planner::upgrade::execution::{
    Health, Job, Machine, Node as NodeView, SoakObservation, UpgradeObservation, UpgradeState,
};
use seedbed_planner::upgrade::preflight::ControlPlanePod;
use seedbed_planner::upgrade::version::kubelet_skew;

use super::scope::{MachineTarget, UpgradeScope};
use super::{Reconciler, checks};
use crate::child::{CORDONED_BY_ANNOTATION, nodes};
use crate::hosts::guest_jobs::{JobProgress, job_progress};
use crate::kube_ext::metadata;
use crate::reconcile::ControllerContext;
use crate::resources::conditions::HasConditions;
use crate::resources::machine::is_bootstrapped;
use crate::resources::upgrade::{cluster_generation, missing_approval};

/// Returns the observation, and the machines that it refers to.
pub async fn observe(
    scope: &UpgradeScope,
    upgrade_state: &UpgradeState,
    reconciler: &Reconciler,
) -> (UpgradeObservation, Vec<MachineTarget>) {
    let ctx = &*reconciler.ctx;
    let spec = &scope.upgrade.spec;
    let mut observed = UpgradeObservation {
        paused: scope.cluster.spec.paused,
        uninterrupted_since: ctx.clock.now(),
        cancel: cancel(scope, ctx),
        missing_approval: missing_approval(&scope.upgrade, &scope.cluster),
        restore_on_failure: spec.on_failure_after_commit == OnFailureAfterCommit::RestoreSnapshot
            && upgrade_state.has_single_control_plane(),
        soak: spec.soak.into(),
        machines: Vec::new(),
        max_parallel: 1,
        to: scope.to.to_string(),
        health: Health::NotChecked,
        monitored: SoakObservation::unknown("not observed"),
        pending_addon: Observed::Known(None),
    };
    let step = upgrade_state.current().and_then(|index| upgrade_state.steps.get(index));
    let targets = match step {
        Some(step) if matches!(step.state, UpgradeStepState::Running | UpgradeStepState::RollingBack) => {
            observe_running(scope, upgrade_state, step, &mut observed, reconciler).await
        }
        _ => Vec::new(),
    };
    // This comes last, because the computer can also fall asleep during the observation.
    observed.uninterrupted_since =
        reconciler.interruptions.observe(&scope.entry.uid, observed.paused, &*ctx.clock);
    (observed, targets)
}

/// Adds what the running step needs to the observation, and returns the machines that it refers to.
async fn observe_running(
    scope: &UpgradeScope,
    upgrade_state: &UpgradeState,
    step: &UpgradeStep,
    observed: &mut UpgradeObservation,
    reconciler: &Reconciler,
) -> Vec<MachineTarget> {
    let ctx = &*reconciler.ctx;
    let mut targets = Vec::new();
    match step.phase {
        UpgradePhase::Preflight => {}
        UpgradePhase::Soak | UpgradePhase::Verify if !is_rolling_back(step) && !scope.child.has_synced() => {}
        UpgradePhase::Soak => {
            (observed.health, observed.monitored) = soak(scope, step, observed.soak, reconciler).await;
        }
        UpgradePhase::Verify if !is_rolling_back(step) => {
            let pods = scope.child.control_plane_pods().await;
            let lagging = scope.machines_allowed_to_lag(ctx);
            observed.health = health(scope, &pods, Some(&lagging), ctx).await;
            for target in scope.machines(step, ctx).into_iter().flat_map(|(all, _)| all) {
                let mut machine = unknown_machine(&metadata::name(&target.machine), step, "not observed");
                machine.has_snapshot = has_snapshot(scope, &target).await;
                observed.machines.push(machine);
                targets.push(target);
            }
        }
        _ => {
            if let Some((machines, max_parallel)) = scope.machines(step, ctx) {
                observed.max_parallel = max_parallel;
                (observed.machines, targets) =
                    observe_machines(scope, upgrade_state, step, machines, max_parallel, reconciler).await;
            } else {
                let why = "the DevMachine was deleted, or is being deleted";
                observed.machines.push(unknown_machine(&step.target.name, step, why));
            }
        }
    }
    let has_addons = scope.cluster.condition(condition::ADDONS_READY).is_some();
    if step.phase == UpgradePhase::Addons && !is_rolling_back(step) && has_addons {
        observed.pending_addon = Observed::from(scope.child.addon_jobs().await).map(|existing| {
            let jobs: Vec<_> = existing.into_iter().map(|existing| existing.job).collect();
            pending_update(&jobs, scope.to.minor).map(str::to_owned)
        });
    }
    targets
}

fn is_rolling_back(step: &UpgradeStep) -> bool {
    step.state == UpgradeStepState::RollingBack
}

fn cancel(scope: &UpgradeScope, ctx: &ControllerContext) -> Option<String> {
    if scope.upgrade.metadata.deletion_timestamp.is_some() {
        return Some("the ClusterUpgrade is being deleted".to_owned());
    }
    if scope.upgrade.spec.cancel {
        return Some("spec.cancel is true".to_owned());
    }
    // `Commit` would fail on that machine, and then it is too late to roll back.
    if let Some(name) = scope.unplanned_control_plane(ctx) {
        return Some(format!(
            "control plane {name} was added after the preflight, and only a new upgrade can include it"
        ));
    }
    // An upgrade that a user created is independent of the cluster's spec.
    let desired = Version::parse(&scope.cluster.spec.version)?;
    (cluster_generation(&scope.upgrade).is_some() && desired < scope.to)
        .then(|| format!("spec.version of the DevCluster was reverted to {desired}"))
}

/// Observes machines until as many are unfinished as may be upgraded in parallel. The others have to wait
/// anyway.
async fn observe_machines(
    scope: &UpgradeScope,
    upgrade_state: &UpgradeState,
    step: &UpgradeStep,
    all: Vec<MachineTarget>,
    max_parallel: usize,
    reconciler: &Reconciler,
) -> (Vec<Machine>, Vec<MachineTarget>) {
    let (mut observed, mut targets) = (Vec::new(), Vec::new());
    let mut unfinished = 0;
    for target in all {
        let mut machine = observe_machine(scope, upgrade_state, step, &target, reconciler).await;
        machine.since = state_since(scope, step, &target, &machine, reconciler);
        unfinished += usize::from(machine.job != Observed::Known(Job::Succeeded));
        observed.push(machine);
        targets.push(target);
        if unfinished >= max_parallel {
            break;
        }
    }
    (observed, targets)
}

async fn observe_machine(
    scope: &UpgradeScope,
    upgrade_state: &UpgradeState,
    step: &UpgradeStep,
    target: &MachineTarget,
    reconciler: &Reconciler,
) -> Machine {
    let mut machine = unknown_machine(&metadata::name(&target.machine), step, "not observed");
    if !is_bootstrapped(&target.machine) {
        return unknown_machine(&machine.name, step, "has not joined the cluster yet");
    }
    machine.reverts_disk = upgrade_state.reverts_disk(&machine.name);
    let restores_snapshot =
        is_rolling_back(step) && matches!(step.phase, UpgradePhase::Commit | UpgradePhase::Verify);
    if restores_snapshot || step.phase == UpgradePhase::Snapshot {
        machine.has_snapshot = has_snapshot(scope, target).await;
    }
    let is_kubelet = step.phase == UpgradePhase::Nodes && !is_rolling_back(step);
    let is_pool = is_kubelet && target.machine.spec.pool_ref.is_some();
    let is_drained = is_kubelet && upgrade_state.drains(step);
    if is_kubelet {
        machine.node = scope
            .child
            .cached_node(&machine.name)
            .map(|found| found.map(|node| view(&node, &metadata::uid(&scope.upgrade))));
        let node = machine.node.known().and_then(Option::as_ref);
        let is_upgraded = node.is_some_and(|node| node.kubelet == scope.to.to_string());
        if is_pool && is_upgraded && node.is_some_and(|node| node.ready) {
            machine.job = Observed::Known(Job::Succeeded);
            return machine;
        }
        if is_drained && !is_upgraded && node.is_some_and(|node| !node.cordoned) {
            // The node is drained before its job starts.
            machine.job = Observed::Known(Job::NotStarted);
            return machine;
        }
    }
    machine.job = job(upgrade_state, step, target, reconciler).await;
    if is_drained && machine.job == Observed::Known(Job::NotStarted) {
        machine.drain = Observed::from(scope.child.evictable_pods(&machine.name).await)
            .map(|pods| Drain { remaining: pods.len(), blocked: None });
    }
    if step.phase == UpgradePhase::Preload {
        let found = scope.hypervisor.domain(&target.domain).await;
        machine.attached = Observed::from(found).map(|domain| {
            let serial = seedbed_kubeadm::upgrade::DISK_SERIAL;
            domain.is_some_and(|domain| domain.hotplugged_disks.iter().any(|disk| disk == serial))
        });
    }
    machine
}

/// Returns true if the machine has a disk snapshot; none if its host has no snapshots or no such machine.
async fn has_snapshot(scope: &UpgradeScope, target: &MachineTarget) -> Observed<Option<bool>> {
    let found = scope.hypervisor.domain(&target.domain).await;
    Observed::from(found).map(|domain| domain.and_then(|domain| domain.has_snapshot))
}

/// Returns the state of the step's job in the guest. Success is final and cached.
async fn job(
    upgrade_state: &UpgradeState,
    step: &UpgradeStep,
    target: &MachineTarget,
    reconciler: &Reconciler,
) -> Observed<Job> {
    let ctx = &*reconciler.ctx;
    let is_rollback = is_rolling_back(step);
    let token = upgrade_state.token(step, is_rollback, step.attempt);
    let key = format!("{} {}", metadata::uid(&target.machine), token);
    let now = ctx.clock.elapsed();
    if reconciler.completed_jobs.get(&key, now).is_some() {
        return Observed::Known(Job::Succeeded);
    }
    let mut found = job_state(target, &token).await;
    if found == Observed::Known(Job::NotStarted) && !is_rollback {
        // The previous attempt failed on another machine of the step. On this one, it may have succeeded.
        for earlier in upgrade_state.earlier_tokens(step) {
            match job_state(target, &earlier).await {
                Observed::Known(Job::Succeeded) => {
                    found = Observed::Known(Job::Succeeded);
                    break;
                }
                Observed::Unknown(why) => return Observed::Unknown(why),
                Observed::Known(_) => {}
            }
        }
    }
    if found == Observed::Known(Job::Succeeded) {
        reconciler.completed_jobs.insert(&key, (), now);
    }
    found
}

async fn job_state(target: &MachineTarget, token: &str) -> Observed<Job> {
    match job_progress(&target.guest, token).await {
        Ok(JobProgress::NotStarted) => Observed::Known(Job::NotStarted),
        Ok(JobProgress::Running) => Observed::Known(Job::Running),
        Ok(JobProgress::Succeeded) => Observed::Known(Job::Succeeded),
        Ok(JobProgress::Failed(log)) => Observed::Known(Job::Failed(log)),
        Ok(JobProgress::Interrupted(_)) => Observed::Known(Job::Interrupted),
        Err(error) => Observed::Unknown(match Outage::of(&target.machine.spec) {
            Some(outage) => format!("{}. {}", outage.message, outage.reason.remedy()),
            None => format!(
                "cannot read the status of the job: {error}; if the guest hangs, run `virsh reset {}`",
                target.domain
            ),
        }),
    }
}

/// Returns since when the machine is in its state: drained, running its job, or waiting for its node.
fn state_since(
    scope: &UpgradeScope,
    step: &UpgradeStep,
    target: &MachineTarget,
    machine: &Machine,
    reconciler: &Reconciler,
) -> Timestamp {
    let node = machine.node.known().and_then(Option::as_ref);
    let state = match &machine.job {
        Observed::Unknown(_) => "unknown",
        Observed::Known(Job::NotStarted) if node.is_some_and(|node| node.cordoned) => "draining",
        Observed::Known(Job::NotStarted) => "pending",
        Observed::Known(Job::Running) => "running",
        Observed::Known(_) if node.is_some_and(|node| node.ready && node.kubelet == scope.to.to_string()) => {
            "done"
        }
        Observed::Known(_) => "waiting for the node",
    };
    let (clock, states) = (&reconciler.ctx.clock, &reconciler.machine_states);
    let key = format!("{} {}", metadata::uid(&target.machine), step.token.as_deref().unwrap_or_default());
    // A guest that does not answer for a moment does not start the time of its job again.
    let unknown_key = format!("{key} unknown");
    let key = if state == "unknown" {
        unknown_key
    } else {
        states.remove(&unknown_key);
        key
    };
    match states.get(&key, clock.elapsed()) {
        Some((known, since)) if known == state => since,
        _ => {
            let now = clock.now();
            states.insert(&key, (state, now), clock.elapsed());
            now
        }
    }
}

/// Returns a machine without observations, since the start of the step.
fn unknown_machine(name: &str, step: &UpgradeStep, why: &str) -> Machine {
    Machine {
        name: name.to_owned(),
        since: step.started_at.as_ref().map_or(Timestamp::UNIX_EPOCH, |at| at.0),
        job: Observed::Unknown(why.to_owned()),
        attached: Observed::Unknown(why.to_owned()),
        has_snapshot: Observed::Unknown(why.to_owned()),
        reverts_disk: false,
        node: Observed::Unknown(why.to_owned()),
        drain: Observed::Unknown(why.to_owned()),
    }
}

fn view(node: &Node, upgrade: &str) -> NodeView {
    NodeView {
        kubelet: nodes::kubelet_version(node).to_owned(),
        ready: nodes::is_ready(node),
        cordoned: nodes::is_cordoned(node),
        cordoned_by_us: node.annotations().get(CORDONED_BY_ANNOTATION).is_some_and(|by| by == upgrade),
    }
}

/// Observes the cluster during the soak.
async fn soak(
    scope: &UpgradeScope,
    step: &UpgradeStep,
    soak: Duration,
    reconciler: &Reconciler,
) -> (Health, SoakObservation) {
    let ctx = &*reconciler.ctx;
    let child = &scope.child;
    let pods = child.control_plane_pods().await;
    let health = health(scope, &pods, None, ctx).await;
    let restarts = pods.map(|pods| pods.into_iter().map(|pod| (pod.name, pod.restarts)).collect());
    if let Health::Unhealthy(why) = &health {
        // Requests to an unreachable API server would only time out, and results of an unhealthy one do not
        // count.
        let observed = SoakObservation { restarts, ..SoakObservation::unknown(why) };
        return (health, observed);
    }
    // Results from before the end of the soak do not count for its end.
    let now = ctx.clock.now();
    let elapsed = step.started_at.as_ref().map(|at| now.duration_since(at.0));
    let is_over =
        elapsed.is_some_and(|elapsed| SignedDuration::try_from(soak).is_ok_and(|soak| elapsed >= soak));
    let key = format!("{} {is_over}", metadata::uid(&scope.upgrade));
    let requests = requests(scope, &key, reconciler).await;
    let (checks, pod_problems) = checks::observe(scope, &key, reconciler).await;
    (health, SoakObservation { restarts, requests, checks, pod_problems })
}

/// Returns the cached request counts of the API server, or queries them.
async fn requests(scope: &UpgradeScope, key: &str, reconciler: &Reconciler) -> Observed<RequestCounts> {
    let ctx = &*reconciler.ctx;
    let clock = &ctx.clock;
    if let Some(known) = reconciler.request_counts.get(key, clock.elapsed()) {
        return known;
    }
    let found = scope.child.request_counts().await;
    reconciler.request_counts.insert(key, found.clone(), clock.elapsed());
    found
}

/// Returns a problem if the node's kubelet is too old for the new control plane.
fn version_skew_problem(node: &Node, to: Version) -> Option<String> {
    let found = nodes::kubelet_version(node);
    let Some(version) = Version::parse(found) else {
        return Some(format!(
            "node {}: cannot parse the kubelet's version: found {found:?}, expected for example v1.35.4",
            node.name_any()
        ));
    };
    kubelet_skew(version, to).map(|problem| format!("node {}: {problem}", node.name_any()))
}

/// Returns the health of the cluster: during the soak, or at the end, when all kubelets except those in
/// `at_end` have the new version.
async fn health(
    scope: &UpgradeScope,
    pods: &Observed<Vec<ControlPlanePod>>,
    at_end: Option<&BTreeSet<String>>,
    ctx: &ControllerContext,
) -> Health {
    match health_problem(scope, pods, at_end, ctx).await {
        None => Health::Healthy,
        Some(why) => Health::Unhealthy(why),
    }
}

async fn health_problem(
    scope: &UpgradeScope,
    pods: &Observed<Vec<ControlPlanePod>>,
    at_end: Option<&BTreeSet<String>>,
    ctx: &ControllerContext,
) -> Option<String> {
    let to = scope.to.to_string();
    match scope.child.api_server_version().await {
        Err(error) => return Some(error.to_string()),
        Ok(serving) if serving.version != to => {
            return Some(format!("the API server runs {}, expected {to}", serving.version));
        }
        Ok(serving) => {
            let expected = match scope.emulated().filter(|_| at_end.is_none()) {
                Some(emulated) => emulated,
                None => scope.to.minor_version(),
            };
            if let Some(found) = serving.emulation_version.filter(|found| *found != expected) {
                return Some(format!(
                    "the emulation version of the API server is {found}, expected {expected}"
                ));
            }
        }
    }
    match pods {
        Observed::Unknown(why) => return Some(why.clone()),
        Observed::Known(pods) => {
            let not_ready: Vec<_> = pods.iter().filter(|pod| !pod.ready).map(ToString::to_string).collect();
            if !not_ready.is_empty() {
                return Some(format!("not Ready: {}", not_ready.join(", ")));
            }
            if pods.is_empty() {
                return Some("found no control plane pods".to_owned());
            }
        }
    }
    match scope.child.cached_state().nodes {
        Observed::Unknown(why) => Some(why),
        Observed::Known(nodes) => scope.joined(ctx).iter().find_map(|name| {
            let Some(node) = nodes.iter().find(|node| node.name_any() == *name) else {
                return Some(format!("machine {name} has no node"));
            };
            if !nodes::is_ready(node) {
                let why = nodes::not_ready_message(node);
                return Some(format!("node {name} is not Ready: {why}"));
            }
            if at_end?.contains(name) {
                return version_skew_problem(node, scope.to);
            }
            let kubelet = nodes::kubelet_version(node);
            (kubelet != to).then(|| format!("the kubelet of node {name} is {kubelet}, expected {to}"))
        }),
    }
}
