//! Events that cause a reconcile of a cluster's volumes.

use std::fmt::Debug;

use futures::StreamExt;
use kube::ResourceExt;
use kube::core::DeserializeGuard;
use kube::runtime::controller::Controller;
use kube::runtime::reflector::ObjectRef;
use seedbed_crds::{DevCluster, DevMachine};
use seedbed_planner::names;

use crate::cache::SharedWatches;
use crate::reconcile::ControllerContext;
use crate::resources::changes;
use crate::resources::cluster::hibernation_stage;

pub fn controller(
    ctx: &ControllerContext,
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
    watches
        .clusters
        .controller_by(of_cluster)
        .reconcile_on(restarts)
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

fn of_cluster(cluster: &DevCluster) -> impl Debug + use<> {
    (cluster.uid(), cluster.metadata.generation, hibernation_stage(cluster))
}

fn cluster_of(machine: &DeserializeGuard<DevMachine>) -> Option<ObjectRef<DeserializeGuard<DevCluster>>> {
    Some(ObjectRef::new(&machine.0.as_ref().ok()?.spec.cluster_ref.name).within(&machine.namespace()?))
}
