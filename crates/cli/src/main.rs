//! The kubectl plugin `kubectl seedbed`: runs embedded seeds on this machine, and works with the clusters of any seed cluster.

mod addon_loading;
mod args;
mod blueprint;
mod bundled;
mod commands;
mod console;
mod daemons;
mod error;
mod free_ports;
mod interrupt;
mod kind_name;
mod local_registry;
mod members;
mod network_policies;
mod notation;
mod objects;
mod output;
mod privileges;
mod provider;
mod reconnect;
mod redaction;
mod releases;
mod scratch;
mod seed_cluster;
mod subcommand;
mod tasks;
mod translate;
mod unfinished;
mod user_kubeconfig;
mod waiting;

use std::process::ExitCode;

use crate::{args::Cli, console::Console, error::Error};

fn main() -> ExitCode {
    let cli = Cli::from_arguments();
    let console = Console::new(cli.is_verbose());
    let result = run(&cli, &console);
    console.close();
    result.unwrap_or_else(|error| {
        console.print_error(&format!("error: {error}"));
        ExitCode::FAILURE
    })
}

fn run(cli: &Cli, console: &Console) -> Result<ExitCode, Error> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(Error::run("the async runtime"))?;
    let result = runtime.block_on(commands::run(cli, console));
    // After an error, nothing has to wait for a download in the background.
    runtime.shutdown_background();
    result
}
