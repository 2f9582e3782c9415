//! Writes the status of an object if it changed, and if the object is still the version that was read.

use std::fmt::Debug;

use kube::api::PostParams;
use kube::core::object::HasStatus;
use kube::{Api, Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::ReconcileError;
use crate::kube_ext::metadata::describe;
use crate::kube_ext::response::status_code;

/// Replaces the status of `old` with `new` if they differ, and returns the stored object; none if the status
/// is the same.
///
/// Fails with [`ReconcileError::Conflict`] if the object changed since `old` was read, and with [`ReconcileError::Gone`] if it
/// no longer exists.
pub async fn write_status<K>(api: &Api<K>, old: &K, new: K::Status) -> Result<Option<K>, ReconcileError>
where
    K: Resource<DynamicType = ()> + HasStatus + Clone + Debug + Serialize + DeserializeOwned,
    K::Status: PartialEq,
{
    if old.status() == Some(&new) {
        return Ok(None);
    }
    let mut object = old.clone();
    *object.status_mut() = Some(new);
    object.meta_mut().managed_fields = None;
    match api.replace_status(&old.name_any(), &PostParams::default(), &object).await {
        Ok(stored) => Ok(Some(stored)),
        Err(source) => Err(match status_code(&source) {
            Some(409) => ReconcileError::Conflict { object: describe(old) },
            Some(404) => ReconcileError::Gone { object: describe(old) },
            _ => ReconcileError::Api { operation: format!("{}: write status", describe(old)), source },
        }),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use seedbed_crds::NodePool;
    use serde_json::{Value, json};

    use super::*;
    use crate::testing::{ReceivedRequest, client, error_response};

    fn pool(replicas: i32) -> NodePool {
        serde_json::from_value(json!({
            "apiVersion": "seedbed.dev/v1alpha1", "kind": "NodePool",
            "metadata": {"namespace": "default", "name": "workers", "resourceVersion": "7"},
            "spec": {
                "clusterRef": {"name": "demo"},
                "machine": {"cpus": 2, "memory": "2Gi", "disk": "20Gi"},
            },
            "status": {"replicas": replicas},
        }))
        .unwrap()
    }

    fn api(respond: impl Fn(ReceivedRequest) -> (u16, Value) + Send + Sync + 'static) -> Api<NodePool> {
        Api::namespaced(client(move |request| std::future::ready(respond(request))), "default")
    }

    #[tokio::test]
    async fn unchanged_status_is_not_written() {
        let requests = Arc::new(AtomicUsize::new(0));
        let counter = requests.clone();
        let api = api(move |request| {
            counter.fetch_add(1, Ordering::SeqCst);
            (200, request.body)
        });
        let old = pool(1);
        let written = write_status(&api, &old, old.status.clone().unwrap()).await.unwrap();
        assert!(written.is_none());
        assert_eq!(requests.load(Ordering::SeqCst), 0);
    }

    #[tokio::test]
    async fn changed_status_is_written_with_the_read_version() {
        let api = api(|request| {
            assert_eq!(request.method, "PUT");
            assert!(request.path.ends_with("/nodepools/workers/status"), "{}", request.path);
            assert_eq!(request.body["metadata"]["resourceVersion"], "7");
            (200, request.body)
        });
        let written = write_status(&api, &pool(1), pool(2).status.unwrap()).await.unwrap().unwrap();
        assert_eq!(written.status.unwrap().replicas, 2);
    }

    #[tokio::test]
    async fn conflicts_and_deleted_objects_have_their_own_errors() {
        let write = async |code: u16| {
            let api = api(move |_| error_response(code, "Reason", "details"));
            write_status(&api, &pool(1), pool(2).status.unwrap()).await.unwrap_err()
        };
        assert!(matches!(write(409).await, ReconcileError::Conflict { .. }));
        assert!(matches!(write(404).await, ReconcileError::Gone { .. }));
        let error = write(403).await.to_string();
        assert_eq!(
            error,
            "NodePool default/workers: write status: the API server responded with 403: details"
        );
    }
}
