//! The objects that a `ClusterRestore` refers to.

use kube::ResourceExt;
use seedbed_crds::{DevCluster, DevMachine, Mount, NodePool};
use seedbed_planner::snapshot::Contents;

use crate::reconcile::snapshots::{Source, mounts_of};

/// What the effects need.
#[derive(Default)]
pub struct Scope {
    pub cluster: Option<DevCluster>,
    pub source: Option<Source>,
    pub pools: Vec<NodePool>,
    /// The machines from before the restore.
    pub old: Vec<DevMachine>,
    /// The machines that the restore has created.
    pub new: Vec<DevMachine>,
    /// The revision of etcd before the restore, as the lock has it.
    pub last_etcd_revision: Option<i64>,
    /// Whether the restore has passed its checks, and asks cluster pools to leave it room.
    pub wants_capacity: bool,
    pub lock_version: Option<String>,
}

impl Scope {
    /// Returns the mounts of all new machines.
    pub fn mounts(&self, cluster: &DevCluster, contents: &Contents) -> Vec<Mount> {
        let pools = contents.machines.iter().map(|member| self.pool_for(member.pool()?, contents));
        pools.flat_map(|pool| mounts_of(cluster, pool)).cloned().collect()
    }

    /// Returns the pool that takes the workers of this pool of the snapshot.
    pub fn pool_for(&self, name: &str, contents: &Contents) -> Option<&NodePool> {
        let is_own = self.cluster.as_ref().is_some_and(|cluster| cluster.name_any() == contents.name);
        let inherits =
            |pool: &&NodePool| !is_own && pool.spec.source.as_ref().is_some_and(|source| source.pool == name);
        self.pools.iter().find(inherits).or_else(|| self.pools.iter().find(|pool| pool.name_any() == name))
    }
}
