//! Finds cached objects by what they reference, without a scan of all objects.
//!
//! With a thousand clusters, a scan of all machines in each reconcile of a machine would read a million
//! objects.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use kube::core::DeserializeGuard;
use kube::runtime::reflector::ObjectRef;
use kube::{Resource, ResourceExt};
use parking_lot::Mutex;

/// The name of the host under which the index has clusters without one.
pub const NO_HOST: &str = "";

pub type NamespacedName = (String, String);

/// Objects of one kind by the keys of what they reference. Clones share the same index.
#[derive(Debug, Clone, Default)]
pub struct Index(Arc<Mutex<Entries>>);

#[derive(Debug, Default)]
struct Entries {
    objects: HashMap<String, BTreeSet<NamespacedName>>,
    keys: HashMap<NamespacedName, Vec<String>>,
}

impl Entries {
    /// Replaces the keys of the object.
    fn set(&mut self, object: NamespacedName, keys: Vec<String>) {
        for old in self.keys.remove(&object).unwrap_or_default() {
            if let Some(objects) = self.objects.get_mut(&old) {
                objects.remove(&object);
                if objects.is_empty() {
                    self.objects.remove(&old);
                }
            }
        }
        for key in &keys {
            self.objects.entry(key.clone()).or_default().insert(object.clone());
        }
        if !keys.is_empty() {
            self.keys.insert(object, keys);
        }
    }
}

impl Index {
    /// Adds, updates or removes an object. `index_keys` returns its keys.
    pub fn update<K>(&self, object: &DeserializeGuard<K>, exists: bool, index_keys: fn(&K) -> Vec<String>)
    where
        K: Resource<DynamicType = ()>,
    {
        let Ok(object) = &object.0 else { return };
        let name = (object.namespace().unwrap_or_default(), object.name_any());
        let keys = if exists { index_keys(object) } else { Vec::new() };
        self.0.lock().set(name, keys);
    }

    /// Returns the objects with that key, sorted.
    pub fn get(&self, key: &str) -> Vec<NamespacedName> {
        let entries = self.0.lock();
        let found = entries.objects.get(key);
        found.map(|objects| objects.iter().cloned().collect()).unwrap_or_default()
    }

    /// Returns references to the objects with that key, for a controller's queue.
    pub fn object_refs<K: Resource<DynamicType = ()>>(&self, key: &str) -> Vec<ObjectRef<K>> {
        self.get(key).iter().map(|(namespace, name)| ObjectRef::new(name).within(namespace)).collect()
    }
}

/// Returns the key of objects that belong to the cluster.
pub fn cluster_key(namespace: &str, name: &str) -> String {
    format!("cluster/{namespace}/{name}")
}

/// Returns the key of objects that belong to the pool.
pub fn pool_key(namespace: &str, name: &str) -> String {
    format!("pool/{namespace}/{name}")
}

/// Returns the key of the members and the claims of a `ClusterPool`.
pub fn cluster_pool_key(namespace: &str, name: &str) -> String {
    format!("clusterpool/{namespace}/{name}")
}

/// Returns the key of the clusters in all peer groups. The event of a cluster that leaves its group does not name that group.
pub fn peer_groups_key(namespace: &str) -> String {
    format!("peergroups/{namespace}")
}

pub fn host_key(name: &str) -> String {
    format!("host/{name}")
}

/// Returns the key of objects that need a release of that version.
pub fn release_key(version: &str) -> String {
    format!("release/{version}")
}

#[cfg(test)]
mod tests {
    use seedbed_crds::NodePool;
    use serde_json::json;

    use super::*;

    fn pool(name: &str) -> DeserializeGuard<NodePool> {
        pool_of("demo", name)
    }

    fn pool_of(cluster: &str, name: &str) -> DeserializeGuard<NodePool> {
        let pool = serde_json::from_value(json!({
            "apiVersion": "seedbed.dev/v1alpha1", "kind": "NodePool",
            "metadata": {"namespace": "default", "name": name},
            "spec": {"clusterRef": {"name": cluster}, "machine": {"cpus": 2, "memory": "2Gi", "disk": "20Gi"}},
        }));
        DeserializeGuard(Ok(pool.unwrap()))
    }

    fn keys(pool: &NodePool) -> Vec<String> {
        vec![cluster_key("default", &pool.spec.cluster_ref.name)]
    }

    fn names(index: &Index, cluster: &str) -> Vec<String> {
        let found = index.get(&cluster_key("default", cluster));
        found.into_iter().map(|(_, name)| name).collect()
    }

    #[test]
    fn replaced_object_is_indexed_by_its_new_keys_only() {
        let index = Index::default();
        index.update(&pool("a"), true, keys);
        // The watch missed the deletion.
        index.update(&pool_of("second", "a"), true, keys);
        assert_eq!(names(&index, "second"), ["a"]);
        assert!(names(&index, "demo").is_empty());
        index.update(&pool_of("second", "a"), false, keys);
        assert!(names(&index, "second").is_empty());
    }

    #[test]
    fn deleted_object_leaves_the_index() {
        let index = Index::default();
        let names = || names(&index, "demo");
        index.update(&pool("b"), true, keys);
        index.update(&pool("a"), true, keys);
        index.update(&pool("a"), true, keys);
        assert_eq!(names(), ["a", "b"]);
        assert!(index.get(&cluster_key("other", "demo")).is_empty());
        index.update(&pool("a"), false, keys);
        assert_eq!(names(), ["b"]);
    }
}
