//! Decides the next effect on a machine.
//!
//! A machine is created in this order: allocation, volumes, domain, running guest, kubeadm, node. Each
//! decision checks all of them and returns the first step that is missing, so that no step runs twice.
//! Deletion is the same in reverse.

/// Returns the observed value, or returns from the function with a wait if the observation failed.
macro_rules! known {
    ($observed:expr, $reason:expr) => {
        match &$observed {
            Observed::Known(value) => value,
            Observed::Unknown(why) => return unknown($reason, why),
        }
    };
}

mod deletion;
mod observation;
mod power;
mod resize;
pub mod settings;

pub use deletion::{FinalSnapshot, LastControlPlane, MachineDeletion, decide_deletion};
pub use observation::{
    BootstrapObservation, CertificatesObservation, JoinObservation, MachineObservation, NodeObservation,
    PowerObservation, ProvisioningObservation,
};
pub use power::{Outage, Restart, Shutdown};
pub use resize::Resize;
use seedbed_crds::conditions::Reason;
use seedbed_crds::{BootstrapPhase, MachineRole};

use crate::Observed;
use crate::decision::{self, RequeueHint, stalled, unknown, wait};
use crate::effect::Effect as _;
use crate::hibernation::Rest;

/// How many times kubeadm fails on a machine before it needs the user.
const MAX_ATTEMPTS: i32 = 3;

/// The message of a machine that runs the job for the disks of a snapshot.
pub const RESUMING: &str = "the node is starting from the snapshot";

/// Returns true if this attempt of a machine from a snapshot keeps the node on its disks. Later ones join again.
pub fn resumes(attempt: i32) -> bool {
    attempt <= MAX_ATTEMPTS
}

/// Returns true if the machine needs the user when this attempt fails.
///
/// Attempts 1 to 3 belong to the first join. A worker whose node was deleted joins again with the attempts 4 to 6, and so
/// on. A number is never used twice, because a guest runs each job only once.
pub fn is_last_attempt(number: i32) -> bool {
    number % MAX_ATTEMPTS == 0
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Network {
    /// The cluster has no node CIDR yet.
    NoCidr,
    /// The node CIDR is allocated, and the network is not active.
    Down,
    /// The network is active.
    Up,
}

/// The observed libvirt domain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Domain {
    pub power: Power,
    /// Whether the host connects the domain to its network. Only observed while the guest is running.
    pub connected: bool,
    /// Whether the guest's clock has not been set since its memory was saved.
    pub clock_is_behind: bool,
    /// The owner in the domain's metadata if it is not this machine.
    pub foreign_owner: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Power {
    Running,
    Off,
    /// The guest crashed, and the host preserves its state.
    Crashed,
    /// The guest is suspended.
    Paused,
}

/// The state of the kubeadm job in the guest.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Job {
    /// The job was never started.
    NotStarted,
    Running,
    Succeeded,
    Failed,
    /// The job was interrupted, for example by a reboot.
    Interrupted,
}

/// An attempt to run kubeadm, as stored in the status before the job starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BootstrapAttempt {
    /// The last stored phase of the attempt.
    pub phase: BootstrapPhase,
    /// The number of the attempt, starting at 1.
    pub number: i32,
}

/// When a worker joins its cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JoinAfter {
    /// As soon as the API server admits new nodes, while the rest of the control plane still starts.
    ApiServer,
    /// After kubeadm has finished on the control plane.
    Kubeadm,
    /// After the node of the control plane has become Ready as well.
    ControlPlaneNode,
}

impl JoinAfter {
    /// Returns when workers of a cluster join.
    ///
    /// An early join saves time, except on emulated processors, which the `Relaxed` profile is for: there a worker
    /// that joins while the control plane starts can make both fail. Without a pod network from Seedbed the node of the
    /// control plane is not Ready until the user installs one, which may need workers.
    pub fn of(relaxed: bool, has_pod_network: bool) -> Self {
        match (relaxed, has_pod_network) {
            (false, _) => Self::ApiServer,
            (true, false) => Self::Kubeadm,
            (true, true) => Self::ControlPlaneNode,
        }
    }
}

/// Progress of the control plane that a worker joins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ControlPlane {
    /// kubeadm has not finished.
    Starting,
    /// kubeadm has finished, and the node is not Ready.
    NodeNotReady,
    Ready,
}

#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "each field is an independent observation")]
pub struct Node {
    pub ready: bool,
    /// The kubelet's message if the node is not Ready.
    pub message: String,
    /// What the node is short of, in the kubelet's words, if that keeps new pods away.
    pub pressure: Option<String>,
    /// Why the network plugin does not work on the node, which the kubelet may not have noticed.
    pub network_problem: Option<String>,
    /// Whether the node has its labels and its pod CIDR.
    pub settings_applied: bool,
    pub cordoned: bool,
    /// Whether a resize or a deletion has cordoned the node. A restore can bring back a node that was being deleted.
    pub cordoned_by_us: bool,
}

/// The progress of a drain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Drain {
    /// The number of pods that are still on the node.
    pub remaining: usize,
    /// A message about what blocks the drain.
    pub blocked: Option<String>,
}

crate::effect::effects! {
    /// An effect on a machine. A reconcile executes at most one.
    #[derive(Copy)]
    pub enum Effect of "DevMachine" {
        /// Allocate an IP address, a MAC address and a domain UUID.
        Allocate => "allocating an address",
        /// Add a DHCP reservation for the address to the network.
        ReserveAddress => "reserving the address on the network",
        /// Create the root volume, backed by the release's disk image.
        CreateRootVolume => "creating the root volume",
        CreateExtraVolumes => "creating the volumes of the extra disks",
        CreateCidata => "creating the cloud-init volume",
        /// Define the libvirt domain.
        DefineDomain => "defining the machine",
        /// Start the libvirt domain.
        StartDomain => "starting the machine",
        /// Resume the suspended libvirt domain.
        ResumeDomain => "resuming the machine",
        SetClock => "setting the clock of the guest",
        /// Suspend the libvirt domain.
        SuspendDomain => "suspending the machine",
        /// Ask the guest to shut down.
        ShutDown => "shutting the guest down",
        /// Remove the request to restart the machine, which is off now.
        CompleteRestart => "completing the restart",
        /// Disconnect the libvirt domain from its network.
        Disconnect => "disconnecting the machine from its network",
        /// Connect the libvirt domain to its network again.
        Connect => "connecting the machine to its network",
        /// Record the next attempt to run kubeadm in the status.
        PersistAttempt(i32) => "recording the next kubeadm attempt",
        /// Start the kubeadm job in the guest. A worker gets a join token first.
        StartJob => "starting kubeadm in the guest",
        /// Recreate the join token for the running job.
        RecreateJoinToken => "recreating the join token",
        ReaddressObjects => "changing the addresses in the API objects of the clone",
        /// Delete the join token and record that the attempt succeeded.
        RecordSuccess => "recording that kubeadm succeeded",
        /// Record that the attempt failed, with the last lines of its log.
        RecordFailure => "recording that kubeadm failed",
        ApplyNodeSettings => "applying labels and pod CIDR to the node",
        ApproveServingCertificate => "approving the kubelet's serving certificate",
        RenewCertificates => "renewing the node's certificates, which have expired",
        /// Cordon the node until its machine is resized.
        CordonForResize => "cordoning the node for a restart",
        /// Give the libvirt domain, which is off, other processors and memory.
        ResizeDomain => "resizing the machine",
        /// Uncordon the node after the restart, or after a restore has undone its deletion.
        UncordonAfterResize => "uncordoning the node",
        Cordon => "cordoning the node",
        Evict => "evicting pods",
        RemoveEtcdMember => "removing the machine from etcd",
        DeleteNode => "deleting the node from the cluster",
        /// Power off the libvirt domain without a shutdown.
        PowerOff => "powering off the machine",
        /// Let the guest write its caches to its disks, and power it off. A shutdown could take minutes.
        FlushAndPowerOff => "powering off the machine for a snapshot",
        CreateFinalSnapshot => "requesting the final snapshot",
        /// Undefine the libvirt domain.
        UndefineDomain => "deleting the machine",
        DeleteVolumes => "deleting the volumes",
        /// Delete the DHCP reservation from the network.
        ReleaseAddress => "deleting the address reservation",
        /// Release the allocations of the machine.
        Deallocate => "releasing the allocated address",
        /// Remove Seedbed's metadata from the domain and leave the domain as it is.
        Disown => "releasing the machine from Seedbed's management",
        RemoveFinalizer => "removing the finalizer",
    }
}

/// The next step for a machine.
pub type Decision = decision::Decision<Effect>;

/// Decides the next step for a machine that is not being deleted.
pub fn decide(observed: &MachineObservation) -> Decision {
    if observed.paused {
        return wait(Reason::Paused, "spec.paused of the DevCluster is true", RequeueHint::Resync);
    }
    if let Some(Rest::Await(effect)) = observed.power.rest {
        return wait(effect.reason(), effect.describe(), RequeueHint::Resync);
    }
    let domain = known!(observed.domain, Reason::HostUnreachable);
    let has_joined =
        observed.bootstrap.attempt.is_some_and(|attempt| attempt.phase == BootstrapPhase::Succeeded);
    match domain {
        Some(Domain { foreign_owner: Some(whose), .. }) => stalled(
            Reason::NameConflict,
            format!(
                "the host has a domain of the same name that does not belong to this machine ({whose}): give the cluster or pool of this machine another name, or delete the domain if nobody needs it"
            ),
        ),
        _ if observed.power.replaced => stop_for_restore(&observed.domain, observed.power.shutdown),
        Some(domain) if observed.power.rest == Some(Rest::ShutDown) && domain.power != Power::Off => {
            power::shut_down(observed, domain)
        }
        _ if observed.power.rest.is_some() && !is_on(&observed.domain) => wait(
            Reason::Hibernated,
            "the machine is off, because its cluster is hibernated",
            RequeueHint::Resync,
        ),
        // With a new disk, the machine would never be its node again.
        _ if has_joined
            && !is_on(&observed.domain)
            && observed.provisioning.root_volume == Observed::Known(false) =>
        {
            wait(
                Reason::MachineLost,
                "the host no longer has the machine's disk, so the machine has to be replaced",
                RequeueHint::Later,
            )
        }
        _ if observed.power.fenced && is_on(&observed.domain) => Decision::Run(Effect::PowerOff),
        _ if observed.power.fenced => wait(
            Reason::RecoveringEtcd,
            "the machine is powered off, because spec.controlPlane.recoverFrom of the DevCluster names another machine",
            RequeueHint::Later,
        ),
        Some(_) if observed.power.awaits_memory => wait(
            Reason::Restoring,
            "the ClusterRestore is loading the memory of the machines",
            RequeueHint::Later,
        ),
        Some(domain) => power::decide(observed, domain),
        // A restore or a pool can create a machine just after the cluster has seen none and has gone on to delete its network.
        None if observed.cluster_deleting => {
            wait(Reason::Deleting, "the cluster is being deleted", RequeueHint::Later)
        }
        None => decide_provisioning(observed),
    }
}

fn stop_for_restore(domain: &Observed<Option<Domain>>, shutdown: Shutdown) -> Decision {
    if is_on(domain) {
        // A guest that shuts down writes its caches by itself, and its agent can end at any moment.
        return match shutdown {
            Shutdown::NotStarted => Decision::Run(Effect::FlushAndPowerOff),
            Shutdown::InProgress => {
                wait(Reason::ShuttingDown, "the guest is shutting down", RequeueHint::Soon)
            }
            Shutdown::Overdue => Decision::Run(Effect::PowerOff),
        };
    }
    wait(
        Reason::Restoring,
        "the machine is off, because a ClusterRestore is replacing the machines",
        RequeueHint::Later,
    )
}

/// Decides the next step until the guest is running.
fn decide_provisioning(observed: &MachineObservation) -> Decision {
    let waiting = |what: &str| {
        wait(Reason::Provisioning, format!("waiting for the cluster's {what}"), RequeueHint::Soon)
    };
    // Workers must not take the memory that their control plane is about to request.
    if observed.provisioning.network == Network::NoCidr || observed.provisioning.control_plane_missing {
        return waiting("node CIDR and control plane machine");
    }
    // The allocation comes before the network, which is created with all addresses that are allocated by
    // then. An allocated machine also holds its memory and disk space.
    if observed.provisioning.address.is_none() {
        return match known!(observed.capacity, Reason::HostUnreachable) {
            Ok(()) => Decision::Run(Effect::Allocate),
            Err(numbers) => wait(Reason::InsufficientCapacity, numbers.clone(), RequeueHint::Later),
        };
    }
    // The volumes are created while the network is.
    if !*known!(observed.provisioning.cidata_volume, Reason::HostUnreachable) {
        return Decision::Run(Effect::CreateCidata);
    }
    if let Err(why) = known!(observed.provisioning.release, Reason::HostUnreachable) {
        return wait(Reason::ReleaseTransferring, why.clone(), RequeueHint::Soon);
    }
    if !*known!(observed.provisioning.root_volume, Reason::HostUnreachable) {
        return Decision::Run(Effect::CreateRootVolume);
    }
    if !*known!(observed.provisioning.extra_volumes, Reason::HostUnreachable) {
        return Decision::Run(Effect::CreateExtraVolumes);
    }
    if observed.provisioning.network != Network::Up {
        return waiting("network");
    }
    if !*known!(observed.provisioning.reserved, Reason::HostUnreachable) {
        return Decision::Run(Effect::ReserveAddress);
    }
    Decision::Run(Effect::DefineDomain)
}

/// Decides the next step from a running guest to a finished kubeadm.
fn decide_bootstrap(observed: &MachineObservation) -> Decision {
    match observed.bootstrap.attempt {
        None => start_attempt(observed, 1),
        Some(BootstrapAttempt { phase: BootstrapPhase::Started, .. }) => {
            match known!(observed.bootstrap.job, Reason::WaitingForGuest) {
                Job::NotStarted => Decision::Run(Effect::StartJob),
                Job::Running if observed.join.token_missing == Observed::Known(true) => {
                    Decision::Run(Effect::RecreateJoinToken)
                }
                Job::Running if observed.bootstrap.awaits_readdress => {
                    Decision::Run(Effect::ReaddressObjects)
                }
                Job::Running if let Some(message) = &observed.bootstrap.job_overdue => {
                    stalled(Reason::Bootstrapping, message.clone())
                }
                Job::Running if observed.bootstrap.resumes => {
                    wait(Reason::Bootstrapping, RESUMING, RequeueHint::Soon)
                }
                Job::Running => wait(Reason::Bootstrapping, "kubeadm is running", RequeueHint::Soon),
                Job::Succeeded => Decision::Run(Effect::RecordSuccess),
                Job::Failed | Job::Interrupted => Decision::Run(Effect::RecordFailure),
            }
        }
        Some(BootstrapAttempt { phase: BootstrapPhase::Failed, number }) if observed.node.existed => {
            let joins = (number - 1) / MAX_ATTEMPTS + 1;
            start_attempt(observed, joins * MAX_ATTEMPTS + 1)
        }
        Some(BootstrapAttempt { phase: BootstrapPhase::Failed, number }) if is_last_attempt(number) => {
            let job = if observed.bootstrap.resumes {
                "starting from the disks of the snapshot"
            } else {
                "kubeadm"
            };
            stalled(Reason::BootstrapAttemptsExhausted, format!("{job} failed {MAX_ATTEMPTS} times"))
        }
        Some(BootstrapAttempt { phase: BootstrapPhase::Failed, number }) => {
            if observed.bootstrap.retry_due {
                start_attempt(observed, number + 1)
            } else {
                wait(
                    Reason::BootstrapFailed,
                    format!("attempt {number} failed; waiting for the next attempt"),
                    RequeueHint::Soon,
                )
            }
        }
        Some(BootstrapAttempt { phase: BootstrapPhase::Succeeded, .. }) => decide_node(observed),
        Some(BootstrapAttempt { phase: BootstrapPhase::Other(phase), .. }) => {
            let message = format!(
                "status.bootstrap.phase is {phase}, which only a newer version of the operator knows: install that version"
            );
            stalled(Reason::OperatorOutdated, message)
        }
    }
}

fn start_attempt(observed: &MachineObservation, attempt: i32) -> Decision {
    if let Some(message) = &observed.bootstrap.boot_overdue {
        return stalled(Reason::WaitingForGuest, message.clone());
    }
    if !*known!(observed.bootstrap.agent, Reason::WaitingForGuest) {
        return wait(
            Reason::WaitingForGuest,
            "the guest is booting; its QEMU guest agent does not respond yet",
            RequeueHint::Soon,
        );
    }
    if (observed.role == MachineRole::ControlPlane || observed.bootstrap.resumes) && !observed.bootstrap.keys
    {
        return wait(
            Reason::WaitingForControlPlane,
            "waiting for the cluster's certificate authorities",
            RequeueHint::Soon,
        );
    }
    if let Some(version) = &observed.bootstrap.replacement_version {
        return wait(
            Reason::RollingOut,
            format!(
                "new workers of the pool have version {version}, but this machine has a different version, so the pool replaces it"
            ),
            RequeueHint::Soon,
        );
    }
    // The job of a machine from a snapshot has to stop its kubelet first, and then waits by itself.
    if observed.join.is_needed
        && !observed.bootstrap.resumes
        && let Some(message) = join_blocked_by(observed)
    {
        return wait(Reason::WaitingForControlPlane, message, RequeueHint::Soon);
    }
    Decision::Run(Effect::PersistAttempt(attempt))
}

/// Returns what a worker waits for before it joins, or `None` if it can join now.
///
/// The messages leave out why the API server does not answer: the cause changes with each observation, and each change
/// would update the status.
fn join_blocked_by(observed: &MachineObservation) -> Option<&'static str> {
    const UNREACHABLE: &str = "the API server does not respond yet";
    match observed.join.is_accepted {
        Observed::Known(true) => {}
        Observed::Known(false) => return Some("the control plane does not accept new nodes yet"),
        Observed::Unknown(_) => return Some(UNREACHABLE),
    }
    match (observed.join.after, &observed.join.control_plane) {
        (JoinAfter::ApiServer, _)
        | (_, Observed::Known(ControlPlane::Ready))
        | (JoinAfter::Kubeadm, Observed::Known(ControlPlane::NodeNotReady)) => None,
        (_, Observed::Known(ControlPlane::Starting)) => {
            Some("kubeadm has not finished on the control plane yet")
        }
        (JoinAfter::ControlPlaneNode, Observed::Known(ControlPlane::NodeNotReady)) => {
            Some("the control plane node is not Ready yet")
        }
        (_, Observed::Unknown(_)) => Some(UNREACHABLE),
    }
}

/// Decides the next step from a finished kubeadm to a Ready node.
fn decide_node(observed: &MachineObservation) -> Decision {
    // The API server can be what does not work.
    if observed.certificates.expired {
        return Decision::Run(Effect::RenewCertificates);
    }
    match known!(observed.node.found, Reason::ChildClusterUnreachable) {
        // A kubelet registers its node only when it starts. The node was deleted, or the control plane was
        // recreated, so the machine has to join again.
        None if observed.node.missing => Decision::Run(Effect::RecordFailure),
        None if observed.node.existed => {
            let next = match observed.role {
                MachineRole::Worker => "the machine will rejoin within five minutes",
                MachineRole::ControlPlane => {
                    "restart the kubelet in the guest, which registers its node only when it starts"
                }
            };
            let message = format!("the node was deleted from the cluster: {next}");
            wait(Reason::NodeNotRegistered, message, RequeueHint::Later)
        }
        None => {
            wait(Reason::NodeNotRegistered, "waiting for the kubelet to register the node", RequeueHint::Soon)
        }
        Some(node) if !node.settings_applied => Decision::Run(Effect::ApplyNodeSettings),
        Some(_) if observed.certificates.serving_request => Decision::Run(Effect::ApproveServingCertificate),
        Some(node) if let Some(resize) = &observed.power.resize => {
            resize::decide_running(observed, resize, node)
        }
        Some(node) if !node.ready => {
            let causes: Vec<_> = node.network_problem.iter().chain([&node.message]).cloned().collect();
            wait(Reason::NodeNotReady, causes.join("; "), RequeueHint::Soon)
        }
        Some(node) if node.cordoned_by_us => Decision::Run(Effect::UncordonAfterResize),
        Some(Node { network_problem: Some(message), .. }) => {
            wait(Reason::NetworkPluginNotReady, message.clone(), RequeueHint::Soon)
        }
        Some(Node { pressure: Some(message), .. }) => {
            wait(Reason::NodeUnderPressure, message.clone(), RequeueHint::Resync)
        }
        Some(_) => Decision::Done,
    }
}

/// Returns true if the machine is known to have a domain that is not off.
fn is_on(domain: &Observed<Option<Domain>>) -> bool {
    matches!(domain, Observed::Known(Some(Domain { power, foreign_owner: None, .. })) if *power != Power::Off)
}

impl Effect {
    /// Returns true if the result is not visible at once: a watch has to report it, or pods need time to
    /// stop. A reconcile that runs earlier would execute the effect again.
    pub fn completes_asynchronously(&self) -> bool {
        matches!(
            self,
            Self::ApplyNodeSettings
                | Self::CreateFinalSnapshot
                | Self::ReaddressObjects
                | Self::Evict
                | Self::CordonForResize
                | Self::UncordonAfterResize
        )
    }
}

#[cfg(test)]
mod tests;
