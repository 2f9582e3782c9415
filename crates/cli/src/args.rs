//! Defines commands and flags.

mod clusters;
mod durations;
mod examples;
mod images;
pub(crate) mod kind;
mod names;
mod pools;
mod provide;
#[cfg(test)]
mod reference;
mod remote;
mod run;
mod snapshots;
mod suggestions;
mod team;
mod template;
mod zones;

use std::{
    ffi::OsString,
    path::{Path, PathBuf},
};

use clap::{
    Args, CommandFactory as _, FromArgMatches as _, Parser, Subcommand,
    error::{ContextKind, ContextValue, ErrorKind},
};
use clap_complete::Shell;
use seedbed_instance::{LibvirtMode, MachineType};

pub(crate) use self::clusters::{
    ClusterArgs, ClusterCommand, ClustersArgs, CreateArgs, DeleteArgs, ListArgs, LogsArgs, NodeCommand,
    OutputArgs, PowerArgs, PowerCommand, ShellArgs, UpgradeArgs, UpgradeCommand,
};
pub(crate) use self::durations::{Timeout, WaitArgs};
pub(crate) use self::images::{ImageClusters, ImageCommand, LoadArgs, RemoveArgs};
pub(crate) use self::names::Source;
pub(crate) use self::pools::{PoolCommand, PoolCreateArgs, PoolDeleteArgs};
pub(crate) use self::provide::Artifact;
pub(crate) use self::remote::{RemoteCommand, RemoteKubeconfigArgs};
pub(crate) use self::run::RunArgs;
pub(crate) use self::snapshots::{CloneArgs, SnapshotCommand};
pub(crate) use self::team::{GitOpsCommand, HostCommand, ListFormat, ReleaseCommand, SetupArgs, branch_name};
pub(crate) use self::template::TemplateArgs;
pub(crate) use self::zones::ZoneCommand;

/// The heading of the flags that all commands have.
const GLOBAL: &str = "Global options";

/// Create and manage Kubernetes clusters whose nodes are virtual machines or containers.
#[derive(Debug, Parser)]
#[command(name = "kubectl-seedbed", bin_name = "kubectl seedbed", version, max_term_width = 120)]
#[command(
    after_help = "The exit code is 0 for success, 1 for a failure, and 2 for invalid arguments. `run`, `cluster run` and `node shell` exit with the code of the command that they run."
)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) target: Target,
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// The flags that select an instance or another seed cluster.
#[derive(Debug, Args)]
pub(crate) struct Target {
    /// The instance to use. An instance is everything that one `up` starts: a seed cluster with its own network, nodes and
    /// directory. Default: the instance whose kubeconfig is in `KUBECONFIG`, otherwise `default`.
    #[arg(long, env = "SEEDBED_INSTANCE", global = true, help_heading = GLOBAL, display_order = 100)]
    pub(crate) instance: Option<String>,
    /// Use the seed cluster in this kubeconfig file instead of an instance. For `up`, this is the file to which the contexts
    /// are added.
    #[arg(long, global = true, help_heading = GLOBAL, value_name = "FILE", display_order = 101)]
    pub(crate) kubeconfig: Option<PathBuf>,
    /// Use the seed cluster of this kubeconfig context instead of an instance. If no instance exists, the default is the
    /// current context.
    #[arg(long, global = true, help_heading = GLOBAL, display_order = 102)]
    pub(crate) context: Option<String>,
    /// The namespace in the seed cluster. Default: the context's namespace, or all namespaces for commands that list objects.
    #[arg(long, short, global = true, help_heading = GLOBAL, display_order = 103)]
    pub(crate) namespace: Option<String>,
}

impl Cli {
    /// Returns all commands and flags, with the examples in their help.
    fn definition() -> clap::Command {
        examples::add(Self::command(), "")
    }

    /// Parses the arguments of this process. Exits if they are invalid.
    pub(crate) fn from_arguments() -> Self {
        let mut arguments: Vec<_> = std::env::args_os().collect();
        if arguments.first().is_some_and(|program| Path::new(program).ends_with("kind")) {
            arguments.splice(1..1, ["kind".into(), "--".into()]);
        }
        let cli = Self::try_parse_with_tips(&arguments).unwrap_or_else(|error| error.exit());
        if let Some(flag) = cli.flag_without_effect() {
            let message = format!(
                "{flag} has no effect on this command; use --instance to select an instance on this computer"
            );
            Self::command().error(ErrorKind::ArgumentConflict, message).exit();
        }
        cli
    }

    fn try_parse_with_tips(arguments: &[impl Into<OsString> + Clone]) -> Result<Self, clap::Error> {
        let matches = Self::definition().try_get_matches_from(arguments.iter().cloned());
        matches.and_then(|matches| Self::from_arg_matches(&matches)).map_err(|mut error| {
            let words: Vec<_> =
                arguments.iter().map(|word| word.clone().into().to_string_lossy().into_owned()).collect();
            if let Some(ContextValue::String(unknown)) = error.get(ContextKind::InvalidSubcommand)
                && let Some(ours) = suggestions::instead_of(&words, unknown)
            {
                let tip = format!("in Seedbed, the command is `kubectl seedbed {ours}`");
                error.remove(ContextKind::SuggestedSubcommand);
                error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
            }
            // clap would suggest --namespace.
            if matches!(error.get(ContextKind::InvalidArg), Some(ContextValue::String(flag)) if flag == "--name")
                && error.kind() == clap::error::ErrorKind::UnknownArgument
            {
                let tip = "write the name after the command, without --name";
                error.remove(ContextKind::SuggestedArg);
                error.remove(ContextKind::Usage);
                error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
            }
            error
        })
    }

    /// Returns a flag that the command would ignore. `down --context production` must not remove the default instance.
    fn flag_without_effect(&self) -> Option<&'static str> {
        let Target { context, namespace, .. } = &self.target;
        match self.command {
            Command::Snapshot(SnapshotCommand::Export { .. } | SnapshotCommand::Import { .. }) => self
                .target
                .names_context()
                .then_some(if context.is_some() { "--context" } else { "--kubeconfig" }),
            Command::Snapshot(_)
            | Command::Approve(_)
            | Command::Check(_)
            | Command::Cluster(_)
            | Command::Pool(_)
            | Command::Node(_)
            | Command::Zone(_)
            | Command::Upgrade(_)
            | Command::SupportBundle { .. }
            | Command::Status => None,
            _ if namespace.is_some() => Some("--namespace"),
            Command::Contexts(_) | Command::Version(_) => None,
            _ if context.is_some() => Some("--context"),
            Command::Up(_) => None,
            _ => self.target.names_context().then_some("--kubeconfig"),
        }
    }

    pub(crate) fn is_verbose(&self) -> bool {
        matches!(&self.command, Command::Up(args) if args.verbose)
    }
}

impl Command {
    /// Returns true if the command needs root.
    pub(crate) fn changes_machine(&self) -> bool {
        matches!(
            self,
            Self::Up(_)
                | Self::Host(_)
                | Self::Release(ReleaseCommand::Add { .. })
                | Self::Snapshot(SnapshotCommand::Export { .. } | SnapshotCommand::Import { .. })
                | Self::Start
                | Self::Stop { .. }
                | Self::Down(_)
                | Self::Trust(_)
                | Self::Supervise
        )
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Start Seedbed on this computer and create a sample cluster.
    ///
    /// The command installs missing packages, downloads Kubernetes, and starts an instance: a seed cluster that runs as
    /// local processes, with the operator, libvirt and a registry. It creates the sample cluster `demo` only once. You can
    /// run the command again at any time, because it skips the steps that are already done.
    Up(UpArgs),
    /// Shut down all clusters and stop the instance, keeping all data.
    ///
    /// Worker nodes shut down before control plane nodes. Use `start` to bring everything back.
    Stop {
        /// Power the nodes off at once instead of shutting them down gracefully.
        #[arg(long)]
        force: bool,
    },
    /// Start the instance and its clusters again after `stop` or a reboot.
    ///
    /// If your computer uses systemd, the service `seedbed-NAME` does this at every boot. NAME is the name of the instance.
    Start,
    /// Delete all clusters and snapshots, and remove the instance from this computer.
    Down(DownArgs),
    /// Check whether this computer can run Seedbed, and show how to fix problems.
    Doctor(HostArgs),
    /// Open a shell in which kubectl, virsh and curl can reach all clusters of the instance.
    Shell,
    /// Run one command in the environment of `kubectl seedbed shell`.
    Run {
        /// The command and its arguments, or a single string that is passed to a shell.
        #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
        command: Vec<String>,
    },
    /// Show the processes and clusters of the instance.
    Status,
    /// Add a context for each cluster to your kubeconfig, and remove the contexts of deleted clusters.
    ///
    /// Unclaimed members of cluster pools and the temporary clusters of `cluster run` get no context.
    Contexts(ContextsArgs),
    /// Find objects that have no effect in a cluster, such as an Ingress without an ingress controller.
    ///
    /// The command also warns about each cluster that Argo CD or Flux could delete without a snapshot. A warning does not
    /// change the exit code.
    Check(CheckArgs),
    /// Approve an upgrade that is waiting for manual approval.
    ///
    /// An upgrade with `approval: Manual` waits before its point of no return, after which it cannot be rolled back. This
    /// command lets it continue by setting `spec.approved` of the `ClusterUpgrade`.
    ///
    /// If the operator created the upgrade because `spec.version` of a `DevCluster` changed, the command changes nothing and
    /// tells you which field of the `DevCluster` to set. The reason is that the `DevCluster` may be stored in Git, and Argo
    /// CD would revert a direct change.
    Approve(ApproveArgs),
    /// Create, inspect, clone, hibernate and delete clusters, or run a command with a temporary one.
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Keep clusters ready in cluster pools, so that a test run gets one without waiting.
    ///
    /// These commands manage `ClusterPool` objects, which contain whole clusters. They do not manage node pools, the
    /// `NodePool` objects with the worker nodes of one cluster.
    #[command(subcommand)]
    Pool(PoolCommand),
    /// Plan, start and cancel Kubernetes upgrades.
    #[command(subcommand)]
    Upgrade(UpgradeCommand),
    /// Take snapshots of whole clusters, restore them, and move them to other instances.
    #[command(subcommand)]
    Snapshot(SnapshotCommand),
    /// Open a shell on a node, read its logs, or simulate a node failure.
    #[command(subcommand)]
    Node(NodeCommand),
    /// Simulate the failure of all nodes in a zone.
    #[command(subcommand)]
    Zone(ZoneCommand),
    /// Load your own container images onto the nodes.
    #[command(subcommand)]
    Image(ImageCommand),
    /// Run a command of kind, with Seedbed's clusters in place of Docker containers.
    ///
    /// The command takes the subcommands, flags and variables of kind 0.33, and starts the instance if necessary. It sees only
    /// the clusters that it has created. A symbolic link named `kind` to this plugin behaves in the same way.
    #[command(disable_help_flag = true)]
    Kind {
        /// The arguments for kind. `kubectl seedbed kind --help` lists them.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Load add-on images for nodes that cannot pull them from the internet.
    #[command(subcommand)]
    Addon(AddonCommand),
    /// Manage clusters and their applications in Git, with Argo CD.
    #[command(subcommand)]
    Gitops(GitOpsCommand),
    /// Set up this computer to run nodes for a seed cluster that runs elsewhere.
    #[command(subcommand)]
    Host(HostCommand),
    /// Download, build and serve the Kubernetes versions that clusters can use.
    #[command(subcommand)]
    Release(ReleaseCommand),
    /// Make this computer and its browsers trust the HTTPS certificates of the clusters' Ingresses.
    Trust(TrustArgs),
    /// Use the clusters of this computer from another one, such as a Mac or a Windows computer, through SSH.
    ///
    /// The other computer needs only ssh and kubectl. It runs these commands through SSH, and saves their output.
    #[command(subcommand)]
    Remote(RemoteCommand),
    /// Collect objects and logs in an archive that you can attach to a bug report.
    ///
    /// The archive contains no Secrets. It does contain names, addresses and logs, so review it before you share it.
    SupportBundle {
        /// The cluster whose nodes and pods are included. Default: all clusters.
        #[arg(value_name = "CLUSTER", value_parser = names::cluster)]
        cluster: Option<String>,
        /// The file to write, which must not exist yet. Default: seedbed-support-TIME-PID.tar.
        #[arg(long)]
        file: Option<PathBuf>,
    },
    /// Print the versions of this plugin, the instance, the operator and the seed cluster.
    Version(VersionArgs),
    /// Download or build a release, binaries, images or a chart, and print its directory in the cache. The repository's
    /// scripts use it.
    #[command(hide = true, subcommand)]
    Provide(Artifact),
    /// Run the instance's supervisor. `up` starts it.
    #[command(hide = true)]
    Supervise,
    /// Make the names of clusters resolve on this computer. The supervisor starts it.
    #[command(hide = true)]
    PublishNames,
    /// Publish the ports of clusters on this computer. The supervisor starts it.
    #[command(hide = true)]
    PublishPorts,
    /// Let machines read the instance's registry. The supervisor starts it.
    #[command(hide = true)]
    ServeRegistry,
    /// Print a shell completion script for `kubectl-seedbed`.
    Completion {
        /// The shell for which to print the script.
        shell: Shell,
    },
    /// Print the completions of the last word, for kubectl.
    #[command(hide = true, disable_help_flag = true)]
    Complete {
        #[arg(last = true)]
        words: Vec<String>,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum AddonCommand {
    /// Download or build the images of add-ons, and make them available to all clusters of the instance.
    Load {
        /// The add-ons to load: `acme`, `cert-manager`, `cilium`, `flannel`, `kube-network-policies`, `local-path-provisioner`,
        /// `metallb`, `metrics-server`, `seedbed-csi`, `snapshot-controller` or `traefik`.
        #[arg(required = true, value_name = "NAME")]
        names: Vec<String>,
    },
}

#[derive(Debug, Args)]
pub(crate) struct ContextsArgs {
    /// Remove the contexts of the seed cluster and all its clusters instead of adding them.
    #[arg(long)]
    pub(crate) remove: bool,
}

#[derive(Debug, Args)]
pub(crate) struct HostArgs {
    /// Which libvirt runs the nodes: `namespace` (a private libvirt for the instance), `system` (the one that is installed
    /// on this computer) or `none` (a simulated host without real nodes). Default: `namespace`.
    #[arg(long, env = "SEEDBED_LIBVIRT", value_name = "MODE")]
    pub(crate) libvirt: Option<LibvirtMode>,
    /// What nodes run as: `kvm` (virtual machines), `container` (system containers) or `emulated` (slow virtual machines
    /// that do not need KVM). Default: `kvm` if it works, otherwise `container`.
    #[arg(long, env = "SEEDBED_MACHINES", value_name = "TYPE")]
    pub(crate) machines: Option<MachineType>,
}

#[derive(Debug, Args)]
#[allow(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct UpArgs {
    #[command(flatten)]
    pub(crate) host: HostArgs,
    /// Install Kubernetes from a packed release, an archive that `make dist` creates, so that nothing has to be built. The
    /// sample cluster uses the version in the archive.
    #[arg(
        long,
        env = "SEEDBED_PACK",
        value_name = "FILE_OR_URL",
        hide_env_values = true,
        conflicts_with = "no_release"
    )]
    pub(crate) pack: Option<String>,
    /// A Kubernetes version to install for clusters (may be repeated). The sample cluster uses the first one. Default: the
    /// version that this Seedbed version was tested with.
    #[arg(long = "release", value_name = "VERSION", env = "SEEDBED_RELEASES", value_delimiter = ' ')]
    pub(crate) releases: Vec<String>,
    /// Add the container images of this Kubernetes version to the guest images of the other versions, so that an upgrade to
    /// this version does not have to import them (may be repeated). Default: none.
    #[arg(long = "preload-images", value_name = "VERSION", env = "SEEDBED_PRELOAD", value_delimiter = ' ')]
    pub(crate) preloaded_releases: Vec<String>,
    /// Do not install a Kubernetes version for clusters. The seed cluster starts, but cannot create clusters yet. Requires
    /// --no-sample.
    #[arg(long, conflicts_with = "releases", requires = "no_sample")]
    pub(crate) no_release: bool,
    /// Do not create the sample cluster.
    #[arg(long)]
    pub(crate) no_sample: bool,
    /// Do not download and load the add-on images. Clusters then have no load balancers and no volumes.
    #[arg(long)]
    pub(crate) no_addons: bool,
    /// Do not start the operator. Requires --no-sample.
    #[arg(long, requires = "no_sample")]
    pub(crate) no_operator: bool,
    /// The path of the operator binary. Default: the binary that was installed with this plugin.
    #[arg(long, value_name = "PATH", conflicts_with = "no_operator")]
    pub(crate) operator_binary: Option<PathBuf>,
    /// Add the contexts of the clusters to your kubeconfig. By default, the command asks you when it creates a new
    /// instance from a terminal.
    #[arg(long)]
    pub(crate) contexts: bool,
    /// Do not add contexts to your kubeconfig, and do not ask.
    #[arg(long, conflicts_with = "contexts")]
    pub(crate) no_contexts: bool,
    /// The hosts file to which the DNS names of nodes and Ingresses are written. An empty value turns this off. Default:
    /// /etc/hosts, unless this computer uses systemd-resolved.
    #[arg(long, env = "SEEDBED_HOSTS_FILE", value_name = "FILE")]
    pub(crate) hosts_file: Option<String>,
    /// Run Argo CD, and create the clusters that this Git repository defines instead of the sample cluster; see `gitops
    /// init`. Without a value, the flag selects the current directory. Default: the repository that the instance already
    /// follows.
    #[arg(long, value_name = "DIR_OR_URL", num_args = 0..=1, default_missing_value = ".", conflicts_with = "no_operator")]
    pub(crate) gitops: Option<String>,
    /// The branch that Argo CD follows from now on. Argo CD deletes the clusters that are not on this branch. Default: the
    /// branch that the instance already follows. The first time, it is the branch that is checked out in the directory, or
    /// the default branch at the URL.
    #[arg(long, value_name = "NAME", value_parser = branch_name, conflicts_with_all = ["no_gitops", "no_operator"])]
    pub(crate) gitops_branch: Option<String>,
    /// Remove Argo CD from the instance. The clusters are kept.
    #[arg(long, conflicts_with = "gitops")]
    pub(crate) no_gitops: bool,
    /// Run Prometheus with Seedbed's alerts, and Grafana with its dashboards. The instance remembers this setting.
    #[arg(long)]
    pub(crate) monitoring: bool,
    /// Stop Prometheus and Grafana.
    #[arg(long, conflicts_with = "monitoring")]
    pub(crate) no_monitoring: bool,
    /// Print every step and every change of a condition.
    #[arg(long)]
    pub(crate) verbose: bool,
    #[command(flatten)]
    pub(crate) wait: WaitArgs<45>,
}

#[derive(Debug, Args)]
pub(crate) struct VersionArgs {
    /// Print only the version of this plugin.
    #[arg(long)]
    pub(crate) client: bool,
    /// Print the versions in this format.
    #[arg(long, short, value_name = "FORMAT")]
    pub(crate) output: Option<ListFormat>,
}

#[derive(Debug, Args)]
pub(crate) struct ApproveArgs {
    /// Name of the `ClusterUpgrade`.
    #[arg(value_parser = names::upgrade)]
    pub(crate) name: String,
}

#[derive(Debug, Args)]
pub(crate) struct CheckArgs {
    /// The cluster to check. Default: all clusters, except for the unclaimed members of cluster pools.
    #[arg(value_name = "CLUSTER", value_parser = names::cluster)]
    pub(crate) name: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct TrustArgs {
    /// Stop trusting the certificates.
    #[arg(long)]
    pub(crate) undo: bool,
    /// Do not ask for confirmation.
    #[arg(long, short)]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct DownArgs {
    /// Do not wait for the operator to delete the clusters. Directly remove everything that is known to belong to the instance.
    #[arg(long)]
    pub(crate) force: bool,
    /// Do not ask for confirmation before deleting snapshots. Without a terminal, the command never asks.
    #[arg(long, short)]
    pub(crate) yes: bool,
    /// How long to wait for the operator to delete the clusters, such as 90s or 5m. A number without a unit means minutes.
    /// With 0, the command only requests the deletion, and fails if a cluster still exists.
    #[arg(long, value_name = "DURATION", default_value = "10m", allow_hyphen_values = true)]
    pub(crate) timeout: Timeout,
}

#[cfg(test)]
mod tests {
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
    fn commands_for_this_machine_refuse_a_context() {
        let refused = |line: &str| Cli::parse_from(line.split(' ')).flag_without_effect();
        assert_eq!(refused("x down --context production"), Some("--context"));
        assert_eq!(refused("x --kubeconfig /nowhere stop"), Some("--kubeconfig"));
        assert_eq!(refused("x --context a node halt b -n c"), None);
    }

    #[test]
    fn no_release_requires_no_sample() {
        assert!(Cli::try_parse_from(["x", "up", "--no-release"]).is_err());
        assert!(Cli::try_parse_from(["x", "up", "--no-release", "--no-sample"]).is_ok());
    }
}
