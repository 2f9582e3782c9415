//! Observes what the next decision of an upgrade depends on, and only as much as the current step needs.

mod health;
pub mod interruptions;
mod machines;

use seedbed_crds::conditions::condition;
use seedbed_crds::{OnFailureAfterCommit, UpgradePhase, UpgradeStep, UpgradeStepState};
use seedbed_planner::addons::pending_update;
use seedbed_planner::upgrade::Version;
use seedbed_planner::upgrade::execution::{Health, SoakObservation, UpgradeObservation, UpgradeState};
use seedbed_planner::{Cause, Observed};

use self::health::{health, soak};
use self::machines::{has_snapshot, is_rolling_back, observe_machines, unknown_machine};
use super::Reconciler;
use super::scope::{MachineTarget, UpgradeScope};
use crate::kube_ext::metadata;
use crate::reconcile::ControllerContext;
use crate::resources::conditions::HasConditions;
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
        cancel: cancel(scope, ctx).or(super::settings::withdrawn(scope, ctx).await),
        missing_approval: missing_approval(&scope.upgrade, &scope.cluster),
        restore_on_failure: spec.on_failure_after_commit == OnFailureAfterCommit::RestoreSnapshot
            && upgrade_state.has_single_control_plane(),
        soak: spec.soak.into(),
        machines: Vec::new(),
        max_parallel: 1,
        to: scope.to.to_string(),
        health: Health::NotChecked,
        monitored: SoakObservation::unknown(Cause::NotRead),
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
                let mut machine = unknown_machine(&metadata::name(&target.machine), step, Cause::NotRead);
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
                observed.machines.push(unknown_machine(&step.target.name, step, why.into()));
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
            "control plane node {name} was added after the preflight checks, and only a new upgrade can include it"
        ));
    }
    // An upgrade that a user created is independent of the cluster's spec.
    let desired = Version::parse(&scope.cluster.spec.version)?;
    (cluster_generation(&scope.upgrade).is_some() && scope.from != scope.to && desired < scope.to)
        .then(|| format!("spec.version of the DevCluster was reverted to {desired}"))
}
