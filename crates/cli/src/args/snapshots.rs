//! The commands and flags for snapshots and clones.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use super::{ListArgs, Source, WaitArgs, durations::parse_duration, names};
use crate::notation::parse_existing_mount;

#[derive(Debug, Subcommand)]
pub(crate) enum SnapshotCommand {
    /// Take a snapshot of a whole cluster while it keeps running.
    Create {
        /// Name of the cluster.
        #[arg(value_name = "CLUSTER", value_parser = names::cluster)]
        cluster: String,
        /// Name of the snapshot. Default: the name of the cluster followed by the current time.
        #[arg(value_parser = names::snapshot)]
        name: Option<String>,
        /// Delete the snapshot after this time, such as 8h or 3d. By default, it is kept until you delete it.
        #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
        expire_after: Option<kube::core::Duration>,
        /// Also save the memory of the nodes, so that a restore takes seconds and no container restarts. The nodes are paused while the
        /// snapshot is taken. This needs virtual machines.
        #[arg(long)]
        keep_memory: bool,
        #[command(flatten)]
        wait: WaitArgs<15>,
    },
    /// List the snapshots.
    #[command(visible_aliases = ["ls", "get"])]
    List(ListArgs),
    /// Restore a cluster to the state of a snapshot.
    ///
    /// The command first takes a snapshot of the current state, so that you can undo the restore. If the cluster was
    /// deleted, the command creates it again.
    Restore {
        /// Name of the snapshot.
        #[arg(value_name = "SNAPSHOT", value_parser = names::snapshot)]
        name: String,
        /// Restore this clone instead of the cluster from which the snapshot was taken.
        #[arg(long, value_name = "CLUSTER", value_parser = names::cluster)]
        cluster: Option<String>,
        /// Do not take a snapshot of the current state first, for example because the disk is full. Everything that was
        /// written since the snapshot is then lost.
        #[arg(long)]
        no_undo: bool,
        #[command(flatten)]
        wait: WaitArgs<15>,
    },
    /// Delete snapshots. Their clusters and clones keep running.
    ///
    /// A cluster pool keeps the members that it has cloned from a deleted snapshot, but cannot create more.
    #[command(visible_alias = "rm")]
    Delete {
        /// Names of the snapshots.
        #[arg(required_unless_present = "cluster", value_name = "SNAPSHOT", value_parser = names::snapshot)]
        names: Vec<String>,
        /// Delete all snapshots that were taken of a cluster with this name, including undo snapshots and final snapshots.
        /// The cluster does not have to exist any more.
        #[arg(long, value_name = "CLUSTER", conflicts_with = "names", value_parser = names::cluster)]
        cluster: Option<String>,
        /// Do not fail if a snapshot does not exist.
        #[arg(long)]
        ignore_not_found: bool,
        /// This command never asks. It accepts the flag, so that a script can pass it to all commands that delete.
        #[arg(long, short, hide = true)]
        yes: bool,
        #[command(flatten)]
        wait: WaitArgs<15>,
    },
    /// Export a snapshot to a file.
    ///
    /// The file contains the cluster's private keys and all of its data, so keep it secret.
    Export {
        /// Name of the snapshot.
        #[arg(value_name = "SNAPSHOT", value_parser = names::snapshot)]
        name: String,
        /// The file to write, which must not exist yet, or - for standard output. Default: SNAPSHOT.tar.
        file: Option<PathBuf>,
    },
    /// Import a snapshot from a file that `snapshot export` wrote.
    ///
    /// The command verifies the checksums in the file first. Import files only from people you trust, because container
    /// machines run as root on your computer.
    Import {
        /// The file to read, which may be compressed with gzip, or - for standard input.
        file: PathBuf,
        /// Name of the snapshot. Default: the file name without its extension.
        #[arg(value_parser = names::snapshot)]
        name: Option<String>,
    },
}

#[derive(Debug, Args)]
#[allow(clippy::struct_excessive_bools, reason = "each field is a flag")]
pub(crate) struct CloneArgs {
    /// The cluster to copy, or snapshot/NAME to copy a snapshot.
    #[arg(value_parser = names::source, value_name = "CLUSTER")]
    pub(crate) source: Source,
    /// Name of the new cluster.
    #[arg(value_parser = names::cluster)]
    pub(crate) name: String,
    /// Keep the snapshot that the command takes, so that you can reset the clone to it.
    #[arg(long)]
    pub(crate) keep_snapshot: bool,
    /// The address range of the clone's nodes, which must be the same size as the source's range. Default: a free /24 of the
    /// host.
    #[arg(long, value_name = "CIDR")]
    pub(crate) node_cidr: Option<ipnet::Ipv4Net>,
    /// Let the clone write to the directories that the source mounts. By default, the clone mounts them read-only.
    #[arg(long, conflicts_with = "no_mounts")]
    pub(crate) share_mounts: bool,
    /// Do not mount the directories that the source mounts.
    #[arg(long)]
    pub(crate) no_mounts: bool,
    /// Mount a directory from this computer on all nodes, replacing the source's mount at that path (may be repeated).
    #[arg(long = "mount", value_name = "DIRECTORY:PATH[:ro]", value_parser = parse_existing_mount)]
    pub(crate) mounts: Vec<serde_json::Value>,
    /// Copy `spec.expireAfter` from the source, so that the clone is deleted at that age. By default, a clone does not expire.
    #[arg(long)]
    pub(crate) keep_expiry: bool,
    #[command(flatten)]
    pub(crate) wait: WaitArgs<15>,
}
