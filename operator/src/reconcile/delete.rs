//! Deletion of one object, by its UID.

use std::fmt::Debug;

use kube::core::NamespaceResourceScope;
use kube::{Api, Client, Resource, ResourceExt};
use serde::de::DeserializeOwned;

use crate::error::ReconcileError;
use crate::kube_ext::metadata::describe;
use crate::kube_ext::{delete, metadata};

/// Requests the deletion of this object, and never of another one with the same name. It is not an error if
/// the object no longer exists.
pub async fn delete<K>(client: &Client, object: &K) -> Result<(), ReconcileError>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + DeserializeOwned + Debug,
{
    let api = Api::<K>::namespaced(client.clone(), &metadata::namespace(object));
    delete::delete(&api, &object.name_any(), object.uid())
        .await
        .map_err(|error| ReconcileError::api(format!("{}: delete", describe(object)), error))
}

/// Requests the deletion of this object, and fails with a conflict if it has changed since it was read.
///
/// The API server can execute a request long after its timeout. Use this function if the object's state is the
/// reason for the deletion, because that reason may be gone by then.
pub async fn delete_if_unchanged<K>(client: &Client, object: &K) -> Result<(), ReconcileError>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + DeserializeOwned + Debug,
{
    let api = Api::<K>::namespaced(client.clone(), &metadata::namespace(object));
    delete::delete_if_unchanged(&api, &object.name_any(), delete::preconditions(object))
        .await
        .map_err(|error| ReconcileError::api(format!("{}: delete", describe(object)), error))
}
