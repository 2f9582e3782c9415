//! What the operator observes of a machine that is not being deleted.

use std::net::Ipv4Addr;

use seedbed_crds::{DesiredPowerState, MachineRole, NetworkConnection};

use super::{
    BootstrapAttempt, ControlPlane, Domain, Job, JoinAfter, Network, Node, Resize, Restart, Shutdown,
};
use crate::Observed;
use crate::hibernation::Rest;

/// The observed state of a machine that is not being deleted.
#[derive(Debug, Clone)]
pub struct MachineObservation {
    pub role: MachineRole,
    /// Whether `spec.paused` of the cluster is set.
    pub paused: bool,
    /// Whether the cluster is being deleted.
    pub cluster_deleting: bool,
    /// Whether the host has capacity for the machine, if it has no address yet or is to be resized. The error
    /// contains the numbers.
    pub capacity: Observed<Result<(), String>>,
    /// The libvirt domain.
    pub domain: Observed<Option<Domain>>,
    pub power: PowerObservation,
    pub provisioning: ProvisioningObservation,
    pub bootstrap: BootstrapObservation,
    pub join: JoinObservation,
    pub node: NodeObservation,
    pub certificates: CertificatesObservation,
}

/// Everything that starts, stops or disconnects a machine.
#[derive(Debug, Clone)]
pub struct PowerObservation {
    /// What the hibernation of its cluster asks of it.
    pub rest: Option<Rest>,
    /// Whether the machine must not run, because etcd is rebuilt without it.
    pub fenced: bool,
    /// Whether the machine must not run, because a restore is about to replace it.
    pub replaced: bool,
    /// Whether the machine must not run yet, because its restore loads the memory of all machines first.
    pub awaits_memory: bool,
    /// The power state in the machine's spec.
    pub desired: DesiredPowerState,
    /// The network connection in the machine's spec.
    pub desired_connection: NetworkConnection,
    /// The restart that a user requested and that is not complete.
    pub restart: Option<Restart>,
    /// The progress of the guest's shutdown.
    pub shutdown: Shutdown,
    /// The progress of a change of CPUs or memory; none if the domain has the desired size.
    pub resize: Option<Resize>,
}

/// Everything that has to exist before the domain is defined.
#[derive(Debug, Clone)]
pub struct ProvisioningObservation {
    /// Whether the machine is a worker without an address, and its cluster has no control plane machine.
    pub control_plane_missing: bool,
    /// Whether all files of the release are on the host. The error says what is missing.
    pub release: Observed<Result<(), String>>,
    pub network: Network,
    /// The allocated IP address.
    pub address: Option<Ipv4Addr>,
    /// Whether the network has a DHCP reservation for the address.
    pub reserved: Observed<bool>,
    pub root_volume: Observed<bool>,
    /// Whether the volumes of all extra disks exist.
    pub extra_volumes: Observed<bool>,
    /// Whether the cloud-init volume exists and is complete.
    pub cidata_volume: Observed<bool>,
}

/// The job that turns a running guest into a node.
#[derive(Debug, Clone)]
#[allow(clippy::struct_excessive_bools, reason = "each field is an independent observation")]
pub struct BootstrapObservation {
    /// Whether the machine's next or current job makes the disks of a snapshot a node, and does not run kubeadm.
    pub resumes: bool,
    /// Whether that job waits until the operator has changed the API objects of a clone.
    pub awaits_readdress: bool,
    /// Whether the QEMU guest agent responds.
    pub agent: Observed<bool>,
    /// A message for the user if the agent of a new machine is still not connected long after its start.
    pub boot_overdue: Option<String>,
    /// The last attempt to run kubeadm.
    pub attempt: Option<BootstrapAttempt>,
    /// The kubeadm job of the current attempt.
    pub job: Observed<Job>,
    /// A message for the user if the attempt takes much longer than kubeadm does.
    pub job_overdue: Option<String>,
    /// Whether the pause before the next attempt is over.
    pub retry_due: bool,
    /// Whether the cluster's keys exist. A control plane needs them to start.
    pub keys: bool,
    /// The version of new workers in the pool, if the machine has another one and never became a node.
    pub replacement_version: Option<String>,
}

/// The control plane that a machine joins.
#[derive(Debug, Clone)]
pub struct JoinObservation {
    /// Whether the machine joins an existing cluster: it is a worker, or another control plane was initialized.
    pub is_needed: bool,
    /// Whether the API server admits new nodes.
    pub is_accepted: Observed<bool>,
    /// When a worker joins.
    pub after: JoinAfter,
    /// Progress of the control plane that a worker joins.
    pub control_plane: Observed<ControlPlane>,
    /// Whether the control plane was recreated after the machine's join token was created.
    pub token_missing: Observed<bool>,
}

/// The node of the machine in the child cluster.
#[derive(Debug, Clone)]
pub struct NodeObservation {
    /// Whether the API server has no node of a worker that joined long ago.
    pub missing: bool,
    /// Whether the machine had a node before.
    pub existed: bool,
    pub found: Observed<Option<Node>>,
}

/// The certificates of a machine that has become a node.
#[derive(Debug, Clone)]
pub struct CertificatesObservation {
    /// Whether the kubelet waits for the approval of a serving certificate for its own name and address.
    pub serving_request: bool,
    /// Whether the node is not Ready, and certificates of its kubelet or its control plane have expired.
    pub expired: bool,
}
