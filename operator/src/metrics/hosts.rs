//! Metrics of `HypervisorHost`s.

use prometheus::{GaugeVec, Opts, Registry};

/// Measured values of a host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HostMetrics {
    pub memory_bytes: u64,
    /// Memory that is neither reserved nor assigned to a machine, in bytes.
    pub memory_free_bytes: u64,
    /// Number of Seedbed's virtual machines.
    pub machines: usize,
    /// Number of orphaned resources: their owner, according to their metadata, no longer exists.
    pub orphans: usize,
}

/// Gauges for memory, free memory, machines and orphans.
#[derive(Debug)]
pub(super) struct HostGauges([GaugeVec; 4]);

impl HostGauges {
    pub(super) fn new(registry: &Registry) -> Result<Self, prometheus::Error> {
        let gauge = |name: &str, help: &str| {
            let gauge = GaugeVec::new(Opts::new(name, help), &["name"])?;
            registry.register(Box::new(gauge.clone()))?;
            Ok::<_, prometheus::Error>(gauge)
        };
        Ok(Self([
            gauge("seedbed_hypervisorhost_memory_bytes", "Memory of a HypervisorHost.")?,
            gauge(
                "seedbed_hypervisorhost_memory_free_bytes",
                "Memory of a HypervisorHost that is neither reserved nor assigned to a machine.",
            )?,
            gauge("seedbed_hypervisorhost_machines", "Virtual machines of Seedbed on a HypervisorHost.")?,
            gauge(
                "seedbed_hypervisorhost_orphans",
                "Resources of Seedbed on a HypervisorHost whose owner no longer exists.",
            )?,
        ]))
    }

    #[allow(clippy::cast_precision_loss)] // Prometheus supports only floats.
    pub(super) fn set(&self, host: &str, metrics: HostMetrics) {
        let values = [
            metrics.memory_bytes as f64,
            metrics.memory_free_bytes as f64,
            metrics.machines as f64,
            metrics.orphans as f64,
        ];
        for (gauge, value) in self.0.iter().zip(values) {
            gauge.with_label_values(&[host]).set(value);
        }
    }

    pub(super) fn remove(&self, host: &str) {
        for gauge in &self.0 {
            // An error means that the host never had this series.
            let _ = gauge.remove_label_values(&[host]);
        }
    }
}
