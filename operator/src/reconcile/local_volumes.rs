//! Reads which machines of a cluster hold volumes, before the operator deletes or creates one.

use seedbed_crds::{DevCluster, DevMachine, NodePool};
use seedbed_planner::Observed;
use seedbed_planner::decision::Wait;
use seedbed_planner::local_volumes::{self, LocalVolumes};

use crate::error::ReconcileError;
use crate::reconcile::ControllerContext;
use crate::resources::cluster::is_initialized;
use crate::resources::machine;

/// Reads the volumes from the cluster's API. A watch could lack the newest.
pub async fn read(
    cluster: &DevCluster,
    ctx: &ControllerContext,
) -> Result<Observed<LocalVolumes>, ReconcileError> {
    match try_read(cluster, ctx).await {
        Err(error) if !error.is_newer_format() => Ok(Observed::unknown(error.to_string())),
        result => result,
    }
}

async fn try_read(
    cluster: &DevCluster,
    ctx: &ControllerContext,
) -> Result<Observed<LocalVolumes>, ReconcileError> {
    let stored = ctx.cluster_state.allocations(cluster).await?;
    if !is_initialized(cluster, stored.as_ref().map(|stored| &stored.allocations)) {
        return Ok(Observed::Known(LocalVolumes::default()));
    }
    let Some(child) = ctx.child_clients.client_for(cluster, stored.as_ref()).await? else {
        return Ok(Observed::NOT_READ);
    };
    // A request would only hold the reconcile up until its timeout.
    if let (true, Observed::Unknown(why)) = (child.has_synced(), child.cached_state().api_version) {
        return Ok(Observed::Unknown(why));
    }
    Ok(Observed::Known(child.local_volumes().await?))
}

/// Returns why the operator must not delete the machine, or `None` if it may. `pool` is that of a worker.
pub fn protection(
    volumes: &Observed<LocalVolumes>,
    machine: &DevMachine,
    cluster: &DevCluster,
    pool: Option<&NodePool>,
) -> Option<Wait> {
    // Its volumes are gone already.
    if machine::is_lost(machine) && machine.spec.machine.extra_disks.is_empty() {
        return None;
    }
    let (policy, field) = match &machine.spec.pool_ref {
        Some(reference) => (
            pool.map(|pool| pool.spec.local_volume_policy).unwrap_or_default(),
            format!("spec.localVolumePolicy of NodePool {}", reference.name),
        ),
        None => {
            (cluster.spec.control_plane.local_volume_policy, "spec.controlPlane.localVolumePolicy".to_owned())
        }
    };
    local_volumes::protection(volumes, machine.node_name(), policy, &field)
}
