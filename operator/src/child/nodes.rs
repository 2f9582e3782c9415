//! Reads the status of nodes.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Node, NodeCondition};
use seedbed_planner::volumes::Handle;
use seedbed_planner::volumes::driver::DRIVER;

/// The label with which kubeadm marks the nodes of the control plane.
pub const CONTROL_PLANE_LABEL: &str = "node-role.kubernetes.io/control-plane";

fn ready_condition(node: &Node) -> Option<&NodeCondition> {
    node.status.as_ref()?.conditions.as_ref()?.iter().find(|c| c.type_ == "Ready")
}

/// Returns true if the node is Ready. If the kubelet stops reporting, the control plane sets the condition to
/// "Unknown".
pub fn is_ready(node: &Node) -> bool {
    ready_condition(node).is_some_and(|c| c.status == "True")
}

/// Returns true if a user has declared that the node is down.
pub fn is_out_of_service(node: &Node) -> bool {
    has_taint(node, "node.kubernetes.io/out-of-service")
}

/// kubeadm gives the taint the name of the label.
pub fn has_control_plane_taint(node: &Node) -> bool {
    has_taint(node, CONTROL_PLANE_LABEL)
}

fn has_taint(node: &Node, key: &str) -> bool {
    let mut taints = node.spec.iter().flat_map(|spec| spec.taints.iter().flatten());
    taints.any(|taint| taint.key == key)
}

/// Returns when the kubelet last reported the node. Nodes from the cache do not have this time.
pub fn last_heartbeat(node: &Node) -> Option<Timestamp> {
    ready_condition(node)?.last_heartbeat_time.as_ref().map(|time| time.0)
}

/// Returns since when the node is not Ready; none if it is Ready, or if its kubelet never reported.
pub fn not_ready_since(node: &Node) -> Option<Timestamp> {
    let condition = ready_condition(node).filter(|condition| condition.status != "True")?;
    condition.last_transition_time.as_ref().map(|time| time.0)
}

/// Returns the reason why the node is not Ready, in the kubelet's words.
pub fn not_ready_message(node: &Node) -> String {
    match ready_condition(node) {
        None => "the kubelet has not reported the node's Ready condition yet".to_owned(),
        Some(condition) => condition
            .message
            .clone()
            .filter(|m| !m.is_empty())
            .or_else(|| condition.reason.clone())
            .unwrap_or_else(|| format!("the node's Ready condition is {}", condition.status)),
    }
}

/// Returns the conditions for which Kubernetes keeps new pods from a node that is Ready, in the kubelet's words.
pub fn pressure(node: &Node) -> Option<String> {
    let types = ["DiskPressure", "MemoryPressure", "NetworkUnavailable", "PIDPressure"];
    let conditions = node.status.as_ref()?.conditions.iter().flatten();
    let found = conditions.filter(|c| types.contains(&c.type_.as_str()) && c.status == "True");
    let described =
        found.map(|c| format!("the node has {}: {}", c.type_, c.message.as_deref().unwrap_or_default()));
    described.reduce(|all, one| format!("{all}; {one}"))
}

pub fn is_cordoned(node: &Node) -> bool {
    node.spec.as_ref().and_then(|s| s.unschedulable).unwrap_or(false)
}

/// Returns the kubelet's version, such as `v1.36.3`; empty if the kubelet has not reported it yet.
pub fn kubelet_version(node: &Node) -> &str {
    let info = node.status.as_ref().and_then(|status| status.node_info.as_ref());
    info.map_or("", |info| &info.kubelet_version)
}

/// Returns false if the node's kubelet has stopped reporting.
pub fn has_reporting_kubelet(node: &Node) -> bool {
    ready_condition(node).is_some_and(|condition| condition.status != "Unknown")
}

/// Returns true if the kubelet reports that it has mounted the volume, for a pod or for its NFS server.
pub fn uses_volume(node: &Node, handle: &Handle) -> bool {
    let prefix = format!("kubernetes.io/csi/{DRIVER}^{handle}");
    let mut in_use = node.status.iter().flat_map(|status| status.volumes_in_use.iter().flatten());
    in_use.any(|name| name.starts_with(&prefix))
}
