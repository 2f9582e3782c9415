//! The commands and flags for cluster pools.

use clap::{Args, Subcommand};

use super::{ListArgs, OutputArgs, TemplateArgs, WaitArgs, names, template::TEMPLATE};

#[derive(Debug, Subcommand)]
pub(crate) enum PoolCommand {
    /// Create a cluster pool (a `ClusterPool`), and wait until it is full.
    ///
    /// The clusters of the pool are its members. With --from, they are clones of a snapshot, and share its keys. Otherwise,
    /// they are created from the same flags and config files as with `cluster create`, except that they cannot publish
    /// ports.
    ///
    /// `cluster run --pool NAME` or a `ClusterClaim` takes one member, and the pool then creates another one.
    Create(Box<PoolCreateArgs>),
    /// List the cluster pools.
    #[command(visible_aliases = ["ls", "get"])]
    List(ListArgs),
    /// Delete cluster pools with their unclaimed members. Claimed clusters stay until their claims are deleted or expire.
    #[command(visible_alias = "rm")]
    Delete(PoolDeleteArgs),
}

#[derive(Debug, Args)]
// The command rejects this flag with the reason, which clap would not give for an unknown flag.
#[command(mut_arg("ports", |flag| flag.hide(true)))]
pub(crate) struct PoolCreateArgs {
    /// Name of the cluster pool.
    #[arg(value_parser = names::pool)]
    pub(crate) name: String,
    /// Make the members clones of this snapshot. The flags that describe a cluster cannot be used with this flag.
    #[arg(long, value_name = "snapshot/NAME", value_parser = names::prefixed_snapshot, conflicts_with = TEMPLATE)]
    pub(crate) from: Option<String>,
    /// The number of unclaimed members to keep. With 0, the pool creates a cluster only when a claim waits.
    #[arg(long, value_name = "COUNT", default_value_t = 1)]
    pub(crate) size: u16,
    /// How many of the unclaimed members keep running. The others hibernate, and wake when they are claimed. Default: all.
    #[arg(long, value_name = "COUNT")]
    pub(crate) running: Option<u16>,
    /// Let the members that hibernate save their memory to disk, so that a claim wakes them in seconds. This needs virtual machines.
    #[arg(long, requires = "running")]
    pub(crate) keep_memory: bool,
    /// The limit on the number of members, including the claimed ones. By default, only the capacity of the hosts limits
    /// it.
    #[arg(long, value_name = "COUNT")]
    pub(crate) max_size: Option<u16>,
    #[command(flatten)]
    pub(crate) template: TemplateArgs,
    /// Validate the `ClusterPool` without creating it. Add `-o yaml` to print its manifest.
    #[arg(long)]
    pub(crate) dry_run: bool,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) wait: WaitArgs<45>,
}

#[derive(Debug, Args)]
pub(crate) struct PoolDeleteArgs {
    /// Names of the cluster pools.
    #[arg(value_name = "POOL", value_parser = names::pool, required_unless_present = "all")]
    pub(crate) names: Vec<String>,
    /// Delete all cluster pools in the namespace.
    #[arg(long, short, conflicts_with = "names")]
    pub(crate) all: bool,
    /// Do not fail if a cluster pool does not exist.
    #[arg(long)]
    pub(crate) ignore_not_found: bool,
    /// This command never asks. It accepts the flag, so that a script can pass it to all commands that delete.
    #[arg(long, short, hide = true)]
    pub(crate) yes: bool,
    #[command(flatten)]
    pub(crate) wait: WaitArgs<15>,
}

#[cfg(test)]
mod tests {
    use clap::{Command, CommandFactory as _};

    use crate::args::Cli;

    /// Returns the commands that delete something, at any depth.
    fn deleting(command: &Command) -> Vec<&Command> {
        let mut found: Vec<_> = command.get_subcommands().flat_map(deleting).collect();
        if ["delete", "remove", "down"].contains(&command.get_name()) {
            found.push(command);
        }
        found
    }

    #[test]
    fn every_command_that_deletes_accepts_yes() {
        let cli = Cli::command();
        let commands = deleting(&cli);
        assert!(commands.len() >= 5);
        for command in commands {
            let flag = command.get_arguments().find(|flag| flag.get_long() == Some("yes"));
            assert_eq!(flag.and_then(clap::Arg::get_short), Some('y'), "{:?}", command.get_about());
        }
    }
}
