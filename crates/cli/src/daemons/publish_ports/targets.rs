//! Decides where in a cluster the connections to a published port go.

use std::{
    collections::BTreeMap,
    net::{IpAddr, Ipv4Addr, SocketAddr},
};

use ipnet::Ipv4Net;
use k8s_openapi::api::core::v1::{Pod, Service, ServicePort};
use kube::ResourceExt as _;
use seedbed_crds::{PortProtocol, PublishedPort};
use serde::{Deserialize, Serialize};

/// The holder of a port that pods have as their `hostPort`. Any other holder is a Service, as `NAMESPACE/NAME`.
const PODS: &str = "pods";

/// The targets of a cluster's ports, by [`request`].
pub(super) type Targets = BTreeMap<String, Target>;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub(super) enum Target {
    /// Whatever accepts connections on a node, because no Service has the port.
    Nodes,
    /// The pods that had the port before a Service asked for it.
    Pods,
    Service {
        name: String,
        /// The address of its load balancer.
        address: Option<Ipv4Addr>,
        node_port: Option<u16>,
    },
    /// Why the Service that the spec names cannot get connections.
    Unusable(String),
}

impl Target {
    /// Returns the name under which the target keeps its port.
    pub(super) fn holder(&self) -> Option<&str> {
        match self {
            Self::Service { name, .. } => Some(name),
            Self::Pods => Some(PODS),
            Self::Nodes | Self::Unusable(_) => None,
        }
    }

    /// Returns the addresses to try, in order. They all lead to the same application.
    pub(super) fn addresses(&self, port: u16, network: Option<Ipv4Net>, nodes: &[IpAddr]) -> Vec<SocketAddr> {
        let (balancer, node_port) = match self {
            Self::Nodes | Self::Pods => (None, Some(port)),
            Self::Service { address, node_port, .. } => (*address, *node_port),
            Self::Unusable(_) => (None, None),
        };
        // A cluster could otherwise lead connections to whatever this computer reaches.
        let is_inside = |address: &Ipv4Addr| {
            network.is_some_and(|network| network.hosts().skip(1).any(|host| host == *address))
        };
        let on_nodes = nodes.iter().filter_map(|node| Some(SocketAddr::new(*node, node_port?)));
        balancer.filter(is_inside).map(|address| (address, port).into()).into_iter().chain(on_nodes).collect()
    }
}

/// A port in the cluster.
#[derive(Clone, Copy)]
pub(super) struct Port {
    number: i32,
    protocol: PortProtocol,
}

impl From<&PublishedPort> for Port {
    fn from(port: &PublishedPort) -> Self {
        Self { number: port.port, protocol: port.protocol.unwrap_or_default() }
    }
}

impl Port {
    fn has_protocol(self, protocol: Option<&str>) -> bool {
        protocol.unwrap_or("TCP") == self.protocol.as_str()
    }
}

/// Returns what an entry asks of the cluster, such as `80`, `53-udp` or `default/web:80`. Without a Service, it is a key of a `ConfigMap`.
pub(super) fn request(port: &PublishedPort) -> String {
    let suffix = if port.protocol == Some(PortProtocol::Udp) { "-udp" } else { "" };
    match &port.service {
        Some(service) => format!("{}:{}{suffix}", service.qualified(), port.port),
        None => format!("{}{suffix}", port.port),
    }
}

/// Returns the target of an entry that names its Service.
pub(super) fn named(name: &str, port: Port, services: &[Service]) -> Target {
    let Some(service) = services.iter().find(|service| qualified(service) == name) else {
        return Target::Unusable(format!("Service {name} does not exist: create it, or change spec.ports"));
    };
    if ports_like(service, port)
        .all(|found| found.port != port.number && found.node_port != Some(port.number))
    {
        return Target::Unusable(format!(
            "Service {name} has no {} port {}: name one of its ports",
            port.protocol.as_str(),
            port.number
        ));
    }
    match way_to(service, port, |_| true) {
        Some(Target::Service { address: None, node_port: None, .. }) | None => Target::Unusable(format!(
            "Service {name} has neither an external address nor a nodePort: give it the type LoadBalancer or NodePort"
        )),
        Some(target) => target,
    }
}

/// Returns the target of an entry without a Service: the first of the earlier `holders` that still has the port, or else the oldest
/// Service or pod that has it.
pub(super) fn unnamed(port: Port, holders: &[&str], services: &[Service], pods: &[Pod]) -> Target {
    let is_balancer = |service: &Service| {
        service.spec.as_ref().is_some_and(|spec| spec.type_.as_deref() == Some("LoadBalancer"))
    };
    // A load balancer without an address keeps a port, as it must while a clone gives it a new one, but takes none: without an add-on
    // for load balancers, it never gets an address.
    let has_port = |service: &Service| {
        is_balancer(service) && (address_of(service).is_some() || holders.contains(&&*qualified(service)))
    };
    let of_services = services
        .iter()
        .filter_map(|service| Some((service.creation_timestamp(), way_to(service, port, has_port)?)));
    let of_pods = pods
        .iter()
        .filter(|pod| has_host_port(pod, port))
        .map(|pod| (pod.creation_timestamp(), Target::Pods));
    let first = of_services.chain(of_pods).min_by_key(|(created, target)| {
        let held = holders.iter().position(|holder| Some(*holder) == target.holder());
        (held.unwrap_or(usize::MAX), created.clone())
    });
    first.map_or(Target::Nodes, |(_, target)| target)
}

/// Returns the Service as a target if `port` is one of its node ports, or one of its own ports and `counts` accepts the Service.
fn way_to(service: &Service, port: Port, counts: impl Fn(&Service) -> bool) -> Option<Target> {
    let own = ports_like(service, port).find(|found| found.port == port.number && counts(service));
    let found =
        own.or_else(|| ports_like(service, port).find(|found| found.node_port == Some(port.number)))?;
    Some(Target::Service {
        name: qualified(service),
        address: own.and(address_of(service)),
        node_port: found.node_port.and_then(|number| number.try_into().ok()),
    })
}

fn qualified(service: &Service) -> String {
    format!("{}/{}", service.namespace().unwrap_or_default(), service.name_any())
}

/// Returns the ports of the Service that have the same protocol.
fn ports_like(service: &Service, port: Port) -> impl Iterator<Item = &ServicePort> {
    let ports = service.spec.iter().flat_map(|spec| spec.ports.iter().flatten());
    ports.filter(move |found| port.has_protocol(found.protocol.as_deref()))
}

fn address_of(service: &Service) -> Option<Ipv4Addr> {
    let ingress = service.status.as_ref()?.load_balancer.as_ref()?.ingress.as_ref()?;
    ingress.iter().find_map(|found| found.ip.as_ref()?.parse().ok())
}

fn has_host_port(pod: &Pod, port: Port) -> bool {
    let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
    let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
    !matches!(phase, Some("Succeeded" | "Failed"))
        && containers
            .flat_map(|container| container.ports.iter().flatten())
            .any(|found| found.host_port == Some(port.number) && port.has_protocol(found.protocol.as_deref()))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn tcp(number: i32) -> Port {
        Port { number, protocol: PortProtocol::Tcp }
    }

    fn metadata(name: &str, day: u8) -> Value {
        let (namespace, name) = name.split_once('/').unwrap();
        json!({"namespace": namespace, "name": name, "creationTimestamp": format!("2026-01-0{day}T00:00:00Z")})
    }

    /// Returns a Service with port 80 that was created on that day. Its node port is 30000 plus the day.
    fn service(name: &str, day: u8, type_: &str, ip: Option<&str>) -> Service {
        let node_port = (type_ != "ClusterIP").then_some(30000 + i32::from(day));
        let ports = json!([{"port": 80, "nodePort": node_port}, {"port": 53, "protocol": "UDP"}]);
        let status = json!({"loadBalancer": {"ingress": [{"ip": ip}]}});
        let spec = json!({"type": type_, "ports": ports});
        serde_json::from_value(json!({"metadata": metadata(name, day), "spec": spec, "status": status}))
            .unwrap()
    }

    fn pod(day: u8) -> Pod {
        let spec = json!({"containers": [{"name": "a", "ports": [{"containerPort": 8, "hostPort": 80}]}]});
        serde_json::from_value(json!({"metadata": metadata("a/pod", day), "spec": spec})).unwrap()
    }

    fn addresses(target: &Target, port: u16) -> String {
        let found = target.addresses(port, "10.64.0.0/24".parse().ok(), &["10.64.0.10".parse().unwrap()]);
        found.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn port_stays_with_what_has_it() {
        let balancer = |name, day, ip| service(name, day, "LoadBalancer", ip);
        let traefik = || balancer("traefik/traefik", 2, Some("10.64.0.205"));
        let pending = || balancer("traefik/traefik", 2, None);
        let [older, newer] = [1, 3].map(|day| move || balancer("default/web", day, Some("10.64.0.206")));
        let to_traefik = "10.64.0.205:80 10.64.0.10:30002";
        let to_web = "10.64.0.206:80 10.64.0.10:30003";
        let held = &["traefik/traefik"][..];
        for (case, holders, services, pods, expected) in [
            ("a second Service", held, vec![newer(), traefik()], vec![], to_traefik),
            ("nothing is recorded", &[], vec![newer(), traefik()], vec![], to_traefik),
            ("an older Service gets the port", held, vec![older(), traefik()], vec![], to_traefik),
            ("the holder waits for an address", held, vec![older(), pending()], vec![], "10.64.0.10:30002"),
            ("the holder is deleted", held, vec![newer()], vec![], to_web),
            ("a load balancer never had an address", &[], vec![pending()], vec![], "10.64.0.10:80"),
            ("a pod was first", &[], vec![traefik()], vec![pod(1)], "10.64.0.10:80"),
            ("that pod was replaced", &[PODS], vec![traefik()], vec![pod(3)], "10.64.0.10:80"),
            ("a pod comes later", &[], vec![traefik()], vec![pod(3)], to_traefik),
            ("no load balancer", &[], vec![service("a/b", 1, "NodePort", None)], vec![], "10.64.0.10:80"),
        ] {
            assert_eq!(addresses(&unnamed(tcp(80), holders, &services, &pods), 80), expected, "{case}");
        }
        assert_eq!(unnamed(tcp(30003), &[], &[traefik(), newer()], &[]).holder(), Some("default/web"));
        assert_eq!(unnamed(tcp(53), &[], &[traefik()], &[]), Target::Nodes);
    }

    #[test]
    fn named_service_gets_the_port_or_nothing_does() {
        let services = [
            service("a/first", 1, "LoadBalancer", Some("10.64.0.205")),
            service("a/second", 2, "LoadBalancer", Some("10.64.0.206")),
            service("a/node", 3, "NodePort", None),
            service("a/inner", 4, "ClusterIP", None),
        ];
        assert_eq!(addresses(&named("a/second", tcp(80), &services), 80), "10.64.0.206:80 10.64.0.10:30002");
        assert_eq!(addresses(&named("a/node", tcp(80), &services), 80), "10.64.0.10:30003");
        assert_eq!(addresses(&named("a/node", tcp(30003), &services), 30003), "10.64.0.10:30003");
        for (name, port, expected) in [
            ("b/first", 80, "does not exist"),
            ("a/first", 53, "no TCP port 53"),
            ("a/inner", 80, "NodePort"),
        ] {
            let target = named(name, tcp(port), &services);
            assert!(matches!(&target, Target::Unusable(why) if why.contains(expected)), "{target:?}");
            assert_eq!(addresses(&target, 80), "");
        }
    }

    #[test]
    fn load_balancer_outside_of_the_cluster_is_no_target() {
        for ip in ["127.0.0.1", "10.64.0.1"] {
            let target = unnamed(tcp(80), &[], &[service("a/b", 1, "LoadBalancer", Some(ip))], &[]);
            assert_eq!(addresses(&target, 80), "10.64.0.10:30001");
        }
    }

    #[test]
    fn udp_port_finds_only_udp_ports_of_services() {
        let services = [service("a/dns", 1, "LoadBalancer", Some("10.64.0.206"))];
        let target = |number| unnamed(Port { number, protocol: PortProtocol::Udp }, &[], &services, &[]);
        assert_eq!(target(53).holder(), Some("a/dns"));
        assert_eq!(target(80), Target::Nodes);
    }
}
