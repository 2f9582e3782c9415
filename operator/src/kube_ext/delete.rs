//! Deletes an object by name, and by UID or resource version.

use std::fmt::Debug;

use kube::api::{DeleteParams, Preconditions};
use kube::{Api, ResourceExt};
use serde::de::DeserializeOwned;

use crate::kube_ext::response::status_code;

/// Requests the deletion of the object with this name and UID, or without a UID, of any object with this
/// name. It is no error if the object no longer exists, even if another object has its name.
pub async fn delete<K>(api: &Api<K>, name: &str, uid: Option<String>) -> Result<(), kube::Error>
where
    K: Clone + DeserializeOwned + Debug,
{
    let params = DeleteParams {
        preconditions: Some(Preconditions { uid: uid.clone(), resource_version: None }),
        ..DeleteParams::default()
    };
    match api.delete(name, &params).await {
        Ok(_) => Ok(()),
        Err(error) if status_code(&error) == Some(404) => Ok(()),
        // Another object has the name, or this one was changed at the same time.
        Err(error) if status_code(&error) == Some(409) => {
            let found = api.get_metadata_opt(name).await?;
            let exists = found.is_some_and(|found| uid.is_none() || found.metadata.uid == uid);
            if exists { Err(error) } else { Ok(()) }
        }
        Err(error) => Err(error),
    }
}

/// Requests the deletion of the object with this name. Fails with status 409 if its UID or resource version
/// differs from the preconditions. It is no error if no object has the name.
pub async fn delete_if_unchanged<K>(
    api: &Api<K>,
    name: &str,
    preconditions: Preconditions,
) -> Result<(), kube::Error>
where
    K: Clone + DeserializeOwned + Debug,
{
    match api.delete(name, &DeleteParams::default().preconditions(preconditions)).await {
        Err(error) if status_code(&error) != Some(404) => Err(error),
        _ => Ok(()),
    }
}

/// Returns the preconditions that only this version of this object meets. The version alone is not enough,
/// because versions repeat after etcd is restored from a snapshot.
pub fn preconditions(object: &impl ResourceExt) -> Preconditions {
    Preconditions { uid: object.uid(), resource_version: object.resource_version() }
}
