//! The commands, one in each module.

mod addon;
mod approve;
mod check;
mod cluster;
mod completion;
mod contexts;
mod doctor;
mod down;
mod gitops;
mod host;
mod image;
mod kind;
mod node;
mod pool;
mod provide;
mod release;
mod remote;
mod saved_memory;
mod shell;
mod snapshot;
mod status;
mod support_bundle;
mod tables;
mod trust;
mod up;
mod upgrade;
mod version;
mod versions;

use std::process::ExitCode;

use seedbed_instance::Publisher;

use crate::{
    args::{AddonCommand, Cli, Command, GitOpsCommand, HostCommand},
    console::Console,
    daemons::{probe, publish_names, publish_ports, serve_registry},
    error::Error,
    privileges::become_root,
    seed_cluster::SeedCluster,
};

/// Runs a command. Those that change this machine become root before they do anything else.
pub(crate) async fn run(cli: &Cli, console: &Console) -> Result<ExitCode, Error> {
    let target = &cli.target;
    let instance = target.instance()?;
    if matches!(cli.command, Command::Up(_)) {
        doctor::check_architecture(std::env::consts::ARCH)?;
    }
    if cli.command.changes_machine() {
        become_root()?;
    }
    let seed = || SeedCluster::select(target);
    match &cli.command {
        Command::Up(args) => up::up(&instance, args, target.kubeconfig.as_deref(), console).await?,
        Command::Start => instance.start(&mut console.clone())?,
        Command::Stop { force } => instance.stop(*force, &mut console.clone())?,
        Command::Down(args) => down::down(&instance, args, console)?,
        Command::Doctor(args) => return doctor::doctor(&instance, args, console),
        Command::Shell => return shell::shell(&instance, console).await,
        Command::Run { command } => return shell::run(&instance, command, console).await,
        Command::Check(args) => return check::check(&seed().await?, args, console).await,
        Command::Status => return status::status(target, console).await,
        Command::Contexts(args) => {
            contexts::contexts(&seed().await?, args, console).await?;
        }
        Command::Approve(args) => approve::approve(&seed().await?, args, console).await?,
        Command::Cluster(command) => return cluster::cluster(target, command, console).await,
        Command::Pool(command) => pool::pool(target, command, console).await?,
        Command::Upgrade(command) => upgrade::upgrade(&seed().await?, command, console).await?,
        Command::SupportBundle { cluster, file } => {
            support_bundle::support_bundle(&seed().await?, cluster.as_deref(), file.as_deref(), console)
                .await?;
        }
        Command::Snapshot(command) => {
            Box::pin(snapshot::snapshot(&seed().await?, command, console)).await?;
        }
        Command::Node(command) => return node::node(&seed().await?, command, console).await,
        Command::Zone(command) => node::zone(&seed().await?, command, console).await?,
        Command::Image(command) => image::image(&instance, command, console).await?,
        Command::Kind { arguments } => return Ok(kind::kind(&instance, arguments, console).await),
        Command::Addon(AddonCommand::Load { names }) => addon::load(&instance, names, console).await?,
        Command::Gitops(GitOpsCommand::Init { dir, url }) => gitops::init(dir, url.as_deref(), console)?,
        Command::Host(HostCommand::Setup(args)) => host::setup(args, console)?,
        Command::Release(command) => release::release(&instance, command, console).await?,
        Command::Trust(args) => trust::trust(&instance, args, console).await?,
        Command::Remote(command) => remote::remote(&instance, command, console).await?,
        Command::Version(args) => version::version(target, args, console).await?,
        Command::Completion { shell } => completion::print_script(*shell),
        Command::Complete { words } => completion::print_candidates(target, words, console).await,
        Command::Provide(artifact) => provide::provide(artifact, console)?,
        Command::Supervise => seedbed_instance::supervise(&instance)?,
        Command::ServeRegistry => serve_registry::serve_registry(&instance).await?,
        Command::PublishPorts => {
            probe::answer(&instance, Publisher::Ports, console)?;
            publish_ports::publish_ports(&instance, console).await?;
        }
        Command::PublishNames => {
            probe::answer(&instance, Publisher::Names, console)?;
            publish_names::publish_names(&instance, console).await?;
        }
    }
    Ok(ExitCode::SUCCESS)
}
