//! The environment of one test program: a seed cluster with the operator and a libvirtd.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use kube::Client;
use kube::config::{KubeConfigOptions, Kubeconfig};
use nix::sched::{CloneFlags, setns};
use nix::sys::signal::Signal;
use seedbed_instance::{
    Instance, LibvirtMode, LocalCluster, MachineType, NoProgress, OPERATOR_UNIT, Outcome, ProcessId,
    ProgressReporter, SYSTEM_NAMESPACE, UpOptions,
};

use crate::{TIMEOUT, eventually, instances, repository_root};

/// Paths of the programs that the tests run.
#[derive(Clone, Debug)]
pub struct Programs {
    /// Cargo's target directory.
    pub target: PathBuf,
    pub operator: PathBuf,
    /// `kubectl-seedbed`, which also runs the supervisor.
    pub supervisor: PathBuf,
    /// The directory of a release, or of the seed cluster's programs only, such as `bin/kube-apiserver`.
    pub release: PathBuf,
    /// The directories of other releases, for upgrade tests.
    pub others: Vec<PathBuf>,
}

impl Programs {
    /// Finds the programs next to this test program. Builds a release if `SEEDBED_TEST_RELEASE` is not set.
    pub fn find(with_guest_image: bool, other_releases: &[String]) -> Self {
        let own = std::env::current_exe().unwrap();
        // target/debug/deps/<test program>
        let built = own.ancestors().nth(2).unwrap().to_owned();
        let program = |name: &str| {
            let path = built.join(name);
            assert!(
                path.is_file(),
                "{} is missing: run `cargo build --workspace --all-targets --all-features`",
                path.display()
            );
            path
        };
        let plugin = program("kubectl-seedbed");
        let what = if with_guest_image { "release" } else { "seed-tools" };
        Self {
            target: target_dir(),
            operator: program("seedbed-operator"),
            release: std::env::var_os("SEEDBED_TEST_RELEASE")
                .map_or_else(|| provide(&plugin, what, &pinned_version("KUBERNETES")), PathBuf::from),
            others: other_releases.iter().map(|version| provide(&plugin, "release", version)).collect(),
            supervisor: plugin,
        }
    }
}

/// Returns Cargo's target directory.
pub fn target_dir() -> PathBuf {
    // target/debug/deps/<test program>
    std::env::current_exe().unwrap().ancestors().nth(3).unwrap().to_owned()
}

/// Returns a version that images/versions.env pins.
pub fn pinned_version(key: &str) -> String {
    let versions = fs::read_to_string(repository_root().join("images/versions.env")).unwrap();
    versions.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('=')).unwrap().to_owned()
}

/// Downloads or builds something if the cache does not have it, and returns its directory.
fn provide(plugin: &Path, what: &str, version: &str) -> PathBuf {
    let mut provide = Command::new(plugin);
    provide.args(["provide", what, version]).stderr(std::process::Stdio::inherit());
    let output = provide.output().unwrap();
    assert!(output.status.success(), "provide {what}: {}", output.status);
    PathBuf::from(String::from_utf8(output.stdout).unwrap().trim())
}

#[derive(Clone, Copy, Debug, Default)]
pub struct EnvironmentOptions {
    /// Creates the `HypervisorHost` and the `KubernetesRelease` for clusters of these machines.
    pub machines: Option<MachineType>,
    /// The Kubernetes versions of further releases.
    pub other_releases: &'static [String],
    /// Runs the simulator in place of libvirtd.
    pub simulated: bool,
}

/// The operator's `RUST_LOG`.
pub const OPERATOR_LOG_FILTER: &str = "info,seedbed_operator=debug";

/// The seed cluster of this test program, with the operator and a libvirtd.
pub struct TestEnvironment {
    pub seed_cluster: LocalCluster,
    /// The programs that the environment runs.
    pub programs: Programs,
    options: UpOptions,
}

/// Prints each step, so that the output shows where a start hangs.
struct ProgressPrinter;

impl ProgressReporter for ProgressPrinter {
    fn update(&mut self, step: &str, what: &str) {
        println!("seed cluster: {step}: {what}");
    }

    fn finish(&mut self, step: &str, outcome: &Outcome) {
        let (Outcome::Changed(what) | Outcome::Unchanged(what)) = outcome;
        println!("seed cluster: {step}: {what}");
    }
}

impl TestEnvironment {
    /// Deletes what killed test programs left behind, and starts a new environment.
    pub fn start(kind: &str, options: EnvironmentOptions) -> Self {
        let instance = instances::claim(kind);
        let programs = Programs::find(options.machines.is_some(), options.other_releases);
        let repository = repository_root();
        let up = UpOptions {
            mode: Some(if options.simulated { LibvirtMode::None } else { LibvirtMode::Namespace }),
            simulator: options.simulated.then(|| programs.operator.with_file_name("seedbed-simulator")),
            bin_dir: programs.release.join("bin"),
            supervisor: programs.supervisor.clone(),
            crds: Some(repository.join("crds/generated")),
            rbac: Some(repository.join("config/rbac")),
            releases: options
                .machines
                .map(|_| programs.release.clone())
                .into_iter()
                .chain(programs.others.clone())
                .collect(),
            machines: options.machines,
            operator: Some(programs.operator.clone()),
            operator_log_filter: Some(OPERATOR_LOG_FILTER.to_owned()),
            ..UpOptions::default()
        };
        match instance.up(&up, &mut ProgressPrinter) {
            Ok(seed_cluster) => {
                let env = Self { seed_cluster, programs, options: up };
                env.wait_for_operator();
                // The add-ons of the sample would take most of the time of emulated processors.
                if env.has_container_machines() {
                    env.load_addons();
                }
                env
            }
            Err(error) => {
                instances::save_logs(
                    &instance,
                    &programs.target.join("test-logs").join(format!("{kind}-start")),
                );
                let cleanup_error = instances::delete(&instance).err().unwrap_or_default();
                panic!("cannot start the seed cluster: {error} {cleanup_error}")
            }
        }
    }

    /// Loads the images of add-ons in `SEEDBED_TEST_ADDONS`, if it is set.
    pub fn load_addons(&self) {
        if let Some(dir) = std::env::var_os("SEEDBED_TEST_ADDONS") {
            let images = Path::new(&dir).join("images");
            self.instance().load_archives(&self.seed_cluster.settings, &images).unwrap();
        }
    }

    /// Returns a command of the kubectl plugin for the environment's instance, as users run it on this machine.
    pub fn plugin(&self, command: &str) -> Command {
        let mut plugin = machine_command(&self.programs.supervisor);
        plugin.env("SEEDBED_STATE", self.instance().root()).args([
            "--instance",
            self.instance().name(),
            command,
        ]);
        plugin
    }

    /// Waits until the operator is the leader. If that takes too long, panics with the end of its log.
    fn wait_for_operator(&self) {
        let deadline = Instant::now() + TIMEOUT;
        let get_holder = [
            "get",
            "lease",
            "seedbed-operator",
            "-n",
            SYSTEM_NAMESPACE,
            "-o",
            "jsonpath={.spec.holderIdentity}",
        ];
        while !self.kubectl(&get_holder).is_ok_and(|holder| !holder.is_empty()) {
            if Instant::now() > deadline {
                let log = fs::read_to_string(self.instance().log(OPERATOR_UNIT)).unwrap_or_default();
                let lines: Vec<&str> = log.lines().collect();
                let last = lines[lines.len().saturating_sub(8)..].join("\n");
                let cleanup_error = instances::delete(self.instance()).err().unwrap_or_default();
                panic!("the operator did not become the leader: {last} {cleanup_error}");
            }
            std::thread::sleep(Duration::from_millis(500));
        }
    }

    /// Starts all units again that a test stopped.
    pub fn restart_stopped(&self) {
        self.instance().up(&self.options, &mut NoProgress).unwrap();
    }

    pub fn instance(&self) -> &Instance {
        &self.seed_cluster.instance
    }

    /// Returns the operator's process, or `None` while the supervisor restarts it.
    pub fn operator_process(&self) -> Option<ProcessId> {
        self.instance().process(OPERATOR_UNIT).unwrap()
    }

    /// Kills a unit's process and waits until the supervisor has started another one.
    pub async fn kill_unit(&self, unit: &str) -> ProcessId {
        let old = self.instance().process(unit).unwrap().expect("the unit is running");
        old.signal(Signal::SIGKILL).unwrap();
        eventually(&format!("{unit} is running again"), async || {
            match self.instance().process(unit).unwrap() {
                Some(new) if new != old => Ok(new),
                found => Err(format!("{found:?}")),
            }
        })
        .await
    }

    /// Moves the calling thread, and all threads that it starts later, into the environment's network namespace.
    pub(crate) fn enter_network(&self) {
        if let Some(name) = self.seed_cluster.network_namespace() {
            let file = File::open(Path::new("/run/netns").join(name)).unwrap();
            setns(file, CloneFlags::CLONE_NEWNET).unwrap();
        }
    }

    /// Returns an administrator's client for the seed cluster. It works only in the environment's network namespace.
    pub async fn client(&self) -> Client {
        client(Kubeconfig::read_from(self.instance().admin_kubeconfig()).unwrap()).await
    }

    /// Runs kubectl against the seed cluster, as a user does in `make shell`, and returns its output.
    pub fn kubectl(&self, arguments: &[&str]) -> Result<String, String> {
        run_command(self.seed_cluster.kubectl().command().args(arguments))
    }

    /// Runs kubectl with `-f` and a file that contains the manifest, and returns its output.
    pub fn kubectl_with_manifest(&self, arguments: &[&str], manifest: &str) -> Result<String, String> {
        let folder = self.instance().dir().join("manifests");
        fs::create_dir_all(&folder).unwrap();
        let number = MANIFESTS.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        let path = folder.join(format!("{number}.yaml"));
        fs::write(&path, manifest).unwrap();
        run_command(self.seed_cluster.kubectl().command().args(arguments).arg("-f").arg(path))
    }

    pub fn machine_type(&self) -> MachineType {
        self.options.machines.unwrap()
    }

    pub fn has_container_machines(&self) -> bool {
        self.options.machines == Some(MachineType::Container)
    }

    pub fn libvirt_uri(&self) -> &'static str {
        self.seed_cluster.settings.libvirt_uri()
    }

    /// Runs virsh against the environment's libvirtd, and returns its output.
    pub fn virsh(&self, arguments: &[&str]) -> Result<String, String> {
        let uri = ["--quiet", "--connect", self.libvirt_uri()];
        run_command(self.seed_cluster.command("virsh").args(uri).args(arguments))
    }

    /// Returns a command for a test program of another crate, which runs in the environment's namespaces. If several
    /// builds of the program exist, the newest one runs.
    pub fn test_program(&self, name: &str) -> Command {
        let own = std::env::current_exe().unwrap();
        let has_name = |path: &PathBuf| {
            let file = path.file_name().unwrap().to_string_lossy().into_owned();
            file.strip_prefix(name)
                .and_then(|rest| rest.strip_prefix('-'))
                .is_some_and(|rest| !rest.contains(['.', '-']))
        };
        let found =
            fs::read_dir(own.parent().unwrap()).unwrap().flatten().map(|entry| entry.path()).filter(has_name);
        let newest = found.max_by_key(|path| fs::metadata(path).and_then(|m| m.modified()).ok());
        let program = newest.unwrap_or_else(|| {
            panic!("the test program {name} is missing: run `cargo build --workspace --all-targets --all-features`")
        });
        self.seed_cluster.command(program)
    }

    /// Copies the logs of the instance to a directory, which it empties first.
    pub fn save_logs(&self, to: &Path) {
        instances::save_logs(self.instance(), to);
    }

    /// Deletes the instance.
    pub fn stop(&self) -> Result<(), String> {
        instances::delete(self.instance())
    }
}

static MANIFESTS: std::sync::atomic::AtomicUsize = std::sync::atomic::AtomicUsize::new(0);

pub async fn client(kubeconfig: Kubeconfig) -> Client {
    let mut config =
        kube::Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await.unwrap();
    config.connect_timeout = Some(Duration::from_secs(10));
    Client::try_from(config).unwrap()
}

/// Returns a command in this machine's network, where browsers and kubectl run. The threads of the tests are in the
/// network of the seed cluster.
pub fn machine_command(program: impl AsRef<std::ffi::OsStr>) -> Command {
    let mut command = Command::new("nsenter");
    command.arg(format!("--net=/proc/{}/ns/net", std::process::id())).arg("--").arg(program);
    command
}

/// Runs a command and returns its standard output. If it fails, the error contains all its output.
pub fn run_command(command: &mut Command) -> Result<String, String> {
    let output = command.output().map_err(|error| error.to_string())?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    if output.status.success() {
        return Ok(text(&output.stdout));
    }
    Err(format!("{}{}", text(&output.stderr), text(&output.stdout)))
}
