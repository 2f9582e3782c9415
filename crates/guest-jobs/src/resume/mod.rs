//! The job that makes the disks of a snapshot a node: of the same cluster after a restore, or of a clone in another network.

use std::net::Ipv4Addr;

use seedbed_crds::Mount;

use crate::certificates::Renewal;
use crate::former_endpoints::FormerEndpoints;
use crate::job::JobFiles;
use crate::{mounts, shell};

/// The first line of the job's script.
pub const FIRST_LINE: &str = "job='resume'\n";

/// The functions that replace addresses. They need `$root`, which is empty except in tests, `$pki` and `$work`.
pub const READDRESS: &str = include_str!("readdress.sh");

/// Prints the programs that [`Restart::None`] needs on a control plane, and that the guest lacks. Earlier guest images have no curl.
pub const MISSING_PROGRAMS: &str =
    r#"for name in curl pkill ss; do command -v "$name" >/dev/null || echo "$name"; done"#;
/// The name under which that script runs.
pub const MISSING_PROGRAMS_NAME: &str = "seedbed-missing-programs";

/// The phase in which the job waits until the operator has changed API objects.
pub const READDRESS_PHASE: &str = "readdress";

/// The notices with which the operator tells the job which objects have the addresses and names of the clone.
pub mod notice {
    /// Nodes, and the configurations of kube-proxy, Cilium and kubeadm.
    pub const SYSTEM: &str = "system";
    pub const CLUSTER_INFO: &str = "cluster-info";
    /// Services, Ingresses and `HTTPRoutes`.
    pub const APPLICATIONS: &str = "applications";
}

/// What a machine does about etcd.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// Its data becomes the new etcd.
    First,
    /// It discards its data and joins the first.
    ControlPlane,
    Worker,
}

/// Which containers the job restarts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Restart {
    All,
    /// The machines have their memory, and etcd is rebuilt.
    ControlPlane,
    /// The machines have their memory, and etcd has to reach this revision.
    None {
        revision: i64,
    },
}

/// Where a cluster is found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Location {
    pub node_cidr: String,
    /// The name or the address of the API server.
    pub endpoint: String,
    pub ingress_domain: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resume {
    pub role: Role,
    pub restart: Restart,
    /// The UID of the machine.
    pub machine: String,
    /// The UID of the restore or of the clone, which all its machines share.
    pub operation: String,
    pub node: String,
    pub address: Ipv4Addr,
    /// The address that moves between the control planes.
    pub api_server: Ipv4Addr,
    /// The address of the first control plane.
    pub etcd_address: Ipv4Addr,
    pub control_planes: u32,
    pub mounts: Vec<Mount>,
    pub former_endpoints: FormerEndpoints,
    /// A further name for the certificate of the API server.
    pub server_name: Option<String>,
    /// What the disks name.
    pub old: Location,
    pub new: Location,
}

impl Resume {
    /// Returns true if the job has the phase [`READDRESS_PHASE`].
    pub fn awaits_operator(&self) -> bool {
        self.restart == Restart::All
            && self.role == Role::First
            && (self.old != self.new || self.server_name.is_some())
    }

    /// Returns the names that the certificate of the API server needs besides the cluster's own addresses.
    pub fn certificate_names(&self) -> Vec<String> {
        self.former_endpoints.all.iter().chain(&self.server_name).cloned().collect()
    }
}

pub fn render(input: &Resume, renewal: &Renewal<'_>) -> JobFiles {
    let certificates = renewal.functions();
    let (former_files, former_function) = input.former_endpoints.function();
    let role = match input.role {
        Role::First => "first",
        Role::ControlPlane => "control-plane",
        Role::Worker => "worker",
    };
    let (restart, revision) = match input.restart {
        Restart::All => ("all", 0),
        Restart::ControlPlane => ("control-plane", 0),
        Restart::None { revision } => ("none", revision),
    };
    let variables = shell::variables(&[
        ("role", role),
        ("restart", restart),
        ("revision", &revision.to_string()),
        ("machine", &input.machine),
        ("operation", &input.operation),
        ("node", &input.node),
        ("address", &input.address.to_string()),
        ("api_server", &input.api_server.to_string()),
        ("etcd_address", &input.etcd_address.to_string()),
        ("control_planes", &input.control_planes.to_string()),
        ("old_cidr", &input.old.node_cidr),
        ("old_endpoint", &input.old.endpoint),
        ("node_cidr", &input.new.node_cidr),
        ("endpoint", &input.new.endpoint),
        ("awaits_operator", &input.awaits_operator().to_string()),
        ("notices", &format!("/run/seedbed/{}", renewal.token)),
        ("server_name", input.server_name.as_deref().unwrap_or_default()),
        ("root", ""),
        ("pki", "/etc/kubernetes/pki"),
        ("work", "/run/seedbed/resume"),
    ]);
    let parts = [
        FIRST_LINE,
        &variables,
        &shell::array("certificate_names", &input.certificate_names()),
        &former_function,
        include_str!("../functions.sh"),
        READDRESS,
        &certificates.script,
        &mounts::render_update(&input.mounts),
        include_str!("etcd.sh"),
        include_str!("watches.sh"),
        include_str!("resume.sh"),
    ];
    JobFiles { script: parts.concat(), files: [certificates.files, former_files].concat() }
}
