//! The command `kind`: the command line of kind, as a layer over the other commands.
//!
//! Scripts read its standard output, so that has only what kind prints there. Every failure has the exit code 1.

mod clusters;
mod create;
mod defaults;
mod load;
mod logs;
mod startup;

use std::{fs::File, path::PathBuf, process::ExitCode};

use seedbed_instance::Instance;

use self::clusters::Cluster;
use super::{cluster, contexts};
use crate::{
    args::{
        ClustersArgs, DeleteArgs, WaitArgs,
        kind::{Create, Delete, Export, Get, KindCli, KindCommand, VERSION},
    },
    console::Console,
    error::Error,
    seed_cluster::SeedCluster,
    user_kubeconfig::KindContexts,
};

pub(super) async fn kind(instance: &Instance, arguments: &[String], stdout: &Console) -> ExitCode {
    let cli = match KindCli::from_arguments(arguments) {
        Ok(cli) => cli,
        Err(error) => {
            let _ = error.print();
            // Scripts run `kind` alone to see whether it is installed.
            return if error.use_stderr() && !arguments.is_empty() {
                ExitCode::FAILURE
            } else {
                ExitCode::SUCCESS
            };
        }
    };
    let console = Console::new(cli.verbosity > 0).on_standard_error();
    match Box::pin(run(instance, &cli, stdout, &console)).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            console.print(&format!("ERROR: {error}"));
            ExitCode::FAILURE
        }
    }
}

async fn run(instance: &Instance, cli: &KindCli, stdout: &Console, console: &Console) -> Result<(), Error> {
    if cli.quiet {
        discard_standard_error().map_err(Error::file("write to", "/dev/null"))?;
    }
    match &cli.command {
        KindCommand::Version if cli.quiet => stdout.print(VERSION),
        KindCommand::Version => stdout.print(&version()),
        KindCommand::Create(Create::Cluster(args)) => {
            Box::pin(create::create(instance, args, console)).await?;
        }
        KindCommand::Delete(Delete::Cluster { name, kubeconfig }) => {
            delete(instance, Some(&[name.get()]), kubeconfig.get(), console).await?;
        }
        KindCommand::Delete(Delete::Clusters { names, all, kubeconfig }) => {
            delete(instance, (!all).then_some(names), kubeconfig.get(), console).await?;
        }
        KindCommand::Get(command) => {
            for line in get(instance, command, console).await? {
                stdout.print(&line);
            }
        }
        KindCommand::Export(Export::Kubeconfig { name, kubeconfig, internal: _ }) => {
            let cluster = Cluster::find(instance, &name.get(), console).await?;
            let access = cluster.access().await?;
            contexts::kind::export(&cluster.seed.with_kubeconfig(kubeconfig.get()), &access, console).await?;
        }
        KindCommand::Export(Export::Logs { directory, name }) => {
            let cluster = Cluster::find(instance, &name.get(), console).await?;
            let directory = logs::directory(directory.as_deref())?;
            stdout.print(&directory.to_string_lossy());
            logs::export(&cluster, &directory, console).await?;
        }
        KindCommand::Load(command) => load::load(instance, command, console).await?,
    }
    Ok(())
}

/// This also silences the programs that the command starts.
fn discard_standard_error() -> std::io::Result<()> {
    Ok(nix::unistd::dup2_stderr(File::options().write(true).open("/dev/null")?)?)
}

/// Scripts take the second word. Seedbed's version stands where kind has that of Go.
fn version() -> String {
    format!("kind v{VERSION} seedbed{} linux/amd64", env!("CARGO_PKG_VERSION"))
}

/// Returns what belongs on standard output.
async fn get(instance: &Instance, command: &Get, console: &Console) -> Result<Vec<String>, Error> {
    let mut lines = Vec::new();
    match command {
        Get::Clusters => {
            lines.extend(
                Cluster::all(instance, console).await?.iter().map(|cluster| cluster.name.to_string()),
            );
            if lines.is_empty() {
                console.print("No kind clusters found.");
            }
        }
        Get::Nodes { name, all_clusters } => {
            for cluster in Cluster::all(instance, console).await? {
                if *all_clusters || cluster.name.as_str() == name.get() {
                    lines.extend(
                        cluster.machines().await?.iter().map(|machine| machine.node_name().to_owned()),
                    );
                }
            }
            if lines.is_empty() {
                console.print("No kind nodes found.");
            }
        }
        Get::Kubeconfig { name, internal: _ } => {
            let cluster = Cluster::find(instance, &name.get(), console).await?;
            lines.push(KindContexts::render(&cluster.seed.address, &cluster.access().await?)?);
        }
    }
    Ok(lines)
}

/// Deletes the clusters with these names, or else all.
async fn delete(
    instance: &Instance,
    names: Option<&[String]>,
    kubeconfig: Option<PathBuf>,
    console: &Console,
) -> Result<(), Error> {
    let Some(seed) = startup::existing(instance, console)? else { return Ok(()) };
    let mut clusters = Cluster::list(&seed).await?;
    clusters.retain(|cluster| names.is_none_or(|names| names.contains(&cluster.name.to_string())));
    delete_objects(&seed, clusters.iter().map(|cluster| cluster.name.object()).collect(), console).await?;
    // The instance does not know a file to which the user has redirected `get kubeconfig`.
    let remaining: Vec<_> =
        Cluster::list(&seed).await?.iter().map(|cluster| cluster.name.context()).collect();
    let seed = seed.with_kubeconfig(kubeconfig);
    contexts::kind::retain(&seed.address, seed.search_path().files(), &remaining, console);
    Ok(())
}

async fn delete_objects(seed: &SeedCluster, names: Vec<String>, console: &Console) -> Result<(), Error> {
    let clusters = ClustersArgs { names, all: false, wait: WaitArgs::default() };
    cluster::delete::delete(seed, &DeleteArgs { clusters, ignore_not_found: true, yes: true }, console).await
}
