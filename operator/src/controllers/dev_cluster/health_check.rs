//! Replaces machines that are lost, and those whose nodes are not Ready, as `spec.machineHealthCheck` requires.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Node;
use kube::ResourceExt;
use seedbed_crds::conditions::condition;
use seedbed_crds::{DevMachine, MachineRole};
use seedbed_planner::health_check::CheckedMachine;
use seedbed_planner::machine::Outage;

use super::scope::ClusterScope;
use crate::child::nodes;
use crate::cluster_state::lock;
use crate::error::ReconcileError;
use crate::kube_ext::events::EventType;
use crate::kube_ext::metadata;
use crate::reconcile::ControllerContext;
use crate::reconcile::delete::delete_if_unchanged;
use crate::resources::conditions::HasConditions;
use crate::resources::machine;
use crate::runtime::Clock;

/// Returns no machines while the cluster's API does not respond.
pub fn observe(scope: &ClusterScope, clock: &dyn Clock) -> Vec<CheckedMachine> {
    let Some(nodes) = scope.view.nodes.known() else {
        return Vec::new();
    };
    let checked = |machine: &DevMachine| {
        let name = metadata::name(machine);
        let node = nodes.iter().find(|node| node.metadata.name.as_deref() == Some(machine.node_name()));
        let watched = scope
            .view
            .not_ready_since
            .get(machine.node_name())
            .map(|since| clock.elapsed().saturating_sub(*since));
        let watched = SignedDuration::try_from(watched.unwrap_or_default()).unwrap_or(SignedDuration::MAX);
        CheckedMachine {
            control_plane: machine.spec.role == MachineRole::ControlPlane,
            ready: machine::is_working(machine),
            deleting: machine.metadata.deletion_timestamp.is_some(),
            lost: machine::is_lost(machine),
            protection: scope.protection(machine).map(|wait| wait.message),
            // The node's own time includes outages of the API, and jumps of either clock.
            not_ready_for: node
                .and_then(|node| not_ready_for(machine, node, clock.now()))
                .map(|time| time.min(watched)),
            name,
        }
    };
    scope.machines.iter().map(checked).collect()
}

/// Deletes the `DevMachine` that has to be replaced. Its pool or the cluster creates another one.
pub async fn replace(
    name: &str,
    scope: &ClusterScope,
    ctx: &ControllerContext,
) -> Result<(), ReconcileError> {
    let Some(machine) = scope.machines.iter().find(|machine| machine.name_any() == name) else {
        return Ok(());
    };
    // The watches can be late: etcd may have lost its quorum, an upgrade may have started, and the kubelet may have recovered.
    let Some(child) = &scope.child else { return Ok(()) };
    let node = child.get_node(machine.node_name()).await?;
    let cause = if machine::is_lost(machine) {
        "the host no longer has its disk"
    } else if node.is_none_or(|node| nodes::is_ready(&node))
        || lock::is_locked(&ctx.client, &scope.cluster).await?
    {
        return Ok(());
    } else {
        "its node has not been Ready for too long"
    };
    delete_if_unchanged(&ctx.client, machine).await?;
    let message = format!("replacing machine {name}, because {cause}");
    ctx.events.publish(&scope.cluster, EventType::Warning, "MachineUnhealthy", "Replace", message).await;
    Ok(())
}

/// Returns how long the machine has been running without a Ready node. A machine that was just started or reconnected gets the
/// same time as one that just failed.
fn not_ready_for(machine: &DevMachine, node: &Node, now: Timestamp) -> Option<SignedDuration> {
    (machine::is_node(machine) && Outage::of(&machine.spec).is_none()).then_some(())?;
    let running = machine.condition(condition::INFRASTRUCTURE_READY).filter(|c| c.status == "True")?;
    let since = nodes::not_ready_since(node)?;
    Some(now.duration_since(since.max(running.last_transition_time.0)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Returns a worker that joined, and runs since the given time.
    fn worker(running_since: &str, power_state: &str) -> DevMachine {
        serde_json::from_value(json!({
            "apiVersion": "seedbed.dev/v1alpha1", "kind": "DevMachine", "metadata": {"name": "demo-workers-0"},
            "spec": {
                "role": "Worker", "clusterRef": {"name": "demo"}, "hostRef": {"name": "local"}, "version": "v1.35.4",
                "machine": {"cpus": 1, "memory": "1Gi", "disk": "5Gi"}, "templateHash": "", "powerState": power_state,
            },
            "status": {
                "bootstrap": {"phase": "Succeeded", "attempt": 1, "token": "t", "startedAt": "2026-01-01T00:00:00Z"},
                "conditions": [{
                    "type": "InfrastructureReady", "status": "True", "reason": "Running", "message": "", "lastTransitionTime": running_since,
                }],
            },
        }))
        .unwrap()
    }

    fn unhealthy_minutes(machine: &DevMachine, status: &str) -> Option<i64> {
        let node: Node = serde_json::from_value(json!({
            "metadata": {"name": "demo-workers-0"},
            "status": {"conditions": [{"type": "Ready", "status": status, "lastTransitionTime": "2026-01-01T00:10:00Z"}]},
        }))
        .unwrap();
        let now = "2026-01-01T01:00:00Z".parse().unwrap();
        not_ready_for(machine, &node, now).map(|time| time.as_mins())
    }

    #[test]
    fn time_counts_while_the_machine_runs() {
        let long = worker("2026-01-01T00:00:00Z", "Running");
        assert_eq!(unhealthy_minutes(&long, "Unknown"), Some(50));
        assert_eq!(unhealthy_minutes(&long, "True"), None);
        // A node needs time to boot after hours in which its machine was off.
        assert_eq!(unhealthy_minutes(&worker("2026-01-01T00:59:00Z", "Running"), "Unknown"), Some(1));
        assert_eq!(unhealthy_minutes(&worker("2026-01-01T00:00:00Z", "Halted"), "Unknown"), None);
    }
}
