//! Collects the published ports of a configuration file.

use std::net::IpAddr;

use serde_json::{Value, json};

use super::{draft::Draft, source::Item};
use crate::{
    blueprint::push,
    notation::{ANY_PORT, have_same_host_port},
};

pub(super) fn add(port: Value, origin: &Item, draft: &mut Draft) {
    let address_of = |port: &Value| port["address"].as_str().unwrap_or("127.0.0.1").parse::<IpAddr>();
    let Ok(address) = address_of(&port) else {
        return origin.lose(format!("invalid address {}: expected an IP address", port["address"]));
    };
    let ports = &mut draft.spec()["ports"];
    for other in ports.as_array_mut().into_iter().flatten().filter(|other| have_same_host_port(other, &port))
    {
        let Ok(taken) = address_of(other) else { continue };
        let has_same_target = other["port"] == port["port"];
        if has_same_target && taken == address {
            return;
        }
        if has_same_target && taken.is_unspecified() && address.is_unspecified() {
            other["address"] = "::".into();
            return origin.note("the port is published once on ::, which accepts IPv4 connections too");
        }
        if taken == address || taken.is_unspecified() || address.is_unspecified() {
            return origin.lose(format!(
                "port {} is already published on {taken}: choose another port",
                port["hostPort"]
            ));
        }
    }
    push(ports, port);
}

/// Reads a port of this computer, which a file can leave open.
pub(super) fn host_port(item: &Item) -> Option<u16> {
    let is_open = item.text().is_none_or(|text| ["", "0", "-1", "random"].contains(&text.as_str()));
    if is_open { Some(ANY_PORT) } else { item.number() }
}

pub(super) fn publish_api_server(address: &Item, port: &Item, draft: &mut Draft) {
    const OWN_ADDRESS: &str = "the API server has its own address, which is in the kubeconfig";
    let address_text = address.text().filter(|text| !["", "127.0.0.1"].contains(&text.as_str()));
    let Some(number) = host_port(port) else { return };
    if number == ANY_PORT && address_text.is_none() {
        for item in [address, port].into_iter().filter(|item| item.is_set()) {
            item.note(format!("ignored, because {OWN_ADDRESS}"));
        }
        return;
    }
    let mut entry = json!({"hostPort": number, "port": 6443});
    for name in ["localhost", "127.0.0.1"] {
        draft.add_name_of_api_server(name);
    }
    if let Some(text) = address_text {
        draft.add_name_of_api_server(&text);
        entry["address"] = text.into();
    }
    add(entry, port, draft);
}
