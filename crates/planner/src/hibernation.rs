//! Decides how far a cluster has got with hibernating or waking.
//!
//! The cluster stores its stage, and each machine follows it. No spec changes, so a machine that a user has halted stays off after the
//! cluster has woken.

use jiff::SignedDuration;
use seedbed_crds::conditions::Reason;
use seedbed_crds::{HibernationStage as Stage, MachineRole};

use crate::conditions::ReadySummary;
use crate::decision::{Decision, RequeueHint, wait};
use crate::effect::Effect as _;

/// How long a cluster that wakes may be unhealthy before its conditions say so.
pub const WAKE_TIMEOUT: SignedDuration = SignedDuration::from_mins(10);

/// A machine that has not reported that it is off for hibernation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AwakeMachine {
    pub name: String,
    pub role: MachineRole,
    pub deleting: bool,
}

/// What hibernation asks of a machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rest {
    /// It is neither created nor started.
    StayOff,
    ShutDown,
    /// It does nothing, because its cluster executes this effect on all machines.
    Await(Effect),
}

crate::effect::effects! {
    #[derive(Copy)]
    pub enum Effect of "DevCluster" {
        SaveMemory => "saving the memory of the machines",
        LoadMemory => "loading the memory of the machines",
    }
}

impl Effect {
    /// Returns the reason that the cluster and its machines report meanwhile.
    pub fn reason(self) -> Reason {
        match self {
            Self::SaveMemory => Reason::Hibernating,
            Self::LoadMemory => Reason::Waking,
        }
    }

    pub fn summary(self) -> ReadySummary {
        ReadySummary::Progressing(self.reason(), self.describe().to_owned())
    }
}

/// Decides whether the memory can be saved or loaded now. A machine that does not await that yet would resume or start its guest.
pub fn decide_memory(effect: Effect, all_machines_await_it: bool) -> Decision<Effect> {
    if all_machines_await_it {
        return Decision::Run(effect);
    }
    wait(effect.reason(), effect.describe(), RequeueHint::Soon)
}

/// Returns true in the stages in which the cluster does nothing but hibernate. A stage of a later version is one of them.
pub fn is_resting(stage: Option<Stage>) -> bool {
    stage.is_some_and(|stage| stage != Stage::Waking)
}

pub fn rest(stage: Option<Stage>, role: MachineRole) -> Option<Rest> {
    match (stage?, role) {
        (Stage::Waking, _) => None,
        (Stage::SavingMemory, _) => Some(Rest::Await(Effect::SaveMemory)),
        (Stage::LoadingMemory, _) => Some(Rest::Await(Effect::LoadMemory)),
        (Stage::StoppingWorkers, MachineRole::ControlPlane) | (Stage::Other(_), _) => Some(Rest::StayOff),
        _ => Some(Rest::ShutDown),
    }
}

/// Returns the next stage of a cluster that is to hibernate, and its summary. Stages never go back: a host that stops answering must
/// neither start a control plane nor take memory that others now have.
pub fn stop(stage: Option<Stage>, awake: &[AwakeMachine], cause: &str) -> (Stage, ReadySummary) {
    // A deletion needs the cluster's API.
    let first: Vec<_> =
        awake.iter().filter(|machine| machine.role == MachineRole::Worker || machine.deleting).collect();
    let waits_for = |machines: &[&AwakeMachine]| {
        let others =
            if machines.len() > 1 { format!(" and {} more", machines.len() - 1) } else { String::new() };
        let name = machines.iter().map(|machine| machine.name.as_str()).min().unwrap_or_default();
        ReadySummary::Progressing(
            Reason::Hibernating,
            format!("{cause}; waiting for {name}{others} to shut down"),
        )
    };
    if awake.is_empty() || stage == Some(Stage::Hibernated) {
        (Stage::Hibernated, ReadySummary::Degraded(Reason::Hibernated, cause.to_owned()))
    } else if first.is_empty() || stage == Some(Stage::StoppingControlPlanes) {
        (Stage::StoppingControlPlanes, waits_for(&awake.iter().collect::<Vec<_>>()))
    } else {
        (Stage::StoppingWorkers, waits_for(&first))
    }
}

/// Returns the summary of a cluster that has been waking for so long; none if it is awake, and its own summary counts.
pub fn while_waking(own: &ReadySummary, elapsed: SignedDuration) -> Option<ReadySummary> {
    match own {
        _ if elapsed >= WAKE_TIMEOUT => None,
        // The cluster goes on waking when the directory is back.
        ReadySummary::Stalled(Reason::MountNotFound, _) => Some(own.clone()),
        ReadySummary::Progressing(..)
        | ReadySummary::Unknown(..)
        | ReadySummary::Degraded(Reason::Hibernated | Reason::EtcdQuorumLost, _) => Some(waking()),
        ReadySummary::Ready | ReadySummary::Stalled(..) | ReadySummary::Degraded(..) => None,
    }
}

pub fn waking() -> ReadySummary {
    ReadySummary::Progressing(
        Reason::Waking,
        "the machines are starting; their nodes or CoreDNS are not Ready yet".to_owned(),
    )
}
