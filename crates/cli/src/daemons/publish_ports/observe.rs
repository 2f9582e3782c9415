//! Asks a child cluster for the targets of its ports, and records there which Service has each.
//!
//! The record is in the child cluster, so that it goes with the Services into every snapshot and clone.

use std::{collections::BTreeMap, time::Duration};

use k8s_openapi::api::core::v1::{ConfigMap, Pod, Service};
use kube::{
    Api, Client,
    api::{ListParams, Patch, PatchParams},
};
use seedbed_crds::PublishedPort;
use serde_json::json;
use tokio::time::timeout;

use super::targets::{self, Target, Targets, request};
use crate::daemons::changes::Changes;

/// The `ConfigMap` in `kube-system` with the holder of each port.
const HOLDERS: &str = "seedbed-published-ports";
/// The ports of other clusters wait meanwhile.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns none if the cluster does not answer. `before` is its last answer.
pub(super) async fn targets(
    child: Client,
    ports: &[PublishedPort],
    before: &Targets,
    changes: &mut Changes,
) -> Option<Targets> {
    let services = answer(changes.list(Api::<Service>::all(child.clone()))).await?;
    let records = Api::<ConfigMap>::namespaced(child.clone(), "kube-system");
    let recorded = answer(records.get_opt(HOLDERS)).await?.and_then(|found| found.data).unwrap_or_default();
    let mut found = Targets::new();
    let mut holders = BTreeMap::clone(&recorded);
    for port in ports {
        let key = request(port);
        if let Some(service) = &port.service {
            found.insert(key, targets::named(&service.qualified(), port.into(), &services));
            continue;
        }
        let earlier = [recorded.get(&key).map(String::as_str), before.get(&key).and_then(Target::holder)];
        let earlier: Vec<_> = earlier.into_iter().flatten().collect();
        let mut target = targets::unnamed(port.into(), &earlier, &services, &[]);
        // Only a Service that is about to take the port is worth a list of all pods.
        if target.holder().is_some_and(|holder| earlier.first() != Some(&holder)) {
            let pods = answer(Api::<Pod>::all(child.clone()).list(&ListParams::default())).await?;
            target = targets::unnamed(port.into(), &earlier, &services, &pods.items);
        }
        holders.extend(target.holder().map(|holder| (key.clone(), holder.to_owned())));
        found.insert(key, target);
    }
    if holders != recorded {
        let record =
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": HOLDERS}, "data": holders});
        // If the cluster refuses the record, its last answer keeps the ports in place, and the next update tries again.
        answer(records.patch(HOLDERS, &PatchParams::apply("kubectl-seedbed").force(), &Patch::Apply(record)))
            .await;
    }
    Some(found)
}

async fn answer<T>(request: impl Future<Output = kube::Result<T>>) -> Option<T> {
    timeout(REQUEST_TIMEOUT, request).await.ok()?.ok()
}
