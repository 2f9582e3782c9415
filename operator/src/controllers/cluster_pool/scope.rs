//! Loads the members of a pool, and what they are created from.

use std::sync::Arc;

use kube::api::ListParams;
use kube::core::DeserializeGuard;
use seedbed_crds::conditions::Reason;
use seedbed_crds::{ClusterPool, DevCluster};
use seedbed_planner::cluster_pool::source::{Revision, Source};
use seedbed_planner::decision::Wait;
use seedbed_planner::names::{CLUSTER_POOL_LABEL, pool_member};

use crate::cache::{Shared, live, readable};
use crate::error::ReconcileError;
use crate::kube_ext::metadata;
use crate::reconcile::{ControllerContext, snapshots};
use crate::resources::member;

pub struct Scope {
    pub pool: ClusterPool,
    /// What new members are created from, or why none can be.
    pub source: Result<Source, Wait>,
    pub revision: Revision,
    /// The clusters that this pool, or an earlier one with its name, has created.
    pub clusters: Vec<Shared<DevCluster>>,
}

pub async fn load(pool: ClusterPool, ctx: &ControllerContext) -> Result<Scope, ReconcileError> {
    let namespace = metadata::namespace(&pool);
    // The revision has to be that of the contents, also if the snapshot is replaced meanwhile.
    let found = ctx.caches.snapshot_of(&pool);
    let revision = member::revision(&pool, found.as_ref());
    let source = match (&pool.spec.snapshot_ref, &pool.spec.template) {
        (Some(snapshot), _) => {
            let contents = snapshots::contents_for_clones(&snapshot.name, found.as_ref(), ctx).await?;
            contents.map(|contents| Source::Snapshot {
                name: snapshot.name.clone(),
                contents: Box::new(contents),
            })
        }
        (None, Some(template)) => Ok(Source::Template(template.clone())),
        (None, None) => {
            Err(Wait::stalled(Reason::InvalidSpec, "spec.template or spec.snapshotRef must be set"))
        }
    };
    let source = source.and_then(|source| {
        let checked = source.check(&pool_member(&metadata::name(&pool), "", 0));
        checked.map(|()| source).map_err(|why| Wait::stalled(Reason::InvalidSpec, why))
    });
    let clusters = ctx.caches.members(&namespace, &metadata::name(&pool));
    Ok(Scope { pool, source, revision, clusters })
}

impl Scope {
    /// Reads the clusters from the API server.
    pub async fn list_members(&mut self, ctx: &ControllerContext) -> Result<(), ReconcileError> {
        let params =
            ListParams::default().labels(&format!("{CLUSTER_POOL_LABEL}={}", metadata::name(&self.pool)));
        let found = live::list(&ctx.client, &metadata::namespace(&self.pool), &params).await?;
        self.clusters = found.into_iter().map(|cluster| Arc::new(DeserializeGuard(Ok(cluster)))).collect();
        Ok(())
    }

    /// Returns the claimed members and the unclaimed ones.
    pub fn members(&self) -> impl Iterator<Item = &DevCluster> + Clone {
        readable(&self.clusters).filter(|cluster| self.owns(cluster) || member::claim_uid(cluster).is_some())
    }

    /// Returns the unclaimed members that are not being deleted, the oldest first.
    pub fn unclaimed(&self) -> Vec<&DevCluster> {
        let own = readable(&self.clusters).filter(|cluster| self.owns(cluster));
        let mut found: Vec<_> = own.filter(|cluster| cluster.metadata.deletion_timestamp.is_none()).collect();
        found.sort_by_key(|cluster| member::sequence(cluster));
        found
    }

    /// Returns the number of members that the pool has created. Both the status and the last member can be lost.
    pub fn created(&self) -> i64 {
        let stored = self.pool.status.as_ref().map_or(0, |status| status.created);
        readable(&self.clusters).map(member::sequence).fold(stored, i64::max)
    }

    fn owns(&self, cluster: &DevCluster) -> bool {
        member::pool_uid(cluster).is_some_and(|uid| Some(uid) == self.pool.metadata.uid.as_deref())
    }
}
