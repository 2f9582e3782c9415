//! Runs the scripts that install packages, make images and build programs, and shows their progress.

use std::{
    io::{BufRead as _, BufReader},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    thread::{self, JoinHandle},
};

use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};

use crate::{
    console::{Console, START_TIME_VARIABLE},
    error::Error,
    privileges::invoking_user,
};

/// A running script. Dropping it stops the script.
pub(crate) struct Script {
    name: String,
    running: Option<(Child, JoinHandle<()>)>,
}

/// Runs a script of `images` below `root`, and returns the directory with its result.
pub(crate) fn run_recipe(
    root: &Path,
    name: &str,
    arguments: &[&str],
    console: &Console,
) -> Result<PathBuf, Error> {
    let name = format!("images/{name}");
    let mut command = Command::new(root.join(&name));
    // With this variable, a script gives up root where it needs none, and leaves its results to the user.
    command
        .args(arguments)
        .envs(invoking_user().map(|(user, group)| ("SEEDBED_OWNER", format!("{user}:{group}"))));
    Script::start(&name, &mut command, console)?.finish_with_path()
}

/// Runs `hack/install` below `root`, which installs missing programs or names them.
pub(crate) fn install(root: &Path, options: &[&str], console: &Console) -> Result<(), Error> {
    console.activity("install", "looking for missing programs");
    let mut command = Command::new(root.join("hack/install"));
    let output = Script::start("the installation of packages", command.args(options), console)?.finish()?;
    for line in output.lines().map(|line| line.trim_start_matches("install: ")) {
        if line != "everything is there" {
            console.print_step("install", line);
        }
    }
    Ok(())
}

impl Script {
    pub(crate) fn start(name: &str, command: &mut Command, console: &Console) -> Result<Self, Error> {
        command.env(START_TIME_VARIABLE, console.started().to_string());
        command.envs(console.is_live().then_some(("SEEDBED_PROGRESS", "live")));
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().map_err(Error::run(name))?;
        let (errors, console) = (child.stderr.take(), console.clone());
        let step = if name.starts_with("images/") { "images" } else { "build" };
        let relay = thread::spawn(move || {
            for line in errors
                .into_iter()
                .flat_map(|errors| BufReader::new(errors).split(b'\n'))
                .map_while(Result::ok)
            {
                relay(step, &String::from_utf8_lossy(&line), &console);
            }
        });
        Ok(Self { name: name.to_owned(), running: Some((child, relay)) })
    }

    /// Waits for the script and returns its standard output.
    pub(crate) fn finish(mut self) -> Result<String, Error> {
        let Some((child, relay)) = self.running.take() else { return Ok(String::new()) };
        let output = child.wait_with_output().map_err(Error::run(&self.name))?;
        // The thread only prints.
        let _ = relay.join();
        if output.status.success() {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        Err(Error::Step { what: self.name.clone(), status: output.status.to_string() })
    }

    /// Waits for a script that prints the path of its result.
    pub(crate) fn finish_with_path(self) -> Result<PathBuf, Error> {
        let name = self.name.clone();
        let output = self.finish()?;
        let path = PathBuf::from(output.trim_end_matches('\n'));
        if path.exists() { Ok(path) } else { Err(Error::unexpected(name, output, "the path of its result")) }
    }
}

impl Drop for Script {
    fn drop(&mut self) {
        let Some((child, _)) = &mut self.running else { return };
        if let Ok(id) = i32::try_from(child.id()) {
            // Sending the signal fails if the script has already exited.
            let _ = kill(Pid::from_raw(id), Signal::SIGTERM);
        }
        let _ = child.wait();
    }
}

/// Shows a line of a script's standard error. Progress starts with the elapsed time, and goes on with `…` while a step runs.
fn relay(step: &str, line: &str, console: &Console) {
    let progress = line.trim_start().split_once(" s  ").filter(|(seconds, _)| seconds.parse::<u64>().is_ok());
    match progress.map(|(_, text)| (text, text.strip_prefix("… "))) {
        Some((_, Some(state))) if console.is_live() => console.activity(step, state),
        Some((text, _)) => console.print_step(step, text),
        None => console.print_error(line),
    }
}
