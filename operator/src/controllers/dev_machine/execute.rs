//! Executes one effect on a machine. Every effect is idempotent.

use seedbed_crds::ClusterSnapshot;
use seedbed_crds::{BootstrapPhase, BootstrapStatus, DevMachineStatus, MachineRole};
use seedbed_guest_agent::GuestCommand;
use seedbed_guest_jobs::certificates::Renewal;
use seedbed_guest_jobs::{pod_shutdown, resume};
use seedbed_hypervisor::digest::hex;
use seedbed_hypervisor::{HypervisorError, VolumeFormat};
use seedbed_planner::machine::Effect;
use seedbed_planner::names;
use serde_json::json;
use sha2::{Digest, Sha256};

use super::observe::StatusDetails;
use super::scope::MachineScope;
use super::specs::{allocated, config, domain_spec, extra_volume, nic, root_volume};
use super::{certificates, cordon, etcd, final_snapshot, join, readdress};
use crate::cache::live;
use crate::child::drain;
use crate::cluster_state::{allocations, node_cidrs};
use crate::error::{ReconcileError, StepKind};
use crate::hosts::guest_jobs;
use crate::hosts::in_memory_source::InMemorySource;
use crate::kube_ext::metadata;
use crate::kube_ext::metadata::describe;
use crate::reconcile::{ControllerContext, file_contents, issuer_trust};
use crate::resources::machine;

/// Timeout for the upload of a cloud-init volume.
const CIDATA_UPLOAD_TIMEOUT: std::time::Duration = std::time::Duration::from_mins(2);

const FLUSH_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(30);

/// How long a guest agent that does not answer delays a shutdown.
const PREPARATION_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(15);

/// Changes of the status that an effect causes.
#[derive(Debug, Default)]
#[allow(clippy::struct_excessive_bools, reason = "each effect sets one of them")]
pub struct Outcome {
    /// The new progress of kubeadm, if the effect changes it.
    pub bootstrap: Option<BootstrapStatus>,
    /// Whether the guest was asked to shut down.
    pub shutdown_started: bool,
    pub drain_started: bool,
    /// Whether an annotation was written. The machine has to be read again afterwards.
    pub annotations_changed: bool,
    /// Whether the finalizer was removed. The machine has no status afterwards.
    pub finalizer_removed: bool,
    /// What blocks a drain, since when, and how to end it.
    pub blocked: Option<String>,
}

#[allow(clippy::too_many_lines, reason = "one arm for each effect")]
pub async fn execute(
    effect: Effect,
    scope: &MachineScope,
    details: &StatusDetails,
    ctx: &ControllerContext,
) -> Result<Outcome, ReconcileError> {
    let host = &scope.hypervisor;
    let domain = scope.domain_name();
    let owner = &scope.owner;
    let network = names::network(&owner.namespace, &owner.cluster);
    let [root, cidata] = scope.volumes();
    let mut outcome = Outcome::default();
    match effect {
        Effect::Allocate => allocate(scope, ctx).await?,
        Effect::ReserveAddress => {
            let reservation = allocations::reservation(&scope.name(), allocated(scope)?);
            host.reserve_address(&network, owner, &reservation).await?;
        }
        Effect::CreateRootVolume => {
            check_source(scope, ctx).await?;
            host.create_volume(&root_volume(scope, root)?).await?;
        }
        Effect::CreateExtraVolumes => {
            check_source(scope, ctx).await?;
            for ((disk, name), position) in scope.extra_disks().into_iter().zip(1..) {
                host.create_volume(&extra_volume(disk, name, scope.source_volume(position))).await?;
            }
        }
        Effect::CreateCidata => {
            let bytes = config(scope)?.cidata().map_err(|e| ReconcileError::step(StepKind::Render, e))?;
            let digest = hex(&Sha256::digest(&bytes));
            let source = InMemorySource::shared(format!("cloud-init volume of {}", scope.name()), bytes);
            host.upload_volume(&cidata, VolumeFormat::Raw, source, Some(&digest), CIDATA_UPLOAD_TIMEOUT)
                .await?;
        }
        Effect::DefineDomain => host.define_domain(&domain_spec(scope, &ctx.seed_uid)?).await?,
        Effect::StartDomain | Effect::ResumeDomain => host.start_domain(&domain, owner).await?,
        Effect::SetClock => host.set_clock(&domain, owner).await?,
        Effect::SuspendDomain => host.suspend_domain(&domain, owner).await?,
        Effect::ShutDown => {
            shut_down(scope, &domain).await?;
            outcome.shutdown_started = true;
        }
        Effect::CompleteRestart => {
            ctx.writes
                .annotate(&ctx.client, &scope.machine, json!({names::RESTART_ANNOTATION: null}))
                .await?;
            outcome.annotations_changed = true;
        }
        Effect::Connect | Effect::Disconnect => {
            host.set_link(&domain, owner, &nic(scope)?, effect == Effect::Connect).await?;
        }
        Effect::PersistAttempt(attempt) => {
            if !scope.joins() || machine::is_resuming(&scope.machine) {
                // Another API server used this address before.
                ctx.child_clients.reset(&scope.cluster);
            }
            outcome.bootstrap = Some(BootstrapStatus {
                phase: BootstrapPhase::Started,
                attempt,
                token: scope.token(attempt),
                control_plane_token: join::control_plane_bootstrap(scope, ctx).map(|b| b.token),
                started_at: k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(ctx.clock.now()),
                finished_at: None,
                message: None,
            });
        }
        Effect::StartJob => start_job(scope, ctx).await?,
        Effect::RecreateJoinToken => {
            join::ensure_join_token(scope, &join::token(scope, ctx).await?, ctx).await?;
        }
        Effect::ReaddressObjects => Box::pin(readdress::execute(scope)).await?,
        Effect::RecordSuccess => {
            let Some(child) = &scope.child else {
                // Without its allocations, the cluster has no address at which the token can be deleted.
                return Err(ReconcileError::Conflict {
                    object: format!("API of {}", describe(&scope.cluster)),
                });
            };
            child.resync();
            child.delete_token(join::token(scope, ctx).await?.id()).await?;
            outcome.bootstrap = finished(scope.machine.status.as_ref(), BootstrapPhase::Succeeded, None, ctx);
        }
        Effect::RecordFailure => {
            // If the cluster's API does not respond, the token expires by itself. The next attempt creates it
            // again.
            if scope.joins()
                && let (Some(child), Ok(token)) = (&scope.child, join::token(scope, ctx).await)
                && let Err(error) = child.delete_token(token.id()).await
            {
                tracing::debug!(%error, "failed to delete the join token");
            }
            outcome.bootstrap =
                finished(scope.machine.status.as_ref(), BootstrapPhase::Failed, details.job_log.clone(), ctx);
        }
        Effect::ApplyNodeSettings => {
            if let Some(child) = &scope.child {
                child.apply_node_settings(scope.node_name(), &scope.node_settings()).await?;
            }
        }
        Effect::RenewCertificates => certificates::renew(scope, ctx).await?,
        Effect::ApproveServingCertificate => {
            if let (Some(child), Some(request)) = (&scope.child, &details.serving_request) {
                child.approve(request).await?;
            }
        }
        Effect::CordonForResize => {
            if let Some(child) = &scope.child {
                child.cordon_for(scope.node_name(), cordon::RESIZE).await?;
            }
            outcome.drain_started = true;
        }
        Effect::ResizeDomain => {
            let size = machine::desired_size(&scope.machine);
            host.resize_domain(&domain, owner, size.cpus, size.memory_bytes()).await?;
        }
        Effect::UncordonAfterResize => {
            if let Some(child) = &scope.child {
                for operation in cordon::OPERATIONS {
                    child.uncordon_for(scope.node_name(), operation).await?;
                }
            }
        }
        Effect::Cordon => {
            if let Some(child) = &scope.child {
                child.cordon_for(scope.node_name(), cordon::DELETION).await?;
            }
            outcome.drain_started = true;
        }
        Effect::Evict => {
            if let Some(child) = &scope.child {
                let blocked = drain::evict_pods(child.as_ref(), scope.node_name(), ctx.clock.now()).await?;
                outcome.blocked = blocked.zip(scope.drain_period()).map(|(blocked, (start, end))| {
                    format!("{blocked}; the drain started at {start} and ends at {end} at the latest")
                });
            }
        }
        Effect::RemoveEtcdMember => etcd::leave(scope, details.node.as_ref(), ctx).await?,
        Effect::DeleteNode => {
            if let (Some(child), Some(node)) = (&scope.child, &details.node) {
                child
                    .delete_node(scope.node_name(), node.metadata.uid.as_deref().unwrap_or_default())
                    .await?;
            }
        }
        Effect::PowerOff => host.destroy_domain(&domain, owner).await?,
        Effect::FlushAndPowerOff => {
            flush(scope).await;
            outcome.annotations_changed = etcd::record_revision(scope, ctx).await?;
            host.destroy_domain(&domain, owner).await?;
        }
        Effect::CreateFinalSnapshot => final_snapshot::create(scope, ctx).await?,
        Effect::UndefineDomain => host.undefine_domain(&domain, owner).await?,
        Effect::DeleteVolumes => {
            let extra = scope.extra_disks().into_iter().map(|(_, volume)| volume);
            for name in [root, cidata].into_iter().chain(extra) {
                host.delete_volume(&name).await?;
            }
        }
        Effect::ReleaseAddress => {
            host.release_address(&network, owner, &allocated(scope)?.mac).await?;
        }
        Effect::Deallocate => {
            if let Some(stored) = &scope.stored {
                let remaining = stored.allocations.release(&scope.name(), &metadata::uid(&scope.machine));
                ctx.cluster_state.write_allocations(&scope.cluster, stored, &remaining).await?;
            }
        }
        Effect::Disown => host.disown_domain(&domain, owner).await?,
        Effect::RemoveFinalizer => {
            ctx.writes.remove_finalizer(&ctx.client, &scope.machine).await?;
            outcome.finalizer_removed = true;
        }
    }
    Ok(outcome)
}

/// Fails unless the machine's snapshot is in its own namespace. A UID alone could name the disks of anybody.
async fn check_source(scope: &MachineScope, ctx: &ControllerContext) -> Result<(), ReconcileError> {
    let Some(source) = &scope.machine.spec.source else { return Ok(()) };
    let name = &source.snapshot_ref.name;
    let found = live::metadata::<ClusterSnapshot>(&ctx.client, &scope.owner.namespace, name).await?;
    if found.and_then(|found| found.uid).as_ref() == Some(&source.snapshot_uid) {
        return Ok(());
    }
    let message =
        format!("ClusterSnapshot {name} with the machine's disks no longer exists: delete the DevMachine");
    Err(ReconcileError::step(StepKind::Snapshot, message))
}

/// Lets the guest write its caches to its disks. One that does not answer loses them, as in a power cut.
async fn flush(scope: &MachineScope) {
    let sync = GuestCommand {
        description: "sync".to_owned(),
        path: "/usr/bin/sync".to_owned(),
        arguments: Vec::new(),
        input: Vec::new(),
        timeout: FLUSH_TIMEOUT,
    };
    if let Err(error) = scope.guest.exec(&sync).await {
        tracing::debug!(%error, "failed to flush the guest's caches");
    }
}

/// Asks the guest to shut down. A guest that the host cannot ask loses its power later.
async fn shut_down(scope: &MachineScope, domain: &str) -> Result<(), HypervisorError> {
    if machine::is_bootstrapped(&scope.machine) {
        prepare_shutdown(scope).await;
    }
    match scope.hypervisor.shutdown_domain(domain, &scope.owner).await {
        Err(error @ (HypervisorError::OperationFailed { .. } | HypervisorError::Unsupported { .. })) => {
            tracing::warn!(%error, "failed to shut the guest down");
            Ok(())
        }
        result => result,
    }
}

/// Installs or updates the unit that stops the pods, for nodes of earlier releases. Without it, the shutdown only takes longer.
async fn prepare_shutdown(scope: &MachineScope) {
    let install = GuestCommand {
        description: "install the unit that stops the pods".to_owned(),
        path: "/bin/bash".to_owned(),
        arguments: vec![
            "-c".to_owned(),
            pod_shutdown::install_script(),
            pod_shutdown::INSTALL_NAME.to_owned(),
        ],
        input: Vec::new(),
        timeout: PREPARATION_TIMEOUT,
    };
    if let Err(error) = scope.guest.exec(&install).await {
        tracing::debug!(%error, "failed to install the unit that stops the pods");
    }
}

async fn allocate(scope: &MachineScope, ctx: &ControllerContext) -> Result<(), ReconcileError> {
    let Some(stored) = &scope.stored else {
        return Ok(());
    };
    let cluster = &scope.cluster;
    let host = &scope.host;
    if node_cidrs::has_conflict(cluster, stored, host, scope.hypervisor.as_ref(), &ctx.client).await? {
        // The cluster releases its node CIDR.
        return Err(ReconcileError::Conflict { object: format!("node CIDR of {}", describe(cluster)) });
    }
    let machines = ctx.caches.machines_of_cluster(cluster);
    if machines.iter().any(|machine| machine::lacks_allocation(machine, &stored.allocations)) {
        // The cluster restores the lost allocations first, because their addresses are in use.
        return Err(ReconcileError::Conflict { object: format!("allocations of {}", describe(cluster)) });
    }
    let name = scope.name();
    let uid = metadata::uid(&scope.machine);
    let extended = match &scope.machine.spec.source {
        Some(source) => {
            stored.allocations.allocate_at(&scope.owner.cluster_uid, &name, &uid, source.address_index)
        }
        None => stored.allocations.allocate(&scope.owner.cluster_uid, &name, &uid, &scope.config.pod_cidr),
    };
    let extended = extended.map_err(|e| ReconcileError::step(StepKind::AddressesExhausted, e))?;
    ctx.cluster_state.write_allocations(&scope.cluster, stored, &extended).await
}

/// Starts the kubeadm job in the guest. A machine that joins a cluster gets its join token before. The status already
/// contains the attempt.
async fn start_job(scope: &MachineScope, ctx: &ControllerContext) -> Result<(), ReconcileError> {
    let attempt = machine::bootstrap(&scope.machine).map_or(1, |bootstrap| bootstrap.attempt);
    if let Some(source) = scope.machine.spec.source.as_ref().filter(|_| machine::is_resuming(&scope.machine))
    {
        let token = scope.token(attempt);
        let kubelet = certificates::for_kubelet(scope, ctx).await?;
        let files =
            resume::render(&config(scope)?.resume(source), &Renewal { token: &token, kubelet: &kubelet });
        scope.guest.start(&guest_jobs::job(token, files)).await?;
        return Ok(());
    }
    let keys = ctx.cluster_state.reload_pki(&scope.cluster).await?.ok_or_else(|| join::no_keys(scope))?;
    let token = join::derive_join_token(scope, &keys)?;
    let config = config(scope)?;
    let contents = file_contents::read(&scope.cluster, scope.pool.as_ref(), ctx).await?.contents;
    let contents = contents.map_err(|missing| ReconcileError::step(StepKind::Render, missing))?;
    if scope.joins() {
        join::ensure_join_token(scope, &token, ctx).await?;
    }
    let mut files = match scope.machine.spec.role {
        MachineRole::ControlPlane if scope.joins() => {
            etcd::prepare_join(scope, ctx).await?;
            config.join_control_plane(&keys, token, &contents)
        }
        MachineRole::ControlPlane => config.init(&keys, token, &contents),
        MachineRole::Worker => {
            join::delete_node_of_predecessor(scope).await?;
            config.join(&keys.ca.cert_pem, token, &contents)
        }
    }
    .map_err(|e| ReconcileError::step(StepKind::Render, e))?;
    if scope.machine.spec.role == MachineRole::ControlPlane {
        files.files.extend(issuer_trust::file(Some(&scope.config.api_server), ctx).await?);
    }
    let job = guest_jobs::job(scope.token(attempt), files);
    scope.guest.start(&job).await?;
    Ok(())
}

fn finished(
    status: Option<&DevMachineStatus>,
    phase: BootstrapPhase,
    message: Option<String>,
    ctx: &ControllerContext,
) -> Option<BootstrapStatus> {
    let bootstrap = status?.bootstrap.clone()?;
    let now = k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(ctx.clock.now());
    Some(BootstrapStatus { phase, finished_at: Some(now), message, ..bootstrap })
}
