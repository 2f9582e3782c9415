//! Metrics of clusters, pools, machines and upgrades.
//!
//! They are collected from the object caches at each scrape, so that deleted objects have no series.

use std::collections::HashMap;

use kube::core::DeserializeGuard;
use kube::runtime::reflector::Store;
use kube::{Resource, ResourceExt};
use prometheus::core::{Collector, Desc};
use prometheus::proto::{Gauge, LabelPair, Metric, MetricFamily, MetricType};
use seedbed_crds::{
    ClusterUpgrade, Condition, DevCluster, DevMachine, NodePool, PreflightSeverity, UpgradeStep,
    UpgradeStepState,
};
use seedbed_planner::upgrade::preflight::count;

/// The possible statuses of a condition.
const STATUSES: [&str; 3] = ["True", "False", "Unknown"];

/// The severities of findings, with their labels.
const SEVERITIES: [(PreflightSeverity, &str); 3] = [
    (PreflightSeverity::Error, "Error"),
    (PreflightSeverity::Unknown, "Unknown"),
    (PreflightSeverity::Warning, "Warning"),
];

type Cache<K> = Store<DeserializeGuard<K>>;

/// Collects gauges of all cached objects. Labels are sorted by name, as in the `prometheus` crate.
pub(super) struct ObjectCollector {
    clusters: Cache<DevCluster>,
    pools: Cache<NodePool>,
    machines: Cache<DevMachine>,
    upgrades: Cache<ClusterUpgrade>,
    cluster_info: Desc,
    cluster_conditions: Desc,
    machine_phases: Desc,
    pool_desired: Desc,
    pool_current: Desc,
    pool_ready: Desc,
    upgrade_findings: Desc,
    upgrade_phases: Desc,
    upgrade_conditions: Desc,
    upgrade_steps: Desc,
    upgrade_steps_succeeded: Desc,
}

impl ObjectCollector {
    pub(super) fn new(
        clusters: Cache<DevCluster>,
        pools: Cache<NodePool>,
        machines: Cache<DevMachine>,
        upgrades: Cache<ClusterUpgrade>,
    ) -> Result<Self, prometheus::Error> {
        let desc = |name: &str, help: &str, labels: &[&str]| {
            let labels = labels.iter().map(|&label| label.to_owned()).collect();
            Desc::new(name.to_owned(), help.to_owned(), labels, HashMap::new())
        };
        let labels_with_cluster = &["cluster", "name", "namespace"];
        Ok(Self {
            clusters,
            pools,
            machines,
            upgrades,
            cluster_info: desc(
                "seedbed_devcluster_info",
                "DevClusters with their version and host; always 1.",
                &["host", "name", "namespace", "version"],
            )?,
            cluster_conditions: desc(
                "seedbed_devcluster_status_condition",
                "Conditions of DevClusters: 1 for the current status, 0 for the others.",
                &["name", "namespace", "reason", "status", "type"],
            )?,
            machine_phases: desc(
                "seedbed_devmachine_status_phase",
                "DevMachines with their cluster and phase; always 1.",
                &["cluster", "name", "namespace", "phase"],
            )?,
            pool_desired: desc(
                "seedbed_nodepool_spec_replicas",
                "Desired number of machines of a NodePool.",
                labels_with_cluster,
            )?,
            pool_current: desc(
                "seedbed_nodepool_status_replicas",
                "Number of machines of a NodePool.",
                labels_with_cluster,
            )?,
            pool_ready: desc(
                "seedbed_nodepool_status_replicas_ready",
                "Number of machines of a NodePool that are Ready nodes.",
                labels_with_cluster,
            )?,
            upgrade_findings: desc(
                "seedbed_clusterupgrade_findings",
                "Number of findings of a ClusterUpgrade's preflight that are not skipped, by severity.",
                &["cluster", "name", "namespace", "severity"],
            )?,
            upgrade_phases: desc(
                "seedbed_clusterupgrade_status_phase",
                "ClusterUpgrades except dry runs, with their cluster, versions and phase; always 1.",
                &["cluster", "from", "name", "namespace", "phase", "to"],
            )?,
            upgrade_conditions: desc(
                "seedbed_clusterupgrade_status_condition",
                "Conditions of ClusterUpgrades except dry runs: 1 for the current status, 0 for the others.",
                &["cluster", "name", "namespace", "reason", "status", "type"],
            )?,
            upgrade_steps: desc(
                "seedbed_clusterupgrade_steps",
                "Number of steps in the plan of a ClusterUpgrade.",
                labels_with_cluster,
            )?,
            upgrade_steps_succeeded: desc(
                "seedbed_clusterupgrade_steps_succeeded",
                "Number of succeeded steps of a ClusterUpgrade.",
                labels_with_cluster,
            )?,
        })
    }
}

impl Collector for ObjectCollector {
    fn desc(&self) -> Vec<&Desc> {
        vec![
            &self.cluster_info,
            &self.cluster_conditions,
            &self.machine_phases,
            &self.pool_desired,
            &self.pool_current,
            &self.pool_ready,
            &self.upgrade_findings,
            &self.upgrade_phases,
            &self.upgrade_conditions,
            &self.upgrade_steps,
            &self.upgrade_steps_succeeded,
        ]
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let mut info = Family::new(&self.cluster_info);
        let mut conditions = Family::new(&self.cluster_conditions);
        for_each(&self.clusters, |cluster, namespace, name| {
            let spec = &cluster.spec;
            info.add([cluster.host().unwrap_or_default(), name, namespace, &spec.version], 1.0);
            for condition in cluster.status.iter().flat_map(|status| &status.conditions) {
                for (status, value) in statuses(condition) {
                    conditions.add([name, namespace, &condition.reason, status, &condition.type_], value);
                }
            }
        });
        let mut phases = Family::new(&self.machine_phases);
        for_each(&self.machines, |machine, namespace, name| {
            let phase = machine.status.as_ref().and_then(|status| status.phase.as_deref());
            let cluster = &machine.spec.cluster_ref.name;
            phases.add([cluster, name, namespace, phase.unwrap_or("Unknown")], 1.0);
        });
        let mut desired = Family::new(&self.pool_desired);
        let mut current = Family::new(&self.pool_current);
        let mut ready = Family::new(&self.pool_ready);
        for_each(&self.pools, |pool, namespace, name| {
            let status = pool.status.as_ref();
            let (replicas, ready_replicas) = status.map_or((0, 0), |s| (s.replicas, s.ready_replicas));
            let cluster = &pool.spec.cluster_ref.name;
            desired.add([cluster, name, namespace], f64::from(pool.spec.replicas));
            current.add([cluster, name, namespace], f64::from(replicas));
            ready.add([cluster, name, namespace], f64::from(ready_replicas));
        });
        let mut findings = Family::new(&self.upgrade_findings);
        let mut upgrade_phases = Family::new(&self.upgrade_phases);
        let mut upgrade_conditions = Family::new(&self.upgrade_conditions);
        let mut steps = Family::new(&self.upgrade_steps);
        let mut steps_succeeded = Family::new(&self.upgrade_steps_succeeded);
        for_each(&self.upgrades, |upgrade, namespace, name| {
            let all_findings = upgrade.status.as_ref().map(|status| status.findings.as_slice());
            let cluster = &upgrade.spec.cluster_ref.name;
            for (severity, label) in SEVERITIES {
                findings.add(
                    [cluster, name, namespace, label],
                    to_f64(count(all_findings.unwrap_or_default(), severity)),
                );
            }
            // A dry run executes no steps.
            let Some(status) = upgrade.status.as_ref().filter(|_| !upgrade.spec.dry_run) else {
                return;
            };
            let text = |text: &Option<String>| text.clone().unwrap_or_default();
            let (from, phase) = (text(&status.from), text(&status.phase));
            upgrade_phases.add([cluster, &from, name, namespace, &phase, &upgrade.spec.version], 1.0);
            for condition in &status.conditions {
                for (status, value) in statuses(condition) {
                    upgrade_conditions
                        .add([cluster, name, namespace, &condition.reason, status, &condition.type_], value);
                }
            }
            let is_succeeded = |step: &&UpgradeStep| step.state == UpgradeStepState::Succeeded;
            let succeeded = status.steps.iter().filter(is_succeeded).count();
            steps.add([cluster, name, namespace], to_f64(status.steps.len()));
            steps_succeeded.add([cluster, name, namespace], to_f64(succeeded));
        });
        [
            info,
            conditions,
            phases,
            desired,
            current,
            ready,
            findings,
            upgrade_phases,
            upgrade_conditions,
            steps,
            steps_succeeded,
        ]
        .into_iter()
        .map(Family::build)
        .collect()
    }
}

fn to_f64(count: usize) -> f64 {
    f64::from(u32::try_from(count).unwrap_or(u32::MAX))
}

/// Returns all statuses: 1 for the status of the condition, 0 for the others.
fn statuses(condition: &Condition) -> impl Iterator<Item = (&'static str, f64)> {
    STATUSES.map(|status| (status, f64::from(u8::from(condition.status == status)))).into_iter()
}

/// Calls `visit` with object, namespace and name for each cached object, except for objects that cannot be
/// deserialized.
fn for_each<K: Resource<DynamicType = ()> + Clone + 'static>(
    cache: &Cache<K>,
    mut visit: impl FnMut(&K, &str, &str),
) {
    for object in cache.state() {
        if let Ok(object) = &object.0 {
            visit(object, &object.namespace().unwrap_or_default(), &object.name_any());
        }
    }
}

/// A gauge with all its series.
struct Family<'a> {
    desc: &'a Desc,
    series: Vec<Metric>,
}

impl<'a> Family<'a> {
    fn new(desc: &'a Desc) -> Self {
        Self { desc, series: Vec::new() }
    }

    fn add<const N: usize>(&mut self, labels: [&str; N], value: f64) {
        let pairs = self.desc.variable_labels.iter().zip(labels);
        let pairs = pairs.map(|(name, value)| {
            let mut pair = LabelPair::default();
            pair.set_name(name.clone());
            pair.set_value(value.to_owned());
            pair
        });
        let mut metric = Metric::from_label(pairs.collect());
        let mut gauge = Gauge::default();
        gauge.set_value(value);
        metric.set_gauge(gauge);
        self.series.push(metric);
    }

    fn build(self) -> MetricFamily {
        let mut family = MetricFamily::default();
        family.set_name(self.desc.fq_name.clone());
        family.set_help(self.desc.help.clone());
        family.set_field_type(MetricType::GAUGE);
        family.set_metric(self.series);
        family
    }
}
