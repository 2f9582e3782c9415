//! A registry of the user's own that listens on the loopback interface of this computer, as in kind's recipe.
//!
//! Nodes cannot reach that interface. They ask the instance's gateway first, which reads the registry if a cluster has a mirror for it.

use seedbed_crds::RegistryMirror;

/// Returns the port of a registry such as `localhost:5001`.
pub(crate) fn port_of(registry: &str) -> Option<u16> {
    let (host, port) = registry.split_once(':')?;
    port.parse().ok().filter(|_| ["localhost", "127.0.0.1"].contains(&host))
}

/// Returns the URL of a mirror on this port of the computer.
pub(crate) fn endpoint(port: u16) -> String {
    format!("http://host.seedbed.internal:{port}")
}

/// Returns true if the mirror says that the registry on this loopback port is meant for nodes.
pub(crate) fn is_opened_by(mirror: &RegistryMirror, port: u16) -> bool {
    port_of(&mirror.registry) == Some(port) && mirror.endpoints.contains(&endpoint(port))
}
