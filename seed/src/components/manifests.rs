//! Manifests of the objects that `up` creates in the seed cluster.

use std::{fs, os::unix::fs::MetadataExt as _, path::PathBuf};

use nix::unistd::User;
use serde_json::{Value, json};

use crate::{
    components::registry_cache,
    instance::{Instance, LibvirtMode, Settings, machines::MachineType},
    system::machine_network,
};

/// The namespace of the operator's Lease.
pub const SYSTEM_NAMESPACE: &str = "seedbed-system";
/// The name of the `HypervisorHost` for this machine.
pub const LOCAL_HOST: &str = "local";

/// Returns the `HypervisorHost` for this machine.
pub(crate) fn local_host(instance: &Instance, settings: &Settings, machines: MachineType) -> Value {
    let mut host = json!({
        "apiVersion": "seedbed.dev/v1alpha1",
        "kind": "HypervisorHost",
        "metadata": {"name": LOCAL_HOST},
        "spec": {
            "libvirt": {
                "uri": machines.uri(),
                "domainType": machines.domain_type(),
                "storagePool": settings.storage_pool(instance),
            },
            "nodeAddressRange": settings.node_address_range(),
            "containerd": {
                "registryMirrors": registry_cache::mirrors(instance, settings),
                "trustedCAs": machine_network::trusted_cas(),
            },
            "localRegistryHosting": {"host": format!("localhost:{}", settings.registry_port())},
        },
    });
    if let Some(proxy) = machine_network::proxy() {
        host["spec"]["containerd"]["proxy"] = proxy;
    }
    if settings.mode == LibvirtMode::Namespace {
        host["spec"]["hostAddress"] = settings.outer_address().to_string().into();
        host["spec"]["connectsPeers"] = true.into();
    }
    if let Some(home) = home_of_user(instance) {
        host["spec"]["allowedMountPaths"] = json!([home.display().to_string()]);
    }
    host
}

fn home_of_user(instance: &Instance) -> Option<PathBuf> {
    let owner = fs::metadata(instance.user_dir()).ok()?.uid();
    User::from_uid(owner.into()).ok()??.dir.canonicalize().ok().filter(|home| home.parent().is_some())
}

/// Returns a simulated `HypervisorHost`.
pub(crate) fn simulated_host(instance: &Instance, settings: &Settings) -> Value {
    json!({
        "apiVersion": "seedbed.dev/v1alpha1",
        "kind": "HypervisorHost",
        "metadata": {"name": LOCAL_HOST},
        "spec": {
            "simulated": {"socket": instance.simulator_socket()},
            "nodeAddressRange": settings.node_address_range(),
        },
    })
}

/// Returns true if a release was built again, so that the specs differ in more than the URLs of the files. The
/// API server rejects such a change.
pub(crate) fn is_rebuilt(existing: &Value, new: &Value) -> bool {
    match (existing, new) {
        // The API server adds the defaults of fields that the manifest lacks.
        (Value::Object(existing), Value::Object(new)) => new
            .iter()
            .filter(|(field, _)| *field != "url")
            .any(|(field, new)| existing.get(field).is_none_or(|existing| is_rebuilt(existing, new))),
        _ => existing != new,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn release_with_another_digest_is_rebuilt() {
        let spec = |url: &str, sha256: &str| json!({"version": "v1.35.4", "guestImage": {"disk": {"url": url, "sha256": sha256}}});
        let mut existing = spec("file:///a", "1");
        existing["architecture"] = json!("amd64");
        assert!(!is_rebuilt(&existing, &spec("file:///a", "1")));
        assert!(!is_rebuilt(&existing, &spec("file:///b", "1")));
        assert!(is_rebuilt(&existing, &spec("file:///a", "2")));
    }
}
