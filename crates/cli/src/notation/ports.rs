//! Published ports.

use std::{net::IpAddr, num::NonZeroU16, ops::RangeInclusive};

use serde_json::{Value, json};

use super::NodeFilter;

/// The limit of `spec.ports`.
const MAX_PORTS: usize = 128;

/// Entries of `spec.ports`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Ports(pub(crate) Vec<Value>);

/// The `hostPort` of an entry for which the command has yet to choose a free port.
pub(crate) const ANY_PORT: u16 = 0;

/// Parses `[[ADDRESS:][HOST_PORT]:]PORT[/PROTOCOL][@FILTER]`, in which both ports can be ranges.
pub(crate) fn parse_ports(text: &str) -> Result<Ports, String> {
    const EXPECTED: &str =
        "expected ports and an optional IP address, such as 8080:80, 0.0.0.0:8080:80 or 5353:53/udp";
    // A port leads to whichever load balancer or node has it.
    let (text, _) = NodeFilter::split(text);
    let (text, protocol) = text.split_once('/').unwrap_or((text, "tcp"));
    let mut fields = text.rsplitn(3, ':');
    let ports = fields.next().and_then(range).ok_or(EXPECTED)?;
    let host_ports = match fields.next() {
        None | Some("" | "0") => vec![ANY_PORT; ports.len()],
        Some(text) => range(text).ok_or(EXPECTED)?.collect(),
    };
    if ports.len() != host_ports.len() || ports.len() > MAX_PORTS {
        return Err(format!(
            "expected two ranges of the same length, with at most {MAX_PORTS} ports, such as 30000-30009:30000-30009"
        ));
    }
    let address = fields.next().filter(|address| !address.is_empty());
    let address = address.map(|address| address.trim_matches(['[', ']']).parse::<IpAddr>());
    let address = address.transpose().map_err(|_| EXPECTED)?;
    let mut entries = Vec::new();
    for (host_port, port) in host_ports.into_iter().zip(ports) {
        let mut entry = port_entry(host_port, port, protocol)?;
        if let Some(address) = address {
            entry["address"] = json!(address);
        }
        entries.push(entry);
    }
    Ok(Ports(entries))
}

/// Returns an entry of `spec.ports`. It has a protocol only if that is not the default.
pub(crate) fn port_entry(host_port: u16, port: u16, protocol: &str) -> Result<Value, &'static str> {
    match protocol.to_ascii_uppercase().as_str() {
        "TCP" => Ok(json!({"hostPort": host_port, "port": port})),
        "UDP" => Ok(json!({"hostPort": host_port, "port": port, "protocol": "UDP"})),
        _ => Err(
            "only TCP and UDP ports can be published: connect directly to the address of the node or load balancer, which this computer can reach",
        ),
    }
}

/// Returns true if two entries ask for the same port of this computer, on whichever addresses.
pub(crate) fn have_same_host_port(one: &Value, other: &Value) -> bool {
    one["hostPort"] != ANY_PORT
        && one["hostPort"] == other["hostPort"]
        && one["protocol"] == other["protocol"]
}

fn range(text: &str) -> Option<RangeInclusive<u16>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let [first, last] = [first, last].map(|port| port.parse().ok().map(NonZeroU16::get));
    Some(first?..=last?).filter(|range| !range.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_written_as_for_docker_and_k3d() {
        let parsed = |text| json!(parse_ports(text).unwrap().0);
        for text in ["8080:80", ":8080:80/TCP", "8080:80@loadbalancer", "8080:80/tcp@agent:0:direct;server:*"]
        {
            assert_eq!(parsed(text), json!([{"hostPort": 8080, "port": 80}]), "{text}");
        }
        assert_eq!(parsed("[::1]:1:2/tcp"), json!([{"address": "::1", "hostPort": 1, "port": 2}]));
        for text in ["53/udp", "0:53/UDP", "::53/udp"] {
            assert_eq!(
                parsed(text),
                json!([{"hostPort": ANY_PORT, "port": 53, "protocol": "UDP"}]),
                "{text}"
            );
        }
        assert_eq!(parsed("1-2:5-6"), json!([{"hostPort": 1, "port": 5}, {"hostPort": 2, "port": 6}]));
    }

    #[test]
    fn error_names_the_form_that_works() {
        for (wrong, expected) in [
            ("53:53/sctp", "only TCP and UDP"),
            ("1-9:80", "same length"),
            ("30000-32767:30000-32767", "at most 128"),
            ("70000:80", "8080:80"),
            ("2-1:2-1", "8080:80"),
            ("localhost:1:2", "IP address"),
            ("1:2@nowhere", "8080:80"),
            ("", "8080:80"),
        ] {
            let error = parse_ports(wrong).unwrap_err();
            assert!(error.contains(expected), "{wrong}: {error}");
        }
    }
}
