//! Observes a host, and which owners of its resources exist.

use std::collections::BTreeSet;

use kube::Api;
use kube::api::{ListParams, PartialObjectMeta};
use seedbed_crds::{DevCluster, DevMachine};
use seedbed_hypervisor::{HostInfo, Hypervisor, HypervisorError, Inventory};

use super::orphans::created_resources;
use crate::error::ReconcileError;
use crate::kube_ext::{list, metadata};
use crate::reconcile::ControllerContext;

pub async fn observe(hypervisor: &dyn Hypervisor) -> Result<(HostInfo, Inventory), HypervisorError> {
    Ok((hypervisor.host().await?, hypervisor.inventory().await?))
}

/// Returns the UIDs of all existing owners. If the caches lack one, it lists the objects from the API server.
/// Otherwise, a new machine would be reported as orphaned.
pub async fn live_owner_uids(
    host: &str,
    inventory: &Inventory,
    ctx: &ControllerContext,
) -> Result<BTreeSet<String>, ReconcileError> {
    let mut known = cached_owner_uids(inventory, ctx);
    // A new machine has volumes before it has a domain.
    known.extend(ctx.caches.machines_on_host(host).map(|machine| metadata::uid(&machine)));
    if created_resources(inventory, &ctx.seed_uid).iter().all(|resource| known.contains(resource.owner_uid)) {
        return Ok(known);
    }
    let mut uids = BTreeSet::new();
    let clusters = Api::<PartialObjectMeta<DevCluster>>::all(ctx.client.clone());
    list::for_each(&clusters, ListParams::default(), |found| uids.extend(found.metadata.uid))
        .await
        .map_err(|e| ReconcileError::api("DevClusters: list", e))?;
    let ids: Vec<_> = uids.iter().map(|uid: &String| seedbed_planner::volumes::cluster_id(uid)).collect();
    uids.extend(ids);
    let machines = Api::<PartialObjectMeta<DevMachine>>::all(ctx.client.clone());
    list::for_each(&machines, ListParams::default(), |found| uids.extend(found.metadata.uid))
        .await
        .map_err(|e| ReconcileError::api("DevMachines: list", e))?;
    Ok(uids)
}

/// Returns the UIDs of the owners that are in the caches.
fn cached_owner_uids(inventory: &Inventory, ctx: &ControllerContext) -> BTreeSet<String> {
    let machines = inventory.domains.iter().filter_map(|domain| {
        let owner = domain.owner.as_ref()?;
        ctx.caches.machine_uid(&owner.namespace, owner.machine.as_deref()?)
    });
    let clusters = inventory.networks.iter().filter_map(|network| {
        let owner = network.owner.as_ref()?;
        ctx.caches.cluster_uid(&owner.namespace, &owner.cluster)
    });
    machines.chain(clusters).collect()
}
