//! Decides the next effect on a restore.
//!
//! A restore starts only if the machines of the snapshot can start. The old machines are off before the snapshot of the present is
//! taken, so that it has every write. They are deleted only while both snapshots are complete. Until then, a restore that fails or is
//! deleted leaves the cluster as it was.

use seedbed_crds::RestoreStage as Stage;
use seedbed_crds::conditions::Reason;

use crate::Observed;
use crate::decision::{self, RequeueHint, Wait, stalled, unknown, wait};
use crate::names::SUCCEEDED;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Lock {
    Free,
    Ours(Stage),
    HeldBy(String),
}

/// The snapshot that an operation takes before it changes the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OwnSnapshot {
    Missing,
    /// It is not complete; with its message.
    Pending(String),
    /// It needs the user; with its message.
    Stalled(String),
    Complete,
}

/// A machine from before the restore.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OldMachine {
    pub name: String,
    pub is_off: Observed<bool>,
    pub deleting: bool,
}

/// The progress of a machine that the restore has created.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NewMachine {
    /// With the machine's name and message.
    Starting(String),
    /// It has been starting for longer than is usual.
    Slow(String),
    /// It needs the user.
    Stalled(String),
    Failed(String),
    Started,
}

/// How far the new machines have got with their memory. They run only from the next stage on, in which no memory is loaded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Memory {
    /// A machine has no domain yet; with its name and message.
    AwaitsMachine(String),
    /// The machine with this name has memory to load.
    Pending(String),
    /// No machine has any left to load.
    Loaded,
}

#[derive(Debug, Clone)]
#[allow(clippy::struct_excessive_bools, reason = "each field is an independent observation")]
pub struct RestoreObservation {
    pub has_finalizer: bool,
    pub deleting: bool,
    /// How the restore has ended, according to its annotation or its status.
    pub result: Option<String>,
    pub is_result_annotated: bool,
    pub lock: Lock,
    /// The stage in the status, as the controllers of the cluster see it.
    pub announced: Option<Stage>,
    /// Whether the cluster on which the restore has started is deleted.
    pub cluster_gone: bool,
    /// Why the restore cannot start or create machines.
    pub obstacle: Option<Wait>,
    /// Why it must not start now, although it could continue.
    pub postponed: Option<Wait>,
    pub old: Vec<OldMachine>,
    /// Whether the old machines have a disk with data, which the user has not given up.
    pub needs_undo: bool,
    pub undo: OwnSnapshot,
    /// Whether the cluster lacks the keys that the machines of the snapshot trust.
    pub has_other_keys: bool,
    /// The address indices of the snapshot's machines that are not created yet.
    pub missing: Vec<u32>,
    pub new: Vec<NewMachine>,
    pub memory: Observed<Memory>,
    /// Another restore of the cluster, which waits only for this one.
    pub queued: Option<String>,
}

crate::effect::effects! {
    pub enum Effect of "ClusterRestore" {
        AddFinalizer => "adding the finalizer",
        AcquireLock(Stage) => "locking the cluster",
        RecordStage(Stage) => "recording the next stage",
        CreateUndoSnapshot => "taking the undo snapshot",
        DeleteMachines => "deleting the machines",
        ReplaceKeys => "replacing the cluster's keys with those of the snapshot",
        CreateMachines(Vec<u32>) => "creating the machines of the snapshot",
        LoadMemory(String) => "loading the memory of a machine",
        RecordResult(String) => "recording the result",
        ReleaseLock => "unlocking the cluster",
        RemoveFinalizer => "removing the finalizer",
    }
}

pub type Decision = decision::Decision<Effect>;

pub fn decide(observed: &RestoreObservation) -> Decision {
    let stage = match observed.lock {
        Lock::Ours(stage) => Some(stage),
        // Somebody has deleted the lock.
        Lock::Free | Lock::HeldBy(_) => observed.announced,
    };
    // A cluster without machines could not even be upgraded or scaled.
    let must_continue = stage == Some(Stage::Replacing)
        && observed.obstacle.as_ref().is_none_or(|obstacle| !obstacle.stalled);
    if let Some(result) = observed.result.as_ref().filter(|_| !observed.is_result_annotated) {
        return Decision::Run(Effect::RecordResult(result.clone()));
    }
    if observed.result.is_some() || observed.deleting && (!must_continue || observed.cluster_gone) {
        return match observed.lock {
            Lock::Ours(_) => Decision::Run(Effect::ReleaseLock),
            _ if observed.has_finalizer => Decision::Run(Effect::RemoveFinalizer),
            _ => Decision::Done,
        };
    }
    if observed.cluster_gone {
        return fail("the cluster was deleted during the restore".to_owned());
    }
    // A second run would take the snapshot of the first for one of the present.
    if stage.is_none() && (observed.undo != OwnSnapshot::Missing || !observed.new.is_empty()) {
        return fail("this ClusterRestore has already run and its result was lost, so the cluster was not changed again: to repeat the restore, create another ClusterRestore".to_owned());
    }
    if let (None, Some(why)) = (stage, observed.obstacle.as_ref().or(observed.postponed.as_ref())) {
        return Decision::Wait(why.clone());
    }
    match &observed.lock {
        Lock::HeldBy(other) => wait(
            Reason::Queued,
            format!("waiting for {other}, which is running on the same cluster"),
            RequeueHint::Soon,
        ),
        _ if !observed.has_finalizer => Decision::Run(Effect::AddFinalizer),
        Lock::Free => Decision::Run(Effect::AcquireLock(stage.unwrap_or(Stage::Stopping))),
        Lock::Ours(Stage::Other(stage)) => stalled(
            Reason::OperatorOutdated,
            format!("only a newer version of the operator knows the stage {stage}: install that version"),
        ),
        // The controllers of the machines and pools follow the status.
        Lock::Ours(stage) if observed.announced != Some(*stage) => progress("preparing the next stage"),
        Lock::Ours(Stage::Stopping) => stop(observed),
        Lock::Ours(Stage::Replacing) => replace(observed),
        Lock::Ours(Stage::Starting) => start(observed),
    }
}

fn stop(observed: &RestoreObservation) -> Decision {
    match &observed.obstacle {
        Some(obstacle) if obstacle.stalled => {
            return fail(format!("{}; the cluster was not changed", obstacle.message));
        }
        Some(obstacle) => return Decision::Wait(obstacle.clone()),
        None => {}
    }
    for machine in &observed.old {
        match &machine.is_off {
            Observed::Unknown(why) => return unknown(Reason::HostUnreachable, why),
            Observed::Known(false) => return progress(format!("powering {} off", machine.name)),
            Observed::Known(true) => {}
        }
    }
    match &observed.undo {
        OwnSnapshot::Missing if observed.needs_undo => Decision::Run(Effect::CreateUndoSnapshot),
        OwnSnapshot::Pending(message) => progress(format!("taking the undo snapshot: {message}")),
        OwnSnapshot::Stalled(message) => fail(format!(
            "cannot take the undo snapshot, which you can skip with --no-undo (spec.skipUndoSnapshot): {message}; the cluster was not changed"
        )),
        OwnSnapshot::Missing | OwnSnapshot::Complete => Decision::Run(Effect::RecordStage(Stage::Replacing)),
    }
}

fn replace(observed: &RestoreObservation) -> Decision {
    if let Some(obstacle) = &observed.obstacle {
        return Decision::Wait(obstacle.clone());
    }
    if observed.old.iter().any(|machine| !machine.deleting) {
        return Decision::Run(Effect::DeleteMachines);
    }
    // New machines take their names and addresses.
    match (observed.old.first(), observed.missing.as_slice()) {
        (Some(machine), _) => progress(format!("deleting {}", machine.name)),
        (None, _) if observed.has_other_keys => Decision::Run(Effect::ReplaceKeys),
        (None, []) => match &observed.memory {
            Observed::Unknown(why) => unknown(Reason::HostUnreachable, why),
            Observed::Known(Memory::AwaitsMachine(message)) => progress(message),
            Observed::Known(Memory::Pending(machine)) => Decision::Run(Effect::LoadMemory(machine.clone())),
            Observed::Known(Memory::Loaded) => Decision::Run(Effect::RecordStage(Stage::Starting)),
        },
        (None, missing) => Decision::Run(Effect::CreateMachines(missing.to_vec())),
    }
}

fn start(observed: &RestoreObservation) -> Decision {
    let mut starting = None;
    let mut stuck = None;
    for machine in &observed.new {
        match machine {
            NewMachine::Failed(message) => {
                return fail(format!("the machines were replaced, but one of them did not start: {message}"));
            }
            NewMachine::Stalled(message) => stuck = Some((message, true)),
            NewMachine::Slow(message) => stuck = stuck.or(Some((message, false))),
            NewMachine::Starting(message) => starting = starting.or(Some(message)),
            NewMachine::Started => {}
        }
    }
    match (stuck, &observed.queued) {
        // That one is probably the way back.
        (Some((message, _)), Some(next)) => fail(format!(
            "the machines were replaced, but one of them had not started when ClusterRestore {next} took over: {message}"
        )),
        (Some((message, stalled)), None) => {
            let message = format!("{message}; to abandon this restore, restore another snapshot");
            Decision::Wait(Wait {
                stalled,
                requeue: RequeueHint::Soon,
                ..Wait::new(Reason::Restoring, message)
            })
        }
        (None, _) => {
            starting.map_or_else(|| Decision::Run(Effect::RecordResult(SUCCEEDED.to_owned())), progress)
        }
    }
}

fn progress(message: impl Into<String>) -> Decision {
    wait(Reason::Restoring, message, RequeueHint::Soon)
}

fn fail(message: String) -> Decision {
    Decision::Run(Effect::RecordResult(message))
}
