//! Lookups of `ClusterPool` objects, their members and their claims. Each claim reads all of them, so they are not copied.

use kube::Resource;
use kube::core::DeserializeGuard;
use kube::runtime::reflector::{ObjectRef, Store};
use seedbed_crds::{ClusterClaim, ClusterPool, ClusterSnapshot, DevCluster};
use seedbed_planner::cluster_pool::source::Revision;

use super::index::{Index, cluster_pool_key};
use super::{ObjectCaches, Shared, find, readable};
use crate::kube_ext::metadata;
use crate::resources::member;

impl ObjectCaches {
    pub fn cluster_pool(&self, namespace: &str, name: &str) -> Option<ClusterPool> {
        find(&self.cluster_pools, Some(namespace), name)
    }

    pub fn all_cluster_pools(&self) -> Vec<ObjectRef<DeserializeGuard<ClusterPool>>> {
        let mut all: Vec<_> = readable(&self.cluster_pools.state()).map(metadata::object_ref).collect();
        // The cache has no order.
        all.sort_by(|a, b| (&a.namespace, &a.name).cmp(&(&b.namespace, &b.name)));
        all
    }

    /// Returns the clusters that a pool with this name has created, claimed or not.
    pub fn members(&self, namespace: &str, pool: &str) -> Vec<Shared<DevCluster>> {
        of_pool(&self.clusters, &self.cluster_index, namespace, pool)
    }

    pub fn claims_of(&self, namespace: &str, pool: &str) -> Vec<Shared<ClusterClaim>> {
        of_pool(&self.claims, &self.claim_index, namespace, pool)
    }

    /// Returns the revision that the pool's members should have.
    pub fn revision(&self, pool: &ClusterPool) -> Revision {
        member::revision(pool, self.snapshot_of(pool).as_ref())
    }

    pub fn snapshot_of(&self, pool: &ClusterPool) -> Option<ClusterSnapshot> {
        self.snapshot(&metadata::namespace(pool), &pool.spec.snapshot_ref.as_ref()?.name)
    }
}

fn of_pool<K>(
    store: &Store<DeserializeGuard<K>>,
    index: &Index,
    namespace: &str,
    pool: &str,
) -> Vec<Shared<K>>
where
    K: Resource<DynamicType = ()> + Clone + 'static,
{
    index
        .object_refs(&cluster_pool_key(namespace, pool))
        .iter()
        .filter_map(|found| store.get(found))
        .collect()
}
