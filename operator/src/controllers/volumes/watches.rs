//! Events that cause a reconcile of a cluster's volumes.

use std::fmt::Debug;
use std::sync::Arc;

use futures::StreamExt;
use kube::ResourceExt;
use kube::core::DeserializeGuard;
use kube::runtime::controller::Controller;
use kube::runtime::reflector::ObjectRef;
use seedbed_crds::{DevCluster, DevMachine};
use seedbed_planner::names;

use crate::cache::{SharedWatches, readable};
use crate::kube_ext::metadata;
use crate::reconcile::ControllerContext;
use crate::resources::cluster::hibernation_stage;
use crate::resources::{changes, volumes};

pub fn controller(
    ctx: &Arc<ControllerContext>,
    watches: &SharedWatches,
) -> Controller<DeserializeGuard<DevCluster>> {
    let machines = watches.machines.store();
    // A machine that restarts loses its volumes, and can be faster than its status.
    let restarts = ctx.hosts.triggers().filter_map(move |trigger| {
        let machine = trigger.domain.as_deref().and_then(names::machine_of_domain);
        let machine =
            machine.and_then(|(namespace, name)| machines.get(&ObjectRef::new(name).within(namespace)));
        futures::future::ready(machine.as_deref().and_then(cluster_of))
    });
    let volume_bytes = |cluster: &DevCluster| volumes::bytes(volumes::in_status(cluster));
    let capacity_changes = futures::stream::select_all([
        watches.hosts.changed_by(changes::of_host).map(drop).boxed(),
        watches.clusters.changed_by(volume_bytes).map(drop).boxed(),
        watches.machines.deletions().map(drop).boxed(),
        watches.snapshots.deletions().map(drop).boxed(),
    ]);
    let shared = ctx.clone();
    watches
        .clusters
        .controller_by(of_cluster)
        .reconcile_on(restarts)
        .reconcile_on(capacity_changes.flat_map(move |()| futures::stream::iter(with_problems(&shared))))
        .reconcile_on(watches.machines.map_changed_to(changes::of_machine, cluster_of))
        .reconcile_on(watches.restores.map_changed_to(changes::of_restore, |restore| {
            Some(
                ObjectRef::new(&restore.0.as_ref().ok()?.spec.cluster_ref.name).within(&restore.namespace()?),
            )
        }))
        .reconcile_on(
            ctx.child_clusters.storage_triggers().map(|key| ObjectRef::new(&key.name).within(&key.namespace)),
        )
}

/// Returns the clusters whose volumes may be waiting for capacity.
fn with_problems(ctx: &ControllerContext) -> Vec<ObjectRef<DeserializeGuard<DevCluster>>> {
    let now = ctx.clock.elapsed();
    let has_problems = |cluster: &&DevCluster| {
        volumes::has_addon(cluster)
            && ctx
                .volume_reports
                .get(&metadata::uid(*cluster), now)
                .is_some_and(|report| !report.problems.is_empty())
    };
    let clusters = ctx.caches.clusters.state();
    let mut waiting: Vec<_> = readable(&clusters).filter(has_problems).collect();
    // The cache has no order.
    waiting.sort_by_key(|cluster| &cluster.metadata.uid);
    waiting
        .into_iter()
        .map(|cluster| ObjectRef::new(&cluster.name_any()).within(&metadata::namespace(cluster)))
        .collect()
}

fn of_cluster(cluster: &DevCluster) -> impl Debug + use<> {
    (cluster.uid(), cluster.metadata.generation, hibernation_stage(cluster))
}

fn cluster_of(machine: &DeserializeGuard<DevMachine>) -> Option<ObjectRef<DeserializeGuard<DevCluster>>> {
    Some(ObjectRef::new(&machine.0.as_ref().ok()?.spec.cluster_ref.name).within(&machine.namespace()?))
}
