//! The commands `shell` and `run`: run the user's commands inside the instance's namespaces.

use std::{
    env,
    ffi::OsString,
    os::unix::process::ExitStatusExt,
    process::{Command, ExitCode},
};

use seedbed_seed::{
    Instance, dns,
    kubeconfig::{self, ContextSelection},
};

use crate::{console::Console, error::Error, privileges::user_path};

/// Opens the user's shell.
pub(crate) fn shell(instance: &Instance, console: &mut Console) -> Result<ExitCode, Error> {
    let shell = env::var("SHELL").unwrap_or_else(|_| "/bin/bash".to_owned());
    let mut command = prepare(instance, &shell)?;
    console.print(&format!(
        "kubectl, virsh and curl now reach all clusters of the instance {instance}, and `kubectl --context seed` its seed. Type `exit` to leave."
    ));
    run_to_end(&mut command)
}

/// Runs a command. A shell runs a single argument; several arguments are a program with its arguments.
pub(crate) fn run(instance: &Instance, args: &[String]) -> Result<ExitCode, Error> {
    let mut command = match args {
        [text] => {
            let mut command = prepare(instance, "/bin/sh")?;
            command.arg("-c").arg(text);
            command
        }
        [program, arguments @ ..] => {
            let mut command = prepare(instance, program)?;
            command.args(arguments);
            command
        }
        [] => return Ok(ExitCode::SUCCESS),
    };
    run_to_end(&mut command)
}

fn prepare(instance: &Instance, program: &str) -> Result<Command, Error> {
    let settings = instance.existing_settings()?;
    if instance.process("supervisor")?.is_none() {
        return Err(Error::Unexpected {
            what: format!("the instance {instance}"),
            found: "no running supervisor".to_owned(),
            expected: "a running instance: run `make up`".to_owned(),
        });
    }
    kubeconfig::refresh(instance, &settings, ContextSelection::Keep)?;
    dns::publish_clusters(instance, &settings)?;
    let mut command = instance.command(&settings, program);
    command.envs(instance.environment(&settings)).env("PATH", search_path(instance));
    command.envs(instance.ca_environment(&settings)?);
    Ok(command)
}

/// Returns `PATH` with the seed's programs before the user's, and with the directories of administration
/// programs.
fn search_path(instance: &Instance) -> OsString {
    let mut path = instance.bin_dir().into_os_string();
    path.push(":");
    path.push(user_path());
    path.push(":/usr/sbin:/sbin");
    path
}

fn run_to_end(command: &mut Command) -> Result<ExitCode, Error> {
    let status = command.status().map_err(|source| Error::Run {
        program: command.get_program().to_string_lossy().into_owned(),
        source,
    })?;
    // Like a shell, report a signal as 128 plus its number.
    let code = status.code().or_else(|| status.signal().map(|signal| 128 + signal)).unwrap_or(1);
    Ok(ExitCode::from(u8::try_from(code).unwrap_or(1)))
}
