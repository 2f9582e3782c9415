//! Evicts the pods of a node.

use jiff::{SignedDuration, Timestamp};

use crate::child::{ChildCluster, ChildClusterError, EvictionResult, PodRef};

/// How long a pod can exist after its grace period: its kubelet still has to unmount its volumes.
const REMOVAL_TIME: SignedDuration = SignedDuration::from_mins(1);
/// How many pods a message lists.
const MAX_LISTED: usize = 3;

/// Evicts all pods that a drain of the node has to evict. Returns what blocks the drain, if anything does, and
/// the commands that resolve it.
pub async fn evict_pods(
    child: &dyn ChildCluster,
    node: &str,
    now: Timestamp,
) -> Result<Option<String>, ChildClusterError> {
    let mut blocked = Vec::new();
    for pod in child.evictable_pods(node).await? {
        if let Some(deletion) = pod.deletion {
            blocked.extend(overdue(&pod, deletion, now));
            continue;
        }
        match child.evict(&pod).await {
            Ok(EvictionResult::Started | EvictionResult::Gone) => {}
            // A webhook can refuse the eviction of one pod. The others are evicted nevertheless.
            Ok(EvictionResult::Blocked { message }) | Err(ChildClusterError::Refused { message, .. }) => {
                blocked.push(refused(&pod, &message));
            }
            Err(error) => return Err(error),
        }
    }
    Ok(list(&blocked))
}

fn refused(pod: &PodRef, message: &str) -> String {
    let PodRef { namespace, name, .. } = pod;
    format!(
        "pod {namespace}/{name}: {message}; to delete it anyway, run `kubectl --namespace {namespace} delete pod {name}` in the cluster"
    )
}

/// Returns a message if the pod should no longer exist.
fn overdue(pod: &PodRef, deletion: Timestamp, now: Timestamp) -> Option<String> {
    if now.duration_since(deletion) < REMOVAL_TIME {
        return None;
    }
    let PodRef { namespace, name, finalizers, .. } = pod;
    let at = deletion.strftime("%Y-%m-%dT%H:%M:%SZ");
    let how = if finalizers.is_empty() {
        format!(
            "its node has not stopped it: run `kubectl --namespace {namespace} delete pod {name} --force`"
        )
    } else {
        format!(
            "it has the finalizer {}: start the controller that removes it, or run `kubectl --namespace {namespace} patch pod {name} --type merge --patch '{{\"metadata\":{{\"finalizers\":null}}}}'`",
            finalizers.join(", ")
        )
    };
    Some(format!("pod {namespace}/{name} should have terminated at {at}, but {how} in the cluster"))
}

fn list(blocked: &[String]) -> Option<String> {
    let (first, others) = blocked.split_at(blocked.len().min(MAX_LISTED));
    let more = if others.is_empty() { String::new() } else { format!("; and {} more", others.len()) };
    (!first.is_empty()).then(|| format!("{}{more}", first.join("; ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(finalizers: &[&str]) -> PodRef {
        PodRef {
            namespace: "shop".to_owned(),
            name: "web-0".to_owned(),
            uid: "1".to_owned(),
            deletion: Some(Timestamp::UNIX_EPOCH),
            finalizers: finalizers.iter().map(|&name| name.to_owned()).collect(),
        }
    }

    #[test]
    fn pod_that_outlives_its_grace_period_blocks_the_drain() {
        let message = |finalizers: &[&str], seconds| {
            let now = Timestamp::UNIX_EPOCH + SignedDuration::from_secs(seconds);
            overdue(&pod(finalizers), Timestamp::UNIX_EPOCH, now)
        };
        assert_eq!(message(&[], 59), None);
        assert_eq!(
            message(&[], 60).unwrap(),
            "pod shop/web-0 should have terminated at 1970-01-01T00:00:00Z, but its node has not stopped it: run `kubectl --namespace shop delete pod web-0 --force` in the cluster"
        );
        let message = message(&["example.com/backup"], 60).unwrap();
        assert!(message.contains("it has the finalizer example.com/backup"), "{message}");
        assert!(
            message.contains(r#"patch pod web-0 --type merge --patch '{"metadata":{"finalizers":null}}'`"#),
            "{message}"
        );
    }

    #[test]
    fn message_lists_only_the_first_pods() {
        let pods = ["a", "b", "c", "d", "e"].map(str::to_owned);
        assert_eq!(list(&pods).as_deref(), Some("a; b; c; and 2 more"));
        assert_eq!(list(&pods[..1]).as_deref(), Some("a"));
        assert_eq!(list(&[]), None);
    }
}
