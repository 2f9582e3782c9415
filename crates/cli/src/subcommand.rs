//! Runs another command of this plugin in a process of its own, so that only that process becomes root.

use std::{env, io, process::Command};

use seedbed_instance::Instance;

use crate::{
    console::{Console, START_TIME_VARIABLE},
    error::Error,
};

/// Its output goes to standard error. `purpose` names it in an error.
pub(crate) fn run(
    instance: &Instance,
    arguments: &[&str],
    purpose: &str,
    console: &Console,
) -> Result<(), Error> {
    let mut command = Command::new(env::current_exe().map_err(Error::file("read", "/proc/self/exe"))?);
    command.args(["--instance", instance.name()]).args(arguments);
    command.env("SEEDBED_STATE", instance.root()).env(START_TIME_VARIABLE, console.started().to_string());
    let status = command.stdout(io::stderr()).status().map_err(Error::run("kubectl-seedbed"))?;
    if status.success() {
        Ok(())
    } else {
        Err(Error::Step { what: purpose.to_owned(), status: status.to_string() })
    }
}
