//! The hidden command `publish-ports` and the command `cluster forward`: follow `spec.ports` of clusters, and forward connections from
//! this computer to them.

mod listeners;
mod observe;
mod targets;

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    time::Duration,
};

use kube::{
    Api, ResourceExt as _,
    api::{Patch, PatchParams},
};
use seedbed_crds::{DevCluster, DevMachine, MachineAddressType, MachineRole, PowerState, PublishedPort};
use seedbed_seed::Instance;
use serde_json::json;

use self::{
    listeners::{Claim, Listeners},
    targets::{Target, Targets, request},
};
use super::changes::Changes;
use crate::{console::Console, error::Error, objects::Key, seed_cluster::SeedCluster};

/// The annotation in which an instance says why ports of a cluster are not published, as JSON by their addresses.
const PROBLEMS_ANNOTATION: &str = "seedbed.dev/port-problems";
/// The annotation in which an instance says where the ports of a cluster lead, as JSON.
const TARGETS_ANNOTATION: &str = "seedbed.dev/port-targets";
/// The time after which a port that was in use, and a cluster that did not answer, are tried again.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
const IDLE_INTERVAL: Duration = Duration::from_mins(1);

/// The state of the ports of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Report {
    problems: BTreeMap<String, String>,
    /// What the cluster said when it last answered.
    targets: Targets,
}

impl Report {
    fn recorded(cluster: &DevCluster) -> Self {
        let text = |name| cluster.annotations().get(name).map_or("", String::as_str);
        Self {
            problems: serde_json::from_str(text(PROBLEMS_ANNOTATION)).unwrap_or_default(),
            targets: serde_json::from_str(text(TARGETS_ANNOTATION)).unwrap_or_default(),
        }
    }

    async fn record(&self, seed: &SeedCluster, cluster: &DevCluster) -> Result<(), Error> {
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
    fn lines(&self, ports: &[PublishedPort], condition: &str) -> Vec<String> {
        let mut seen = BTreeSet::new();
        let lines = ports.iter().filter_map(|port| {
            let address = port.listen_address()?.to_string();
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

/// Returns a line for each port of the cluster.
pub(crate) fn describe(cluster: &DevCluster, has_instance: bool) -> Vec<String> {
    let condition = format!(" while `kubectl seedbed cluster forward {}` runs", cluster.name_any());
    Report::recorded(cluster).lines(&cluster.spec.ports, if has_instance { "" } else { &condition })
}

/// Runs until the supervisor stops it.
pub(crate) async fn publish_ports(instance: &Instance, console: &Console) -> Result<(), Error> {
    let (seed, mut ports) = (SeedCluster::of_instance(instance)?, Ports::default());
    loop {
        let (mut changes, mut has_ports) = (Changes::default(), true);
        let update = async {
            let clusters: Vec<DevCluster> =
                changes.list(seed.list_api()).await.map_err(seed.failed("list the clusters"))?;
            has_ports = clusters.iter().any(|cluster| !cluster.spec.ports.is_empty());
            ports.update(&seed, &clusters, &mut changes).await?;
            for cluster in &clusters {
                ports.report(cluster).record(&seed, cluster).await?;
            }
            Ok::<(), Error>(())
        };
        if let Err(error) = update.await {
            console.print_error(&error.to_string());
        }
        changes.next(if has_ports { RETRY_INTERVAL } else { IDLE_INTERVAL }).await;
    }
}

/// Runs until the user interrupts it, or the cluster is deleted.
pub(crate) async fn forward(seed: &SeedCluster, name: &str, console: &Console) -> Result<(), Error> {
    let (cluster, seed) = (seed.get::<DevCluster>(name).await?, seed.in_own_namespace());
    if seed.instance.is_some() {
        console.print_step("unchanged", "an instance publishes the ports of its clusters automatically");
        return Ok(());
    }
    if cluster.spec.ports.is_empty() {
        return Err(Error::message(format!(
            "{} has no ports to forward: add them to spec.ports",
            Key::of(&cluster).for_kubectl()
        )));
    }
    let (mut ports, mut shown) = (Ports::default(), Vec::new());
    loop {
        let mut changes = Changes::default();
        let update = async {
            let mut clusters: Vec<DevCluster> =
                changes.list(seed.api()).await.map_err(seed.failed("list the clusters"))?;
            clusters.retain(|found| found.uid() == cluster.uid());
            ports.update(&seed, &clusters, &mut changes).await?;
            Ok::<_, Error>(
                clusters.pop().map(|cluster| ports.report(&cluster).lines(&cluster.spec.ports, "")),
            )
        };
        let lines = match update.await {
            Ok(None) => {
                return Err(Error::Unfinished {
                    object: Key::of(&cluster).for_kubectl(),
                    message: "it was deleted".to_owned(),
                });
            }
            Ok(Some(lines)) => lines,
            Err(error) => vec![error.to_string()],
        };
        lines.iter().filter(|line| !shown.contains(*line)).for_each(|line| console.print_step("port", line));
        shown = lines;
        changes.next(RETRY_INTERVAL).await;
    }
}

#[derive(Default)]
struct Ports {
    listeners: Listeners,
    /// By the UID of the cluster.
    reports: BTreeMap<Option<String>, Report>,
}

impl Ports {
    fn report(&self, cluster: &DevCluster) -> Report {
        self.reports.get(&cluster.uid()).cloned().unwrap_or_default()
    }

    async fn update(
        &mut self,
        seed: &SeedCluster,
        clusters: &[DevCluster],
        changes: &mut Changes,
    ) -> Result<(), Error> {
        let mut clusters: Vec<_> = clusters.iter().filter(|cluster| !cluster.spec.ports.is_empty()).collect();
        // Of two clusters with the same port, the older one gets it after a restart too.
        clusters.sort_by_key(|cluster| cluster.creation_timestamp());
        let wanted: Vec<_> =
            clusters.iter().flat_map(|cluster| claims(cluster)).map(|(claim, _)| claim).collect();
        self.listeners.close_all_but(&wanted).await;
        self.reports.retain(|uid, _| clusters.iter().any(|cluster| cluster.uid() == *uid));
        if clusters.is_empty() {
            return Ok(());
        }
        let machines: Vec<DevMachine> =
            changes.list(seed.list_api()).await.map_err(seed.failed("list the machines"))?;
        for cluster in clusters {
            let nodes = running_nodes(cluster, &machines);
            let report = self.reports.entry(cluster.uid()).or_insert_with(|| Report::recorded(cluster));
            if !nodes.is_empty()
                && let Ok(Some(child)) = seed.child(cluster).await
                && let Some(found) =
                    observe::targets(child, &cluster.spec.ports, &report.targets, changes).await
            {
                report.targets = found;
            }
            let network =
                cluster.status.as_ref().and_then(|status| status.network.as_ref()?.node_cidr.parse().ok());
            report.problems.clear();
            for (claim, port) in claims(cluster) {
                let Ok(number) = u16::try_from(port.port) else { continue };
                // The nodes have the port of an API server before it answers.
                let target =
                    report.targets.get(&request(port)).or(port.service.is_none().then_some(&Target::Nodes));
                let addresses = target.map(|target| target.addresses(number, network, &nodes));
                if let Err(problem) = self.listeners.publish(&claim, addresses.unwrap_or_default()) {
                    report.problems.insert(claim.address.to_string(), problem);
                }
            }
        }
        Ok(())
    }
}

/// Returns each address of the cluster with its first entry. The schema does not know that an IPv6 address has several spellings.
fn claims(cluster: &DevCluster) -> Vec<(Claim, &PublishedPort)> {
    let all: Vec<_> = cluster.spec.ports.iter().filter_map(PublishedPort::listen_address).collect();
    let mut seen = BTreeSet::new();
    let claims = cluster.spec.ports.iter().filter_map(|port| {
        let address = port.listen_address().filter(|address| seen.insert(*address))?;
        Some((Claim::new(Key::of(cluster), address, &all), port))
    });
    claims.collect()
}

/// Returns the addresses of the cluster's machines, control planes first.
fn running_nodes(cluster: &DevCluster, machines: &[DevMachine]) -> Vec<IpAddr> {
    let is_member = |machine: &&DevMachine| {
        machine.namespace() == cluster.namespace() && machine.spec.cluster_ref.name == cluster.name_any()
    };
    let mut members: Vec<_> = machines.iter().filter(is_member).collect();
    members.sort_by_key(|machine| machine.spec.role != MachineRole::ControlPlane);
    let running = members
        .iter()
        .filter_map(|machine| machine.status.as_ref())
        .filter(|status| status.power_state == Some(PowerState::Running));
    let addresses = running
        .flat_map(|status| &status.addresses)
        .filter(|found| found.type_ == MachineAddressType::InternalIP);
    addresses.filter_map(|found| found.address.parse().ok()).collect()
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
