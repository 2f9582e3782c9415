//! Keeps the listeners and their targets in line with `spec.ports` of the clusters.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};

use kube::ResourceExt as _;
use seedbed_crds::{DevCluster, DevMachine, MachineAddressType, MachineRole, PowerState, PublishedPort};

use super::{
    listeners::{Claim, Listeners},
    observe,
    report::{Report, label},
    targets::{Target, request},
};
use crate::{daemons::changes::Changes, error::Error, objects::Key, seed_cluster::SeedCluster};

#[derive(Default)]
pub(super) struct Ports {
    listeners: Listeners,
    /// By the UID of the cluster.
    reports: BTreeMap<Option<String>, Report>,
}

impl Ports {
    pub(super) fn report(&self, cluster: &DevCluster) -> Report {
        self.reports.get(&cluster.uid()).cloned().unwrap_or_default()
    }

    pub(super) async fn update(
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
                    report.problems.insert(label(claim.address, port), problem);
                }
            }
        }
        Ok(())
    }
}

/// Returns each address of the cluster with its first entry. The schema does not know that an IPv6 address has several spellings.
fn claims(cluster: &DevCluster) -> Vec<(Claim, &PublishedPort)> {
    let mut seen = BTreeSet::new();
    let claims = cluster.spec.ports.iter().filter_map(|port| {
        let protocol = port.protocol.unwrap_or_default();
        let address = port.listen_address().filter(|address| seen.insert((protocol, *address)))?;
        let alike = cluster.spec.ports.iter().filter(|other| other.protocol.unwrap_or_default() == protocol);
        let all: Vec<_> = alike.filter_map(PublishedPort::listen_address).collect();
        Some((Claim::new(Key::of(cluster), protocol, address, &all), port))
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
