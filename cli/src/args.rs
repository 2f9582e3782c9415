//! Defines commands and flags.

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};
use seedbed_seed::{LibvirtMode, MachineType};

/// Create Kubernetes clusters from virtual machines or containers on this machine.
#[derive(Debug, Parser)]
#[command(name = "kubectl-seedbed", bin_name = "kubectl seedbed", version, disable_help_subcommand = true)]
pub(crate) struct Cli {
    /// Name of the instance. Each instance has its own seed, network, machines and directory. Default: the
    /// instance whose kubeconfig is in `KUBECONFIG`, else `default`.
    #[arg(long, env = "SEEDBED_INSTANCE", global = true)]
    pub(crate) instance: Option<String>,
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Start a seed and create the sample cluster once. Skips steps that are already done.
    Up(UpArgs),
    /// Stop the instance and cut the power of its machines. All data is kept.
    Stop,
    /// Start the instance and its clusters again, after `stop` or a reboot of this machine.
    ///
    /// If systemd runs this machine, the service `seedbed-NAME` does this at each boot.
    Start,
    /// Delete the clusters and remove the instance from this machine.
    Down(DownArgs),
    /// Open a shell in which kubectl, virsh and curl reach the seed and all clusters.
    Shell,
    /// Run a command in the same environment as `shell`.
    Run {
        /// A program with its arguments, or a single string that a shell runs.
        #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
        command: Vec<String>,
    },
    /// Show the processes and clusters of the instance.
    Status,
    /// List objects in the clusters that nothing acts on, such as an Ingress without a controller.
    Check(CheckArgs),
    /// Allow an upgrade with `approval: Manual` to pass its point of no return.
    ///
    /// Sets `spec.approved` of the `ClusterUpgrade`. If the operator created the upgrade because `spec.version` of
    /// a `DevCluster` changed, the command changes nothing and shows the field of the `DevCluster` to set. That
    /// object can be in a Git repository, from which Argo CD would revert the change.
    Approve(ApproveArgs),
    /// Halt, kill, suspend or isolate nodes, and bring them back.
    #[command(subcommand)]
    Node(NodeCommand),
    /// Use images that are not in a public registry.
    #[command(subcommand)]
    Image(ImageCommand),
    /// Trust the certificates of the clusters' ingresses, so that browsers open their sites.
    Trust(TrustArgs),
    /// Run the instance's supervisor. `up` starts it.
    #[command(hide = true)]
    Supervise,
}

#[derive(Clone, Debug, PartialEq, Eq, Subcommand)]
pub(crate) enum NodeCommand {
    /// Shut a node down. It stays off until you start it.
    Halt(NodeArgs),
    /// Start a halted node, or resume a suspended one.
    Start(NodeArgs),
    /// Cut the power of a node. The operator starts it again.
    Kill(NodeArgs),
    /// Shut a node down and start it again.
    Reboot(NodeArgs),
    /// Suspend a node. It keeps its memory.
    Suspend(NodeArgs),
    /// Resume a suspended node, or start a halted one.
    Resume(NodeArgs),
    /// Disconnect a node from its network. It keeps running.
    Isolate(NodeArgs),
    /// Connect an isolated node again.
    Rejoin(NodeArgs),
}

#[derive(Clone, Debug, PartialEq, Eq, Args)]
pub(crate) struct NodeArgs {
    /// Name of the node, which is also the name of its `DevMachine`.
    pub(crate) name: String,
    /// Namespace of the `DevMachine`.
    #[arg(long, short, default_value = "default")]
    pub(crate) namespace: String,
}

#[derive(Debug, Subcommand)]
pub(crate) enum ImageCommand {
    /// Make an image available to all clusters of the instance.
    Load {
        /// The name of an image in Docker or Podman, or an archive that `docker save` or `podman save` has written.
        image: String,
    },
}

#[derive(Debug, Args)]
#[allow(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct UpArgs {
    /// The libvirt to use: `system` (this machine's), `namespace` (one for the instance) or `none` (a
    /// simulated host without virtual machines). Default: `system` if it answers, else `namespace`.
    #[arg(long, env = "SEEDBED_LIBVIRT", value_name = "MODE")]
    pub(crate) libvirt: Option<LibvirtMode>,
    /// The machine type of clusters: `kvm`, `container` or `emulated`. Default: `kvm` if it works, else
    /// `container`.
    #[arg(long, env = "SEEDBED_MACHINES", value_name = "TYPE")]
    pub(crate) machines: Option<MachineType>,
    /// A Kubernetes version that clusters can use (may be repeated). The sample cluster gets the first. Default: the
    /// version in images/versions.env.
    #[arg(long = "release", value_name = "VERSION", env = "SEEDBED_RELEASES", value_delimiter = ' ')]
    pub(crate) releases: Vec<String>,
    /// A Kubernetes version whose container images are added to the guest images of the other releases, so
    /// that an upgrade to it does not import them (may be repeated). Default: none.
    #[arg(long = "preload-images", value_name = "VERSION", env = "SEEDBED_PRELOAD", value_delimiter = ' ')]
    pub(crate) preloaded_releases: Vec<String>,
    /// Build no release. The seed starts, but cannot create clusters.
    #[arg(long, conflicts_with = "releases", requires = "no_sample")]
    pub(crate) no_release: bool,
    /// Do not create the sample cluster.
    #[arg(long)]
    pub(crate) no_sample: bool,
    /// Do not build and load the images of add-ons. Clusters then have neither load balancers nor volumes.
    #[arg(long)]
    pub(crate) no_addons: bool,
    /// Do not start the operator.
    #[arg(long, requires = "no_sample")]
    pub(crate) no_operator: bool,
    /// The path of the operator's program. Default: build the program.
    #[arg(long, value_name = "PATH", conflicts_with = "no_operator")]
    pub(crate) operator_binary: Option<PathBuf>,
    /// How long to wait until the sample cluster is ready, in minutes.
    #[arg(long, default_value_t = 45)]
    pub(crate) timeout: u64,
}

#[derive(Debug, Args)]
pub(crate) struct ApproveArgs {
    /// Name of the `ClusterUpgrade`.
    pub(crate) name: String,
    /// Namespace of the `ClusterUpgrade`.
    #[arg(long, short, default_value = "default")]
    pub(crate) namespace: String,
}

#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    /// Name of the `DevCluster`. Default: all clusters.
    pub(crate) name: Option<String>,
    /// Namespace of the `DevCluster`.
    #[arg(long, short, default_value = "default")]
    pub(crate) namespace: String,
}

#[derive(Debug, Args)]
pub(crate) struct TrustArgs {
    /// Stop trusting them.
    #[arg(long)]
    pub(crate) undo: bool,
    /// Do not ask before the change.
    #[arg(long, short)]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct DownArgs {
    /// Remove everything that provably belongs to the instance, without waiting for the operator to delete
    /// the clusters.
    #[arg(long)]
    pub(crate) force: bool,
    /// How long to wait for the operator to delete the clusters, in minutes.
    #[arg(long, default_value_t = 10)]
    pub(crate) timeout: u64,
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn cli_definition_is_valid() {
        Cli::command().debug_assert();
    }

    #[test]
    fn run_keeps_flags_of_the_command() {
        let cli = Cli::parse_from(["x", "run", "kubectl", "get", "nodes", "-o", "wide"]);
        let Command::Run { command } = cli.command else { panic!("not `run`") };
        assert_eq!(command, ["kubectl", "get", "nodes", "-o", "wide"]);
    }

    #[test]
    fn no_release_requires_no_sample() {
        assert!(Cli::try_parse_from(["x", "up", "--no-release"]).is_err());
        assert!(Cli::try_parse_from(["x", "up", "--no-release", "--no-sample"]).is_ok());
    }
}
