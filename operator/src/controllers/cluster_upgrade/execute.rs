//! Executes one effect of an upgrade on a machine. Every effect is idempotent.

use seedbed_crds::{UpgradePhase, UpgradeStep, UpgradeStepState};
use seedbed_hypervisor::{AttachedDisk, VolumeFormat};
use seedbed_kubeadm::upgrade::{self as jobs, DISK_SERIAL};
use seedbed_planner::upgrade::Effect;
use seedbed_planner::upgrade::execution::UpgradeState;

use super::scope::{MachineTarget, UpgradeScope};
use crate::child::drain;
use crate::error::{ReconcileError, StepKind};
use crate::hosts::{guest_jobs, releases};
use crate::kube_ext::metadata;
use crate::reconcile::ControllerContext;

/// Executes the effect. Returns what blocks a drain.
pub async fn execute(
    effect: Effect,
    scope: &UpgradeScope,
    upgrade_state: &UpgradeState,
    step: &UpgradeStep,
    target: &MachineTarget,
    ctx: &ControllerContext,
) -> Result<Option<String>, ReconcileError> {
    let (child, upgrade) = (&scope.child, metadata::uid(&scope.upgrade));
    let node = target.machine.node_name().to_owned();
    match effect {
        Effect::AttachDisk => {
            let disk = AttachedDisk {
                volume: volume(scope, ctx)?,
                format: VolumeFormat::Qcow2,
                serial: DISK_SERIAL.to_owned(),
            };
            scope.hypervisor.attach_disk(&target.domain, &target.owner, &disk).await?;
        }
        Effect::DetachDisk => {
            scope.hypervisor.detach_disk(&target.domain, &target.owner, DISK_SERIAL).await?;
        }
        Effect::CreateSnapshot => scope.hypervisor.create_snapshot(&target.domain, &target.owner).await?,
        Effect::CommitSnapshot => scope.hypervisor.commit_snapshot(&target.domain, &target.owner).await?,
        Effect::RevertToSnapshot => {
            let (host, domain, owner) = (&scope.hypervisor, &target.domain, &target.owner);
            host.destroy_domain(domain, owner).await?;
            host.revert_to_snapshot(domain, owner).await?;
            host.start_domain(domain, owner).await?;
        }
        Effect::StartJob => start_job(scope, upgrade_state, step, target, ctx).await?,
        Effect::Cordon => _ = child.cordon_for(&node, &upgrade).await?,
        Effect::Evict => return Ok(drain::evict_pods(child.as_ref(), &node, ctx.clock.now()).await?),
        Effect::Uncordon => _ = child.uncordon_for(&node, &upgrade).await?,
        // These effects concern the upgrade itself, or the whole cluster.
        Effect::AcquireLock
        | Effect::KeepSnapshot
        | Effect::CreateCheckJob
        | Effect::DeleteCheckJobs
        | Effect::ReleaseLock
        | Effect::RemoveFinalizer => {}
    }
    Ok(None)
}

fn volume(scope: &UpgradeScope, ctx: &ControllerContext) -> Result<String, ReconcileError> {
    let version = scope.to.to_string();
    let release = ctx.caches.release_for(&scope.cluster, &version).ok_or_else(|| {
        ReconcileError::step(
            StepKind::Release,
            format!("no KubernetesRelease has version {version}: create one to continue the upgrade"),
        )
    })?;
    releases::upgrade_volume(&release).ok_or_else(|| {
        ReconcileError::step(
            StepKind::Release,
            format!("KubernetesRelease {} has no spec.upgradeDisk: add it", metadata::name(&release)),
        )
    })
}

async fn start_job(
    scope: &UpgradeScope,
    upgrade_state: &UpgradeState,
    step: &UpgradeStep,
    target: &MachineTarget,
    ctx: &ControllerContext,
) -> Result<(), ReconcileError> {
    let is_rollback = step.state == UpgradeStepState::RollingBack;
    let Some(job) = job(step.phase, is_rollback) else {
        return Ok(());
    };
    let configuration = if job.changes_configuration() {
        let found = scope.child.cluster_configuration().await?;
        let emulated = scope.emulated().filter(|_| job == jobs::UpgradeJob::ControlPlane);
        Some(
            jobs::set_emulated_version(&found, emulated.as_deref())
                .map_err(|error| ReconcileError::step(StepKind::Configuration, error))?,
        )
    } else {
        None
    };
    let token = upgrade_state.token(step, is_rollback, step.attempt);
    let files = jobs::render(&jobs::JobInput {
        job,
        token: token.clone(),
        upgrade: metadata::uid(&scope.upgrade),
        from: scope.from.to_string(),
        to: scope.to.to_string(),
        emulated: scope.emulated(),
        replaces_kubelet: scope.replaces_kubelet(&target.machine, ctx),
        has_emulated_processors: scope.has_emulated_processors,
        stop: upgrade_state.earlier_tokens(step),
        configuration,
    })
    .map_err(|error| ReconcileError::step(StepKind::Render, error))?;
    target.guest.start(&guest_jobs::job(token, files)).await?;
    Ok(())
}

/// Returns the job that executes the phase on a machine, or its compensation.
fn job(phase: UpgradePhase, is_rollback: bool) -> Option<jobs::UpgradeJob> {
    Some(match (phase, is_rollback) {
        (UpgradePhase::Snapshot, false) => jobs::UpgradeJob::Snapshot,
        (UpgradePhase::Snapshot, true) => jobs::UpgradeJob::RollbackSnapshot,
        (UpgradePhase::Preload, false) => jobs::UpgradeJob::Preload,
        (UpgradePhase::Preload, true) => jobs::UpgradeJob::RollbackPreload,
        (UpgradePhase::ControlPlane, false) => jobs::UpgradeJob::ControlPlane,
        (UpgradePhase::ControlPlane, true) => jobs::UpgradeJob::RollbackControlPlane,
        (UpgradePhase::Commit, false) => jobs::UpgradeJob::Commit,
        (UpgradePhase::Commit, true) => jobs::UpgradeJob::Restore,
        (UpgradePhase::Etcd, false) => jobs::UpgradeJob::Etcd,
        (UpgradePhase::Nodes, false) => jobs::UpgradeJob::Kubelet,
        (UpgradePhase::Nodes, true) => jobs::UpgradeJob::RollbackKubelet,
        (UpgradePhase::Addons, false) => jobs::UpgradeJob::Addons,
        (UpgradePhase::Verify, true) => jobs::UpgradeJob::PrepareRestore,
        (UpgradePhase::Preflight | UpgradePhase::Soak | UpgradePhase::Other(_), _)
        | (UpgradePhase::Etcd | UpgradePhase::Addons, true)
        | (UpgradePhase::Verify, false) => return None,
    })
}
