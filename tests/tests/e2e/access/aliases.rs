//! The names in `spec.hostAliases` of the cluster `dev`.

use super::web;
use crate::terminal::{Terminal, like};

/// Leaves the cluster with one alias, and with a peer that does not exist.
pub fn follow_the_spec(t: &Terminal) {
    let edit = |spec: &str| t.edit("devcluster dev", spec).run();
    edit("{hostAliases: [{ip: 192.0.2.7, hostnames: [db.example.test]}, {hostnames: [laptop.test]}]}");
    t.wait_for(60, "a pod resolves an alias", || {
        web::exec(t, "dev", "nslookup -type=a db.example.test").prints("*192.0.2.7*")
    });
    let computer = address_of_computer(t);
    t.check(
        "an alias without an address is your computer",
        resolve(t, "dev", "laptop.test").and_then(|address| like(&address, &computer)),
    );

    edit(
        "{hostAliases: [{ip: 192.0.2.8, hostnames: [db.example.test]}], network: {peers: [{name: nobody}]}}",
    );
    t.wait_for(60, "the node follows a change", || has_changed_address(t, "dev"));
    t.wait_for(30, "a missing peer is named", || {
        t.seed("get devcluster dev").condition("PeersConnected").prints("False PeerUnavailable nobody: *")
    });
}

/// Succeeds if the node of this cluster resolves the alias that [`follow_the_spec`] leaves.
pub fn has_changed_address(t: &Terminal, cluster: &str) -> Result<(), String> {
    like(&resolve(t, cluster, "db.example.test")?, "192.0.2.8")
}

pub fn address_of_computer(t: &Terminal) -> String {
    resolve(t, "dev", "host.seedbed.internal").unwrap()
}

/// Returns the first address that a name has on the node of a cluster.
fn resolve(t: &Terminal, cluster: &str, name: &str) -> Result<String, String> {
    let entries = t.on_node(&format!("{cluster}-cp-0"), "getent ahostsv4").arg(name).output()?;
    let (address, _) = entries.split_once(' ').ok_or_else(|| format!("found no address in '{entries}'"))?;
    Ok(address.to_owned())
}
