//! Says whether the time for a step of a machine is over.

use jiff::{SignedDuration, Timestamp};
use seedbed_crds::conditions::condition;
use seedbed_crds::{BootstrapPhase, DevMachine, DevMachineStatus};
use seedbed_planner::machine::Shutdown;

use crate::kube_ext::metadata;
use crate::resources::conditions::HasConditions;

/// How long a guest may take to start its agent before it needs the user. An emulated one takes one or two minutes. The operator does
/// not restart the machine, because that would destroy what shows the cause.
const BOOT_TIMEOUT: SignedDuration = SignedDuration::from_mins(10);

/// Delay after a failed attempt, multiplied by the number of attempts.
const RETRY_DELAY: SignedDuration = SignedDuration::from_secs(10);

/// How long a kubeadm job may run before it needs the user. The job is not stopped: the user's commands may take that long.
pub const JOB_TIMEOUT: SignedDuration = SignedDuration::from_mins(45);

/// How long a guest may take to shut down before its power is cut.
const SHUTDOWN_TIMEOUT: SignedDuration = SignedDuration::from_mins(2);

pub fn boot_overdue(machine: &DevMachine, now: Timestamp) -> Option<String> {
    let running =
        machine.condition(condition::INFRASTRUCTURE_READY).filter(|found| found.status == "True")?;
    (now.duration_since(running.last_transition_time.0) >= BOOT_TIMEOUT).then(|| {
        format!(
            "the machine has been running for more than {minutes} min, but its QEMU guest agent is not connected: look for the cause with kubectl seedbed node console {name} -n {namespace}, or boot it again with kubectl seedbed node kill {name} -n {namespace}",
            minutes = BOOT_TIMEOUT.as_mins(),
            name = metadata::name(machine),
            namespace = metadata::namespace(machine),
        )
    })
}

pub fn shutdown(status: &DevMachineStatus, now: Timestamp) -> Shutdown {
    match &status.shutdown_started_at {
        None => Shutdown::NotStarted,
        Some(started) if now.duration_since(started.0) >= SHUTDOWN_TIMEOUT => Shutdown::Overdue,
        Some(_) => Shutdown::InProgress,
    }
}

pub fn job_overdue(status: &DevMachineStatus, now: Timestamp) -> Option<String> {
    let attempt = status.bootstrap.as_ref().filter(|b| b.phase == BootstrapPhase::Started)?;
    (now.duration_since(attempt.started_at.0) >= JOB_TIMEOUT).then(|| {
        format!(
            "the kubeadm job has been running since {}, longer than the expected {} min: /var/lib/seedbed/jobs/{}/log in the guest shows where it hangs; correct preKubeadmCommands or postKubeadmCommands, or delete the DevMachine to start again",
            attempt.started_at.0,
            JOB_TIMEOUT.as_mins(),
            attempt.token
        )
    })
}

pub fn retry_due(status: &DevMachineStatus, now: Timestamp) -> bool {
    status.bootstrap.as_ref().and_then(|b| Some((b.finished_at.as_ref()?, b.attempt))).is_none_or(
        |(at, attempt)| {
            now.duration_since(at.0) >= SignedDuration::from_secs(RETRY_DELAY.as_secs() * i64::from(attempt))
        },
    )
}
