//! Reads, creates and deletes the objects of a seed cluster.

use kube::{
    Api, ResourceExt as _,
    api::{ApiResource, DeleteParams, DynamicObject, ListParams, PostParams, Preconditions},
};
use seedbed_crds::{ClusterClaim, ClusterPool, DevCluster, NodePool};
use serde_json::Value;

use super::SeedCluster;
use crate::{
    error::Error,
    objects::{Key, Object, described},
};

impl SeedCluster {
    pub(crate) fn api<K: Object>(&self) -> Api<K> {
        Api::namespaced(self.client.clone(), self.namespace())
    }

    /// Returns the API for lists: of all namespaces, unless `--namespace` names one.
    pub(crate) fn list_api<K: Object>(&self) -> Api<K> {
        if self.namespace.is_some() { self.api() } else { Api::all(self.client.clone()) }
    }

    pub(crate) async fn list<K: Object>(&self) -> Result<Vec<K>, Error> {
        let list = self.list_api().list(&ListParams::default()).await;
        Ok(list.map_err(self.failed(format!("list {}", K::plural(&()))))?.items)
    }

    /// Returns the object of this name. If there is none, the error lists the others.
    pub(crate) async fn get<K: Object>(&self, name: &str) -> Result<K, Error> {
        let kind = K::kind(&());
        if let Some(found) =
            self.api().get_opt(name).await.map_err(self.failed(format!("read {kind} {name}")))?
        {
            return Ok(found);
        }
        // A user who may not list all namespaces still has to learn that the object is missing.
        let all = self.in_all_namespaces().list::<K>().await.unwrap_or_default();
        let hint = Key::new::<K>(self.namespace(), name).hint(&all.iter().map(Key::of).collect::<Vec<_>>());
        Err(Error::NotFound {
            object: format!("{kind} \"{name}\""),
            namespace: self.namespace().to_owned(),
            hint,
        })
    }

    /// Creates a cluster, a pool of either kind or a claim as `kubectl apply` does, so that the user's next one can remove fields.
    pub(crate) async fn create_as_applied(&self, manifest: &Value, dry_run: bool) -> Result<(), Error> {
        self.create_changed(manifest, dry_run, |_| ()).await
    }

    /// Does the same, with a change that `kubectl apply` does not regard as part of the manifest.
    pub(crate) async fn create_changed(
        &self,
        manifest: &Value,
        dry_run: bool,
        change: impl FnOnce(&mut DynamicObject),
    ) -> Result<(), Error> {
        let mut object: DynamicObject =
            serde_json::from_value(manifest.clone()).map_err(|error| Error::api("read an object", &error))?;
        object
            .annotations_mut()
            .insert("kubectl.kubernetes.io/last-applied-configuration".to_owned(), manifest.to_string());
        change(&mut object);
        let kind = match manifest["kind"].as_str() {
            Some("NodePool") => ApiResource::erase::<NodePool>(&()),
            Some("ClusterPool") => ApiResource::erase::<ClusterPool>(&()),
            Some("ClusterClaim") => ApiResource::erase::<ClusterClaim>(&()),
            _ => ApiResource::erase::<DevCluster>(&()),
        };
        let namespace = object.namespace().unwrap_or_else(|| self.namespace().to_owned());
        let name = described(&kind.kind, &namespace, &object.name_any());
        let params = PostParams { dry_run, field_manager: Some("kubectl-client-side-apply".to_owned()) };
        match Api::namespaced_with(self.client.clone(), &namespace, &kind).create(&params, &object).await {
            Err(kube::Error::Api(status)) if status.code == 409 => Err(Error::Exists { object: name }),
            Err(error @ kube::Error::Api(_)) if matches!(&error, kube::Error::Api(status) if status.code == 422) => {
                Err(Error::api(format!("create {name}"), &error))
            }
            Ok(stored)
                if dry_run && let Some(field) = dropped_field(&manifest["spec"], &stored.data["spec"]) =>
            {
                Err(Error::message(format!(
                    "cannot create {name}: the seed cluster does not know the field {field}. If it runs an earlier Seedbed version, update it; for an instance, run `kubectl seedbed up`"
                )))
            }
            result => result.map(drop).map_err(self.failed(format!("create {name}"))),
        }
    }

    /// Requests the deletion of the object with this name, if there is one. The name must be one that nobody else chooses.
    pub(crate) async fn delete_named<K: Object>(&self, name: &str) -> Result<(), Error> {
        match self.api::<K>().delete(name, &DeleteParams::default()).await {
            Err(kube::Error::Api(status)) if status.code == 404 => Ok(()),
            result => result.map(drop).map_err(self.failed(format!("delete {} {name}", K::kind(&())))),
        }
    }

    /// Requests the deletion of exactly this object, not of a later one with its name. Returns it, unless it is gone.
    pub(crate) async fn delete<K: Object>(&self, object: &K) -> Result<Option<K>, Error> {
        let same = DeleteParams::default()
            .preconditions(Preconditions { uid: object.uid(), resource_version: None });
        match self.api::<K>().delete(&object.name_any(), &same).await {
            Ok(answer) => Ok(answer.left()),
            Err(kube::Error::Api(status)) if status.code == 404 => Ok(None),
            Err(error) => Err(self.failed(format!("delete {} {}", K::kind(&()), object.name_any()))(error)),
        }
    }
}

/// Returns a field that the API server has silently removed, because its CRD does not have it.
fn dropped_field<'a>(sent: &'a Value, stored: &Value) -> Option<&'a str> {
    match sent {
        Value::Array(entries) => {
            entries.iter().enumerate().find_map(|(index, entry)| dropped_field(entry, &stored[index]))
        }
        Value::Object(fields) => fields.iter().find_map(|(name, value)| match stored.get(name) {
            Some(kept) => dropped_field(value, kept),
            None => (!value.is_null()).then_some(name.as_str()),
        }),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn older_crd_does_not_turn_a_udp_port_into_a_tcp_port() {
        let stored = json!({"ports": [{"port": 53}], "deletionPolicy": "Delete"});
        assert_eq!(
            dropped_field(&json!({"ports": [{"port": 53, "protocol": "UDP"}]}), &stored),
            Some("protocol")
        );
        assert_eq!(dropped_field(&json!({"ports": [{"port": 53}], "addons": null}), &stored), None);
    }
}
