//! Checks the metrics of the cluster `dev`, the dashboards and an alert.

use super::argocd::is_synced;
use super::prometheus::Prometheus;
use super::steps::{dev, registration};
use crate::dashboards;
use crate::environment::print_progress;
use crate::terminal::{Terminal, ensure, like};

/// The start of the names of the metrics that exist only after an upgrade has begun.
const UPGRADE_METRICS: &str = "seedbed_clusterupgrade_";
/// The same for those that need a cluster pool or a claim.
const CLUSTER_POOL_METRICS: &str = "seedbed_clusterpool_";

pub fn scrape(t: &Terminal, prometheus: &Prometheus) {
    t.wait_for(180, "Prometheus scrapes all components", || {
        let samples = prometheus.query(r#"min by (component) (up{cluster="dev"}) == 1"#)?;
        let mut components: Vec<_> = samples.iter().map(|sample| sample.label("component")).collect();
        components.sort_unstable();
        ensure(components == ["apiserver", "cluster", "etcd", "kubelet"], components)
    });
    let runtime = prometheus.get("status/runtimeinfo").unwrap();
    t.check(
        "Prometheus keeps 15 days or 1 GB",
        ensure(runtime["storageRetention"] == "15d or 1GiB", runtime),
    );
    t.check(
        "etcd has one member",
        prometheus.first("seedbed_etcd_members").and_then(|members| like(members.value(), "1")),
    );
    t.wait_for(120, "each machine uses a part of its own memory and disk", || {
        let machines = prometheus.query(
            "(seedbed_machine_memory_used_bytes < seedbed_machine_memory_bytes) > 1e7 \
             and on (machine) (seedbed_machine_disk_used_bytes < seedbed_machine_disk_bytes < 21 * 2^30)",
        )?;
        ensure(machines.len() >= 2, machines)
    });
    t.check(
        "Kubernetes lets the group of the scrapes read metrics",
        dev(t, "auth can-i get /metrics --as x --as-group system:monitoring").output(),
    );
    for (unit, metric) in [("series", "scrape_samples_scraped"), ("seconds", "scrape_duration_seconds")] {
        let samples = prometheus.query(&format!(r#"max by (component) ({metric}{{cluster="dev"}})"#));
        let figures: Vec<_> = samples
            .iter()
            .flatten()
            .map(|sample| format!("{} {:.5}", sample.label("component"), sample.value()))
            .collect();
        print_progress(&format!("{unit} by component: {}", figures.join(", ")));
    }
}

/// Stops the kubelet of the second worker node, and follows the alert to its remedy.
pub fn break_node(t: &Terminal, prometheus: &Prometheus) {
    let fleet = dashboards::panels("seedbed.json");
    let unwell = fleet[0]["targets"][0]["expr"].as_str().unwrap();
    t.wait_for(120, "no cluster is unhealthy", || prometheus.finds_nothing(unwell));
    t.in_machine("dev-workers-1", "systemctl stop kubelet").run();
    let cluster = t.wait_for(120, "the fleet's first panel names the cluster and the reason", || {
        let cluster = prometheus.first(unwell)?;
        ensure(cluster.label("name") == "dev" && !cluster.label("reason").is_empty(), &cluster)?;
        Ok(cluster)
    });
    print_progress(&format!("the reason is {}", cluster.label("reason")));
    t.wait_for(180, "every panel has data, except those of upgrades, cluster pools and volumes", || {
        have_data(prometheus, |query| {
            !query.contains(UPGRADE_METRICS)
                && !query.contains(CLUSTER_POOL_METRICS)
                && !query.contains("seedbed_devcluster_volume_")
        })
    });
    t.wait_for(480, "the alert fires", || {
        let alert = prometheus.first(r#"ALERTS{alertname="SeedbedNodeNotReady", alertstate="firing"}"#)?;
        like(alert.label("machine"), "dev-workers-1")
    });
    t.check("its link leads to the runbook", links_to_runbook(t, prometheus, "SeedbedNodeNotReady"));
    t.check("the cluster is still registered", registration(t, "{.metadata.name}").output());
    t.seedbed("node reboot dev-workers-1").run();
    t.wait_for(600, "after the runbook's command, the cluster is Healthy", || {
        is_synced(t, "cluster-dev", "Healthy")
    });
}

pub fn check_panels_of_upgrades(t: &Terminal, prometheus: &Prometheus) {
    t.wait_for(180, "the panels of upgrades have data", || {
        have_data(prometheus, |query| query.contains(UPGRADE_METRICS))
    });
}

pub fn check_panels_of_cluster_pools(t: &Terminal, prometheus: &Prometheus) {
    t.wait_for(180, "the panels of cluster pools have data", || {
        have_data(prometheus, |query| query.contains(CLUSTER_POOL_METRICS))
    });
}

/// Succeeds if each selected query of the dashboards has a result.
fn have_data(prometheus: &Prometheus, is_selected: fn(&str) -> bool) -> Result<(), String> {
    let mut queries = queries_for_dev();
    queries.retain(|query| is_selected(query));
    assert!(!queries.is_empty(), "no dashboard has such a query");
    queries.retain(|query| {
        // A healthy operator has no errors to show.
        let may_be_empty = query.contains("errors_total") || query.contains(r#"result!="ok""#);
        !prometheus.query(query).is_ok_and(|samples| may_be_empty || !samples.is_empty())
    });
    ensure(queries.is_empty(), queries)
}

/// Returns the queries of all panels, with values for the variables of Grafana.
fn queries_for_dev() -> Vec<String> {
    dashboards::all_panels()
        .iter()
        .flat_map(dashboards::targets)
        .map(|target| {
            let query = target["expr"].as_str().unwrap();
            query
                .replace("$__rate_interval", "5m")
                .replace("$namespace", "default")
                .replace("$cluster", "dev")
        })
        .collect()
}

fn links_to_runbook(t: &Terminal, prometheus: &Prometheus, name: &str) -> Result<(), String> {
    let data = prometheus.get("alerts")?;
    let alert = data["alerts"].as_array().into_iter().flatten().find(|it| it["labels"]["alertname"] == name);
    let url = alert.and_then(|alert| alert["annotations"]["runbook_url"].as_str());
    let url = url.ok_or_else(|| format!("found {data}"))?;
    // The instance serves the runbook itself, so that the link works without the internet.
    like(url, &format!("{}/*#*", prometheus.url))?;
    let (_, anchor) = url.split_once('#').unwrap();
    t.command("curl --silent").arg(url).prints(&format!(r#"*id="{anchor}"*"#))
}
