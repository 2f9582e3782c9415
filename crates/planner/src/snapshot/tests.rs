use seedbed_crds::RestoreStage as Stage;
use seedbed_crds::conditions::Reason;

use super::restore::{self, NewMachine, OldMachine, OwnSnapshot, RestoreObservation};
use super::take::{self, Disks, SnapshotObservation, State};
use crate::Observed;
use crate::decision::{Decision, Wait};

fn pending(lock: take::Lock, available_bytes: u64) -> SnapshotObservation {
    let state = State::Pending(Observed::Known(Disks { copied: false, needed_bytes: 10, available_bytes }));
    SnapshotObservation {
        has_finalizer: true,
        lock,
        state,
        host_recorded: true,
        annotated: false,
        secret_has_owner: false,
        expired: false,
    }
}

fn reason<E>(decision: Decision<E>) -> Option<Reason> {
    if let Decision::Wait(wait) = decision { Some(wait.reason) } else { None }
}

#[test]
fn disks_are_copied_only_under_the_lock() {
    assert_eq!(take::decide(&pending(take::Lock::Free, 10)), Decision::Run(take::Effect::AcquireLock));
    for lock in [take::Lock::Ours, take::Lock::OfOperation] {
        assert_eq!(take::decide(&pending(lock, 10)), Decision::Run(take::Effect::CopyDisks));
    }
    assert_eq!(reason(take::decide(&pending(take::Lock::HeldBy("x".into()), 10))), Some(Reason::Queued));
    assert_eq!(
        reason(take::decide(&pending(take::Lock::OperationEnded, 10))),
        Some(Reason::SnapshotUnusable)
    );
}

#[test]
fn snapshot_without_space_frees_the_lock() {
    assert_eq!(take::decide(&pending(take::Lock::Ours, 9)), Decision::Run(take::Effect::ReleaseLock));
    assert_eq!(reason(take::decide(&pending(take::Lock::Free, 9))), Some(Reason::InsufficientCapacity));
}

fn restoring(stage: Stage) -> RestoreObservation {
    RestoreObservation {
        has_finalizer: true,
        deleting: false,
        result: None,
        is_result_annotated: false,
        lock: restore::Lock::Ours(stage),
        announced: Some(stage),
        cluster_gone: false,
        obstacle: None,
        postponed: None,
        old: vec![OldMachine { name: "a".into(), is_off: Observed::Known(true), deleting: false }],
        needs_undo: true,
        undo: OwnSnapshot::Complete,
        has_other_keys: false,
        missing: vec![11],
        new: Vec::new(),
        memory: Observed::Known(restore::Memory::Loaded),
        queued: None,
    }
}

#[test]
fn machines_stay_until_the_present_is_saved() {
    let with = |undo| restore::decide(&RestoreObservation { undo, ..restoring(Stage::Stopping) });
    assert_eq!(with(OwnSnapshot::Missing), Decision::Run(restore::Effect::CreateUndoSnapshot));
    assert_eq!(reason(with(OwnSnapshot::Pending(String::new()))), Some(Reason::Restoring));
    let failed = with(OwnSnapshot::Stalled("full".into()));
    assert!(
        matches!(failed, Decision::Run(restore::Effect::RecordResult(message)) if message.ends_with("not changed"))
    );
    assert_eq!(with(OwnSnapshot::Complete), Decision::Run(restore::Effect::RecordStage(Stage::Replacing)));
}

#[test]
fn machines_stay_while_the_snapshot_is_in_doubt() {
    let obstacle = Some(Wait::new(Reason::HostUnreachable, ""));
    let decision = restore::decide(&RestoreObservation { obstacle, ..restoring(Stage::Replacing) });
    assert_eq!(reason(decision), Some(Reason::HostUnreachable));
}

#[test]
fn deleted_restore_leaves_no_cluster_without_machines() {
    let deleted = |stage| restore::decide(&RestoreObservation { deleting: true, ..restoring(stage) });
    assert_eq!(deleted(Stage::Stopping), Decision::Run(restore::Effect::ReleaseLock));
    assert_eq!(deleted(Stage::Replacing), Decision::Run(restore::Effect::DeleteMachines));
    assert_eq!(deleted(Stage::Starting), Decision::Run(restore::Effect::ReleaseLock));
}

#[test]
fn one_failed_machine_ends_the_restore() {
    let new = vec![NewMachine::Starting("a".into()), NewMachine::Failed("b: no etcd".into())];
    let decision = restore::decide(&RestoreObservation { new, ..restoring(Stage::Starting) });
    assert!(
        matches!(decision, Decision::Run(restore::Effect::RecordResult(message)) if message.ends_with("b: no etcd"))
    );
}

#[test]
fn only_a_restore_that_is_stuck_gives_way_to_the_next() {
    let with = |machine| {
        restore::decide(&RestoreObservation {
            new: vec![machine],
            queued: Some("undo".into()),
            ..restoring(Stage::Starting)
        })
    };
    assert_eq!(reason(with(NewMachine::Starting("a".into()))), Some(Reason::Restoring));
    for machine in [NewMachine::Slow("a".into()), NewMachine::Stalled("a".into())] {
        assert!(
            matches!(with(machine), Decision::Run(restore::Effect::RecordResult(message)) if message.contains("undo took over"))
        );
    }
}
