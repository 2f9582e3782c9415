//! Renders the script of a bootstrap job.

use std::fmt::Write;

use seedbed_guest_agent::GuestFile;

use super::pki_files::PKI_DIR;
use super::{
    DONE_MARKER, Machine, PHASE_PREFIX, Phase, RESET_DIRS, Repeat, STAGING_DIR, STATE_DIR, services,
};
use crate::{
    cni,
    config::{CRI_SOCKET, SECRETS_DIR},
};

/// The timeout in seconds for the machine's name and address, for cloud-init, and for the API server. It is much longer
/// than these steps take, and only ends a wait that would never succeed.
pub(super) const WAIT_SECONDS: u32 = 900;

/// The number of seconds after the first failure in which the script retries kubeadm.
const RETRY_SECONDS: u32 = 300;

/// How long the machine may have no address before systemd-networkd reads its configuration again, in seconds.
const NETWORK_RELOAD_SECONDS: u32 = 20;

/// Returns the shell function `retry`, which retries a kubeadm command.
///
/// kubeadm does not repeat some of its requests, which time out after ten seconds. That is too short for an API server
/// under full load. High load can last for minutes, so `retry` limits the time instead of the number of attempts.
///
/// `retry` does not repeat a command that exits with status 2 or 3. kubeadm uses these for problems of the machine or the
/// configuration, which do not go away, and 1 for all other errors (`cmd/kubeadm/app/util/error.go`).
fn retry_function() -> String {
    format!(
        r#"retry() {{
  local deadline='' status
  while true; do
    status=0
    "$@" || status=$?
    deadline=${{deadline:-$((SECONDS + {RETRY_SECONDS}))}}
    if ((status != 1 || SECONDS >= deadline)); then return "$status"; fi
    echo "seedbed: $1 failed, retrying" >&2
    sleep 5
  done
}}
"#
    )
}

/// Renders the script around the commands that run kubeadm. These commands have to call the shell function `prepare` first,
/// and can use `retry`. `configuration` contains the files that services may have to read.
pub(super) fn render(
    machine: &Machine,
    configuration: &[GuestFile],
    kubeadm: &str,
    repeat: Repeat,
) -> String {
    let mut script = preamble();
    if repeat == Repeat::Always {
        let _ = writeln!(script, "rm -f {DONE_MARKER}");
    }
    wait_for_network(&mut script, machine);
    if !machine.pre_commands.is_empty() || !machine.post_commands.is_empty() {
        wait_for_cloud_init(&mut script);
    }
    push_phase(&mut script, Phase::Containerd);
    for command in services::commands(configuration) {
        let _ = writeln!(script, "{command}");
    }
    if has_pod_network(machine) {
        // `--no-block`, because kubeadm does not need the pod network.
        let _ = writeln!(script, "systemctl --quiet --no-block enable --now {}", cni::UNIT);
    }
    run_kubeadm(&mut script, machine, kubeadm);
    if has_pod_network(machine) {
        let _ = writeln!(script, "systemctl start {}", cni::UNIT);
    }
    script.push_str(&user_commands(Phase::PostCommands, &machine.post_commands));
    push_phase(&mut script, Phase::Done);
    script
}

fn has_pod_network(machine: &Machine) -> bool {
    machine.network.iter().any(|file| file.path == cni::UNIT_FILE)
}

/// Returns the command that logs the start of a phase.
fn log_phase(phase: Phase) -> String {
    format!("echo '{PHASE_PREFIX}{}'", phase.name())
}

fn push_phase(script: &mut String, phase: Phase) {
    let _ = writeln!(script, "{}", log_phase(phase));
}

fn preamble() -> String {
    format!(
        "#!/usr/bin/env bash
set -euo pipefail
trap 'rm -rf -- {SECRETS_DIR}' EXIT
fail() {{ echo \"seedbed: $*\" >&2; exit 1; }}
[ ! -s {STATE_DIR}/disk-error ] || fail \"the root file system did not grow to machine.disk: $(<{STATE_DIR}/disk-error)\"
"
    )
}

/// Waits for the name and the address. On a busy host, systemd-networkd can start without its configuration, and then leaves
/// the network card alone until it reloads the configuration (seen with systemd 257). Otherwise, a reload changes nothing.
fn wait_for_network(script: &mut String, machine: &Machine) {
    let hostname = shell_quote(&machine.hostname);
    let address = shell_quote(&machine.address.to_string());
    push_phase(script, Phase::Network);
    let _ = write!(
        script,
        r#"has_address() {{ ip -oneline address show to {address} | grep -q .; }}
deadline=$((SECONDS + {WAIT_SECONDS})) reload=$((SECONDS + {NETWORK_RELOAD_SECONDS}))
until [ "$(cat /proc/sys/kernel/hostname)" = {hostname} ] && has_address; do
  ((SECONDS < deadline)) || fail "wrong host name or address after {WAIT_SECONDS} s: found host name $(cat /proc/sys/kernel/hostname), expected" {hostname} "with address" {address}
  if ((SECONDS >= reload)); then
    echo 'seedbed: the machine has no name or address yet, reloading the configuration of its network'
    networkctl reload || true
    reload=$((SECONDS + {NETWORK_RELOAD_SECONDS}))
  fi
  sleep 0.3
done
"#
    );
}

/// Polls cloud-init's result file, because `cloud-init status --wait` would start a Python process.
fn wait_for_cloud_init(script: &mut String) {
    push_phase(script, Phase::CloudInit);
    let _ = write!(
        script,
        r#"deadline=$((SECONDS + {WAIT_SECONDS}))
until [ -e /run/cloud-init/result.json ] || [ -e /run/cloud-init/disabled ]; do
  ((SECONDS < deadline)) || fail "cloud-init did not finish within {WAIT_SECONDS} s; see /var/log/cloud-init.log"
  sleep 0.5
done
"#
    );
}

/// Runs each of the user's commands in its own shell, so that it cannot affect the script. The error message identifies a
/// command by its index, because its text can contain secrets.
fn user_commands(which: Phase, commands: &[String]) -> String {
    let mut script = String::new();
    if !commands.is_empty() {
        push_phase(&mut script, which);
    }
    for (index, command) in commands.iter().enumerate() {
        let _ = writeln!(
            script,
            "bash -euo pipefail -c {} </dev/null || fail \"{}[{index}] exited with status $?\"",
            shell_quote(command),
            which.name(),
        );
    }
    script
}

/// Defines `prepare`, which has to run before each attempt of kubeadm, and runs kubeadm.
///
/// `prepare` resets an unfinished attempt. The reset also deletes the user's files in kubeadm's directories, so `prepare`
/// copies them there and runs the user's commands afterwards.
fn run_kubeadm(script: &mut String, machine: &Machine, kubeadm: &str) {
    let copy_files = RESET_DIRS.map(|directory| {
        let staged = format!("{STAGING_DIR}{directory}");
        format!(
            "  if [ -e {staged} ]; then mkdir -p {directory} && cp -a {staged}/. {directory}/ || return; fi\n"
        )
    });
    // The kubeconfig does not exist, so `kubeadm reset` does not contact the API server, which may not respond. The
    // files in the condition are the first that kubeadm and the kubelet write, so they reveal an unfinished attempt.
    let _ = write!(
        script,
        "{}prepare() {{
  if [ -e /var/lib/kubelet/config.yaml ] || [ -e /etc/kubernetes/bootstrap-kubelet.conf ] ||
    [ -e /etc/kubernetes/pki/apiserver.crt ] || [ -e /etc/kubernetes/admin.conf ]; then
    {}
    kubeadm reset --force --cri-socket {CRI_SOCKET} --cert-dir {PKI_DIR} --kubeconfig {SECRETS_DIR}/none || return
    rm -rf -- /var/lib/etcd
  fi
{}{}  {}
}}
if [ ! -e {DONE_MARKER} ]; then
{kubeadm}  mkdir -p {STATE_DIR}
  touch {DONE_MARKER}
fi
",
        retry_function(),
        log_phase(Phase::Reset),
        copy_files.concat(),
        user_commands(Phase::PreCommands, &machine.pre_commands),
        log_phase(Phase::Kubeadm),
    );
}

/// Quotes a string as one shell word.
pub(super) fn shell_quote(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}
