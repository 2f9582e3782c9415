//! The kubectl plugin `kubectl seedbed`: starts, uses and removes embedded seeds on this machine.

mod addons;
mod approve;
mod args;
mod check;
mod checkout;
mod console;
mod down;
mod error;
mod image;
mod node;
mod prepare;
mod privileges;
mod progress;
mod sample;
mod shell;
mod status;
mod trust;
mod up;

use std::{env, process::ExitCode};

use clap::Parser;
use seedbed_seed::{DEFAULT_NAME, Instance};

use crate::{
    args::{Cli, Command, ImageCommand},
    console::Console,
    error::Error,
};

fn main() -> ExitCode {
    let cli = Cli::parse();
    let mut console = Console::new();
    match run(&cli, &mut console) {
        Ok(code) => code,
        Err(error) => {
            console.error(&error);
            ExitCode::FAILURE
        }
    }
}

/// Returns the instance with this name. Without a name, returns the one whose kubeconfig the user has selected.
fn instance(name: Option<&str>) -> Result<Instance, Error> {
    let kubeconfigs = env::var_os("KUBECONFIG").unwrap_or_default();
    let selected = || env::split_paths(&kubeconfigs).find_map(|path| Instance::of_kubeconfig(&path));
    Ok(match name {
        Some(name) => Instance::new(name)?,
        None => selected().map_or_else(|| Instance::new(DEFAULT_NAME), Ok)?,
    })
}

fn run(cli: &Cli, console: &mut Console) -> Result<ExitCode, Error> {
    privileges::become_root()?;
    let instance = instance(cli.instance.as_deref())?;
    match &cli.command {
        Command::Up(args) => up::up(&instance, args, console)?,
        Command::Start => instance.start(console)?,
        Command::Stop => instance.stop(console)?,
        Command::Down(args) => down::down(&instance, args, console)?,
        Command::Shell => return shell::shell(&instance, console),
        Command::Run { command } => return shell::run(&instance, command),
        Command::Check(args) => return check::check(&instance, args, console),
        Command::Status => return status::status(&instance, console),
        Command::Approve(args) => approve::approve(&instance, args, console)?,
        Command::Node(command) => node::node(&instance, command, console)?,
        Command::Image(ImageCommand::Load { image }) => image::load(&instance, image, console)?,
        Command::Trust(args) => trust::trust(&instance, args, console)?,
        Command::Supervise => seedbed_seed::supervise(&instance)?,
    }
    Ok(ExitCode::SUCCESS)
}
