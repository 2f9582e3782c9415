//! The DNS records of a cluster's network: its host aliases, its named nodes, the former names of its API server, and its peers.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use seedbed_crds::DevClusterSpec;
use seedbed_hypervisor::DnsRecord;
use seedbed_planner::peers::Link;
use seedbed_planner::{former_endpoints, ipam, names};

use super::scope::ClusterScope;
use crate::kube_ext::metadata;

const HOST_NAME: &str = "host.seedbed.internal";

/// Returns the records; none before the cluster has a host and a node CIDR.
pub fn desired(scope: &ClusterScope) -> Option<BTreeSet<DnsRecord>> {
    let parse = |text: &Option<String>| text.as_ref()?.parse::<Ipv4Addr>().ok();
    let allocations = scope.allocations()?;
    let gateway = ipam::gateway(&allocations.node_cidr)?;
    let host = parse(&scope.host.as_ref()?.0.spec.host_address).unwrap_or(gateway);
    let mut hosts = BTreeMap::from([(host, BTreeSet::from([HOST_NAME.to_owned()]))]);
    for alias in &scope.cluster.spec.host_aliases {
        hosts.entry(parse(&alias.ip).unwrap_or(host)).or_default().extend(alias.hostnames.iter().cloned());
    }
    // DHCP publishes only the names of the machines.
    let zone = names::dns_zone(&metadata::namespace(&scope.cluster), &metadata::name(&scope.cluster));
    for machine in &scope.machines {
        if let Some(node) = &machine.spec.node_name
            && let Some(allocation) = allocations.machine(&metadata::name(machine), &metadata::uid(machine))
        {
            hosts.entry(allocation.ip).or_default().insert(format!("{node}.{zone}"));
        }
    }
    let former = former_endpoints::usable(&scope.cluster.spec, allocations);
    for name in former.filter(|host| former_endpoints::address(host).is_none()) {
        let peer =
            scope.peers.iter().flat_map(|(_, link)| link).find(|link| link.endpoint.as_ref() == Some(name));
        if let Some(nodes) = peer.map_or(Some(allocations.node_cidr), |link| link.nodes) {
            hosts.entry(ipam::api_server_address(&nodes)).or_default().insert(name.clone());
        }
    }
    let hosts = hosts.into_iter().map(|(address, names)| DnsRecord::Host { address, names });
    Some(hosts.chain(scope.peers.iter().flat_map(|(_, link)| link).map(peer_record)).collect())
}

/// libvirt has no setting that connects two networks. `config/libvirt/seedbed-peers` reads these records, and does it.
fn peer_record(link: &Link) -> DnsRecord {
    let value = match link.pods {
        None => "nodes".to_owned(),
        Some(pods) if link.has_static_routes => format!("pods-by-node={pods}"),
        Some(pods) => format!("pods={pods}"),
    };
    DnsRecord::Text { name: format!("{}.peer.seedbed.internal", link.uid), value }
}

/// Describes a name in `spec.hostAliases` that cannot get its address.
pub fn invalid_alias(spec: &DevClusterSpec) -> Option<String> {
    let mut taken: BTreeSet<&str> =
        spec.control_plane_endpoint.as_deref().into_iter().chain([HOST_NAME]).collect();
    spec.host_aliases.iter().flat_map(|alias| &alias.hostnames).find_map(|name| {
        let problem = match name.rsplit('.').next() {
            Some("local" | "localhost") => {
                "nodes do not use DNS to resolve this domain: use a domain such as .test"
            }
            _ if !taken.insert(name) => "that name already has an address: remove it",
            _ => return None,
        };
        Some(format!("spec.hostAliases has {name}, but {problem}"))
    })
}
