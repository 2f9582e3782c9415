//! Connects to the host that a `HypervisorHost` describes.

use std::sync::Arc;

use kube::ResourceExt;
use seedbed_crds::{HypervisorHost, LibvirtHost, Quantity, SimulatedHost};
use seedbed_hypervisor::simulator_client::wire::{Durations, Settings};
use seedbed_hypervisor::simulator_client::{SimulatorClient, SimulatorConfig};
use seedbed_hypervisor::{Hypervisor, Unavailable};

/// Returns the hypervisor of the host, without waiting for a connection. If the host is unreachable or its
/// spec is invalid, every call fails and reports the reason.
pub fn connect(host: &HypervisorHost) -> Arc<dyn Hypervisor> {
    let spec = &host.spec;
    let result = match (&spec.libvirt, &spec.simulated) {
        (Some(libvirt), None) => self::libvirt(libvirt),
        (None, Some(simulated)) => self::simulated(&host.name_any(), simulated),
        _ => Err("spec: exactly one of libvirt and simulated must be set".to_owned()),
    };
    match result {
        Ok(hypervisor) => hypervisor,
        Err(error) => {
            let host = host.name_any();
            tracing::error!(host, error, "failed to create the hypervisor of a HypervisorHost");
            Arc::new(Unavailable::new(error))
        }
    }
}

#[cfg(feature = "libvirt")]
fn libvirt(spec: &LibvirtHost) -> Result<Arc<dyn Hypervisor>, String> {
    use seedbed_hypervisor::libvirt::{Libvirt, LibvirtConfig, Limits};

    let config =
        LibvirtConfig { uri: spec.uri.clone(), pool: spec.storage_pool.clone(), limits: Limits::default() };
    match Libvirt::start(config) {
        Ok(hypervisor) => Ok(Arc::new(hypervisor)),
        Err(error) => Err(error.to_string()),
    }
}

#[cfg(not(feature = "libvirt"))]
fn libvirt(spec: &LibvirtHost) -> Result<Arc<dyn Hypervisor>, String> {
    Err(format!(
        "spec.libvirt.uri is {}, but this operator was built without libvirt; use one that was built with the feature `libvirt`",
        spec.uri
    ))
}

fn simulated(name: &str, spec: &SimulatedHost) -> Result<Arc<dyn Hypervisor>, String> {
    let bytes = |field: &str, size: &Quantity| {
        size.bytes().ok_or_else(|| {
            format!("spec.simulated.{field}: invalid value {size}: must be a quantity such as 256Gi")
        })
    };
    let durations = &spec.durations;
    let settings = Settings {
        cpus: u32::try_from(spec.cpus).unwrap_or(1),
        memory_bytes: bytes("memory", &spec.memory)?,
        pool_capacity_bytes: bytes("storage", &spec.storage)?,
        durations: Durations {
            boot: durations.boot.into(),
            api_server: durations.api_server.into(),
            init: durations.init.into(),
            join: durations.join.into(),
            node_ready: durations.node_ready.into(),
            dns: durations.dns.into(),
        },
    };
    Ok(Arc::new(SimulatorClient::start(SimulatorConfig {
        socket: (&spec.socket).into(),
        host: name.to_owned(),
        settings,
    })))
}
