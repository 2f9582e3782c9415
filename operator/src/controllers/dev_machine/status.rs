//! Builds the status of a `DevMachine` from the observation and the decision, without I/O.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Node;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use seedbed_crds::conditions::{Reason, condition};
use seedbed_crds::{
    BootstrapPhase, BootstrapStatus, DesiredPowerState, DevMachine, DevMachineStatus, MachineAddress,
    MachineAddressType, NodeInfo, PowerState,
};
use seedbed_planner::conditions::{self, ConditionUpdate, ReadySummary, Status};
use seedbed_planner::decision::Wait;
use seedbed_planner::effect::Effect as _;
use seedbed_planner::hibernation::Rest;
use seedbed_planner::machine::{Decision, Effect, Outage, RESUMING, resumes};

use super::execute::Outcome;
use super::observe::{self, StatusDetails};
use super::resize;
use super::scope::MachineScope;
use crate::child::nodes;
use crate::error::ReconcileError;
use crate::resources::machine;

/// Returns the status after a reconcile.
pub fn build(
    scope: &MachineScope,
    details: &StatusDetails,
    decision: &Decision,
    outcome: Outcome,
    now: Timestamp,
) -> DevMachineStatus {
    let old = scope.machine.status.clone().unwrap_or_default();
    let bootstrap = outcome.bootstrap.or_else(|| old.bootstrap.clone());
    let is_joining = bootstrap.as_ref().is_some_and(|b| b.phase == BootstrapPhase::Started);
    let is_deleting = scope.machine.metadata.deletion_timestamp.is_some();
    let summary = match (decision, outcome.blocked.as_deref()) {
        (Decision::Run(effect), Some(blocked)) => {
            ReadySummary::Progressing(Reason::DrainBlocked, format!("{}: {blocked}", effect.describe()))
        }
        (
            Decision::Run(
                Effect::PersistAttempt(_) | Effect::StartJob | Effect::RecordSuccess | Effect::RecordFailure,
            ),
            _,
        ) if machine::is_resuming(&scope.machine) => {
            ReadySummary::Progressing(Reason::Bootstrapping, RESUMING.to_owned())
        }
        // A rotation of the certificate is routine.
        (Decision::Run(Effect::ApproveServingCertificate), _) if machine::is_ready(&scope.machine) => {
            ReadySummary::Ready
        }
        (Decision::Wait(wait), _) if let Some(error) = &details.component_error => waiting(
            &Wait { message: format!("{}; {error}", wait.message), ..wait.clone() },
            bootstrap.as_ref(),
        ),
        _ => summary(decision, bootstrap.as_ref(), is_deleting),
    };
    let mut updates = summary.conditions();
    updates.push(infrastructure(details, decision, is_deleting, bootstrap.is_some()));
    updates.push(bootstrapped(bootstrap.as_ref(), decision, scope.machine.spec.source.is_some()));
    updates.push(node_ready(details, decision));
    let generation = scope.machine.metadata.generation;
    let shutdown_started_at = old
        .shutdown_started_at
        .clone()
        .or_else(|| outcome.shutdown_started.then_some(Time(now)))
        .filter(|_| is_stopping(scope, details));
    let restarted_at = match decision {
        Decision::Run(Effect::StartDomain) if old.node.is_some() || scope.machine.spec.source.is_some() => {
            Some(Time(now))
        }
        _ => old.restarted_at.clone().filter(|_| !details.node_is_current),
    };
    let drain_started_at = old
        .drain_started_at
        .clone()
        .or_else(|| outcome.drain_started.then_some(Time(now)))
        .filter(|_| is_deleting || details.resizing || !details.host_responded);
    DevMachineStatus {
        observed_generation: generation,
        conditions: conditions::merge_conditions(&old.conditions, updates, generation, now),
        phase: Some(phase(&summary, is_deleting).to_owned()),
        type_: Some(scope.host.spec.type_name().to_owned()),
        power_state: Some(power(details)),
        size: details.domain.as_ref().map(resize::size_of).or(old.size.filter(|_| !details.host_responded)),
        settings: old.settings,
        images: old.images,
        component_error: details.component_error.as_ref().map(ToString::to_string),
        addresses: addresses(scope),
        mac_address: scope.allocation().map(|a| a.mac.clone()).or(old.mac_address.filter(|_| !is_deleting)),
        domain_name: Some(scope.domain_name()),
        provider_id: scope
            .allocation()
            .map(|allocation| machine::provider_id(&scope.machine, allocation))
            .or(old.provider_id.filter(|_| !is_deleting)),
        bootstrap,
        node: details.node.as_ref().map(node_info).or(old.node.filter(|_| !is_joining)),
        restarted_at,
        shutdown_started_at,
        drain_started_at,
    }
}

/// Returns the status of a machine that only a later version of the operator may change.
pub fn build_outdated(machine: &DevMachine, error: &ReconcileError, now: Timestamp) -> DevMachineStatus {
    let old = machine.status.clone().unwrap_or_default();
    let generation = machine.metadata.generation;
    let summary = ReadySummary::Stalled(Reason::OperatorOutdated, error.to_string());
    DevMachineStatus {
        observed_generation: generation,
        conditions: conditions::update_conditions(&old.conditions, summary.conditions(), generation, now),
        phase: Some(summary.phase().to_owned()),
        ..old
    }
}

/// Returns true if the guest is running and has to stop.
fn is_stopping(scope: &MachineScope, details: &StatusDetails) -> bool {
    let is_on = ![PowerState::Off, PowerState::Crashed].contains(&power(details));
    let stops =
        scope.machine.spec.power_state == DesiredPowerState::Halted || scope.rest() == Some(Rest::ShutDown);
    is_on && (stops || details.resizing || observe::requested_restart(&scope.machine).is_some())
}

fn summary(decision: &Decision, bootstrap: Option<&BootstrapStatus>, is_deleting: bool) -> ReadySummary {
    match decision {
        Decision::Done => ReadySummary::Ready,
        Decision::Run(effect) if is_deleting => {
            ReadySummary::Progressing(Reason::Deleting, effect.describe().to_owned())
        }
        Decision::Run(effect) => {
            let (reason, message) = stage(*effect);
            ReadySummary::Progressing(reason, message.to_owned())
        }
        Decision::Wait(wait)
            if is_deleting
                && ![Reason::WaitingForFinalSnapshot, Reason::WaitingForReplacement]
                    .contains(&wait.reason) =>
        {
            ReadySummary::Progressing(Reason::Deleting, wait.message.clone())
        }
        Decision::Wait(wait) => waiting(wait, bootstrap),
    }
}

fn waiting(wait: &Wait, bootstrap: Option<&BootstrapStatus>) -> ReadySummary {
    let message = match (&wait.reason, bootstrap.and_then(|b| b.message.as_ref())) {
        (Reason::BootstrapFailed | Reason::BootstrapAttemptsExhausted, Some(log)) => {
            format!("{}: {log}", wait.message)
        }
        _ => wait.message.clone(),
    };
    let is_bootstrapped = bootstrap.is_some_and(|b| b.phase == BootstrapPhase::Succeeded);
    if wait.stalled {
        ReadySummary::Stalled(wait.reason, message)
    } else if wait.unknown {
        ReadySummary::Unknown(wait.reason, message)
    } else if Outage::is_reason(wait.reason)
        || is_bootstrapped
            && [Reason::NodeNotReady, Reason::NodeUnderPressure, Reason::NetworkPluginNotReady]
                .contains(&wait.reason)
    {
        ReadySummary::Degraded(wait.reason, message)
    } else {
        ReadySummary::Progressing(wait.reason, message)
    }
}

/// Returns the stage to which the effect belongs. The log has the single effects. A status with them would
/// need a write for each.
fn stage(effect: Effect) -> (Reason, &'static str) {
    match effect {
        Effect::PersistAttempt(_)
        | Effect::StartJob
        | Effect::RecreateJoinToken
        | Effect::ReaddressObjects
        | Effect::RecordSuccess
        | Effect::RecordFailure => (Reason::Bootstrapping, "kubeadm is running"),
        Effect::ApplyNodeSettings => (Reason::NodeNotReady, "applying labels and pod CIDR to the node"),
        Effect::ApproveServingCertificate | Effect::RenewCertificates | Effect::SetClock => {
            (Reason::NodeNotReady, effect.describe())
        }
        Effect::CordonForResize | Effect::Evict => {
            (Reason::Resizing, "draining the node to restart it with a new size")
        }
        Effect::ResizeDomain | Effect::UncordonAfterResize => (Reason::Resizing, effect.describe()),
        Effect::StartDomain => (Reason::Provisioning, "starting the machine"),
        Effect::ResumeDomain => (Reason::NotRunning, "resuming the machine"),
        Effect::Connect => (Reason::NodeNotReady, "connecting the machine to its network"),
        Effect::Disconnect => (Reason::Isolated, "disconnecting the machine from its network"),
        Effect::SuspendDomain => (Reason::Suspended, "suspending the machine"),
        Effect::ShutDown | Effect::PowerOff | Effect::FlushAndPowerOff | Effect::CompleteRestart => {
            (Reason::ShuttingDown, "the guest is shutting down")
        }
        _ => (Reason::Provisioning, "creating the machine"),
    }
}

/// Returns one word for the printer column: that of the summary, or the stage of a machine that is
/// progressing.
fn phase(summary: &ReadySummary, is_deleting: bool) -> &'static str {
    match summary {
        ReadySummary::Progressing(
            Reason::Deleting | Reason::Paused | Reason::Hibernating | Reason::Waking,
            _,
        ) => summary.phase(),
        ReadySummary::Progressing(reason, _) => match reason {
            Reason::DrainBlocked | Reason::WaitingForFinalSnapshot | Reason::WaitingForReplacement
                if is_deleting =>
            {
                "Deleting"
            }
            Reason::DrainBlocked | Reason::Resizing => "Resizing",
            Reason::Provisioning => "Provisioning",
            Reason::WaitingForGuest => "Booting",
            Reason::ShuttingDown => "Stopping",
            Reason::MachineLost => "Lost",
            Reason::RecoveringEtcd => "Fenced",
            Reason::Restoring => "Restoring",
            Reason::Isolated => "Isolated",
            Reason::Suspended => "Suspended",
            Reason::WaitingForControlPlane => "Waiting",
            Reason::Bootstrapping | Reason::BootstrapFailed => "Bootstrapping",
            Reason::NodeNotRegistered | Reason::NodeNotReady => "Joining",
            _ => "Pending",
        },
        _ => summary.phase(),
    }
}

fn infrastructure(
    details: &StatusDetails,
    decision: &Decision,
    is_deleting: bool,
    bootstrapped: bool,
) -> ConditionUpdate {
    use seedbed_hypervisor::PowerState as DomainPower;
    let type_ = condition::INFRASTRUCTURE_READY;
    match (&details.domain, decision) {
        (_, Decision::Wait(wait))
            if [Reason::NameConflict, Reason::HostUnreachable, Reason::MachineLost]
                .contains(&wait.reason) =>
        {
            let status = if wait.unknown { Status::Unknown } else { Status::False };
            ConditionUpdate::new(type_, status, wait.reason, wait.message.clone())
        }
        // The cluster has to know that this member of etcd will not come back.
        (_, Decision::Wait(_)) if details.lost => {
            ConditionUpdate::new(type_, false, Reason::MachineLost, "the host no longer has the machine")
        }
        // An isolated machine is running.
        (Some(_), Decision::Wait(wait)) if Outage::is_reason(wait.reason) => {
            ConditionUpdate::new(type_, false, wait.reason, wait.message.clone())
        }
        (Some(domain), _) if domain.power == DomainPower::Running => {
            ConditionUpdate::new(type_, true, Reason::Running, "the machine is running")
        }
        _ if is_deleting => ConditionUpdate::new(type_, false, Reason::Deleting, "deleting the machine"),
        (Some(domain), _) if bootstrapped => {
            let message = format!("the machine is not running: {:?}", domain.power);
            ConditionUpdate::new(type_, false, Reason::NotRunning, message)
        }
        (_, Decision::Wait(wait)) if details.host_responded => {
            ConditionUpdate::new(type_, false, wait.reason, wait.message.clone())
        }
        (_, Decision::Run(effect)) if details.host_responded => {
            let (reason, message) = stage(*effect);
            ConditionUpdate::new(type_, false, reason, message)
        }
        _ => {
            ConditionUpdate::new(type_, Status::Unknown, Reason::HostUnreachable, "the host does not respond")
        }
    }
}

fn bootstrapped(
    bootstrap: Option<&BootstrapStatus>,
    decision: &Decision,
    has_source: bool,
) -> ConditionUpdate {
    let type_ = condition::BOOTSTRAPPED;
    let Some(bootstrap) = bootstrap else {
        return match decision {
            Decision::Wait(wait)
                if matches!(wait.reason, Reason::WaitingForGuest | Reason::WaitingForControlPlane) =>
            {
                ConditionUpdate::new(type_, false, wait.reason, wait.message.clone())
            }
            _ => ConditionUpdate::new(type_, false, Reason::WaitingForGuest, "the guest is not running yet"),
        };
    };
    let log = || bootstrap.message.clone().unwrap_or_default();
    let (running, succeeded) = if has_source && resumes(bootstrap.attempt) {
        (RESUMING, "the node started from the disks of the snapshot")
    } else {
        ("kubeadm is running", "kubeadm succeeded")
    };
    match bootstrap.phase {
        BootstrapPhase::Succeeded => ConditionUpdate::new(type_, true, Reason::BootstrapSucceeded, succeeded),
        BootstrapPhase::Started => {
            let message = match decision {
                Decision::Wait(wait) if wait.reason == Reason::Bootstrapping => wait.message.clone(),
                _ => running.to_owned(),
            };
            ConditionUpdate::new(
                type_,
                false,
                Reason::Bootstrapping,
                format!("{message} (attempt {})", bootstrap.attempt),
            )
        }
        BootstrapPhase::Failed => {
            let reason = match decision {
                Decision::Wait(wait) if wait.reason == Reason::BootstrapAttemptsExhausted => {
                    Reason::BootstrapAttemptsExhausted
                }
                _ => Reason::BootstrapFailed,
            };
            ConditionUpdate::new(
                type_,
                false,
                reason,
                format!("attempt {} failed: {}", bootstrap.attempt, log()),
            )
        }
        BootstrapPhase::Other(phase) => ConditionUpdate::new(
            type_,
            Status::Unknown,
            Reason::OperatorOutdated,
            format!("only a newer version of the operator knows the phase {phase}"),
        ),
    }
}

fn node_ready(details: &StatusDetails, decision: &Decision) -> ConditionUpdate {
    let type_ = condition::NODE_READY;
    match (&details.node, decision) {
        (Some(node), _) if nodes::is_ready(node) => {
            ConditionUpdate::new(type_, true, Reason::NodeReady, "the node is Ready")
        }
        (Some(_), Decision::Wait(wait)) if Outage::is_reason(wait.reason) => {
            ConditionUpdate::new(type_, false, wait.reason, wait.message.clone())
        }
        (Some(node), _) => {
            ConditionUpdate::new(type_, false, Reason::NodeNotReady, nodes::not_ready_message(node))
        }
        (None, Decision::Wait(wait)) if wait.unknown => {
            ConditionUpdate::new(type_, Status::Unknown, wait.reason, wait.message.clone())
        }
        (None, _) if let Some(why) = &details.node_unknown => {
            ConditionUpdate::new(type_, Status::Unknown, Reason::ChildClusterUnreachable, why.clone())
        }
        (None, _) => {
            ConditionUpdate::new(type_, false, Reason::NodeNotRegistered, "the node is not registered yet")
        }
    }
}

fn power(details: &StatusDetails) -> PowerState {
    use seedbed_hypervisor::PowerState as DomainPower;
    match &details.domain {
        Some(domain) => match domain.power {
            DomainPower::Running => PowerState::Running,
            DomainPower::Paused => PowerState::Paused,
            DomainPower::Off => PowerState::Off,
            DomainPower::Crashed => PowerState::Crashed,
        },
        None if details.host_responded => PowerState::Off,
        None => PowerState::Unknown,
    }
}

fn addresses(scope: &MachineScope) -> Vec<MachineAddress> {
    let Some(allocation) = scope.allocation() else {
        return Vec::new();
    };
    let address = |type_, address: String| MachineAddress { type_, address };
    let name = scope.name();
    vec![
        address(MachineAddressType::InternalIP, allocation.ip.to_string()),
        address(MachineAddressType::InternalDNS, format!("{name}.{}", scope.config.dns_zone())),
        address(MachineAddressType::Hostname, scope.node_name().to_owned()),
    ]
}

fn node_info(node: &Node) -> NodeInfo {
    let info = node.status.as_ref().and_then(|s| s.node_info.as_ref());
    let allocatable = |name: &str| {
        node.status
            .as_ref()
            .and_then(|s| s.allocatable.as_ref())
            .and_then(|a| a.get(name))
            .map(|q| q.0.clone())
    };
    NodeInfo {
        name: node.metadata.name.clone().unwrap_or_default(),
        uid: node.metadata.uid.clone(),
        kubelet_version: info.map(|i| i.kubelet_version.clone()),
        kernel_version: info.map(|i| i.kernel_version.clone()),
        os_image: info.map(|i| i.os_image.clone()),
        container_runtime_version: info.map(|i| i.container_runtime_version.clone()),
        pod_cidr: node.spec.as_ref().and_then(|s| s.pod_cidr.clone()),
        allocatable_cpu: allocatable("cpu"),
        allocatable_memory: allocatable("memory"),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use seedbed_crds::TimingProfile;
    use seedbed_hypervisor::{Hypervisor, Unavailable};

    use super::*;
    use crate::hosts::guest::guest_of;
    use crate::render::ClusterConfig;
    use crate::testing::kstatus::{Kstatus, assert_phases};
    use crate::testing::objects::{joined_machine, new_cluster, new_host};
    use crate::testing::virtual_clock;

    fn reconciled(machine: DevMachine, decision: &Decision) -> DevMachine {
        let cluster = new_cluster();
        let host = new_host();
        let hypervisor: Arc<dyn Hypervisor> = Arc::new(Unavailable::new("the test has no host"));
        let (_, owner, guest) = guest_of(&machine, &cluster, hypervisor.clone(), &virtual_clock());
        let scope = MachineScope {
            saved_at: None,
            restore: None,
            awaits_memory: false,
            config: ClusterConfig::new(&cluster, TimingProfile::Standard, &host.spec).unwrap(),
            machine,
            cluster,
            pool: None,
            host,
            hypervisor,
            release: None,
            stored: None,
            child: None,
            child_error: String::new(),
            guest,
            owner,
        };
        let details = StatusDetails::default();
        let status = build(&scope, &details, decision, Outcome::default(), Timestamp::UNIX_EPOCH);
        DevMachine { status: Some(status), ..scope.machine }
    }

    #[tokio::test]
    async fn kstatus_reads_every_phase() {
        let machine = || joined_machine("Worker", "True", "AsExpected");
        let waiting = |reason, stalled, unknown| {
            let wait = Wait { stalled, unknown, ..Wait::new(reason, "") };
            reconciled(machine(), &Decision::Wait(wait))
        };
        let mut deleting = machine();
        deleting.metadata.deletion_timestamp = Some(Time(Timestamp::UNIX_EPOCH));
        assert_phases(vec![
            ("creating", reconciled(machine(), &Decision::Run(Effect::DefineDomain)), Kstatus::InProgress),
            ("joining", waiting(Reason::WaitingForControlPlane, false, false), Kstatus::InProgress),
            ("ready", reconciled(machine(), &Decision::Done), Kstatus::Current),
            ("no longer ready", waiting(Reason::NodeNotReady, false, false), Kstatus::InProgress),
            ("paused", waiting(Reason::Paused, false, false), Kstatus::InProgress),
            ("halted", waiting(Reason::Halted, false, false), Kstatus::InProgress),
            ("host unreachable", waiting(Reason::HostUnreachable, false, true), Kstatus::InProgress),
            ("gave up", waiting(Reason::BootstrapAttemptsExhausted, true, false), Kstatus::Failed),
            ("deleting", reconciled(deleting, &Decision::Run(Effect::PowerOff)), Kstatus::Terminating),
        ]);
    }
}
