//! Converts errors of failed effects to conditions, so that users see them without the log.

use seedbed_crds::conditions::Reason;
use seedbed_hypervisor::HypervisorError;
use seedbed_planner::decision::Wait;

use crate::child::ChildClusterError;
use crate::error::{ReconcileError, StepKind};

/// How to find the webhook that rejects a request. The API server names the webhook, but not the object that contains it.
const WEBHOOK_HINT: &str = "; to find this webhook, run kubectl get validatingwebhookconfigurations,mutatingwebhookconfigurations, then correct or delete its configuration";

/// Returns the failure of the effect as a wait for the status; none for a conflict, after which the object only
/// has to be read again.
pub fn as_wait(effect: &str, error: &ReconcileError) -> Option<Wait> {
    if error.is_conflict() {
        return None;
    }
    let (reason, stalled, unknown) = match error {
        ReconcileError::Host(error) => match error {
            HypervisorError::Conflict { .. } => (Reason::NameConflict, true, false),
            HypervisorError::Unavailable { .. }
            | HypervisorError::TimedOut { .. }
            | HypervisorError::Busy { .. } => (Reason::HostUnreachable, false, true),
            HypervisorError::AgentUnresponsive { .. } => (Reason::WaitingForGuest, false, false),
            _ => (Reason::HostOperationFailed, false, false),
        },
        ReconcileError::Guest(guest) if guest.outcome_unknown() => (Reason::WaitingForGuest, false, true),
        ReconcileError::Child(ChildClusterError::Refused { .. }) => (Reason::RequestRejected, false, false),
        ReconcileError::Child(_) => (Reason::ChildClusterUnreachable, false, true),
        ReconcileError::Api { .. } if error.is_permanent() => (Reason::RequestRejected, false, false),
        ReconcileError::NewerFormat(_) => (Reason::OperatorOutdated, true, false),
        ReconcileError::Step { kind, .. } => match kind {
            StepKind::AddressesExhausted => (Reason::AddressesExhausted, true, false),
            StepKind::Allocations => (Reason::AllocationsUnusable, true, false),
            StepKind::Check => (Reason::StepFailed, false, false),
            StepKind::NameConflict => (Reason::NameConflict, true, false),
            StepKind::Pki => (Reason::ClusterKeysMissing, true, false),
            StepKind::Snapshot => (Reason::SnapshotUnusable, true, false),
            StepKind::Render => (Reason::InvalidSpec, true, false),
            _ => (Reason::Reconciling, false, false),
        },
        _ => (Reason::Reconciling, false, false),
    };
    let mut message = format!("{effect}: {error}");
    if reason == Reason::RequestRejected && message.contains("webhook") {
        message.push_str(WEBHOOK_HINT);
    }
    Some(Wait { stalled, unknown, ..Wait::new(reason, message) })
}

#[cfg(test)]
mod tests {
    use kube::core::Status;

    use super::*;

    #[test]
    fn conflict_is_not_a_failure() {
        assert_eq!(as_wait("writing", &ReconcileError::Conflict { object: "x".into() }), None);
    }

    #[test]
    fn every_error_has_its_own_reason() {
        let failure = |error: ReconcileError| as_wait("effect", &error).unwrap();
        for (kind, reason) in [
            (StepKind::AddressesExhausted, Reason::AddressesExhausted),
            (StepKind::Allocations, Reason::AllocationsUnusable),
            (StepKind::Pki, Reason::ClusterKeysMissing),
            (StepKind::Render, Reason::InvalidSpec),
        ] {
            let failure = failure(ReconcileError::step(kind, "the cause"));
            assert!(failure.reason == reason && failure.stalled, "{failure:?}");
        }
        for (code, reason) in [(403, Reason::RequestRejected), (503, Reason::Reconciling)] {
            let source = kube::Error::Api(Status::failure("the cause", "").with_code(code).boxed());
            let failure = failure(ReconcileError::api("ConfigMap default/demo-allocations: create", source));
            assert!(failure.reason == reason && !failure.stalled, "{failure:?}");
        }
        let denied = Status::failure("admission webhook \"policy\" denied the request", "").with_code(400);
        let denied =
            failure(ReconcileError::api("DevMachine demo-w-0: create", kube::Error::Api(denied.boxed())));
        assert!(denied.message.contains("kubectl get validatingwebhookconfigurations"), "{denied:?}");
        let unreachable = failure(ReconcileError::Host(HypervisorError::Unavailable {
            operation: "define".into(),
            message: "connection refused".into(),
        }));
        assert!(
            (unreachable.reason, unreachable.stalled, unreachable.unknown)
                == (Reason::HostUnreachable, false, true)
        );
    }
}
