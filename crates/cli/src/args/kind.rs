//! The command line of kind. It has a parser of its own, because `-n` and `--kubeconfig` mean something else in the other commands.
//!
//! Makefiles pass variables that can be empty, so flags accept empty values.

use std::{env, path::PathBuf};

use clap::{Args, Parser, Subcommand, builder::FalseyValueParser};

use super::Timeout;
use crate::{
    kind_name,
    notation::{parse_cpus, parse_size},
};

/// The version of kind whose command line this is.
pub(crate) const VERSION: &str = "0.33.0";

/// Manage Seedbed clusters with the command line of kind.
#[derive(Debug, Parser)]
#[command(name = "kind", display_name = "kind version", version = VERSION, args_override_self = true, max_term_width = 120)]
pub(crate) struct KindCli {
    /// Print no progress and no error messages.
    #[arg(long, short, global = true)]
    pub(crate) quiet: bool,
    /// With a number above 0, print every step.
    #[arg(long, short, global = true, default_value_t = 0, value_name = "LEVEL")]
    pub(crate) verbosity: i32,
    #[command(subcommand)]
    pub(crate) command: KindCommand,
}

impl KindCli {
    pub(crate) fn from_arguments(arguments: &[String]) -> Result<Self, clap::Error> {
        // kind accepts the flags of a subcommand before it too, as in `load --name dev docker-image web`.
        let mut commands = vec!["kind"];
        let mut rest = Vec::new();
        let mut is_value = false;
        for word in arguments {
            if commands.len() < 3 && !is_value && !word.starts_with('-') {
                commands.push(word);
            } else {
                rest.push(word.as_str());
            }
            is_value = !is_value && expects_value(word);
        }
        Self::try_parse_from([commands, rest].concat())
    }
}

fn expects_value(word: &str) -> bool {
    ["--name", "-n", "--kubeconfig", "--config", "--image", "--wait", "--nodes", "--verbosity", "-v"]
        .contains(&word)
}

#[derive(Debug, Subcommand)]
pub(crate) enum KindCommand {
    /// Create a cluster.
    #[command(subcommand)]
    Create(Create),
    /// Delete clusters.
    #[command(subcommand)]
    Delete(Delete),
    /// Print the names of clusters or nodes, or a kubeconfig.
    #[command(subcommand)]
    Get(Get),
    /// Write the context or the logs of a cluster to files.
    #[command(subcommand)]
    Export(Export),
    /// Load container images onto the nodes of a cluster.
    #[command(subcommand)]
    Load(Load),
    /// Print the version of kind's command line, and that of Seedbed.
    Version,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Create {
    /// Create a cluster, and switch kubectl to its context `kind-NAME`.
    Cluster(CreateArgs),
}

#[derive(Debug, Args)]
pub(crate) struct CreateArgs {
    #[command(flatten)]
    pub(crate) name: Name,
    #[command(flatten)]
    pub(crate) kubeconfig: KubeconfigFlag,
    /// A kind config file, or - for standard input.
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<String>,
    /// A node image such as `kindest/node:v1.35.4`, whose tag selects the Kubernetes version. The image is not pulled.
    #[arg(long)]
    pub(crate) image: Option<String>,
    /// Keep the cluster if it fails to start.
    #[arg(long)]
    pub(crate) retain: bool,
    /// How long to wait for a cluster that lacks your pod network or cloud provider, before the command continues with a
    /// warning. The command always waits for any other cluster.
    #[arg(long, value_name = "DURATION", default_value = "0s")]
    pub(crate) wait: Timeout,
    /// The number of CPUs of each node. Default: 2.
    #[arg(long, env = "SEEDBED_KIND_CPUS", value_name = "COUNT", value_parser = parse_cpus, help_heading = OWN)]
    pub(crate) cpus: Option<u8>,
    /// The memory of each node. Default: 3Gi.
    #[arg(long, env = "SEEDBED_KIND_MEMORY", value_name = "SIZE", value_parser = parse_size, help_heading = OWN)]
    pub(crate) memory: Option<String>,
    /// Additional add-ons to install, separated by commas.
    #[arg(long = "addon", env = "SEEDBED_KIND_ADDONS", value_name = "NAME", value_delimiter = ',', help_heading = OWN)]
    pub(crate) addons: Vec<String>,
    /// Continue even if the config file has settings that Seedbed does not support.
    #[arg(long, env = "SEEDBED_KIND_IGNORE_UNSUPPORTED", value_parser = FalseyValueParser::new(), help_heading = OWN)]
    pub(crate) ignore_unsupported: bool,
}

const OWN: &str = "Options that only Seedbed has";

#[derive(Debug, Subcommand)]
pub(crate) enum Delete {
    /// Delete a cluster and its context. It is not an error if the cluster does not exist.
    Cluster {
        #[command(flatten)]
        name: Name,
        #[command(flatten)]
        kubeconfig: KubeconfigFlag,
    },
    /// Delete several clusters in the same way.
    Clusters {
        /// Names of the clusters.
        #[arg(required_unless_present = "all")]
        names: Vec<String>,
        /// Delete all clusters that this command has created.
        #[arg(long, short = 'A')]
        all: bool,
        #[command(flatten)]
        kubeconfig: KubeconfigFlag,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum Get {
    /// Print the names of the clusters that this command has created.
    Clusters,
    /// Print the names of a cluster's nodes.
    Nodes {
        #[command(flatten)]
        name: Name,
        /// Print the nodes of all clusters.
        #[arg(long, short = 'A')]
        all_clusters: bool,
    },
    /// Print the admin kubeconfig of a cluster.
    Kubeconfig {
        #[command(flatten)]
        name: Name,
        /// This changes nothing, because the same address works on this computer and in the other clusters.
        #[arg(long)]
        internal: bool,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum Export {
    /// Add the context of a cluster to your kubeconfig, and switch kubectl to it.
    Kubeconfig {
        #[command(flatten)]
        name: Name,
        #[command(flatten)]
        kubeconfig: KubeconfigFlag,
        /// This changes nothing, because the same address works on this computer and in the other clusters.
        #[arg(long)]
        internal: bool,
    },
    /// Write the logs of all nodes and pods to a directory, and print its path.
    Logs {
        /// The directory. Default: a new temporary directory.
        directory: Option<PathBuf>,
        #[command(flatten)]
        name: Name,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum Load {
    /// Load images from Docker or Podman.
    DockerImage(LoadArgs),
    /// Load images from archives.
    ImageArchive(LoadArgs),
}

#[derive(Debug, Args)]
pub(crate) struct LoadArgs {
    /// The images or archives.
    #[arg(required = true, value_name = "SOURCE")]
    pub(crate) sources: Vec<String>,
    #[command(flatten)]
    pub(crate) name: Name,
    /// The nodes that need the images, separated by commas. The other nodes of the cluster get them too.
    #[arg(long, value_delimiter = ',')]
    pub(crate) nodes: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Name {
    /// Name of the cluster. Default: the variable `KIND_CLUSTER_NAME`, the name in the config file, or `kind`.
    #[arg(long, short)]
    name: Option<String>,
}

impl Name {
    pub(crate) fn given(&self) -> Option<String> {
        self.name.clone().or_else(|| env::var("KIND_CLUSTER_NAME").ok().filter(|name| !name.is_empty()))
    }

    /// An empty flag stays empty, because `delete cluster --name "$UNSET"` must not delete the default cluster.
    pub(crate) fn get(&self) -> String {
        self.given().unwrap_or_else(|| kind_name::DEFAULT.to_owned())
    }
}

#[derive(Debug, Args)]
pub(crate) struct KubeconfigFlag {
    /// The kubeconfig file to change. Default: the one that kubectl uses.
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<String>,
}

impl KubeconfigFlag {
    pub(crate) fn get(&self) -> Option<PathBuf> {
        self.kubeconfig.as_ref().filter(|path| !path.is_empty()).map(PathBuf::from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::args::{Cli, Command};

    fn parse(line: &str) -> KindCommand {
        let Command::Kind { arguments } = Cli::parse_from(format!("x kind {line}").split(' ')).command else {
            panic!("{line}")
        };
        KindCli::from_arguments(&arguments).unwrap().command
    }

    #[test]
    fn flags_can_stand_anywhere() {
        for line in [
            "load docker-image web -n dev",
            "load --name dev docker-image web",
            "-v 3 -q --name=a load docker-image --name dev web",
        ] {
            let KindCommand::Load(Load::DockerImage(args)) = parse(line) else { panic!("{line}") };
            assert_eq!([args.name.get(), args.sources.concat()], ["dev", "web"]);
        }
    }

    #[test]
    fn empty_name_does_not_delete_the_default_cluster() {
        let KindCommand::Delete(Delete::Cluster { name, kubeconfig }) =
            parse("delete cluster --name= --kubeconfig=")
        else {
            panic!("another command")
        };
        assert_eq!((name.get(), kubeconfig.get()), (String::new(), None));
    }

    #[test]
    fn definition_is_valid() {
        <KindCli as clap::CommandFactory>::command().debug_assert();
    }
}
