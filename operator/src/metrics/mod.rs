//! Prometheus metrics, served at `/metrics`.

mod cluster_pools;
mod hosts;
mod objects;
mod process;
pub mod targets;
pub mod text;

use std::sync::{Arc, Weak};
use std::time::Duration;

use kube::core::DeserializeGuard;
use kube::runtime::reflector::Store;
use parking_lot::Mutex;
use prometheus::{HistogramOpts, HistogramVec, IntCounterVec, IntGaugeVec, Opts, Registry, TextEncoder};
use seedbed_crds::{ClusterClaim, ClusterPool, ClusterUpgrade, DevCluster, DevMachine, NodePool};

use crate::metrics::cluster_pools::ClusterPools;
use crate::metrics::hosts::HostGauges;
pub use crate::metrics::hosts::HostMetrics;
use crate::metrics::objects::Objects;
use crate::metrics::process::ProcessMetrics;
use crate::metrics::targets::Targets;

/// Upper bounds of the buckets for durations, in seconds: from calls that are answered from memory to calls
/// that time out.
const DURATION_BUCKETS: [f64; 12] = [0.001, 0.005, 0.02, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0];

/// All metrics of the operator. Label values are fixed words or names of the operator's objects. The series
/// of an object are removed with the object.
#[derive(Debug)]
pub struct Metrics {
    registry: Registry,
    reconciles: IntCounterVec,
    reconcile_seconds: HistogramVec,
    reconcile_errors: IntCounterVec,
    host_calls: IntCounterVec,
    host_call_seconds: HistogramVec,
    hosts: HostGauges,
    process: ProcessMetrics,
    objects: Mutex<Option<Objects>>,
    cluster_pools: Mutex<Option<ClusterPools>>,
    /// Weak, because their source has these metrics.
    targets: Mutex<Option<Weak<dyn Targets>>>,
}

impl Metrics {
    /// Creates the metrics. Fails only if Prometheus rejects a name or label.
    pub fn new() -> Result<Self, prometheus::Error> {
        let registry = Registry::new();
        let build = IntGaugeVec::new(
            Opts::new("seedbed_build_info", "The operator's version; always 1."),
            &["version"],
        )?;
        build.with_label_values(&[env!("CARGO_PKG_VERSION")]).set(1);
        registry.register(Box::new(build))?;
        let counter = |name: &str, help: &str, labels: &[&str]| {
            let vec = IntCounterVec::new(Opts::new(name, help), labels)?;
            registry.register(Box::new(vec.clone()))?;
            Ok::<_, prometheus::Error>(vec)
        };
        let seconds = |name: &str, help: &str, labels: &[&str]| {
            let options = HistogramOpts::new(name, help).buckets(DURATION_BUCKETS.to_vec());
            let vec = HistogramVec::new(options, labels)?;
            registry.register(Box::new(vec.clone()))?;
            Ok::<_, prometheus::Error>(vec)
        };
        Ok(Self {
            reconciles: counter(
                "seedbed_reconciles_total",
                "Number of reconciles, by controller and result.",
                &["controller", "result"],
            )?,
            reconcile_seconds: seconds(
                "seedbed_reconcile_duration_seconds",
                "Duration of reconciles, by controller.",
                &["controller"],
            )?,
            reconcile_errors: counter(
                "seedbed_reconcile_errors_total",
                "Number of failed reconciles, by controller and error category.",
                &["controller", "category"],
            )?,
            host_calls: counter(
                "seedbed_host_calls_total",
                "Number of calls to hypervisor hosts, by operation and result.",
                &["operation", "result"],
            )?,
            host_call_seconds: seconds(
                "seedbed_host_call_duration_seconds",
                "Duration of calls to hypervisor hosts, by operation.",
                &["operation"],
            )?,
            hosts: HostGauges::new(&registry)?,
            process: ProcessMetrics::new(&registry)?,
            objects: Mutex::default(),
            cluster_pools: Mutex::default(),
            targets: Mutex::default(),
            registry,
        })
    }

    /// Records a reconcile. `category` is the category of its error; none if it succeeded.
    pub fn record_reconcile(
        &self,
        controller: &'static str,
        category: Option<&'static str>,
        duration: Duration,
    ) {
        let result = if category.is_none() { "ok" } else { "error" };
        self.reconciles.with_label_values(&[controller, result]).inc();
        self.reconcile_seconds.with_label_values(&[controller]).observe(duration.as_secs_f64());
        if let Some(category) = category {
            self.reconcile_errors.with_label_values(&[controller, category]).inc();
        }
    }

    pub fn record_host_call(&self, operation: &'static str, result: &'static str, duration: Duration) {
        self.host_calls.with_label_values(&[operation, result]).inc();
        self.host_call_seconds.with_label_values(&[operation]).observe(duration.as_secs_f64());
    }

    /// Adds metrics of all objects in these caches.
    pub fn register_objects(
        &self,
        clusters: Store<DeserializeGuard<DevCluster>>,
        pools: Store<DeserializeGuard<NodePool>>,
        machines: Store<DeserializeGuard<DevMachine>>,
        upgrades: Store<DeserializeGuard<ClusterUpgrade>>,
    ) {
        *self.objects.lock() = Some(Objects { clusters, pools, machines, upgrades });
    }

    /// Adds metrics of the cluster pools and claims in these caches.
    pub fn register_cluster_pools(
        &self,
        pools: Store<DeserializeGuard<ClusterPool>>,
        claims: Store<DeserializeGuard<ClusterClaim>>,
    ) {
        *self.cluster_pools.lock() = Some(ClusterPools { pools, claims });
    }

    /// Serves these targets for as long as they exist.
    pub fn register_targets(&self, targets: &Arc<dyn Targets>) {
        *self.targets.lock() = Some(Arc::downgrade(targets));
    }

    /// Returns the targets of child clusters; none unless this instance is the leader.
    pub fn targets(&self) -> Option<Arc<dyn Targets>> {
        self.targets.lock().as_ref()?.upgrade()
    }

    pub fn set_host(&self, name: &str, metrics: HostMetrics) {
        self.hosts.set(name, metrics);
    }

    /// Removes the metrics of a deleted host.
    pub fn remove_host(&self, name: &str) {
        self.hosts.remove(name);
    }

    /// Returns all metrics in Prometheus' text format, in parts that are rendered when they are needed.
    pub fn render(&self) -> Result<impl Iterator<Item = String> + Send + use<>, prometheus::Error> {
        self.process.update();
        let own = TextEncoder::new().encode_to_string(&self.registry.gather())?;
        let objects = self.objects.lock().as_ref().map(Objects::render);
        let cluster_pools = self.cluster_pools.lock().as_ref().map(ClusterPools::render);
        Ok(objects.into_iter().flatten().chain(cluster_pools).chain([own]))
    }

    /// Returns the content type of [`Self::render`].
    pub fn content_type() -> &'static str {
        prometheus::TEXT_FORMAT
    }
}

#[cfg(test)]
mod tests {
    use kube::runtime::reflector;
    use kube::runtime::watcher::Event;
    use serde_json::json;

    use super::*;

    fn cluster(ready: &str) -> DeserializeGuard<DevCluster> {
        let cluster = serde_json::from_value(json!({
            "apiVersion": "seedbed.dev/v1alpha1", "kind": "DevCluster",
            "metadata": {"namespace": "default", "name": "demo", "creationTimestamp": "2025-12-31T23:58:00Z"},
            "spec": {
                "version": "v1.35.4", "hostRef": {"name": "local"},
                "controlPlane": {"machine": {"cpus": 2, "memory": "3Gi", "disk": "20Gi"}},
            },
            "status": {"readyAt": "2025-12-31T23:59:10Z", "conditions": [{
                "type": "Ready", "status": ready, "reason": "AsExpected", "message": "",
                "lastTransitionTime": "2026-01-01T00:00:00Z",
            }]},
        }));
        DeserializeGuard(Ok(cluster.unwrap()))
    }

    #[test]
    fn only_cached_objects_have_metrics() {
        let metrics = Metrics::new().unwrap();
        let (clusters, mut changes) = reflector::store();
        metrics.register_objects(clusters, reflector::store().0, reflector::store().0, reflector::store().0);
        let line = |status: &str, value: u8| {
            format!(
                r#"seedbed_devcluster_status_condition{{name="demo",namespace="default",reason="AsExpected",status="{status}",type="Ready"}} {value}"#
            )
        };
        changes.apply_watcher_event(&Event::Apply(cluster("False")));
        let unwell = r#"unwell_since_timestamp_seconds{name="demo",namespace="default",reason="AsExpected",type="Ready"} 1767225600"#;
        assert!(metrics.render().unwrap().collect::<String>().contains(unwell));
        changes.apply_watcher_event(&Event::Apply(cluster("True")));
        let text = metrics.render().unwrap().collect::<String>();
        assert!(!text.contains("unwell"), "{text}");
        assert!(text.contains(r#"time_to_ready_seconds{name="demo",namespace="default"} 70"#), "{text}");
        assert!(text.contains(&line("True", 1)), "{text}");
        assert!(text.contains(&line("False", 0)), "{text}");
        assert!(
            text.contains(
                r#"seedbed_devcluster_info{host="local",name="demo",namespace="default",version="v1.35.4"} 1"#
            ),
            "{text}"
        );
        changes.apply_watcher_event(&Event::Delete(cluster("True")));
        assert!(!metrics.render().unwrap().collect::<String>().contains("demo"));
    }

    #[test]
    fn findings_are_counted_by_severity() {
        let finding = |object: &str, severity: &str, skipped: bool| json!({"check": "NodesReady", "object": object, "severity": severity, "message": "m", "skipped": skipped});
        let upgrade = serde_json::from_value(json!({
            "apiVersion": "seedbed.dev/v1alpha1", "kind": "ClusterUpgrade",
            "metadata": {"namespace": "default", "name": "next"},
            "spec": {"clusterRef": {"name": "demo"}, "version": "v1.36.3", "dryRun": true},
            "status": {"findings": [finding("a", "Error", false), finding("b", "Error", true)]},
        }));
        let metrics = Metrics::new().unwrap();
        let (upgrades, mut changes) = reflector::store();
        metrics.register_objects(reflector::store().0, reflector::store().0, reflector::store().0, upgrades);
        changes.apply_watcher_event(&Event::Apply(DeserializeGuard(Ok(upgrade.unwrap()))));
        let text = metrics.render().unwrap().collect::<String>();
        for (severity, number) in [("Error", 1), ("Unknown", 0), ("Warning", 0)] {
            let line = format!(
                r#"seedbed_clusterupgrade_findings{{cluster="demo",name="next",namespace="default",severity="{severity}"}} {number}"#
            );
            assert!(text.contains(&line), "{text}");
        }
    }

    #[test]
    fn dry_run_has_only_metrics_of_its_findings() {
        let upgrade = |name: &str, dry_run: bool| {
            let step = |id: &str, state: &str| {
                json!({
                    "id": id, "phase": id, "state": state, "message": "m", "target": {"kind": "DevCluster", "name": "demo"},
                })
            };
            let upgrade = serde_json::from_value(json!({
                "apiVersion": "seedbed.dev/v1alpha1", "kind": "ClusterUpgrade",
                "metadata": {"namespace": "default", "name": name},
                "spec": {"clusterRef": {"name": "demo"}, "version": "v1.36.3", "dryRun": dry_run},
                "status": {
                    "from": "v1.35.4", "phase": "Soak",
                    "steps": [step("Preflight", "Succeeded"), step("Soak", "Running"), step("Commit", "Planned")],
                    "conditions": [{
                        "type": "Stalled", "status": "False", "reason": "AsExpected", "message": "",
                        "lastTransitionTime": "2026-01-01T00:00:00Z",
                    }],
                },
            }));
            DeserializeGuard(Ok(upgrade.unwrap()))
        };
        let metrics = Metrics::new().unwrap();
        let (upgrades, mut changes) = reflector::store();
        metrics.register_objects(reflector::store().0, reflector::store().0, reflector::store().0, upgrades);
        changes.apply_watcher_event(&Event::Apply(upgrade("next", false)));
        changes.apply_watcher_event(&Event::Apply(upgrade("plan", true)));
        let text = metrics.render().unwrap().collect::<String>();
        for line in [
            r#"seedbed_clusterupgrade_status_phase{cluster="demo",from="v1.35.4",name="next",namespace="default",phase="Soak",to="v1.36.3"} 1"#,
            r#"seedbed_clusterupgrade_status_condition{cluster="demo",name="next",namespace="default",reason="AsExpected",status="False",type="Stalled"} 1"#,
            r#"seedbed_clusterupgrade_steps{cluster="demo",name="next",namespace="default"} 3"#,
            r#"seedbed_clusterupgrade_steps_succeeded{cluster="demo",name="next",namespace="default"} 1"#,
        ] {
            assert!(text.contains(line), "{line}\n{text}");
        }
        let mut dry_run = text.lines().filter(|line| line.contains("name=\"plan\""));
        assert!(dry_run.all(|line| line.starts_with("seedbed_clusterupgrade_findings")), "{text}");
    }

    #[test]
    fn memory_of_the_process_is_reported() {
        let text = Metrics::new().unwrap().render().unwrap().collect::<String>();
        let line = text.lines().find(|line| line.starts_with("process_resident_memory_bytes ")).unwrap();
        let bytes: f64 = line.rsplit(' ').next().unwrap().parse().unwrap();
        assert!(bytes > 1e6, "{line}");
    }
}
