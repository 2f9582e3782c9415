//! The finalizer, which keeps an object until its resources on the host are deleted.

use std::fmt::Debug;

use k8s_openapi::NamespaceResourceScope;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client, Resource, ResourceExt};
use seedbed_planner::names::FINALIZER;
use serde::de::DeserializeOwned;
use serde_json::json;

use crate::error::ReconcileError;
use crate::kube_ext::metadata::describe;
use crate::kube_ext::response::status_code;

pub fn is_set(object: &impl ResourceExt) -> bool {
    object.finalizers().iter().any(|f| f == FINALIZER)
}

/// Adds the finalizer. Fails with a conflict if the object changed since it was read, because an object that
/// is being deleted must not get one.
pub async fn add<K>(client: &Client, object: &K) -> Result<K, ReconcileError>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + DeserializeOwned + Debug,
{
    let mut finalizers = object.finalizers().to_vec();
    finalizers.push(FINALIZER.to_owned());
    write(client, object, &finalizers).await
}

/// Removes the finalizer, so that the API server deletes the object. It is not an error if the object no
/// longer exists.
pub async fn remove<K>(client: &Client, object: &K) -> Result<(), ReconcileError>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + DeserializeOwned + Debug,
{
    let finalizers: Vec<String> = object.finalizers().iter().filter(|f| *f != FINALIZER).cloned().collect();
    match write(client, object, &finalizers).await {
        Err(ReconcileError::Api { source, .. }) if status_code(&source) == Some(404) => Ok(()),
        other => other.map(drop),
    }
}

async fn write<K>(client: &Client, object: &K, finalizers: &[String]) -> Result<K, ReconcileError>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + DeserializeOwned + Debug,
{
    let api = Api::<K>::namespaced(client.clone(), &object.namespace().unwrap_or_default());
    let patch = json!({"metadata": {"resourceVersion": object.resource_version(), "finalizers": finalizers}});
    api.patch(&object.name_any(), &PatchParams::default(), &Patch::Merge(&patch))
        .await
        .map_err(|e| ReconcileError::api(format!("{}: write finalizers", describe(object)), e))
}
