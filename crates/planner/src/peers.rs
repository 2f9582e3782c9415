//! Decides what a cluster reaches of the clusters that it names as its peers, and of those in its peer group.

use ipnet::Ipv4Net;
use seedbed_crds::conditions::{Reason, condition};
use seedbed_crds::{CniType, DevCluster, HypervisorHost};

use crate::conditions::ConditionUpdate;
use crate::ipam;

/// The way into the network of a peer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Link {
    pub uid: String,
    /// The node CIDR of the peer, once it has one.
    pub nodes: Option<Ipv4Net>,
    /// Its `spec.controlPlaneEndpoint`.
    pub endpoint: Option<String>,
    /// The pod CIDR of the peer, unless the cluster reaches something else at these addresses.
    pub pods: Option<Ipv4Net>,
    /// Whether the address of a pod tells its node.
    pub has_static_routes: bool,
}

/// The peers by their names, each with its link or the reason why it has none.
pub type Peers = Vec<(String, Result<Link, String>)>;

/// `find` returns the cluster with a namespace and a name. `grouped` has at least the clusters of the same peer group.
pub fn decide(
    cluster: &DevCluster,
    host: &HypervisorHost,
    grouped: &[DevCluster],
    find: impl Fn(&str, &str) -> Option<DevCluster>,
) -> Peers {
    let of_group = grouped.iter().filter(|other| are_in_one_group(cluster, other)).filter_map(key);
    let unlisted = of_group.filter(|other| cluster.peers().all(|listed| listed != *other));
    let found: Vec<_> = cluster
        .peers()
        .chain(unlisted)
        .map(|(namespace, name)| (name, check(cluster, find(namespace, name), host)))
        .collect();
    let link = |peer: &DevCluster| {
        let all = found.iter().flat_map(|(_, other)| other).chain([cluster]);
        let pods = all
            .clone()
            .filter(|other| other.metadata.uid != peer.metadata.uid)
            .map(|other| &other.spec.network.pod_cidr);
        let nodes = all.flat_map(|other| &other.spec.network.node_cidr);
        let used =
            pods.chain(nodes).chain([&cluster.spec.network.service_cidr, &host.spec.node_address_range]);
        let is_free = |pods: &Ipv4Net| {
            !used.filter_map(|text| text.parse().ok()).any(|range| ipam::overlaps(pods, &range))
        };
        Link {
            uid: peer.metadata.uid.clone().unwrap_or_default(),
            nodes: peer.status.as_ref().and_then(|status| status.network.as_ref()?.node_cidr.parse().ok()),
            endpoint: peer.spec.control_plane_endpoint.clone(),
            pods: peer.spec.network.pod_cidr.parse().ok().filter(is_free),
            has_static_routes: peer.spec.cni.type_ == CniType::Bridge,
        }
    };
    found
        .iter()
        .map(|(name, peer)| ((*name).to_owned(), peer.as_ref().map(link).map_err(Clone::clone)))
        .collect()
}

fn key(cluster: &DevCluster) -> Option<(&str, &str)> {
    cluster.metadata.namespace.as_deref().zip(cluster.metadata.name.as_deref())
}

fn are_in_one_group(cluster: &DevCluster, other: &DevCluster) -> bool {
    cluster.spec.network.peer_group.is_some()
        && cluster.spec.network.peer_group == other.spec.network.peer_group
        && cluster.metadata.namespace == other.metadata.namespace
        && cluster.metadata.name != other.metadata.name
}

fn check(
    cluster: &DevCluster,
    peer: Option<DevCluster>,
    host: &HypervisorHost,
) -> Result<DevCluster, String> {
    let host_name = host.metadata.name.as_deref().unwrap_or_default();
    if !host.spec.connects_peers {
        return Err(format!(
            "host {host_name} does not have the libvirt hook seedbed-peers: install it, and set spec.connectsPeers of the HypervisorHost"
        ));
    }
    let own = key(cluster);
    // One message for both, so that it tells nothing about other namespaces.
    let peer =
        peer.filter(|peer| are_in_one_group(cluster, peer) || peer.peers().any(|named| Some(named) == own));
    let peer = peer.ok_or("it does not exist, or its spec.network.peers does not name this cluster")?;
    match peer.assigned_host() {
        _ if peer.metadata.uid == cluster.metadata.uid => {
            Err("a cluster cannot be its own peer: remove it from spec.network.peers".to_owned())
        }
        None => Err("it has no host yet".to_owned()),
        Some(other) if other != host_name => {
            Err(format!("it is on host {other}: create both with the same spec.hostRef"))
        }
        Some(_) => Ok(peer),
    }
}

/// Returns the condition of a cluster that has peers. `is_applied` is true if the host has the links.
pub fn condition(peers: &Peers, is_applied: bool) -> Option<ConditionUpdate> {
    let describe = |(name, link): &(String, Result<Link, String>)| match link {
        Ok(Link { pods: Some(_), .. }) => format!("{name}: nodes and pods are reachable"),
        Ok(_) => format!(
            "{name}: nodes are reachable, but pods are not, because its podCIDR overlaps a range of this cluster or of another peer"
        ),
        Err(why) => format!("{name}: {why}"),
    };
    let reason = match (peers.iter().all(|(_, link)| link.is_ok()), is_applied) {
        (false, _) => Reason::PeerUnavailable,
        (true, false) => Reason::Reconciling,
        (true, true) => Reason::AsExpected,
    };
    let message = peers.iter().map(describe).collect::<Vec<_>>().join("; ");
    (!peers.is_empty()).then(|| {
        ConditionUpdate::new(condition::PEERS_CONNECTED, reason == Reason::AsExpected, reason, message)
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    fn cluster(name: &str, pods: u8, host: &str, peers: &[&str]) -> DevCluster {
        let peers: Vec<_> = peers.iter().map(|name| json!({"name": name})).collect();
        from_value(json!({
            "metadata": {"namespace": "default", "name": name, "uid": name},
            "spec": {"version": "v1.35.4", "network": {"podCIDR": format!("10.{pods}.0.0/16"), "peers": peers}},
            "status": {"host": host},
        }))
        .unwrap()
    }

    #[test]
    fn peers_need_consent_and_pods_need_their_own_range() {
        let all = [
            cluster("a", 201, "local", &["hub"]),
            cluster("b", 202, "local", &["hub"]),
            cluster("c", 202, "local", &["hub"]),
            cluster("d", 200, "local", &["hub"]),
            cluster("e", 201, "local", &[]),
            cluster("f", 203, "far", &["hub"]),
        ];
        let hub = cluster("hub", 200, "local", &["a", "b", "c", "d", "e", "f", "g"]);
        let reached = |connects: bool| {
            let host = json!({"metadata": {"name": "local"}, "spec": {"nodeAddressRange": "10.64.0.0/16", "connectsPeers": connects}});
            let find =
                |_: &str, name: &str| all.iter().find(|c| c.metadata.name.as_deref() == Some(name)).cloned();
            let links =
                decide(&hub, &from_value(host).unwrap(), &[], find).into_iter().flat_map(|(_, link)| link);
            links.map(|link| format!("{} {}", link.uid, link.pods.is_some())).collect::<Vec<_>>()
        };
        assert_eq!(reached(true), ["a true", "b false", "c false", "d false"]);
        assert!(reached(false).is_empty());
    }

    #[test]
    fn group_connects_its_members_in_one_namespace() {
        let member = |name, group: &str, peers| {
            let mut member = cluster(name, 200, "local", peers);
            member.spec.network.peer_group = Some(group.to_owned());
            member
        };
        let mut all = [
            member("a", "one", &["b"]),
            member("b", "one", &[]),
            member("c", "one", &[]),
            member("d", "two", &[]),
            member("e", "one", &[]),
        ];
        all[4].metadata.namespace = Some("other".to_owned());
        let host = json!({"metadata": {"name": "local"}, "spec": {"nodeAddressRange": "10.64.0.0/16", "connectsPeers": true}});
        let find =
            |_: &str, name: &str| all.iter().find(|c| c.metadata.name.as_deref() == Some(name)).cloned();
        let peers = decide(&all[0], &from_value(host).unwrap(), &all, find);
        assert_eq!(peers.into_iter().map(|(_, link)| link.unwrap().uid).collect::<Vec<_>>(), ["b", "c"]);
    }
}
