//! Events that cause a reconcile of a `DevCluster`.

use std::sync::Arc;

use futures::StreamExt;
use kube::ResourceExt;
use kube::core::DeserializeGuard;
use kube::runtime::controller::Controller;
use kube::runtime::reflector::ObjectRef;
use seedbed_crds::{DevCluster, KubernetesRelease};

use crate::cache::SharedWatches;
use crate::cache::index::{NO_HOST, cluster_key, host_key, peer_groups_key};
use crate::kube_ext::metadata::object_ref;
use crate::reconcile::ControllerContext;
use crate::resources::changes;
use crate::runtime::stagger::stagger;

/// Returns a controller that also reconciles a cluster when its machines, pools, host, release, upgrades or
/// its own API change.
pub fn controller(
    ctx: &Arc<ControllerContext>,
    watches: &SharedWatches,
) -> Controller<DeserializeGuard<DevCluster>> {
    let on_host = ctx.clone();
    let on_release = ctx.clone();
    let on_peer = ctx.clone();
    watches
        .clusters
        .controller()
        .reconcile_on(watches.machines.map_changed_to(changes::of_machine, |machine| {
            let name = machine.0.as_ref().ok()?.spec.cluster_ref.name.clone();
            Some(ObjectRef::new(&name).within(&machine.namespace()?))
        }))
        .reconcile_on(watches.clusters.map_changed_to(changes::of_cluster, move |peer| {
            let index = &on_peer.caches.cluster_index;
            let namespace = peer.namespace().unwrap_or_default();
            let mut clusters = index.object_refs(&cluster_key(&namespace, &peer.name_any()));
            clusters.extend(index.object_refs(&peer_groups_key(&namespace)));
            clusters
        }))
        .reconcile_on(watches.restores.map_changed_to(changes::of_restore, |restore| {
            let name = restore.0.as_ref().ok()?.spec.cluster_ref.name.clone();
            Some(ObjectRef::new(&name).within(&restore.namespace()?))
        }))
        .reconcile_on(watches.pools.map_to(|pool| {
            let name = pool.0.as_ref().ok()?.spec.cluster_ref.name.clone();
            Some(ObjectRef::new(&name).within(&pool.namespace()?))
        }))
        .reconcile_on(watches.hosts.changed_by(changes::of_host).flat_map_unordered(None, move |host| {
            let index = &on_host.caches.cluster_index;
            let mut clusters = index.object_refs(&host_key(&host.name_any()));
            clusters.extend(index.object_refs(&host_key(NO_HOST)));
            stagger(&on_host.clock, clusters)
        }))
        .reconcile_on(
            watches.releases.map_changed_to(changes::of_release, move |release| {
                clusters_of_release(&on_release, release)
            }),
        )
        .reconcile_on(
            ctx.child_clusters.triggers().map(|key| ObjectRef::new(&key.name).within(&key.namespace)),
        )
        .reconcile_on(
            ctx.host_changes.subscribe().map(|owner| ObjectRef::new(&owner.cluster).within(&owner.namespace)),
        )
        .reconcile_on(watches.upgrades.map_changed_to(changes::of_upgrade, |upgrade| {
            let name = upgrade.0.as_ref().ok()?.spec.cluster_ref.name.clone();
            Some(ObjectRef::new(&name).within(&upgrade.namespace()?))
        }))
}

/// Returns the clusters that have the version of the release or reference it.
fn clusters_of_release(
    ctx: &ControllerContext,
    release: &DeserializeGuard<KubernetesRelease>,
) -> Vec<ObjectRef<DeserializeGuard<DevCluster>>> {
    let name = release.name_any();
    let version = release.0.as_ref().map(|r| r.spec.version.as_str());
    let uses = |cluster: &&DevCluster| {
        let spec = &cluster.spec;
        version.is_ok_and(|v| v == spec.version) || spec.release_ref.as_ref().is_some_and(|r| r.name == name)
    };
    let state = ctx.caches.clusters.state();
    let clusters = state.iter().filter_map(|c| c.0.as_ref().ok());
    clusters.filter(uses).map(object_ref).collect()
}
