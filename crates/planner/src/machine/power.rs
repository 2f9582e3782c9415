//! Decides whether a machine has to be started, stopped, suspended or disconnected.

use seedbed_crds::conditions::Reason;
use seedbed_crds::{DesiredPowerState, DevMachineSpec, NetworkConnection};

use super::{Decision, Domain, Effect, MachineObservation, Power, decide_bootstrap, resize};
use crate::decision::{RequeueHint, wait};

/// An outage that a user wants, because of which the machine has no Ready node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Outage {
    /// The reason for conditions.
    pub reason: Reason,
    /// The message for conditions.
    pub message: &'static str,
}

impl Outage {
    /// Returns what the spec asks for, or `None` if the machine should run and be connected.
    pub fn of(spec: &DevMachineSpec) -> Option<Self> {
        Self::new(spec.power_state, spec.network)
    }

    fn new(power: DesiredPowerState, connection: NetworkConnection) -> Option<Self> {
        let (reason, message) = match (power, connection) {
            (DesiredPowerState::Halted, _) => (Reason::Halted, "halted by spec.powerState"),
            (DesiredPowerState::Suspended, _) => (Reason::Suspended, "suspended by spec.powerState"),
            (DesiredPowerState::Running, NetworkConnection::Isolated) => {
                (Reason::Isolated, "isolated by spec.network")
            }
            (DesiredPowerState::Running, NetworkConnection::Connected) => return None,
        };
        Some(Self { reason, message })
    }

    /// Returns true if a condition with this reason reports an outage that a user wants.
    pub fn is_reason(reason: Reason) -> bool {
        [Reason::Halted, Reason::Suspended, Reason::Isolated, Reason::Hibernated].contains(&reason)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Restart {
    /// Shut the guest down first.
    Clean,
    PowerCut,
}

/// The progress of a guest's shutdown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shutdown {
    /// The guest was not asked to shut down.
    NotStarted,
    /// The guest was asked to shut down.
    InProgress,
    /// The guest was asked to shut down, and its time is over.
    Overdue,
}

/// Decides the next step for a machine with a domain.
pub(super) fn decide(observed: &MachineObservation, domain: &Domain) -> Decision {
    let desired = observed.power.desired;
    let outage = Outage::new(desired, observed.power.desired_connection);
    match (domain.power, observed.power.restart) {
        (Power::Off | Power::Crashed, Some(_)) => Decision::Run(Effect::CompleteRestart),
        (Power::Off, None) if let Some(decision) = resize::decide_off(observed) => decision,
        (Power::Running, None)
            if observed.power.resize.is_some() && observed.power.shutdown != Shutdown::NotStarted =>
        {
            shut_down(observed, domain)
        }
        (Power::Running | Power::Paused, Some(Restart::Clean)) => shut_down(observed, domain),
        (Power::Off | Power::Crashed, None) if desired == DesiredPowerState::Running => {
            Decision::Run(Effect::StartDomain)
        }
        (Power::Running | Power::Paused, Some(Restart::PowerCut)) | (Power::Crashed, None) => {
            Decision::Run(Effect::PowerOff)
        }
        (Power::Running | Power::Paused, None) if desired == DesiredPowerState::Halted => {
            shut_down(observed, domain)
        }
        (Power::Paused, None) if desired == DesiredPowerState::Running => Decision::Run(Effect::ResumeDomain),
        (Power::Off | Power::Paused, None) => rest(outage),
        (Power::Running, None) => decide_running(observed, domain, outage),
    }
}

/// Decides the next step for a guest that is running and should not be off.
fn decide_running(observed: &MachineObservation, domain: &Domain, outage: Option<Outage>) -> Decision {
    match observed.power.desired_connection {
        NetworkConnection::Isolated if domain.connected => return Decision::Run(Effect::Disconnect),
        NetworkConnection::Connected if !domain.connected => return Decision::Run(Effect::Connect),
        NetworkConnection::Isolated | NetworkConnection::Connected => {}
    }
    if observed.power.desired == DesiredPowerState::Suspended {
        return Decision::Run(Effect::SuspendDomain);
    }
    if domain.clock_is_behind {
        return Decision::Run(Effect::SetClock);
    }
    if outage.is_some() { rest(outage) } else { decide_bootstrap(observed) }
}

/// Waits until the user ends the outage.
fn rest(outage: Option<Outage>) -> Decision {
    outage.map_or(Decision::Done, |outage| wait(outage.reason, outage.message, RequeueHint::Resync))
}

/// Decides how to switch a guest off. A suspended guest is resumed first, because it cannot shut down.
pub(super) fn shut_down(observed: &MachineObservation, domain: &Domain) -> Decision {
    match (observed.power.shutdown, domain.power) {
        (Shutdown::Overdue, _) | (_, Power::Crashed) => Decision::Run(Effect::PowerOff),
        (_, Power::Paused) => Decision::Run(Effect::ResumeDomain),
        (Shutdown::NotStarted, _) => Decision::Run(Effect::ShutDown),
        (Shutdown::InProgress, _) => {
            wait(Reason::ShuttingDown, "the guest is shutting down", RequeueHint::Soon)
        }
    }
}
