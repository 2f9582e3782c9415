//! A user's terminal: cases type commands in it, with the programs of this checkout, and check what they print.

mod background;
mod command_line;
mod kubectl;
mod pattern;
mod repetition;

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use seedbed_instance::{Instance, MachineType};
use seedbed_tests::{Programs, TestContext};
use tempfile::TempDir;

pub use self::background::Background;
pub use self::command_line::CommandLine;
pub use self::pattern::like;
use crate::environment::print_progress;

/// Each attempt starts programs, which take CPU time from the machines.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The environment variables and the current directory of commands. A clone is a second terminal with the same files.
#[derive(Clone)]
pub struct Terminal {
    instance: Instance,
    machines: MachineType,
    programs: Programs,
    files: Arc<TempDir>,
    dir: PathBuf,
    /// `None` removes a variable that the harness has got.
    variables: BTreeMap<String, Option<OsString>>,
}

impl Terminal {
    /// Returns a terminal whose commands act on this instance, and leave the kubeconfig and the hosts file of the computer alone.
    pub fn new(instance: &Instance, machines: MachineType) -> Self {
        let files = tempfile::Builder::new().prefix("seedbed-e2e.").tempdir().unwrap();
        let mut terminal = Self {
            instance: instance.clone(),
            machines,
            programs: Programs::find(true, &[]),
            dir: files.path().to_owned(),
            files: Arc::new(files),
            variables: BTreeMap::new(),
        };
        let plugin = terminal.programs.supervisor.clone();
        terminal.export("PATH", std::env::var("PATH").unwrap() + ":/usr/sbin:/sbin");
        terminal.add_to_path(&terminal.programs.release.join("bin"));
        terminal.add_to_path(plugin.parent().unwrap());
        terminal.export("SEEDBED_PLUGIN", plugin);
        let name = match machines {
            MachineType::Container => "container",
            MachineType::Emulated => "emulated",
            MachineType::Kvm => "kvm",
        };
        terminal.export("SEEDBED_MACHINES", name);
        terminal.export("SEEDBED_HOSTS_FILE", "");
        terminal.export("NO_PROXY", "*");
        terminal.export("no_proxy", "*");
        terminal.export("KUBECACHEDIR", terminal.path("kubectl-cache"));
        terminal.select(instance);
        terminal
    }

    /// Returns a terminal for the instance that the cases share.
    pub fn of(ctx: &TestContext) -> Self {
        let terminal = Self::new(ctx.env.instance(), ctx.env.machine_type());
        terminal.update_contexts();
        terminal
    }

    /// Makes the following commands act on this instance.
    pub fn select(&mut self, instance: &Instance) {
        self.export("SEEDBED_STATE", instance.root());
        self.export("SEEDBED_INSTANCE", instance.name());
        self.export("KUBECONFIG", instance.kubeconfig());
        self.instance = instance.clone();
    }

    pub fn instance(&self) -> &Instance {
        &self.instance
    }

    pub fn programs(&self) -> &Programs {
        &self.programs
    }

    pub fn has_virtual_machines(&self) -> bool {
        self.machines != MachineType::Container
    }

    pub fn is_emulated(&self) -> bool {
        self.machines == MachineType::Emulated
    }

    /// Returns the factor by which time limits are longer for this machine type.
    fn patience(&self) -> u64 {
        if self.is_emulated() { 8 } else { 1 }
    }

    pub fn export(&mut self, name: &str, value: impl AsRef<OsStr>) {
        self.variables.insert(name.to_owned(), Some(value.as_ref().to_owned()));
    }

    pub fn unset(&mut self, name: &str) {
        self.variables.insert(name.to_owned(), None);
    }

    /// Lets commands use the proxy of whoever runs the tests, which builds can need for their downloads.
    pub fn allow_proxy(&mut self) {
        self.variables.retain(|name, _| !name.eq_ignore_ascii_case("NO_PROXY"));
    }

    /// Puts a directory at the start of `PATH`.
    pub fn add_to_path(&mut self, dir: &Path) {
        let mut path = dir.as_os_str().to_owned();
        path.push(":");
        path.push(self.variables["PATH"].as_ref().unwrap());
        self.export("PATH", path);
    }

    /// Changes the current directory, which is the case's own temporary directory at first.
    pub fn cd(&mut self, dir: impl AsRef<Path>) {
        self.dir = self.dir.join(dir);
    }

    /// Returns a path in the current directory.
    pub fn here(&self, name: impl AsRef<Path>) -> PathBuf {
        self.dir.join(name)
    }

    /// Returns a path in the case's own temporary directory.
    pub fn path(&self, name: impl AsRef<Path>) -> PathBuf {
        self.files().join(name)
    }

    /// Returns the case's own temporary directory.
    pub fn files(&self) -> &Path {
        self.files.path()
    }

    /// Writes a file, relative to the current directory, and creates the directories above it. Returns its path.
    pub fn write(&self, name: impl AsRef<Path>, content: impl AsRef<[u8]>) -> PathBuf {
        let path = self.here(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, content).unwrap();
        path
    }

    /// Reads a file, relative to the current directory. The line break at its end is left out, as in the output of commands.
    pub fn read(&self, name: impl AsRef<Path>) -> Result<String, String> {
        let path = self.here(name);
        let bytes = fs::read(&path).map_err(|error| format!("{}: {error}", path.display()))?;
        Ok(String::from_utf8_lossy(&bytes).trim_end_matches('\n').to_owned())
    }

    /// Returns a command. The words are split at spaces, and quotes work as in a shell, but nothing is expanded.
    pub fn command(&self, words: &str) -> CommandLine {
        CommandLine::new(&self.dir, &self.variables).words(words)
    }

    /// Returns a command that runs the program at this path.
    pub fn program(&self, path: impl AsRef<Path>) -> CommandLine {
        CommandLine::new(&self.dir, &self.variables).arg(path.as_ref())
    }

    /// Returns a command line for bash, for cases in which a pipe or a redirection is what a user types. More arguments are `$1` and so on.
    pub fn shell(&self, line: &str) -> CommandLine {
        self.command("bash -o pipefail -ec").arg(line).arg("-")
    }

    /// Downloads or builds something if the cache lacks it, and returns its directory.
    pub fn provide(&self, what: &str) -> PathBuf {
        self.command("kubectl-seedbed provide").words(what).text().into()
    }

    /// Fails the case if the result is an error. `what` says what is expected to be true.
    #[track_caller]
    pub fn check<T>(&self, what: &str, result: Result<T, String>) -> T {
        match result {
            Ok(value) => {
                print_progress(what);
                value
            }
            Err(error) => panic!("not true in {}: {what}: {error}", self.instance.name()),
        }
    }

    /// Repeats `attempt` until it succeeds. After so many seconds, or eight times as many with emulated machines, it fails the case.
    #[track_caller]
    pub fn wait_for<T>(&self, seconds: u64, what: &str, attempt: impl FnMut() -> Result<T, String>) -> T {
        self.wait_every(POLL_INTERVAL, seconds, what, attempt)
    }

    /// Does the same as [`Self::wait_for`], with another pause between the attempts.
    #[track_caller]
    pub fn wait_every<T>(
        &self,
        pause: Duration,
        seconds: u64,
        what: &str,
        mut attempt: impl FnMut() -> Result<T, String>,
    ) -> T {
        let deadline = Instant::now() + Duration::from_secs(seconds * self.patience());
        loop {
            match attempt() {
                Err(_) if Instant::now() < deadline => std::thread::sleep(pause),
                result => return self.check(what, result),
            }
        }
    }
}

/// Turns a comparison into a result for [`Terminal::check`] and [`Terminal::wait_for`]. `found` is the error.
pub fn ensure(is_true: bool, found: impl std::fmt::Debug) -> Result<(), String> {
    if is_true { Ok(()) } else { Err(format!("found {found:?}")) }
}
