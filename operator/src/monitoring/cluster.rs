//! The metrics of a cluster as a whole: its nodes, its pods and its certificate authorities.

use std::collections::BTreeMap;

use kube::ResourceExt;
use seedbed_crds::DevCluster;
use seedbed_pki::{ClusterPki, Lifetime};
use tower::BoxError;

use super::summary::certificate_expiry;
use crate::metrics::text::{Family, float};
use crate::reconcile::ControllerContext;

const NODE_CONDITIONS: [&str; 4] = ["Ready", "DiskPressure", "MemoryPressure", "PIDPressure"];

pub(super) async fn render(
    cluster: &DevCluster,
    keys: &ClusterPki,
    ctx: &ControllerContext,
) -> Result<String, BoxError> {
    let stored = ctx.cluster_state.allocations(cluster).await?;
    let child =
        ctx.child_clients.client_for(cluster, stored.as_ref()).await?.ok_or("the cluster has no address")?;
    let mut pods = Family::gauge("seedbed_cluster_pods", "Number of pods, by their state.", &["state"]);
    for (state, count) in child.pod_states().await? {
        pods.add([state], f64::from(count));
    }
    let mut conditions = Family::gauge(
        "seedbed_node_condition",
        "Conditions of the machines' nodes: 1 if the status is True, otherwise 0.",
        &["condition", "machine"],
    );
    // Users can create any number of nodes without a machine.
    let machines: BTreeMap<_, _> = ctx
        .caches
        .machines_of_cluster(cluster)
        .iter()
        .map(|machine| (machine.node_name().to_owned(), machine.name_any()))
        .collect();
    let state = child.cached_state();
    for node in state.nodes.known().into_iter().flatten() {
        let Some(machine) = machines.get(&node.name_any()) else { continue };
        let found = || node.status.iter().flat_map(|status| status.conditions.iter().flatten());
        for type_ in NODE_CONDITIONS {
            let is_true = found().any(|condition| condition.type_ == type_ && condition.status == "True");
            conditions.add([type_, machine], f64::from(u8::from(is_true)));
        }
    }
    let mut expiry = certificate_expiry();
    for (name, ca) in [("ca", &keys.ca), ("etcd-ca", &keys.etcd_ca), ("front-proxy-ca", &keys.front_proxy_ca)]
    {
        expiry.add([name], float(Lifetime::of_certificate(name, &ca.cert_pem)?.not_after));
    }
    Ok(Family::join([pods, conditions, expiry]))
}
