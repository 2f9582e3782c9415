//! Observes what decisions about a machine depend on, and only as much as the next decision needs.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Node;
use seedbed_crds::{BootstrapPhase, CniType, DevMachine, MachineRole, RestoreStage, TimingProfile};
use seedbed_hypervisor::{DomainInfo, Owner, PowerState};
use seedbed_planner::etcd::Membership;
use seedbed_planner::hibernation::Rest;
use seedbed_planner::machine::{
    BootstrapAttempt, BootstrapObservation, CertificatesObservation, ControlPlane, Domain, Drain,
    FinalSnapshot, Job, JoinAfter, JoinObservation, LastControlPlane, MachineDeletion, MachineObservation,
    Network, Node as NodeView, NodeObservation, Outage, Power, PowerObservation, ProvisioningObservation,
    Restart,
};
use seedbed_planner::{Observed, names};

use super::scope::MachineScope;
use super::{capacity, cordon, diagnosis, etcd, join, network_plugin, readdress, resize, timeouts};
use crate::child::{ServingRequest, nodes};
use crate::hosts::guest_jobs::{JobProgress, job_progress};
use crate::hosts::releases;
use crate::kube_ext::metadata;
use crate::reconcile::ControllerContext;
use crate::resources::component_error::ComponentError;
use crate::resources::deletion::blocked_by_finalizers;
use crate::resources::{cluster, machine, worker_version};

/// How long after a restart the node's status can be from before it. The limit matters if the guest's clock is behind.
const REPORT_TIMEOUT: SignedDuration = SignedDuration::from_mins(5);

/// Message of a machine that has to join again.
const NODE_MISSING: &str = "the machine joined the cluster, but its node does not exist: the node was deleted, or the control plane was recreated";

/// Details for the status that no decision depends on.
#[derive(Debug, Clone, Default)]
#[allow(clippy::struct_excessive_bools, reason = "each field is an independent observation")]
pub struct StatusDetails {
    pub domain: Option<DomainInfo>,
    pub host_responded: bool,
    /// Whether a machine that is being deleted was a node, and no longer exists on the host.
    pub lost: bool,
    pub node: Option<Node>,
    /// Whether the node's status is known to be from after the machine's last start.
    pub node_is_current: bool,
    /// Why it is unknown whether the node exists.
    pub node_unknown: Option<String>,
    /// Why the attempt failed: the last lines of the job's log, or a missing node.
    pub job_log: Option<String>,
    /// Whether the machine is on its way to another size.
    pub resizing: bool,
    /// The progress of a drain.
    pub drain: Option<Drain>,
    /// The last error of the kubelet or of a static pod that keeps ending.
    pub component_error: Option<ComponentError>,
    /// The kubelet's request that the operator can approve.
    pub serving_request: Option<ServingRequest>,
}

async fn domain(scope: &MachineScope, details: &mut StatusDetails) -> Observed<Option<Domain>> {
    let found = scope.hypervisor.domain(&scope.domain_name()).await;
    details.host_responded = found.is_ok();
    Observed::from(found).map(|found| {
        let domain = found.as_ref().map(|d| Domain {
            power: match d.power {
                PowerState::Running => Power::Running,
                PowerState::Paused => Power::Paused,
                PowerState::Off => Power::Off,
                PowerState::Crashed => Power::Crashed,
            },
            connected: d.connected,
            clock_is_behind: d.clock_is_behind,
            foreign_owner: foreign_owner(d, &scope.owner),
        });
        details.domain = found;
        domain
    })
}

async fn is_reserved(scope: &MachineScope) -> Observed<bool> {
    let network = names::network(&scope.owner.namespace, &scope.owner.cluster);
    let Some(mac) = scope.allocation().map(|a| a.mac.clone()) else {
        return Observed::Known(false);
    };
    Observed::from(scope.hypervisor.network(&network).await)
        .map(|n| n.is_some_and(|n| n.reservations.iter().any(|r| r.mac == mac)))
}

fn cached_node(scope: &MachineScope, details: &mut StatusDetails) -> Observed<Option<NodeView>> {
    let Some(child) = &scope.child else {
        return Observed::unknown(scope.child_error.clone());
    };
    node_view(scope, child.cached_node(scope.node_name()), details)
}

/// Reads the node from the cluster: one that registered after the last watch event would outlive its machine.
async fn live_node(scope: &MachineScope, details: &mut StatusDetails) -> Observed<Option<NodeView>> {
    let Some(child) = &scope.child else {
        return Observed::unknown(scope.child_error.clone());
    };
    let found = Observed::from(child.get_node(scope.node_name()).await);
    node_view(scope, found, details)
}

/// Returns the node of a running machine. After a restart, the node is not Ready until its kubelet has reported: Kubernetes shows
/// the state from before for most of a minute.
async fn current_node(
    scope: &MachineScope,
    now: Timestamp,
    details: &mut StatusDetails,
) -> Observed<Option<NodeView>> {
    let cached = cached_node(scope, details);
    let restarted = scope.machine.status.as_ref().and_then(|status| status.restarted_at.as_ref());
    // On the disks of a snapshot, the kubelet starts at the end of the job, which takes an emulated machine minutes.
    let resumed = machine::bootstrap(&scope.machine).and_then(|job| job.finished_at.as_ref());
    let is_recent = restarted.max(resumed).is_some_and(|at| now.duration_since(at.0).abs() < REPORT_TIMEOUT);
    let Some(restarted) = restarted.filter(|_| is_recent) else {
        details.node_is_current = true;
        return cached;
    };
    let (Observed::Known(Some(view @ NodeView { ready: true, .. })), Some(child)) = (&cached, &scope.child)
    else {
        return cached;
    };
    let live = child.get_node(scope.node_name()).await.ok().flatten().filter(nodes::is_ready);
    details.node_is_current =
        live.as_ref().and_then(nodes::last_heartbeat).is_some_and(|at| at >= restarted.0)
            && child.has_stale_pods(scope.node_name(), restarted.0).await.is_ok_and(|found| !found);
    let message =
        "the kubelet has not reported the node and its pods since the machine was started".to_owned();
    Observed::Known(Some(NodeView { ready: details.node_is_current, message, ..view.clone() }))
}

fn node_view(
    scope: &MachineScope,
    found: Observed<Option<Node>>,
    details: &mut StatusDetails,
) -> Observed<Option<NodeView>> {
    let settings = scope.node_settings();
    if let Observed::Unknown(why) = &found {
        details.node_unknown = Some(why.to_string());
    }
    found.map(|found| {
        let view = found.as_ref().map(|n| NodeView {
            ready: nodes::is_ready(n),
            message: nodes::not_ready_message(n),
            pressure: nodes::pressure(n),
            network_problem: None,
            settings_applied: settings.matches(n),
            cordoned: nodes::is_cordoned(n),
            cordoned_by_us: cordon::is_ours(n),
        });
        details.node = found;
        view
    })
}

/// Returns the owner that the domain's metadata names, if that is not the machine.
fn foreign_owner(domain: &DomainInfo, owner: &Owner) -> Option<String> {
    match &domain.owner {
        Some(found) if found.cluster_uid == owner.cluster_uid && found.machine_uid == owner.machine_uid => {
            None
        }
        Some(found) => Some(format!(
            "its metadata names machine UID {} of cluster {}/{} instead of {}",
            found.machine_uid.as_deref().unwrap_or("none"),
            found.namespace,
            found.cluster,
            owner.machine_uid.as_deref().unwrap_or("none"),
        )),
        None => Some("it has no Seedbed metadata".to_owned()),
    }
}

/// Observes a machine that is not being deleted.
pub async fn observe(
    scope: &MachineScope,
    ctx: &ControllerContext,
    now: Timestamp,
) -> (MachineObservation, StatusDetails) {
    let mut details = StatusDetails::default();
    let status = scope.machine.status.clone().unwrap_or_default();
    let attempt = status.bootstrap.as_ref().map(|b| BootstrapAttempt { phase: b.phase, number: b.attempt });
    let mut observed = MachineObservation {
        role: scope.machine.spec.role,
        paused: scope.cluster.spec.paused,
        power: PowerObservation {
            rest: scope.rest(),
            fenced: scope.is_fenced(),
            replaced: scope.restore.is_some(),
            awaits_memory: scope.awaits_memory,
            desired: scope.machine.spec.power_state,
            desired_connection: scope.machine.spec.network,
            restart: requested_restart(&scope.machine),
            shutdown: timeouts::shutdown(&status, now),
            resize: None,
        },
        bootstrap: BootstrapObservation {
            resumes: machine::is_resuming(&scope.machine),
            awaits_readdress: false,
            agent: Observed::NOT_READ,
            boot_overdue: None,
            attempt,
            job: Observed::NOT_READ,
            job_overdue: timeouts::job_overdue(&status, now),
            retry_due: timeouts::retry_due(&status, now),
            keys: scope.child.is_some(),
            replacement_version: None,
        },
        cluster_deleting: scope.cluster.metadata.deletion_timestamp.is_some(),
        provisioning: ProvisioningObservation {
            control_plane_missing: false,
            release: Observed::NOT_READ,
            network: if scope.stored.is_some() { Network::Down } else { Network::NoCidr },
            address: scope.allocation().map(|a| a.ip),
            reserved: Observed::NOT_READ,
            root_volume: Observed::NOT_READ,
            extra_volumes: Observed::NOT_READ,
            cidata_volume: Observed::NOT_READ,
        },
        capacity: Observed::NOT_READ,
        domain: domain(scope, &mut details).await,
        join: JoinObservation {
            is_needed: scope.joins(),
            is_accepted: Observed::NOT_READ,
            after: JoinAfter::of(
                scope.config.timing == TimingProfile::Relaxed,
                scope.config.cni == CniType::Bridge,
            ),
            control_plane: Observed::NOT_READ,
            token_missing: Observed::NOT_READ,
        },
        node: NodeObservation { missing: false, existed: status.node.is_some(), found: Observed::NOT_READ },
        certificates: CertificatesObservation { serving_request: false, expired: false },
    };
    let is_off = details.domain.as_ref().is_none_or(|domain| domain.power == PowerState::Off);
    if observed.power.replaced || observed.power.rest.is_some_and(|rest| rest != Rest::StayOff || is_off) {
        return (observed, details);
    }
    if let Some(domain) = &details.domain {
        observed.power.resize = resize::observe(scope, domain, now, ctx).await;
    }
    if observed.power.resize.is_some() {
        observed.capacity = capacity::check(scope, ctx).await;
        details.resizing = !matches!(observed.capacity, Observed::Known(Err(_)));
    }
    match &observed.domain {
        Observed::Known(None) => observe_provisioning(scope, ctx, &mut observed).await,
        Observed::Known(Some(Domain { power: Power::Running, foreign_owner: None, .. }))
            if Outage::of(&scope.machine.spec).is_none() =>
        {
            observe_running(scope, ctx, now, &mut observed, &mut details).await;
        }
        Observed::Known(Some(Domain { power: Power::Off, .. }))
            if machine::is_bootstrapped(&scope.machine) =>
        {
            observed.provisioning.root_volume = has_root_volume(scope).await;
        }
        _ => {}
    }
    if machine::is_bootstrapped(&scope.machine) && observed.node.found == Observed::NOT_READ {
        // A node can outlive its domain. The status reports the node as the cluster's API does, whatever the
        // host reports.
        cached_node(scope, &mut details);
    }
    (observed, details)
}

async fn observe_provisioning(
    scope: &MachineScope,
    ctx: &ControllerContext,
    observed: &mut MachineObservation,
) {
    let network = names::network(&scope.owner.namespace, &scope.owner.cluster);
    let mac = scope.allocation().map(|a| a.mac.clone());
    let found = scope.hypervisor.network(&network).await;
    let is_up = found
        .as_ref()
        .is_ok_and(|n| n.as_ref().is_some_and(|n| n.active && n.belongs_to(&scope.owner.cluster_uid)));
    if observed.provisioning.network == Network::Down && is_up {
        observed.provisioning.network = Network::Up;
    }
    observed.provisioning.reserved = Observed::from(found)
        .map(|n| n.is_some_and(|n| n.reservations.iter().any(|r| Some(&r.mac) == mac.as_ref())));
    if observed.provisioning.address.is_none() {
        observed.provisioning.control_plane_missing = scope.machine.spec.role == MachineRole::Worker
            && machine::control_planes(&ctx.caches.machines_of_cluster(&scope.cluster)).is_empty();
        observed.capacity = capacity::check(scope, ctx).await;
    }
    let [_, cidata] = scope.volumes();
    observed.provisioning.root_volume = has_root_volume(scope).await;
    let extra: Vec<_> = scope.extra_disks().into_iter().map(|(_, volume)| volume).collect();
    observed.provisioning.extra_volumes =
        count_volumes(scope, &extra).await.map(|found| found == extra.len());
    observed.provisioning.cidata_volume =
        Observed::from(scope.hypervisor.volume(&cidata).await).map(|v| v.is_some_and(|v| v.complete));
    observed.provisioning.release = match &scope.release {
        _ if !scope.needs_release() => Observed::Known(Ok(())),
        None => Observed::Known(Err(scope.missing_release())),
        Some(release) => releases::check_guest_image(release, &scope.host, scope.hypervisor.as_ref()).await,
    };
}

async fn has_root_volume(scope: &MachineScope) -> Observed<bool> {
    let [root, _] = scope.volumes();
    Observed::from(scope.hypervisor.volume(&root).await).map(|volume| volume.is_some())
}

async fn observe_running(
    scope: &MachineScope,
    ctx: &ControllerContext,
    now: Timestamp,
    observed: &mut MachineObservation,
    details: &mut StatusDetails,
) {
    match &observed.bootstrap.attempt {
        Some(BootstrapAttempt { phase: BootstrapPhase::Succeeded, .. }) => {
            observed.node.found = current_node(scope, now, details).await;
            if observed.node.found == Observed::Known(None) && join::is_overdue(scope, now) {
                observed.node.found = live_node(scope, details).await;
                observed.node.missing = observed.node.found == Observed::Known(None);
                details.job_log = observed.node.missing.then(|| NODE_MISSING.to_owned());
            }
            if !matches!(observed.node.found, Observed::Known(Some(NodeView { ready: true, .. }))) {
                details.component_error = diagnosis::component_error(scope, now, ctx).await;
                observed.certificates.expired =
                    details.component_error == Some(ComponentError::CertificatesExpired);
            }
            if let Observed::Known(Some(node)) = &mut observed.node.found {
                // If the kubelet is down, all its pods are unready, and none is the cause.
                if details.node.as_ref().is_some_and(nodes::has_reporting_kubelet) {
                    node.network_problem = network_plugin::problem(scope).await;
                }
                details.serving_request = serving_request(scope).await;
                observed.certificates.serving_request = details.serving_request.is_some();
            }
        }
        Some(BootstrapAttempt { phase: BootstrapPhase::Started, number }) => {
            observed.bootstrap.job = job(scope, *number, details).await;
            if observed.bootstrap.job == Observed::Known(Job::Running) {
                observed.bootstrap.awaits_readdress = readdress::is_awaited(scope, *number).await;
                observed.join.token_missing = join::is_token_missing(scope, ctx).await;
                details.component_error = diagnosis::component_error(scope, now, ctx).await;
            }
        }
        Some(BootstrapAttempt { phase: BootstrapPhase::Other(_), .. }) => {}
        None | Some(BootstrapAttempt { phase: BootstrapPhase::Failed, .. }) => {
            let connected = details.domain.as_ref().and_then(|d| d.agent_connected);
            // A missed ping says too little: a worker can wait for its control plane for long, on a busy host.
            if connected == Some(false) && observed.bootstrap.attempt.is_none() {
                observed.bootstrap.boot_overdue = timeouts::boot_overdue(&scope.machine, now);
            }
            observed.bootstrap.agent = match connected {
                Some(false) => Observed::Known(false),
                _ => match scope.guest.ping().await {
                    Ok(()) => Observed::Known(true),
                    Err(error) if error.agent_unresponsive() => Observed::Known(false),
                    Err(error) => Observed::unknown(error.to_string()),
                },
            };
            if observed.join.is_needed && !observed.bootstrap.resumes {
                if observed.bootstrap.agent == Observed::Known(true) {
                    let has_failed_attempt = observed.bootstrap.attempt.is_some();
                    observed.bootstrap.replacement_version =
                        replacement_version(scope, has_failed_attempt, ctx, details).await;
                }
                observed.join.is_accepted = match &scope.child {
                    None => Observed::Known(false),
                    Some(child) => Observed::from(child.accepts_nodes().await),
                };
                if observed.join.after != JoinAfter::ApiServer {
                    observed.join.control_plane = control_plane(scope, ctx);
                }
            }
        }
    }
}

/// Returns none after an error too: the next reconcile asks again, and nothing else depends on the answer.
async fn serving_request(scope: &MachineScope) -> Option<ServingRequest> {
    let child = scope.child.as_ref().filter(|_| scope.requests_serving_certificate())?;
    let found = child.serving_request(scope.node_name(), scope.allocation()?.ip).await;
    found.inspect_err(|error| tracing::warn!(%error, "failed to read the kubelet's requests")).ok()?
}

/// Observes the progress of the control plane that a worker joins.
fn control_plane(scope: &MachineScope, ctx: &ControllerContext) -> Observed<ControlPlane> {
    let machines = ctx.caches.machines_of_cluster(&scope.cluster);
    let machine = machine::control_planes(&machines).into_iter().find(|m| machine::is_bootstrapped(m));
    let (Some(machine), Some(child)) = (machine, &scope.child) else {
        return Observed::Known(ControlPlane::Starting);
    };
    child.cached_node(machine.node_name()).map(|node| {
        if node.as_ref().is_some_and(nodes::is_ready) {
            ControlPlane::Ready
        } else {
            ControlPlane::NodeNotReady
        }
    })
}

/// Returns the version of new workers of the pool if the machine has another one and is not a node: its
/// attempt failed, or its guest never started one, not even one whose record is lost.
async fn replacement_version(
    scope: &MachineScope,
    has_failed_attempt: bool,
    ctx: &ControllerContext,
    details: &mut StatusDetails,
) -> Option<String> {
    let machine = &scope.machine;
    let name = &machine.spec.pool_ref.as_ref()?.name;
    let pool = ctx.caches.pool(&metadata::namespace(machine), name)?;
    let workers = ctx.caches.machines_of_pool(&pool);
    let machines = ctx.caches.machines_of_cluster(&scope.cluster);
    let version = worker_version::for_new_workers(&pool, &scope.cluster, &workers, &machines);
    // An upgrade in place does not change the version in the spec of the machine.
    if version == worker_version::kubelet(machine).unwrap_or(&machine.spec.version) {
        return None;
    }
    let has_not_joined =
        has_failed_attempt || job(scope, 1, details).await == Observed::Known(Job::NotStarted);
    has_not_joined.then_some(version)
}

/// Observes the kubeadm job in the guest.
async fn job(scope: &MachineScope, attempt: i32, details: &mut StatusDetails) -> Observed<Job> {
    let found = match job_progress(&scope.guest, &scope.token(attempt)).await {
        Ok(found) => found,
        Err(error) => {
            let why = format!("cannot read the status of the kubeadm job: {error}");
            return Observed::unknown(why);
        }
    };
    let (job, log) = found.into_parts();
    details.job_log = log;
    Observed::Known(job)
}

/// Returns the restart that a user requested with an annotation.
pub fn requested_restart(machine: &DevMachine) -> Option<Restart> {
    let value = machine.metadata.annotations.as_ref()?.get(names::RESTART_ANNOTATION)?;
    Some(if value == names::POWER_CUT { Restart::PowerCut } else { Restart::Clean })
}

/// Returns how many of the volumes exist.
async fn count_volumes(scope: &MachineScope, names: &[String]) -> Observed<usize> {
    let mut count = 0;
    for name in names {
        match scope.hypervisor.volume(name).await {
            Ok(found) => count += usize::from(found.is_some()),
            Err(error) => return Observed::unknown(error.to_string()),
        }
    }
    Observed::Known(count)
}

/// Returns true if kubeadm may be running on a control plane. The machine could get a vote in etcd just before its power is cut.
///
/// The drain timeout ends the wait only for a guest that does not respond. A job that is seen to run has its own timeout.
async fn may_join_etcd(scope: &MachineScope, details: &StatusDetails, now: Timestamp) -> bool {
    let started =
        machine::bootstrap(&scope.machine).filter(|bootstrap| bootstrap.phase == BootstrapPhase::Started);
    let Some(started) = started.filter(|_| scope.machine.spec.role == MachineRole::ControlPlane) else {
        return false;
    };
    if details.domain.as_ref().is_none_or(|domain| domain.power != PowerState::Running) {
        return false;
    }
    match job_progress(&scope.guest, &started.token).await {
        Ok(JobProgress::Running) => now.duration_since(started.started_at.0) < timeouts::JOB_TIMEOUT,
        Ok(_) => false,
        Err(_) => scope.drain_period().is_none_or(|(_, end)| now < end),
    }
}

/// Observes a machine that is being deleted.
pub async fn observe_deletion(
    scope: &MachineScope,
    final_snapshot: Option<FinalSnapshot>,
    ctx: &ControllerContext,
    now: Timestamp,
) -> (MachineDeletion, StatusDetails) {
    let mut details = StatusDetails::default();
    let cluster_deleting = scope.cluster.metadata.deletion_timestamp.is_some();
    let retain =
        cluster_deleting && scope.cluster.spec.deletion_policy == seedbed_crds::DeletionPolicy::Retain;
    let awaits_snapshot = !cluster_deleting
        && scope
            .restore
            .is_some_and(|stage| !matches!(stage, RestoreStage::Replacing | RestoreStage::Starting));
    let cluster_deleting = cluster_deleting || scope.restore.is_some();
    let initialized = cluster::is_initialized(&scope.cluster, scope.allocations());
    // A worker may become a node before the cluster's status reports an initialized control plane.
    let has_started_bootstrap = scope.machine.status.as_ref().is_some_and(|s| s.bootstrap.is_some());
    let may_be_node = initialized || scope.machine.spec.role == MachineRole::Worker && has_started_bootstrap;
    let domain = domain(scope, &mut details).await;
    let extra = scope.extra_disks().into_iter().map(|(_, volume)| volume);
    let volumes = count_volumes(scope, &scope.volumes().into_iter().chain(extra).collect::<Vec<_>>()).await;
    let (node, drain) = if cluster_deleting || !may_be_node {
        (Observed::Known(None), Observed::Known(Drain { remaining: 0, blocked: None }))
    } else {
        let node = live_node(scope, &mut details).await;
        let drain = match (&node, &scope.child) {
            (Observed::Known(Some(_)), Some(child)) => {
                Observed::from(child.evictable_pods(scope.node_name()).await)
                    .map(|pods| Drain { remaining: pods.len(), blocked: None })
            }
            _ => Observed::Known(Drain { remaining: 0, blocked: None }),
        };
        (node, drain)
    };
    details.drain = drain.known().cloned();
    let node_blocked = details.node.as_ref().and_then(|node| blocked_by_finalizers("Node", &node.metadata));
    let is_lost = match &domain {
        Observed::Known(None) => true,
        Observed::Known(Some(Domain { power: Power::Off, .. })) => {
            has_root_volume(scope).await == Observed::Known(false)
        }
        _ => false,
    };
    details.lost = is_lost && machine::is_bootstrapped(&scope.machine) && !cluster_deleting;
    let drain_overdue = scope.drain_period().is_some_and(|(_, end)| now >= end);
    // A deletion starts no machine of a cluster that hibernates.
    let rests = scope.rest().is_some()
        && details.domain.as_ref().is_some_and(|domain| domain.power == PowerState::Off);
    let has_outage = is_lost || rests || scope.is_fenced() || Outage::of(&scope.machine.spec).is_some();
    let etcd =
        if initialized && !(cluster_deleting || has_outage) && may_join_etcd(scope, &details, now).await {
            Observed::Known(Membership::Needed("kubeadm is still adding the machine to etcd".to_owned()))
        } else {
            etcd::observe(scope, details.node.as_ref(), cluster_deleting, ctx).await
        };
    let has_data = !(cluster_deleting || is_lost || scope.is_fenced());
    let last_control_plane = etcd::replacement(scope, ctx).filter(|_| has_data).map(|replacement| {
        let status = scope.machine.status.as_ref().filter(|_| scope.rest() == Some(Rest::ShutDown));
        LastControlPlane { replacement, shutdown: status.map(|status| timeouts::shutdown(status, now)) }
    });
    let observed = MachineDeletion {
        last_control_plane,
        paused: scope.cluster.spec.paused,
        cluster_deleting,
        retain,
        fenced: scope.is_fenced(),
        awaits_snapshot,
        final_snapshot,
        has_outage,
        node,
        node_blocked,
        may_be_node,
        drain,
        etcd,
        drain_overdue,
        domain,
        volumes,
        reserved: is_reserved(scope).await,
        allocated: scope.allocation().is_some(),
    };
    (observed, details)
}
