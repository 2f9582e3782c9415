//! The state of a cluster's ports, as annotations of the cluster and as lines for the user.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::SocketAddr,
};

use kube::{
    Api, ResourceExt as _,
    api::{Patch, PatchParams},
};
use seedbed_crds::{DevCluster, PortProtocol, PublishedPort};
use serde_json::json;

use super::targets::{Target, Targets, request};
use crate::{error::Error, seed_cluster::SeedCluster};

/// The annotation in which an instance says why ports of a cluster are not published, as JSON by their addresses.
const PROBLEMS_ANNOTATION: &str = "seedbed.dev/port-problems";
/// The annotation in which an instance says where the ports of a cluster lead, as JSON.
const TARGETS_ANNOTATION: &str = "seedbed.dev/port-targets";

/// The state of the ports of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Report {
    pub(super) problems: BTreeMap<String, String>,
    /// What the cluster said when it last answered.
    pub(super) targets: Targets,
}

impl Report {
    pub(super) fn recorded(cluster: &DevCluster) -> Self {
        let text = |name| cluster.annotations().get(name).map_or("", String::as_str);
        Self {
            problems: serde_json::from_str(text(PROBLEMS_ANNOTATION)).unwrap_or_default(),
            targets: serde_json::from_str(text(TARGETS_ANNOTATION)).unwrap_or_default(),
        }
    }

    pub(super) async fn record(&self, seed: &SeedCluster, cluster: &DevCluster) -> Result<(), Error> {
        if Self::recorded(cluster) != *self {
            let problems = (!self.problems.is_empty()).then(|| json!(self.problems).to_string());
            let targets = (!self.targets.is_empty()).then(|| json!(self.targets).to_string());
            let annotations = json!({PROBLEMS_ANNOTATION: problems, TARGETS_ANNOTATION: targets});
            let patch = Patch::Merge(json!({"metadata": {"annotations": annotations}}));
            let api =
                Api::<DevCluster>::namespaced(seed.client.clone(), &cluster.namespace().unwrap_or_default());
            api.patch(&cluster.name_any(), &PatchParams::default(), &patch)
                .await
                .map_err(seed.failed("annotate the cluster"))?;
        }
        Ok(())
    }

    /// Returns a line for each port. `condition` says when it works.
    pub(super) fn lines(&self, ports: &[PublishedPort], condition: &str) -> Vec<String> {
        let mut seen = BTreeSet::new();
        let lines = ports.iter().filter_map(|port| {
            let address = label(port.listen_address()?, port);
            if !seen.insert(address.clone()) {
                return Some(format!("{address} is in spec.ports twice: remove the second entry"));
            }
            if let Some(problem) = self.problems.get(&address) {
                return Some(format!("{address} is not published: {problem}"));
            }
            let owner = match (self.targets.get(&request(port)), &port.service) {
                (Some(Target::Unusable(why)), _) => {
                    return Some(format!("{address} is not forwarded: {why}"));
                }
                (Some(Target::Service { name, .. }), _) => format!(" of Service {name}"),
                (Some(Target::Nodes | Target::Pods), _) => " of the nodes".to_owned(),
                (None, Some(service)) => format!(" of Service {}", service.qualified()),
                (None, None) => String::new(),
            };
            Some(format!("{address} forwards to port {}{owner}{condition}", port.port))
        });
        lines.collect()
    }
}

/// Names a port of this computer, such as `127.0.0.1:80` or `127.0.0.1:53/udp`.
pub(super) fn label(address: SocketAddr, port: &PublishedPort) -> String {
    match port.protocol.unwrap_or_default() {
        PortProtocol::Tcp => address.to_string(),
        PortProtocol::Udp => format!("{address}/udp"),
    }
}

/// Returns a line for each port of the cluster.
pub(crate) fn describe(cluster: &DevCluster, has_instance: bool) -> Vec<String> {
    let condition = format!(" while `kubectl seedbed cluster forward {}` runs", cluster.name_any());
    Report::recorded(cluster).lines(&cluster.spec.ports, if has_instance { "" } else { &condition })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn describe_names_the_target_of_each_port() {
        let targets = json!({
            "80": {"service": {"name": "traefik/traefik", "address": "10.64.0.205"}}, "81": "nodes",
            "default/web:80": {"unusable": "Service default/web does not exist"},
        });
        let ports = json!([
            {"hostPort": 1, "port": 80}, {"hostPort": 1, "port": 81, "address": "127.0.0.2"},
            {"hostPort": 2, "port": 80, "service": {"name": "web"}}, {"hostPort": 3, "port": 82},
        ]);
        let metadata = json!({"annotations": {TARGETS_ANNOTATION: targets.to_string()}});
        let cluster = json!({"metadata": metadata, "spec": {"version": "v1.35.4", "ports": ports}});
        assert_eq!(
            describe(&serde_json::from_value(cluster).unwrap(), true),
            [
                "127.0.0.1:1 forwards to port 80 of Service traefik/traefik",
                "127.0.0.2:1 forwards to port 81 of the nodes",
                "127.0.0.1:2 is not forwarded: Service default/web does not exist",
                "127.0.0.1:3 forwards to port 82",
            ]
        );
    }
}
