//! Deletes nodes whose machine no longer exists: it was deleted while the cluster's API was unreachable, or a
//! restored snapshot contains the node again. Without this, such a node would stay `NotReady` as long as the
//! cluster exists.

use k8s_openapi::api::core::v1::Node;
use kube::ResourceExt;
use seedbed_crds::DevMachine;
use seedbed_planner::names;

use super::scope::ClusterScope;
use crate::cache::live;
use crate::child::nodes;
use crate::error::ReconcileError;
use crate::kube_ext::events::EventType;
use crate::reconcile::ControllerContext;

/// Returns the orphaned nodes, as far as the cluster's watch knows.
pub fn names(scope: &ClusterScope) -> Vec<String> {
    let nodes = scope.view.nodes.known().into_iter().flatten();
    nodes.filter(|node| is_orphaned(node, &scope.machines, scope)).map(|node| node.name_any()).collect()
}

/// Deletes the orphaned nodes. It reads machines and nodes from the API servers, because a stale cache may
/// lack a new machine or show a kubelet as unreachable that has recovered.
pub async fn delete(
    names: &[String],
    scope: &ClusterScope,
    ctx: &ControllerContext,
) -> Result<(), ReconcileError> {
    let Some(child) = ctx.child_clients.client_for(&scope.cluster, scope.stored.as_ref()).await? else {
        return Ok(());
    };
    let machines = live::machines(&ctx.client, &scope.cluster).await?;
    for name in names {
        let Some(node) = child.get_node(name).await? else {
            continue;
        };
        if !is_orphaned(&node, &machines, scope) {
            continue;
        }
        child.delete_node(name, &node.uid().unwrap_or_default()).await?;
        let message = format!("deleted node {name} because its DevMachine no longer exists");
        let events = &ctx.events;
        events.publish(&scope.cluster, EventType::Normal, "NodeRemoved", "Delete", &message).await;
    }
    Ok(())
}

/// Returns true if the node's provider ID names the host, its machine does not exist, and its kubelet does
/// not report. A node that a user joined stays, and one that waits for a finalizer is deleted already.
fn is_orphaned(node: &Node, machines: &[DevMachine], scope: &ClusterScope) -> bool {
    let provider_id = node.spec.as_ref().and_then(|spec| spec.provider_id.as_deref());
    // The nodes of an imported snapshot name the host on which it was taken.
    let has_snapshot = machines.iter().any(|machine| machine.spec.source.is_some());
    provider_id
        .zip(scope.cluster.host())
        .is_some_and(|(id, host)| names::is_on_host(id, host) || has_snapshot && names::is_machine(id))
        && node.metadata.deletion_timestamp.is_none()
        && !nodes::is_ready(node)
        && !machines.iter().any(|machine| machine.node_name() == node.name_any())
}
