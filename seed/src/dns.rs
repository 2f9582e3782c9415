//! Resolves the names of clusters on this machine: those of their nodes, and all names in their ingress domains.
//!
//! The DNS server of each cluster's network knows these names. A server of the instance forwards requests to the right one,
//! and all others to the machine's name servers. [`HOOK`] tells it which networks exist.

use std::{collections::BTreeMap, net::IpAddr, path::Path, process::Command};

use serde_json::Value;

use crate::{
    command,
    error::Result,
    instance::{Instance, LibvirtMode, Settings},
    kubectl::Kubectl,
    outbound,
    supervisor::{Unit, revision_of},
};

/// The name of the unit, pid file and log.
const UNIT: &str = "dns";

/// The zones of all clusters: that of machines, and that of ingresses.
const ZONES: [&str; 2] = ["seedbed", "seedbed.test"];

/// libvirt's hook for networks.
pub(crate) const HOOK: &str = include_str!("network_hook.sh");

/// The directory of the files that the hook writes, inside the mount namespace.
pub(crate) const NAMES_DIR: &str = "/run/seedbed-names";

/// Returns the unit of the instance's DNS server.
pub(crate) fn unit(settings: &Settings) -> Result<Unit> {
    let program = "/usr/sbin/dnsmasq";
    // Names of clusters that do not exist are unknown. The machine's name servers could ask this one again.
    let zones = ZONES.map(|zone| format!("--local=/{zone}/"));
    let arguments = [
        "--keep-in-foreground".to_owned(),
        "--conf-file=/dev/null".to_owned(),
        "--log-facility=-".to_owned(),
        "--user=root".to_owned(),
        // A process that changes its group no longer ends with the supervisor (PR_SET_PDEATHSIG in prctl(2)).
        "--group=root".to_owned(),
        format!("--pid-file={NAMES_DIR}/pid"),
        // The DNS servers of the networks use other addresses.
        "--bind-dynamic".to_owned(),
        "--listen-address=127.0.0.1".to_owned(),
        format!("--listen-address={}", settings.inner_address()),
        "--no-hosts".to_owned(),
        "--no-resolv".to_owned(),
        format!("--server={}", outbound::NAME_SERVER),
        format!("--servers-file={NAMES_DIR}/servers"),
    ];
    Ok(Unit {
        name: UNIT.to_owned(),
        order: 6,
        program: program.to_owned(),
        arguments: arguments.into_iter().chain(zones).collect(),
        environment: BTreeMap::new(),
        in_namespace: true,
        revision: revision_of(&[Path::new(program)])?,
        stop_timeout_seconds: 5,
    })
}

/// Makes systemd-resolved, if this machine uses it, ask the server at `address` for the names of clusters. The setting
/// disappears with the interface.
pub(crate) fn route_names(interface: &str, address: &str, domains: &[String]) {
    let domains: Vec<String> = domains.iter().map(|domain| format!("~{domain}")).collect();
    let run = |arguments: &[&str]| {
        command::succeeds(Command::new("resolvectl").args(arguments)).is_ok_and(|succeeded| succeeded)
    };
    let domains: Vec<&str> = domains.iter().map(String::as_str).collect();
    // Machines without resolvectl have no setting for single domains.
    if run(&["dns", interface, address]) {
        run(&[&["domain", interface][..], &domains].concat());
        run(&["default-route", interface, "no"]);
    }
}

/// Returns the domains of all clusters of an instance.
pub(crate) fn zones() -> Vec<String> {
    ZONES.map(str::to_owned).to_vec()
}

/// With the machine's libvirt, makes systemd-resolved ask the networks of the clusters that exist now. In other modes, this
/// is not necessary.
pub fn publish_clusters(instance: &Instance, settings: &Settings) -> Result<()> {
    if settings.mode != LibvirtMode::System {
        return Ok(());
    }
    for cluster in Kubectl::new(instance, settings).clusters("read the clusters' networks")? {
        let network = &cluster["status"]["network"];
        let domains = ["dnsDomain", "ingressDomain"].iter().filter_map(|field| network[field].as_str());
        let domains: Vec<String> =
            domains.chain(api_server_name(&cluster["status"])).map(str::to_owned).collect();
        if let Some((interface, address)) = gateway(network)? {
            route_names(&interface, &address, &domains);
        }
    }
    Ok(())
}

/// Returns the DNS name of a cluster's API server; `None` if clients use its address.
fn api_server_name(status: &Value) -> Option<&str> {
    let (host, _) = status["controlPlaneEndpoint"].as_str()?.rsplit_once(':')?;
    host.parse::<IpAddr>().is_err().then_some(host)
}

/// Returns the interface and the address of this machine in a cluster's network; `None` if the network does not exist here.
fn gateway(network: &Value) -> Result<Option<(String, String)>> {
    let Some(cidr) = network["nodeCIDR"].as_str() else { return Ok(None) };
    let mut list = Command::new("ip");
    list.args(["-oneline", "-4", "address", "show", "to", cidr]);
    let text = command::run("find the interface of a cluster's network", &mut list)?;
    Ok(parse_address(&text))
}

/// Returns the interface and the address in the first line of `ip -oneline address`.
fn parse_address(text: &str) -> Option<(String, String)> {
    // A line is `7: sb0123456789    inet 10.64.0.1/24 brd …`.
    let words: Vec<&str> = text.lines().next()?.split_whitespace().collect();
    let address = words.get(3)?.split('/').next()?;
    Some(((*words.get(1)?).to_owned(), address.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn api_servers_can_have_a_name() {
        let name = |endpoint: &str| {
            api_server_name(&serde_json::json!({"controlPlaneEndpoint": endpoint})).map(str::to_owned)
        };
        assert_eq!(name("api.example.com:6443").as_deref(), Some("api.example.com"));
        assert_eq!(name("10.64.0.2:6443"), None);
    }

    #[test]
    fn finds_the_machine_in_a_network() {
        let line = "7: sb0123456789    inet 10.64.0.1/24 brd 10.64.0.255 scope global sb0123456789\\ valid_lft forever";
        assert_eq!(parse_address(line), Some(("sb0123456789".to_owned(), "10.64.0.1".to_owned())));
        assert_eq!(parse_address(""), None, "the network is on another host");
    }
}
