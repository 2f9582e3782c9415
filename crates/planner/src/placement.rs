//! Chooses the host of a cluster that names none.
//!
//! A cluster never moves, but often grows. So it goes where the most memory is left.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use ipnet::Ipv4Net;
use seedbed_crds::quantity::display;
use seedbed_crds::{DevClusterSpec, HypervisorHostSpec};

use crate::capacity::{Claim, Resource, Usage};
use crate::ipam;

pub type Labels = BTreeMap<String, String>;

/// The most hosts that a message names for one reason. Every cluster stores its message.
const MAX_NAMES: usize = 64;

/// A cluster that needs a host.
#[derive(Debug, Clone, Copy)]
pub struct NewCluster<'a> {
    pub spec: &'a DevClusterSpec,
    /// The sum of its control planes and pools.
    pub claim: Claim<'a>,
    pub namespace_labels: &'a Labels,
}

#[derive(Debug, Clone)]
pub struct Host<'a> {
    pub name: &'a str,
    pub labels: &'a Labels,
    pub spec: &'a HypervisorHostSpec,
    pub emulates_processors: bool,
    /// What its clusters have or are about to get; none if the host is not Ready.
    pub usage: Option<Usage<'a>>,
    /// `spec.network.nodeCIDR` or the allocated range of each of its clusters; none for one that has yet to get a range.
    pub node_cidrs: Vec<Option<Ipv4Net>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Placement {
    /// None if no host can take the cluster.
    pub host: Option<String>,
    /// Why that host, and why none of the others.
    pub message: String,
    /// Whether another host could take the cluster too.
    pub has_alternatives: bool,
}

/// Why a host is left out, in the order of the message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Exclusion {
    Lacks(Resource),
    NotReady,
    Unschedulable,
    OtherNamespaces,
    NoAddresses,
    RangeConflict,
    NoEtcd,
    NoSavedMemory,
    Simulated,
    NotSelected,
    Emulated,
    LessMemory,
}

impl Exclusion {
    fn describe(self, namespace: &str) -> String {
        match self {
            Self::Lacks(Resource::Memory) => "insufficient memory",
            Self::Lacks(Resource::Disk) => "insufficient disk space",
            Self::Lacks(Resource::NamespaceMemory) => "memoryPerNamespace would be exceeded",
            Self::NotReady => "not Ready",
            Self::Unschedulable => "unschedulable",
            Self::OtherNamespaces => {
                return format!("namespaceSelector does not match namespace {namespace}");
            }
            Self::NoAddresses => "no free range in nodeAddressRange",
            Self::RangeConflict => "the ranges in spec.network are not available on the host",
            Self::NoEtcd => "a simulated host supports only one control plane node",
            Self::NoSavedMemory => "spec.hibernation.keepMemory needs virtual machines",
            Self::Simulated => "a simulated host is chosen only with spec.hostSelector",
            Self::NotSelected => "spec.hostSelector does not match",
            Self::Emulated => "emulated CPUs",
            Self::LessMemory => "does not have more free memory than the chosen host",
        }
        .to_owned()
    }
}

/// Returns true if clusters of a namespace with these labels can be created on the host.
pub fn admits_namespace(host: &HypervisorHostSpec, namespace_labels: &Labels) -> bool {
    host.namespace_selector.as_ref().is_none_or(|selector| selector.matches(namespace_labels))
}

pub fn choose(cluster: &NewCluster<'_>, hosts: &[Host<'_>]) -> Placement {
    let Claim { namespace, request } = cluster.claim;
    let has_real_hosts = hosts.iter().any(|host| host.spec.simulated.is_none());
    let mut excluded: BTreeMap<Exclusion, Vec<String>> = BTreeMap::new();
    let mut candidates = Vec::new();
    for host in hosts {
        let (exclusion, entry) = match (exclusion(cluster, host, has_real_hosts), &host.usage) {
            (Some(exclusion), _) => (exclusion, host.name.to_owned()),
            (None, None) => (Exclusion::NotReady, host.name.to_owned()),
            (None, Some(usage)) => {
                let Some(shortage) = usage.shortage(cluster.claim) else {
                    candidates.push((
                        host.emulates_processors,
                        Reverse(usage.memory_left(namespace)),
                        host.name,
                    ));
                    continue;
                };
                (Exclusion::Lacks(shortage.resource), format!("{} ({})", host.name, display(shortage.left)))
            }
        };
        excluded.entry(exclusion).or_default().push(entry);
    }
    candidates.sort_unstable();
    let best = candidates.first();
    for (is_emulated, _, name) in candidates.iter().skip(1) {
        let is_slower = best.is_some_and(|(best_is_emulated, ..)| is_emulated != best_is_emulated);
        let exclusion = if is_slower { Exclusion::Emulated } else { Exclusion::LessMemory };
        excluded.entry(exclusion).or_default().push((*name).to_owned());
    }
    let size = format!(
        "{} of memory and {} of disk space",
        display(request.memory_bytes),
        display(request.disk_bytes)
    );
    let outcome = match best {
        Some((_, Reverse(left), name)) => {
            format!("chose host {name} for {size}, where {} of memory was left", display(*left))
        }
        None if hosts.is_empty() => "no HypervisorHost exists: create one".to_owned(),
        None => format!("no host is available for a request of {size}"),
    };
    let reasons = excluded
        .into_iter()
        .map(|(exclusion, names)| format!("{}: {}", exclusion.describe(namespace), list(names)));
    Placement {
        host: best.map(|(.., name)| (*name).to_owned()),
        message: std::iter::once(outcome).chain(reasons).collect::<Vec<_>>().join("; "),
        has_alternatives: candidates.len() > 1,
    }
}

/// Returns why the host cannot take the cluster, whatever its size.
fn exclusion(cluster: &NewCluster<'_>, host: &Host<'_>, has_real_hosts: bool) -> Option<Exclusion> {
    let is_simulated = host.spec.simulated.is_some();
    match &cluster.spec.host_selector {
        Some(selector) if !selector.matches(host.labels) => Some(Exclusion::NotSelected),
        // Such a cluster would be Ready, and run no pod.
        None if is_simulated && has_real_hosts => Some(Exclusion::Simulated),
        _ if !admits_namespace(host.spec, cluster.namespace_labels) => Some(Exclusion::OtherNamespaces),
        _ if host.spec.unschedulable => Some(Exclusion::Unschedulable),
        _ if is_simulated && cluster.spec.control_plane.replicas > 1 => Some(Exclusion::NoEtcd),
        _ if cluster.spec.keeps_memory() && host.spec.machine_type().is_container() => {
            Some(Exclusion::NoSavedMemory)
        }
        _ => address_problem(cluster.spec, host),
    }
}

fn address_problem(cluster: &DevClusterSpec, host: &Host<'_>) -> Option<Exclusion> {
    let parse = |text: &str| text.parse::<Ipv4Net>().ok();
    let network = &cluster.network;
    let mut used = host.node_cidrs.iter().flatten();
    if let Some(requested) = network.node_cidr.as_deref().and_then(parse) {
        let conflicts = requested.network().is_loopback() != host.spec.simulated.is_some()
            || used.any(|used| ipam::overlaps(used, &requested));
        return conflicts.then_some(Exclusion::RangeConflict);
    }
    let Some(pool) = parse(&host.spec.node_address_range) else { return Some(Exclusion::NoAddresses) };
    if [&network.pod_cidr, &network.service_cidr]
        .into_iter()
        .filter_map(|own| parse(own))
        .any(|own| ipam::overlaps(&own, &pool))
    {
        return Some(Exclusion::RangeConflict);
    }
    let subnets = |cidr: &Ipv4Net| 1_usize << ipam::NODE_PREFIX_LEN.saturating_sub(cidr.prefix_len());
    let taken: usize = used.filter(|used| ipam::overlaps(used, &pool)).map(subnets).sum();
    let promised = host.node_cidrs.iter().filter(|cidr| cidr.is_none()).count();
    (taken + promised >= subnets(&pool)).then_some(Exclusion::NoAddresses)
}

fn list(mut names: Vec<String>) -> String {
    names.sort_unstable();
    let others = names.split_off(names.len().min(MAX_NAMES)).len();
    if others > 0 { format!("{} and {others} more", names.join(", ")) } else { names.join(", ") }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::capacity::{HostCapacity, ResourceRequest};

    const GI: u64 = 1 << 30;

    fn merged<T: serde::de::DeserializeOwned>(mut base: Value, fields: &Value) -> T {
        base.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        serde_json::from_value(base).unwrap()
    }

    /// Returns a host with that much free memory in Gi, and a label with its name.
    fn host(name: &'static str, memory: u64, fields: &Value) -> Host<'static> {
        let capacity = HostCapacity {
            memory_bytes: memory * GI,
            reserved_memory_bytes: 0,
            memory_percent: 100,
            disk_bytes: 100 * GI,
            disk_percent: 100,
            namespace_memory_bytes: None,
        };
        Host {
            name,
            labels: Box::leak(Box::new(Labels::from([("name".to_owned(), name.to_owned())]))),
            spec: Box::leak(Box::new(merged(json!({"nodeAddressRange": "10.64.0.0/23"}), fields))),
            emulates_processors: false,
            usage: Some(Usage::new(capacity, &[], &[])),
            node_cidrs: Vec::new(),
        }
    }

    fn plain(name: &'static str, memory: u64) -> Host<'static> {
        host(name, memory, &json!({}))
    }

    /// Places a cluster with 4Gi of memory.
    fn place(fields: &Value, hosts: &[Host<'_>]) -> Placement {
        let machine = json!({"cpus": 2, "memory": "4Gi", "disk": "20Gi"});
        let spec = merged(json!({"version": "v1.35.4", "controlPlane": {"machine": machine}}), fields);
        let request = ResourceRequest { memory_bytes: 4 * GI, disk_bytes: 20 * GI };
        let namespace_labels = &Labels::from([("team".to_owned(), "web".to_owned())]);
        choose(
            &NewCluster { spec: &spec, claim: Claim { namespace: "web", request }, namespace_labels },
            hosts,
        )
    }

    #[test]
    fn message_has_a_reason_for_every_other_host() {
        let hosts = [
            plain("small", 3),
            plain("tight", 8),
            plain("roomy", 16),
            Host { emulates_processors: true, ..plain("slow", 64) },
            Host { usage: None, ..plain("down", 64) },
            host("closed", 64, &json!({"unschedulable": true})),
            host("theirs", 64, &json!({"namespaceSelector": {"matchLabels": {"team": "db"}}})),
            host("rehearsal", 64, &json!({"simulated": {}, "nodeAddressRange": "127.64.0.0/16"})),
            host("overlapping", 64, &json!({"nodeAddressRange": "10.244.0.0/16"})),
            Host { node_cidrs: vec![None, "10.64.1.0/24".parse().ok()], ..plain("crowded", 64) },
        ];
        let expected = [
            "chose host roomy for 4.0Gi of memory and 20.0Gi of disk space, where 16.0Gi of memory was left",
            "insufficient memory: small (3.0Gi)",
            "not Ready: down",
            "unschedulable: closed",
            "namespaceSelector does not match namespace web: theirs",
            "no free range in nodeAddressRange: crowded",
            "the ranges in spec.network are not available on the host: overlapping",
            "a simulated host is chosen only with spec.hostSelector: rehearsal",
            "emulated CPUs: slow",
            "does not have more free memory than the chosen host: tight",
        ];
        let placement = place(&json!({}), &hosts);
        assert_eq!((placement.host.as_deref(), placement.message), (Some("roomy"), expected.join("; ")));
    }

    #[test]
    fn simulated_host_is_chosen_if_it_is_selected_or_there_is_no_other() {
        let simulated =
            || host("rehearsal", 64, &json!({"simulated": {}, "nodeAddressRange": "127.64.0.0/16"}));
        let selector = json!({"hostSelector": {"matchLabels": {"name": "rehearsal"}}});
        assert_eq!(place(&selector, &[plain("a", 128), simulated()]).host.as_deref(), Some("rehearsal"));
        assert_eq!(place(&json!({}), &[simulated()]).host.as_deref(), Some("rehearsal"));
        assert_eq!(place(&json!({}), &[plain("full", 1), simulated()]).host, None);
    }

    #[test]
    fn requested_node_range_has_to_be_free_on_the_host() {
        let hosts = [Host { node_cidrs: vec!["10.7.0.0/16".parse().ok()], ..plain("a", 64) }, plain("b", 8)];
        assert_eq!(
            place(&json!({"network": {"nodeCIDR": "10.7.1.0/24"}}), &hosts).host.as_deref(),
            Some("b")
        );
        assert_eq!(
            place(&json!({"network": {"nodeCIDR": "10.8.1.0/24"}}), &hosts).host.as_deref(),
            Some("a")
        );
    }

    #[test]
    fn order_of_the_hosts_does_not_matter() {
        let [a, b, c] = [plain("a", 8), plain("b", 8), plain("c", 8)];
        assert_eq!(place(&json!({}), &[a.clone(), b.clone(), c.clone()]), place(&json!({}), &[c, b, a]));
    }

    #[test]
    fn message_is_bounded() {
        let message = place(&json!({}), &vec![plain("a", 1); 1000]).message;
        assert!(message.ends_with("a (1.0Gi) and 936 more"), "{message}");
    }
}
