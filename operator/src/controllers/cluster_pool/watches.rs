//! Events that cause a reconcile of a `ClusterPool`.

use std::sync::Arc;

use kube::core::DeserializeGuard;
use kube::runtime::controller::Controller;
use kube::runtime::reflector::ObjectRef;
use kube::{Resource, ResourceExt};
use seedbed_crds::conditions::condition;
use seedbed_crds::{ClusterPool, NodePool};

use crate::cache::SharedWatches;
use crate::reconcile::{ControllerContext, reservations};
use crate::resources::changes;
use crate::resources::conditions::HasConditions;

type PoolRef = ObjectRef<DeserializeGuard<ClusterPool>>;

/// Returns a controller that also reconciles a pool when its claims change. Any cluster, snapshot, restore or host can change how much room
/// there is, so these concern all pools.
pub fn controller(
    ctx: &Arc<ControllerContext>,
    watches: &SharedWatches,
) -> Controller<DeserializeGuard<ClusterPool>> {
    let of_node_pool = |pool: &NodePool| {
        let states = [condition::READY, condition::STALLED]
            .map(|type_| pool.condition(type_).map(|c| c.status.clone()));
        (pool.uid(), pool.metadata.generation, states)
    };
    watches
        .cluster_pools
        .controller()
        .reconcile_on(watches.claims.map_changed_to(changes::of_claim, |claim| {
            Some(ObjectRef::new(&claim.0.as_ref().ok()?.spec.pool_ref.name).within(&claim.namespace()?))
        }))
        .reconcile_on(watches.clusters.map_changed_to(changes::of_tenant, all_pools(ctx)))
        .reconcile_on(watches.pools.map_changed_to(of_node_pool, all_pools(ctx)))
        .reconcile_on(watches.snapshots.map_changed_to(changes::of_snapshot, all_pools(ctx)))
        .reconcile_on(watches.restores.map_changed_to(reservations::reserved, all_pools(ctx)))
        .reconcile_on(watches.hosts.map_changed_to(changes::of_host, all_pools(ctx)))
}

fn all_pools<K: Resource>(ctx: &Arc<ControllerContext>) -> impl Fn(&K) -> Vec<PoolRef> + Send + use<K> {
    let ctx = ctx.clone();
    move |_| ctx.caches.all_cluster_pools()
}
