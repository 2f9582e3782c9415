//! Runs commands on a node, without SSH.
//!
//! A pod works with every seed cluster and without root, but needs a kubelet. An instance has two other ways: root can enter a container
//! machine, and libvirt reaches the guest agent of a virtual machine.

use std::{
    env,
    io::{self, IsTerminal as _, Write as _},
    process::{Command, ExitCode, Stdio},
    time::{Duration, Instant},
};

use kube::ResourceExt as _;
use nix::unistd::geteuid;
use seedbed_agent_protocol::{
    self as protocol, EXEC, EXEC_STATUS, Exec, Output, Process, ProtocolError, Status,
};
use seedbed_crds::{DevMachine, MachineType, PowerState, conditions::condition};
use seedbed_instance::Instance;
use seedbed_planner::names;
use serde::{Serialize, de::DeserializeOwned};

use super::{lookup, pod};
use crate::{
    commands::shell::run_to_end,
    console::Console,
    error::Error,
    objects::{HasState as _, Key},
    privileges::become_root,
    seed_cluster::SeedCluster,
};

const AGENT_TIMEOUT: Duration = Duration::from_mins(2);

/// Gives the serial console a shell until it ends, and then its login again.
const START_CONSOLE_SHELL: &str = "systemctl is-active --quiet seedbed-console || systemd-run --collect --unit seedbed-console \
    --property Conflicts=serial-getty@ttyS0.service --property After=serial-getty@ttyS0.service \
    --property OnSuccess=serial-getty@ttyS0.service --property OnFailure=serial-getty@ttyS0.service \
    --property SendSIGHUP=yes agetty --autologin root --keep-baud ttyS0 115200 vt220";

pub(crate) struct Node<'a> {
    seed: &'a SeedCluster,
    machine: DevMachine,
}

/// What a command has printed, and its exit code.
struct Finished {
    output: Vec<u8>,
    errors: Vec<u8>,
    code: u8,
}

impl<'a> Node<'a> {
    pub(super) async fn find(seed: &'a SeedCluster, name: &str) -> Result<Self, Error> {
        Self::new(seed, lookup::machine(seed, name).await?)
    }

    pub(crate) fn new(seed: &'a SeedCluster, machine: DevMachine) -> Result<Self, Error> {
        let status = machine.status.clone().unwrap_or_default();
        let node = Self { seed, machine };
        if node.machine.machine_type() == Some(MachineType::Simulated) {
            return Err(node.problem("it is simulated, so it cannot run commands"));
        }
        if status.power_state != Some(PowerState::Running) {
            let cluster = &node.machine.spec.cluster_ref.name;
            return Err(node.problem(&format!(
                "it is not running; `kubectl seedbed cluster describe {cluster}` shows why"
            )));
        }
        Ok(node)
    }

    fn problem(&self, message: &str) -> Error {
        Error::Unfinished {
            object: format!("node {}", Key::of(&self.machine).qualified()),
            message: message.to_owned(),
        }
    }

    pub(super) fn is_container(&self) -> bool {
        self.machine.machine_type().is_some_and(MachineType::is_container)
    }

    fn has_kubelet(&self) -> bool {
        self.machine.state().has(condition::NODE_READY, "True")
    }

    /// Returns the instance if its own libvirt runs the machine.
    fn instance(&self) -> Option<&'a Instance> {
        self.seed
            .instance
            .as_ref()
            .filter(|_| self.machine.spec.host_ref.name == seedbed_instance::LOCAL_HOST)
    }

    /// Runs a program with the input and output of this process. `ends_by_itself` is false for a shell.
    pub(super) async fn attach(&self, program: &[String], ends_by_itself: bool) -> Result<ExitCode, Error> {
        match self.instance() {
            Some(instance) if self.is_container() && (geteuid().is_root() || !self.has_kubelet()) => {
                become_root()?;
                run_to_end(&mut self.enter(instance, program)?)
            }
            Some(instance) if ends_by_itself && !self.has_kubelet() => {
                let Finished { output, errors, code } = self.through_agent(instance, program).await?;
                let _ = io::stdout().write_all(&output).and(io::stderr().write_all(&errors));
                Ok(code.into())
            }
            _ => {
                let has_terminal = io::stdin().is_terminal() && io::stdout().is_terminal();
                self.in_pod(program, has_terminal, run_to_end).await
            }
        }
    }

    /// Returns what a program prints. It never asks for root.
    pub(crate) async fn output(&self, program: &[String]) -> Result<String, Error> {
        let Finished { output, errors, code } = match self.instance() {
            Some(instance) if !self.is_container() => self.through_agent(instance, program).await?,
            Some(instance) if geteuid().is_root() => finish(&mut self.enter(instance, program)?)?,
            _ => self.in_pod(program, false, finish).await?,
        };
        if code != 0 {
            return Err(self.problem(&format!(
                "{} failed: {}",
                program.join(" "),
                String::from_utf8_lossy(&errors).trim()
            )));
        }
        Ok(String::from_utf8_lossy(&output).into_owned())
    }

    /// Runs a program whose input or output can be larger than the guest agent allows. It never asks for root.
    pub(super) async fn stream(&self, program: &[String], input: Stdio, output: Stdio) -> Result<(), Error> {
        let run = |command: &mut Command| {
            let result = command.stdin(input).stdout(output).output();
            result.map_err(Error::run(&command.get_program().to_string_lossy()))
        };
        let finished = match self.instance() {
            Some(instance) if self.is_container() && geteuid().is_root() => {
                run(&mut self.enter(instance, program)?)?
            }
            _ => self.in_pod(program, false, run).await?,
        };
        if finished.status.success() {
            Ok(())
        } else {
            Err(self.problem(String::from_utf8_lossy(&finished.stderr).trim()))
        }
    }

    pub(super) async fn console(&self, console: &Console) -> Result<ExitCode, Error> {
        let name = self.machine.name_any();
        if self.is_container() {
            return Err(self.problem(&format!(
                "a container machine has no console: run `kubectl seedbed node shell {name}`"
            )));
        }
        let Some(instance) = self.instance() else {
            return Err(self.problem(&format!(
                "it runs on host {}: run `virsh console {}` there",
                self.machine.spec.host_ref.name,
                self.domain()
            )));
        };
        let started = self.output(&["sh", "-c", START_CONSOLE_SHELL].map(str::to_owned)).await;
        match &started {
            Ok(_) => console.print_error("Press Enter for a prompt."),
            // The console of a machine that does not boot is worth the most.
            Err(error) => console.print_error(&format!("warning: the console has no shell: {error}")),
        }
        let result = run_to_end(&mut self.virsh(instance, "console")?);
        if started.is_ok() {
            self.output(&["sh", "-c", "systemctl stop seedbed-console || true"].map(str::to_owned)).await?;
        }
        result
    }

    async fn in_pod<T>(
        &self,
        program: &[String],
        has_terminal: bool,
        run: impl FnOnce(&mut Command) -> Result<T, Error>,
    ) -> Result<T, Error> {
        if !self.has_kubelet() {
            let name = self.machine.name_any();
            return Err(self.problem(&match self.instance() {
                Some(_) if self.is_container() => "it is not Ready, so you must run this command as root".to_owned(),
                Some(_) => format!("it is not Ready: run `kubectl seedbed node console {name}`"),
                None => {
                    "it is not Ready, so it cannot run the pod that this command needs: log in over SSH with a key from spec.ssh".to_owned()
                }
            }));
        }
        pod::run(self.seed, &self.machine, &self.with_environment(program), has_terminal, run).await
    }

    /// Returns the command line that runs the program as after a login of root.
    fn with_environment(&self, program: &[String]) -> Vec<String> {
        let fixed = [
            "/usr/bin/env",
            "-i",
            "--chdir=/root",
            "HOME=/root",
            "USER=root",
            "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin",
        ];
        let terminal = env::var_os("TERM").map(|_| "TERM=xterm-256color");
        let is_control_plane = self.machine.spec.role == seedbed_crds::MachineRole::ControlPlane;
        let kubeconfig = is_control_plane.then_some("KUBECONFIG=/etc/kubernetes/admin.conf");
        fixed
            .into_iter()
            .chain(terminal)
            .chain(kubeconfig)
            .map(str::to_owned)
            .chain(program.iter().cloned())
            .collect()
    }

    fn domain(&self) -> String {
        names::domain(&self.machine.namespace().unwrap_or_default(), &self.machine.name_any())
    }

    fn virsh(&self, instance: &Instance, verb: &str) -> Result<Command, Error> {
        let mut virsh = instance.user_command(&instance.existing_settings()?, "virsh");
        virsh.args([verb, "--domain", &self.domain()]);
        Ok(virsh)
    }

    /// Process 1 of a container machine is the child of the process whose ID the domain has.
    fn enter(&self, instance: &Instance, program: &[String]) -> Result<Command, Error> {
        let number = |command: &mut Command| {
            let Finished { output, errors, .. } = finish(command)?;
            let first = String::from_utf8_lossy(&output)
                .split_whitespace()
                .next()
                .and_then(|word| word.parse::<u32>().ok());
            first.ok_or_else(|| {
                self.problem(
                    format!("cannot find its init process {}", String::from_utf8_lossy(&errors)).trim(),
                )
            })
        };
        let domain = number(&mut self.virsh(instance, "domid")?)?;
        let init = number(Command::new("pgrep").args(["--oldest", "--parent", &domain.to_string()]))?;
        let mut nsenter = Command::new("nsenter");
        nsenter.args(["--target", &init.to_string(), "--all", "--"]).args(self.with_environment(program));
        Ok(nsenter)
    }

    async fn through_agent(&self, instance: &Instance, program: &[String]) -> Result<Finished, Error> {
        let line = self.with_environment(program);
        let process: Process = self.send_to_agent(instance, EXEC, Exec::new(&line[0], &line[1..], &[]))?;
        let deadline = Instant::now() + AGENT_TIMEOUT;
        while Instant::now() < deadline {
            let status: Status = self.send_to_agent(instance, EXEC_STATUS, process)?;
            if let Some(Output { exit, stdout, stderr }) =
                status.into_output().map_err(|error| self.invalid_response(&error))?
            {
                let code = exit.code().and_then(|code| code.try_into().ok()).unwrap_or(1);
                return Ok(Finished { output: stdout, errors: stderr, code });
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        Err(self.problem("the command timed out after two minutes"))
    }

    fn send_to_agent<R: DeserializeOwned>(
        &self,
        instance: &Instance,
        command: &str,
        arguments: impl Serialize,
    ) -> Result<R, Error> {
        let request =
            protocol::encode(command, arguments).map_err(|error| self.problem(&error.to_string()))?;
        let Finished { output, errors, .. } =
            finish(self.virsh(instance, "qemu-agent-command")?.args(["--cmd", &request]))?;
        protocol::decode(&String::from_utf8_lossy(&output)).map_err(|error| {
            // If there is no response, virsh says why.
            match String::from_utf8_lossy(&errors).trim() {
                "" => self.invalid_response(&error),
                cause => self.problem(cause),
            }
        })
    }

    fn invalid_response(&self, error: &ProtocolError) -> Error {
        self.problem(&format!("invalid response from the guest agent: {error}"))
    }
}

fn finish(command: &mut Command) -> Result<Finished, Error> {
    let found = command
        .stdin(Stdio::null())
        .output()
        .map_err(Error::run(&command.get_program().to_string_lossy()))?;
    let code = found.status.code().and_then(|code| code.try_into().ok()).unwrap_or(1);
    Ok(Finished { output: found.stdout, errors: found.stderr, code })
}
