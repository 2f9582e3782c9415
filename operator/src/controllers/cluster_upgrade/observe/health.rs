//! Observes what the soak and the verification of an upgrade monitor.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use jiff::SignedDuration;
use k8s_openapi::api::core::v1::Node;
use kube::ResourceExt;
use seedbed_crds::{RequestCounts, UpgradeStep};
use seedbed_planner::Observed;
use seedbed_planner::upgrade::execution::health::{self, HealthObservation, JoinedMachine};
use seedbed_planner::upgrade::execution::{Health, SoakObservation};
use seedbed_planner::upgrade::preflight::ControlPlanePod;

use crate::child::nodes;
use crate::controllers::cluster_upgrade::scope::UpgradeScope;
use crate::controllers::cluster_upgrade::{Reconciler, checks};
use crate::kube_ext::metadata;
use crate::reconcile::ControllerContext;

/// Observes the cluster during the soak.
pub async fn soak(
    scope: &UpgradeScope,
    step: &UpgradeStep,
    soak: Duration,
    reconciler: &Reconciler,
) -> (Health, SoakObservation) {
    let ctx = &*reconciler.ctx;
    let child = &scope.child;
    let pods = child.control_plane_pods().await;
    let health = health(scope, &pods, None, ctx).await;
    let restarts = pods.map(|pods| pods.into_iter().map(|pod| (pod.name, pod.restarts)).collect());
    if let Health::Unhealthy(why) = &health {
        // Requests to an unreachable API server would only time out, and results of an unhealthy one do not
        // count.
        let observed = SoakObservation { restarts, ..SoakObservation::unknown(why.into()) };
        return (health, observed);
    }
    // Results from before the end of the soak do not count for its end.
    let now = ctx.clock.now();
    let elapsed = step.started_at.as_ref().map(|at| now.duration_since(at.0));
    let is_over =
        elapsed.is_some_and(|elapsed| SignedDuration::try_from(soak).is_ok_and(|soak| elapsed >= soak));
    let key = format!("{} {is_over}", metadata::uid(&scope.upgrade));
    let requests = requests(scope, &key, reconciler).await;
    let (checks, pod_problems) = checks::observe(scope, &key, reconciler).await;
    (health, SoakObservation { restarts, requests, checks, pod_problems })
}

/// Returns the cached request counts of the API server, or queries them.
async fn requests(scope: &UpgradeScope, key: &str, reconciler: &Reconciler) -> Observed<RequestCounts> {
    let ctx = &*reconciler.ctx;
    let clock = &ctx.clock;
    if let Some(known) = reconciler.request_counts.get(key, clock.elapsed()) {
        return known;
    }
    let found = scope.child.request_counts().await;
    reconciler.request_counts.insert(key, found.clone(), clock.elapsed());
    found
}

/// Returns the health of the cluster: during the soak, or at the end, when all kubelets except those in `at_end` have the new version.
pub async fn health(
    scope: &UpgradeScope,
    pods: &Observed<Vec<ControlPlanePod>>,
    at_end: Option<&BTreeSet<String>>,
    ctx: &ControllerContext,
) -> Health {
    let serving = Observed::from(scope.child.api_server_version().await);
    let joined = |nodes: &[Arc<Node>], name: String| JoinedMachine {
        may_lag: at_end.is_some_and(|lagging| lagging.contains(&name)),
        kubelet: nodes.iter().find(|node| node.name_any() == name).map(|node| {
            let version = nodes::is_ready(node).then(|| nodes::kubelet_version(node).to_owned());
            version.ok_or_else(|| nodes::not_ready_message(node))
        }),
        name,
    };
    let nodes = scope.child.cached_state().nodes;
    health::check(&HealthObservation {
        to: scope.to,
        emulated: scope.emulated().filter(|_| at_end.is_none()),
        api_server: serving.map(|serving| (serving.version, serving.emulation_version)),
        pods,
        machines: nodes.map(|nodes| scope.joined(ctx).into_iter().map(|name| joined(&nodes, name)).collect()),
        is_end: at_end.is_some(),
    })
}
