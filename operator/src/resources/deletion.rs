//! What blocks the deletion of an object.

use std::collections::BTreeSet;

use kube::core::ObjectMeta;
use seedbed_crds::DevMachine;
use seedbed_crds::conditions::{Reason, condition};
use seedbed_planner::names::FINALIZER;

use crate::kube_ext::metadata;
use crate::resources::conditions::HasConditions;

/// Returns the finalizers that keep an object although Seedbed has deleted it, since when, and the command that removes
/// them. Returns none while Seedbed still works on the object.
pub fn blocked_by_finalizers(kind: &str, metadata: &ObjectMeta) -> Option<String> {
    let since = metadata.deletion_timestamp.as_ref()?;
    let finalizers = metadata.finalizers.as_deref().unwrap_or_default();
    if finalizers.is_empty() || finalizers.iter().any(|finalizer| finalizer == FINALIZER) {
        return None;
    }
    let name = metadata.name.as_deref().unwrap_or_default();
    let namespace = metadata.namespace.as_ref().map(|of| format!(" --namespace {of}")).unwrap_or_default();
    // Nodes are the only objects of a child cluster whose deletion the operator waits for.
    let context = if kind == "Node" { "" } else { " --context seed" };
    Some(format!(
        "{kind} {name} has been waiting since {} for its finalizers {}; if their controllers no longer run, remove the finalizers: kubectl{context} patch {} {name}{namespace} --type merge --patch '{{\"metadata\":{{\"finalizers\":null}}}}'",
        since.0,
        finalizers.join(", "),
        kind.to_lowercase()
    ))
}

/// Returns what blocks the deletion of the machines. A final snapshot that many wait for is named once.
pub fn blocked_machines(machines: &[DevMachine]) -> Vec<String> {
    let mut seen = BTreeSet::new();
    machines.iter().filter_map(blocked_machine).filter(|message| seen.insert(message.clone())).collect()
}

/// Returns what blocks the deletion of the machine.
pub fn blocked_machine(machine: &DevMachine) -> Option<String> {
    let ready = machine.condition(condition::READY);
    if let Some(ready) = ready.filter(|ready| ready.reason == Reason::WaitingForFinalSnapshot.as_str()) {
        return Some(ready.message.clone());
    }
    let drain = ready.filter(|ready| ready.reason == Reason::DrainBlocked.as_str());
    drain
        .map(|drain| format!("DevMachine {}: {}", metadata::name(machine), drain.message))
        .or_else(|| blocked_by_finalizers("DevMachine", &machine.metadata))
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

    use super::*;
    use crate::testing::objects::joined_machine;

    #[test]
    fn only_finalizers_of_others_block_a_deletion() {
        let mut machine = joined_machine("Worker", "True", "AsExpected");
        machine.metadata.finalizers = Some(vec!["example.com/backup".to_owned()]);
        assert_eq!(blocked_machine(&machine), None, "it is not being deleted");
        machine.metadata.deletion_timestamp = Some(Time(Timestamp::UNIX_EPOCH));
        let message = blocked_machine(&machine).unwrap();
        for part in [
            "DevMachine demo has been waiting since 1970-01-01T00:00:00Z",
            "example.com/backup",
            "kubectl --context seed patch devmachine demo --namespace default",
        ] {
            assert!(message.contains(part), "{message}");
        }
        machine.metadata.finalizers.as_mut().unwrap().push(FINALIZER.to_owned());
        assert_eq!(blocked_machine(&machine), None, "Seedbed still deletes its resources");
    }
}
