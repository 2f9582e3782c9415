//! One controller for each kind. Each reconcile observes, decides, executes at most one effect, and updates
//! the status.

mod argocd_registration;
mod cluster_restore;
mod cluster_snapshot;
mod cluster_upgrade;
mod dev_cluster;
mod dev_machine;
mod hypervisor_host;
mod kubernetes_release;
mod node_pool;

use std::future::Future;
use std::sync::Arc;

use futures::FutureExt;

use crate::cache::{ObjectCaches, SharedWatches};
use crate::metrics::targets::Targets;
use crate::monitoring::Relay;
use crate::reconcile::{ControllerContext, Services};

/// Names of the controllers of all kinds, in metrics and in `/readyz`.
const NAMES: [&str; 8] = [
    "devcluster",
    "nodepool",
    "devmachine",
    "hypervisorhost",
    "kubernetesrelease",
    "clusterupgrade",
    "clustersnapshot",
    "clusterrestore",
];

/// Runs all controllers until `shutdown` is ready and all running reconciles are finished.
pub async fn run(services: Services, shutdown: impl Future<Output = ()> + Send + 'static) {
    let (watches, run_watches) = SharedWatches::new(&services.client);
    let ctx = Arc::new(ControllerContext::new(&services, ObjectCaches::new(&watches)));
    ctx.metrics.register_objects(
        watches.clusters.store(),
        watches.pools.store(),
        watches.machines.store(),
        watches.upgrades.store(),
    );
    let targets: Arc<dyn Targets> = Arc::new(Relay::new(ctx.clone()));
    ctx.metrics.register_targets(&targets);
    for name in NAMES {
        ctx.health.set_synced(name, false);
    }
    let shutdown = shutdown.shared();
    let controllers = async {
        futures::join!(
            dev_cluster::run(&ctx, &watches, shutdown.clone()),
            node_pool::run(&ctx, &watches, shutdown.clone()),
            dev_machine::run(&ctx, &watches, shutdown.clone()),
            hypervisor_host::run(&ctx, &watches, shutdown.clone()),
            kubernetes_release::run(&ctx, &watches, shutdown.clone()),
            argocd_registration::run(&ctx, &watches, shutdown.clone()),
            cluster_snapshot::run(&ctx, &watches, shutdown.clone()),
            cluster_restore::run(&ctx, &watches, shutdown.clone()),
            cluster_upgrade::run(&ctx, &watches, shutdown),
        )
    };
    let caches = async { futures::join!(run_watches, ctx.caches.run_sync(&ctx.health)) };
    // The watches never end by themselves. They are dropped after the controllers have stopped.
    futures::pin_mut!(controllers, caches);
    futures::future::select(controllers, caches).await;
}
