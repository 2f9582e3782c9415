//! Detects stale cache entries: versions of objects that are older than the operator's own last write.
//!
//! A reconcile decides on the cached object, which saves one request. It reads the object from the API server
//! if the cache entry is older than the operator's own write, because it would make the same decision twice
//! otherwise; and if the object is being deleted, because effects of a deletion cannot be reverted.

use std::fmt::Debug;
use std::sync::Arc;

use k8s_openapi::NamespaceResourceScope;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client, Resource, ResourceExt};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::error::ReconcileError;
use crate::kube_ext::metadata;
use crate::kube_ext::metadata::{describe, resource_version};
use crate::reconcile::finalizer;
use crate::runtime::Clock;
use crate::runtime::ttl_cache::TtlCache;

/// Remembers the resource version of each object that the operator wrote last.
pub struct WriteTracker {
    clock: Arc<dyn Clock>,
    /// By the object's UID.
    versions: TtlCache<u64>,
}

impl WriteTracker {
    /// Creates a tracker that knows no writes.
    pub fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, versions: TtlCache::default() }
    }

    /// Returns the object in a version that is safe to decide on; none if it no longer exists.
    pub async fn get_latest<K>(&self, api: &Api<K>, cached: &K) -> Result<Option<K>, ReconcileError>
    where
        K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug,
    {
        self.get(api, cached, cached.meta().deletion_timestamp.is_none() && finalizer::is_set(cached)).await
    }

    /// Does the same for a kind that has no finalizer.
    pub async fn get_unless_stale<K>(&self, api: &Api<K>, cached: &K) -> Result<Option<K>, ReconcileError>
    where
        K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug,
    {
        self.get(api, cached, true).await
    }

    async fn get<K>(&self, api: &Api<K>, cached: &K, can_use_cache: bool) -> Result<Option<K>, ReconcileError>
    where
        K: Resource<DynamicType = ()> + Clone + DeserializeOwned + Debug,
    {
        let written = self.versions.get(&metadata::uid(cached), self.clock.elapsed()).unwrap_or_default();
        if can_use_cache && resource_version(cached).is_some_and(|version| version >= written) {
            return Ok(Some(cached.clone()));
        }
        let found =
            api.get_opt(&cached.name_any()).await.map_err(|e| ReconcileError::api(describe(cached), e))?;
        Ok(found.filter(|found| found.uid() == cached.uid()))
    }

    /// Records that the operator wrote the object.
    pub fn record_write(&self, written: &impl Resource) {
        if let Some(version) = resource_version(written) {
            self.record(written, version);
        }
    }

    /// Records that a write over this version failed with a conflict: a newer version exists.
    pub fn record_conflict(&self, stale: &impl Resource) {
        if let Some(version) = resource_version(stale) {
            self.record(stale, version.saturating_add(1));
        }
    }

    /// Removes the finalizer from an object that is being deleted, and ignores its cache entry from now on.
    pub async fn remove_finalizer<K>(&self, client: &Client, object: &K) -> Result<(), ReconcileError>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + DeserializeOwned + Debug,
    {
        self.record(object, u64::MAX);
        finalizer::remove(client, object).await
    }

    /// Sets annotations, and removes those whose value is `null`. Fails with a conflict if the object changed since it was
    /// read, because they can have new values.
    pub async fn annotate<K>(
        &self,
        client: &Client,
        object: &K,
        annotations: Value,
    ) -> Result<(), ReconcileError>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + DeserializeOwned + Debug,
    {
        self.patch(client, object, json!({"metadata": {"annotations": annotations}}), "change annotations")
            .await
            .map(drop)
    }

    /// Applies a merge patch to this version of the object, and fails with a conflict if there is a newer one. `operation` is for errors.
    pub async fn patch<K>(
        &self,
        client: &Client,
        object: &K,
        mut patch: Value,
        operation: &str,
    ) -> Result<K, ReconcileError>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + DeserializeOwned + Debug,
    {
        let api = Api::<K>::namespaced(client.clone(), &metadata::namespace(object));
        patch["metadata"]["resourceVersion"] = json!(object.resource_version());
        let written = api.patch(&object.name_any(), &PatchParams::default(), &Patch::Merge(&patch)).await;
        let written =
            written.map_err(|e| ReconcileError::api(format!("{}: {operation}", describe(object)), e))?;
        self.record_write(&written);
        Ok(written)
    }

    fn record(&self, object: &impl Resource, version: u64) {
        let uid = object.meta().uid.clone().unwrap_or_default();
        self.versions.insert(&uid, version, self.clock.elapsed());
    }
}
