//! The commands and flags for clusters, their nodes and their upgrades.
//!
//! The values `CLUSTER`, `NODE`, `POOL` and `SNAPSHOT` are completed with the names of such objects.

use clap::{Args, Subcommand};
use serde_json::Value;

use super::{RunArgs, TemplateArgs, WaitArgs, durations::parse_duration, names, snapshots::CloneArgs};
use crate::{
    output::{Format, View},
    releases::Wanted,
};

#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Create a cluster, wait until it is ready, and switch kubectl to its context.
    Create(CreateArgs),
    /// List the clusters.
    #[command(visible_aliases = ["ls", "get"])]
    List(ListArgs),
    /// Show a cluster with its node pools, machines and upgrades, and explain any problems.
    Describe {
        /// Name of the cluster.
        #[arg(value_name = "CLUSTER", value_parser = names::cluster)]
        name: String,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Delete clusters with their node pools and all their data. Their snapshots are kept.
    ///
    /// A cluster that belongs to a `ClusterClaim` is deleted with that claim. A cluster pool replaces an unclaimed member
    /// that you delete, so use `pool delete` to remove such members.
    #[command(visible_alias = "rm")]
    Delete(DeleteArgs),
    /// Print the admin kubeconfig of a cluster.
    Kubeconfig {
        /// Name of the cluster.
        #[arg(value_name = "CLUSTER", value_parser = names::cluster)]
        name: String,
    },
    /// Print the API server audit log of a cluster.
    ///
    /// The cluster must have `spec.apiServer.audit` set. The command merges the logs of all control plane nodes, and prints
    /// one JSON event per line.
    AuditLog {
        /// Name of the cluster.
        #[arg(value_name = "CLUSTER", value_parser = names::cluster)]
        name: String,
        /// The number of most recent events to print.
        #[arg(long, default_value_t = 200, value_name = "COUNT")]
        tail: usize,
    },
    /// Forward the ports in a cluster's `spec.ports` from this computer until you press Ctrl-C.
    ///
    /// You need this command only with a seed cluster that runs elsewhere. An instance publishes the ports of its clusters
    /// automatically.
    Forward {
        /// Name of the cluster.
        #[arg(value_name = "CLUSTER", value_parser = names::cluster)]
        name: String,
    },
    /// Create a copy of a cluster or snapshot, including its workloads and volumes.
    ///
    /// The copy has its own network, so it can run at the same time as the original.
    Clone(CloneArgs),
    /// Shut down a cluster to free its memory, keeping its data.
    ///
    /// Worker nodes shut down before control plane nodes. Use `cluster wake` to start the cluster again.
    #[command(visible_alias = "stop")]
    Hibernate {
        #[command(flatten)]
        clusters: ClustersArgs,
        /// Save the memory of the nodes to disk instead of shutting them down, so that the cluster wakes in seconds and no container
        /// restarts. This needs virtual machines. The cluster keeps the setting until you pass --keep-memory=false.
        #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
        keep_memory: Option<bool>,
    },
    /// Start a hibernated cluster.
    ///
    /// If a hibernation schedule shut the cluster down, the cluster runs until the next scheduled hibernation.
    #[command(visible_alias = "start")]
    Wake(ClustersArgs),
    /// Run a command, such as a test suite, with a temporary cluster of its own.
    ///
    /// The cluster comes from a cluster pool (--pool), is a clone of a snapshot (--from), or is created from the same flags
    /// and config files as with `cluster create`. When the cluster and its add-ons are ready, your command runs on this
    /// computer. For this command only, `KUBECONFIG` names a temporary file with the cluster's credentials,
    /// `SEEDBED_CLUSTER` has the cluster's name, and `SEEDBED_NAMESPACE` has its namespace in the seed cluster. Your own
    /// kubeconfig does not change.
    ///
    /// When your command ends, the cluster is deleted, and the plugin exits with the code of your command. If the command
    /// failed, the plugin first writes a support bundle to the current directory. Ctrl-C and SIGTERM reach your command,
    /// and the cluster is then deleted without a support bundle or a snapshot.
    ///
    /// If the plugin is killed, the cluster expires. A cluster from a cluster pool expires after 3 minutes. Any other
    /// cluster expires after 4 minutes.
    Run(RunArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ClusterArgs {
    /// Name of the cluster.
    #[arg(value_name = "CLUSTER", value_parser = names::cluster)]
    pub(crate) name: String,
    #[command(flatten)]
    pub(crate) wait: WaitArgs<15>,
}

#[derive(Debug, Args)]
pub(crate) struct ClustersArgs {
    /// Names of the clusters.
    #[arg(value_name = "CLUSTER", value_parser = names::cluster, required_unless_present = "all")]
    pub(crate) names: Vec<String>,
    /// Select all clusters in the namespace, except for the unclaimed members of cluster pools.
    #[arg(long, short, conflicts_with = "names")]
    pub(crate) all: bool,
    #[command(flatten)]
    pub(crate) wait: WaitArgs<15>,
}

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    #[command(flatten)]
    pub(crate) clusters: ClustersArgs,
    /// Do not fail if a cluster does not exist.
    #[arg(long)]
    pub(crate) ignore_not_found: bool,
    /// Do not ask for confirmation.
    #[arg(long, short)]
    pub(crate) yes: bool,
}

#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct ListArgs {
    /// The output format. `wide` prints a table with more columns.
    #[arg(long = "output", short = 'o', value_name = "FORMAT")]
    pub(crate) view: Option<View>,
    /// List objects in all namespaces, even if --namespace is set. This is the default without --namespace.
    #[arg(long, short = 'A')]
    pub(crate) all_namespaces: bool,
    /// Do not print the column headers.
    #[arg(long)]
    pub(crate) no_headers: bool,
}

#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct OutputArgs {
    /// Print the objects in this format instead of the usual output.
    #[arg(long = "output", short = 'o', value_name = "FORMAT")]
    pub(crate) format: Option<Format>,
}

#[derive(Debug, Args)]
pub(crate) struct CreateArgs {
    /// Name of the cluster. Default: the name in the --config file.
    #[arg(required_unless_present_any = ["config", "name_flag"])]
    pub(crate) name: Option<String>,
    /// Name of the cluster, as a flag for compatibility with kind.
    #[arg(long = "name", value_name = "NAME", conflicts_with = "name")]
    pub(crate) name_flag: Option<String>,
    #[command(flatten)]
    pub(crate) template: TemplateArgs,
    /// Validate the objects without creating them. Add `-o yaml` to print their manifests.
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) wait: WaitArgs<45>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum UpgradeCommand {
    /// Show the steps of an upgrade and anything that would block it, without changing the cluster.
    Plan {
        #[command(flatten)]
        upgrade: UpgradeArgs,
        /// Plan a configuration change instead of a version change. The value is a merge patch for the `DevCluster` in YAML
        /// or JSON, such as `spec: {apiServer: {audit: {}}}`.
        #[arg(long, short, conflicts_with = "version", value_parser = parse_patch)]
        patch: Option<Value>,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Upgrade a cluster to a newer Kubernetes version, and show the progress.
    ///
    /// The command sets `spec.version` of the `DevCluster`. Until the upgrade passes its point of no return, you can roll it
    /// back with `upgrade cancel`.
    Start {
        #[command(flatten)]
        upgrade: UpgradeArgs,
        /// How long to monitor the new control plane before the point of no return, such as 30s. Default: 5m.
        #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
        soak: Option<kube::core::Duration>,
    },
    /// Cancel the upgrade of a cluster and roll it back.
    ///
    /// This is possible only until the upgrade passes its point of no return.
    Cancel(ClusterArgs),
}

#[derive(Debug, Args)]
pub(crate) struct UpgradeArgs {
    /// Name of the cluster.
    #[arg(value_name = "CLUSTER", value_parser = names::cluster)]
    pub(crate) name: String,
    /// The Kubernetes version to upgrade to, such as 1.36 or 1.36.3. An instance downloads the version if it is not
    /// installed yet. Default: the newest version that the seed cluster has.
    #[arg(long)]
    pub(crate) version: Option<Wanted>,
    #[command(flatten)]
    pub(crate) wait: WaitArgs<60>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum NodeCommand {
    /// Open a root shell on a node, or run a command there. You do not need an SSH key.
    #[command(visible_aliases = ["exec", "ssh"])]
    Shell(ShellArgs),
    /// Copy a file or a directory to or from a node.
    ///
    /// If the destination is an existing directory, the source is copied into it. To copy only the contents of a directory,
    /// end the source with `/.`. A relative path on a node starts at `/`, as with `docker cp`.
    #[command(visible_alias = "cp")]
    Copy {
        /// A path on this computer, or NODE:PATH.
        source: String,
        /// NODE:PATH, or a path on this computer.
        destination: String,
    },
    /// Print the system logs (the systemd journal) of a node.
    Logs(LogsArgs),
    /// Open a root shell on the serial console of a node.
    ///
    /// The console works even if the node's network or kubelet is down. Only virtual machines have a console.
    Console(NodeArgs),
    #[command(flatten)]
    Power(PowerCommand),
}

#[derive(Debug, Args)]
pub(crate) struct ShellArgs {
    #[command(flatten)]
    pub(crate) node: NodeArgs,
    /// The command to run and its arguments, or a single string that is passed to a shell. Default: an interactive shell.
    #[arg(trailing_var_arg = true)]
    pub(crate) command: Vec<String>,
    /// Set an environment variable (may be repeated). Other users of this computer can see the value in the list of processes.
    #[arg(long, short, value_name = "NAME=VALUE", value_parser = parse_variable)]
    pub(crate) env: Vec<String>,
    /// The working directory. Default: /root.
    #[arg(long, short, value_name = "DIRECTORY")]
    pub(crate) workdir: Option<String>,
    /// The user who runs the command, by name or ID. Default: root.
    #[arg(long, short, value_name = "USER[:GROUP]")]
    pub(crate) user: Option<String>,
    /// Standard input is always passed on. The flag exists for the habits of `docker exec` and `kubectl exec`.
    #[arg(short = 'i', long, alias = "interactive", hide = true)]
    stdin: bool,
    /// The same holds for a terminal.
    #[arg(short, long, hide = true)]
    tty: bool,
    /// Root always has all privileges.
    #[arg(long, hide = true)]
    privileged: bool,
}

#[derive(Debug, Args)]
pub(crate) struct LogsArgs {
    #[command(flatten)]
    pub(crate) node: NodeArgs,
    /// Print only the logs of this systemd unit, such as kubelet or containerd (may be repeated).
    #[arg(long = "unit", short, value_name = "UNIT")]
    pub(crate) units: Vec<String>,
    /// The number of most recent lines to print, or -1 for all. Default: 200, or all if --since is set.
    #[arg(long, value_name = "COUNT", allow_negative_numbers = true, value_parser = clap::value_parser!(i64).range(-1..))]
    pub(crate) tail: Option<i64>,
    /// Print only lines that are newer than this duration, such as 5m.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    pub(crate) since: Option<kube::core::Duration>,
    /// Keep printing new lines.
    #[arg(long, short)]
    pub(crate) follow: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Subcommand)]
pub(crate) enum PowerCommand {
    /// Shut down a node. It stays off until you start it.
    #[command(visible_alias = "stop")]
    Halt(PowerArgs),
    /// Start a halted node, or resume a suspended one.
    Start(PowerArgs),
    /// Power off a node abruptly, as in a power failure. The operator then starts it again.
    Kill(PowerArgs),
    /// Shut down a node and start it again.
    #[command(visible_alias = "restart")]
    Reboot(PowerArgs),
    /// Freeze a node in memory until you resume it.
    Suspend(PowerArgs),
    /// Resume a suspended node, or start a halted one.
    Resume(PowerArgs),
    /// Disconnect a node from its network. It keeps running.
    Isolate(PowerArgs),
    /// Reconnect an isolated node to its network.
    Rejoin(PowerArgs),
}

#[derive(Clone, Debug, PartialEq, Eq, Args)]
pub(crate) struct PowerArgs {
    /// Names of the nodes, or of their `DevMachine` objects. In a cloned cluster, only the latter work.
    #[arg(required = true, value_name = "NODE", value_parser = names::node)]
    pub(crate) names: Vec<String>,
    #[command(flatten)]
    pub(crate) wait: WaitArgs<5>,
}

#[derive(Clone, Debug, PartialEq, Eq, Args)]
pub(crate) struct NodeArgs {
    /// Name of the node, or of its `DevMachine`. In a cloned cluster, only the latter works.
    #[arg(value_name = "NODE", value_parser = names::node)]
    pub(crate) name: String,
}

fn parse_variable(text: &str) -> Result<String, &'static str> {
    match text.split_once('=') {
        Some((name, _)) if !name.is_empty() => Ok(text.to_owned()),
        _ => Err("expected NAME=VALUE"),
    }
}

fn parse_patch(text: &str) -> Result<Value, String> {
    let patch: Value = serde_saphyr::from_str(text).map_err(|error| error.to_string())?;
    if patch["spec"].is_object() {
        Ok(patch)
    } else {
        Err("expected an object with the field spec".to_owned())
    }
}
