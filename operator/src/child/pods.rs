//! Lists and evicts the pods of a node.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::policy::v1::Eviction;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{DeleteOptions, Preconditions};
use kube::api::{ListParams, ObjectMeta, PostParams};
use kube::{Api, Client, ResourceExt};
use serde_json::Value;

use crate::child::{ChildClusterError, ClusterKey};
use crate::kube_ext::list::for_each;
use crate::kube_ext::response::{api_message, status_code};

/// Annotation of mirror pods, which a kubelet creates for its static pods. They cannot be evicted through the
/// API.
const MIRROR_ANNOTATION: &str = "kubernetes.io/config.mirror";

/// A pod that can be evicted.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PodRef {
    pub namespace: String,
    pub name: String,
    /// UID of the pod. Another pod with the same name is not evicted.
    pub uid: String,
    /// When the pod's grace period ends, if it is being deleted.
    pub deletion: Option<Timestamp>,
    /// Finalizers, which keep a deleted pod.
    pub finalizers: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EvictionResult {
    /// The pod is being deleted.
    Started,
    /// The pod no longer exists, or another pod has its name.
    Gone,
    /// The API server rejects the eviction, because of a disruption budget or a webhook.
    Blocked {
        /// The API server's message, which names the budget or webhook.
        message: String,
    },
}

pub(super) async fn evictable(
    client: &Client,
    cluster: &ClusterKey,
    node: &str,
) -> Result<Vec<PodRef>, ChildClusterError> {
    let params = ListParams::default().fields(&format!("spec.nodeName={node}"));
    let mut found = Vec::new();
    for_each(&Api::<Pod>::all(client.clone()), params, |pod| {
        found.extend(needs_eviction(&pod).then(|| reference(&pod)));
    })
    .await
    .map_err(|error| ChildClusterError::new(cluster, format!("list the pods of node {node}"), &error))?;
    Ok(found)
}

pub(super) async fn evict(
    client: &Client,
    cluster: &ClusterKey,
    pod: &PodRef,
) -> Result<EvictionResult, ChildClusterError> {
    // kube's own `evict` misspells `deleteOptions`, so that the API server would ignore the UID.
    let eviction = Eviction {
        metadata: ObjectMeta {
            name: Some(pod.name.clone()),
            namespace: Some(pod.namespace.clone()),
            ..ObjectMeta::default()
        },
        delete_options: Some(DeleteOptions {
            preconditions: Some(Preconditions { uid: Some(pod.uid.clone()), resource_version: None }),
            ..DeleteOptions::default()
        }),
    };
    let api = Api::<Pod>::namespaced(client.clone(), &pod.namespace);
    let params = PostParams::default();
    match api.create_subresource::<_, Value>("eviction", &pod.name, &params, &eviction).await {
        Ok(_) => Ok(EvictionResult::Started),
        Err(error) => match status_code(&error) {
            Some(404 | 409) => Ok(EvictionResult::Gone),
            // 500: more than one budget selects the pod. The API server never evicts such a pod.
            Some(400..=500) => Ok(EvictionResult::Blocked { message: blocked_message(&error) }),
            _ => {
                let operation = format!("evict pod {}/{}", pod.namespace, pod.name);
                Err(ChildClusterError::new(cluster, operation, &error))
            }
        },
    }
}

/// Returns the API server's message with its causes, because only the causes name the budget.
fn blocked_message(error: &kube::Error) -> String {
    let mut message = api_message(error);
    if let kube::Error::Api(status) = error {
        for cause in status.details.iter().flat_map(|details| &details.causes) {
            message.push_str(": ");
            message.push_str(&cause.message);
        }
    }
    message
}

fn needs_eviction(pod: &Pod) -> bool {
    let is_mirror = pod.annotations().contains_key(MIRROR_ANNOTATION);
    let is_of_daemon_set = pod
        .owner_references()
        .iter()
        .any(|owner| owner.kind == "DaemonSet" && owner.controller == Some(true));
    let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
    let is_finished = matches!(phase, Some("Succeeded" | "Failed"));
    !(is_mirror || is_of_daemon_set || is_finished)
}

fn reference(pod: &Pod) -> PodRef {
    PodRef {
        namespace: pod.namespace().unwrap_or_default(),
        name: pod.name_any(),
        uid: pod.uid().unwrap_or_default(),
        deletion: pod.metadata.deletion_timestamp.as_ref().map(|at| at.0),
        finalizers: pod.finalizers().to_vec(),
    }
}
