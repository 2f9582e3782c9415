//! Events that cause a reconcile of a `HypervisorHost`.

use std::sync::Arc;

use futures::StreamExt;
use kube::core::DeserializeGuard;
use kube::runtime::controller::Controller;
use kube::runtime::reflector::ObjectRef;
use seedbed_crds::HypervisorHost;

use crate::cache::SharedWatches;
use crate::reconcile::ControllerContext;

/// Returns a controller that also reconciles a host when its connection is established or lost.
pub fn controller(
    ctx: &Arc<ControllerContext>,
    watches: &SharedWatches,
) -> Controller<DeserializeGuard<HypervisorHost>> {
    let connection_changes = ctx.hosts.triggers().filter_map(|trigger| async move {
        // Events of single domains concern their machines.
        trigger.domain.is_none().then(|| ObjectRef::new(&trigger.host))
    });
    watches.hosts.controller().reconcile_on(connection_changes)
}
