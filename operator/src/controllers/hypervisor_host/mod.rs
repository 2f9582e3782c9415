//! `HypervisorHost`: checks that a host is usable, and reports its resources and orphaned domains, networks
//! and volumes.

mod execute;
mod inventory_tracker;
mod node_route;
mod observe;
mod orphans;
mod retained_volumes;
mod status;
mod watches;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use inventory_tracker::InventoryTracker;
use kube::runtime::controller::Action;
use kube::{Api, ResourceExt};
use seedbed_crds::{HypervisorHost, Kind, OrphanPolicy};

use crate::cache::SharedWatches;
use crate::error::ReconcileError;
use crate::kube_ext::metadata::describe;
use crate::metrics::HostMetrics;
use crate::reconcile::ControllerContext;
use crate::reconcile::runner::run_controller;
use crate::runtime::jitter;

/// Interval between two observations of a host. No event reports a storage pool that fills up, or changes
/// that a user makes.
const RESYNC_INTERVAL: Duration = Duration::from_mins(1);
/// Interval between two attempts to reach a host.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Runs the controller until `shutdown` is ready.
pub async fn run(
    ctx: &Arc<ControllerContext>,
    watches: &SharedWatches,
    shutdown: impl Future<Output = ()> + Send + Sync + 'static,
) {
    let controller = watches::controller(ctx, watches);
    let reconciler = Arc::new(Reconciler { ctx: ctx.clone(), inventories: InventoryTracker::default() });
    let on_deletion = reconciler.clone();
    let controller =
        run_controller(controller, Kind::HypervisorHost.singular(), ctx.clone(), shutdown, move |host| {
            let reconciler = reconciler.clone();
            async move { reconciler.reconcile(&host).await }
        });
    // The controller's queue drops objects that no longer exist.
    let deletions = watches.hosts.deletions().for_each(|host| {
        on_deletion.evict(&host.name_any());
        futures::future::ready(())
    });
    futures::pin_mut!(controller, deletions);
    futures::future::select(controller, deletions).await;
}

struct Reconciler {
    ctx: Arc<ControllerContext>,
    inventories: InventoryTracker,
}

impl Reconciler {
    /// Observes the host, notifies other controllers of changes, deletes expired orphans, and updates the
    /// status.
    async fn reconcile(&self, cached: &HypervisorHost) -> Result<Action, ReconcileError> {
        let ctx = &*self.ctx;
        let api = Api::<HypervisorHost>::all(ctx.client.clone());
        let found =
            api.get_opt(&cached.name_any()).await.map_err(|e| ReconcileError::api(describe(cached), e))?;
        let Some(host) = found else {
            return Ok(Action::await_change());
        };
        let now = ctx.clock.now();
        let hypervisor = ctx.hosts.hypervisor(&host);
        let observed = observe::observe(hypervisor.as_ref()).await;
        if ctx.caches.host(&host.name_any()).is_none() {
            // The host was deleted in the meantime.
            self.evict(&host.name_any());
            return Ok(Action::await_change());
        }
        let owners = match &observed {
            Ok((_, inventory)) => observe::live_owner_uids(&host.name_any(), inventory, ctx).await?,
            Err(_) => BTreeSet::new(),
        };
        let mut details = Vec::new();
        if let Ok((_, inventory)) = &observed {
            details.extend(node_route::observe(&host, inventory, ctx).await);
            // After an error, the condition stays as it is.
            details.extend(hypervisor.free_space().await.ok().map(status::disk_space));
        }
        let status = status::build(&host, &observed, &owners, details, ctx, now);
        if let Ok((host_info, inventory)) = &observed {
            for owner in self.inventories.changed_owners(&host.name_any(), inventory) {
                ctx.host_changes.send(owner);
            }
            let figures = HostMetrics {
                memory_bytes: host_info.memory_bytes,
                memory_free_bytes: status::free_memory(&host, host_info, ctx),
                machines: status::count_managed_domains(inventory, &owners),
                orphans: status.orphans.len(),
            };
            ctx.metrics.set_host(&host.name_any(), figures);
        }
        if let (Ok((_, inventory)), OrphanPolicy::Delete) = (&observed, host.spec.orphan_policy) {
            execute::delete_expired(&host, &status.orphans, inventory, hypervisor.as_ref(), now).await?;
        }
        ctx.statuses.write(&api, &host, status).await?;
        let interval = if observed.is_ok() { RESYNC_INTERVAL } else { RETRY_INTERVAL };
        Ok(Action::requeue(jitter(&*ctx.random, interval)))
    }

    /// Removes everything that is cached for a deleted host.
    fn evict(&self, host: &str) {
        self.ctx.hosts.disconnect(host);
        self.inventories.remove(host);
        self.ctx.uploads.cancel(host);
        self.ctx.metrics.remove_host(host);
    }
}
