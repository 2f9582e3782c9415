//! Builds the files that users add to their own Argo CD, Prometheus and Grafana, with the real Kustomize and Helm.

use std::fs;

use seedbed_tests::repository_root;
use serde_json::{Value, json};

use crate::dashboards;
use crate::harness::Computer;
use crate::terminal::{Terminal, ensure, like};

pub fn work_with_own_installations(computer: &mut Computer) {
    let t = &mut computer.terminal;
    t.add_to_path(&t.provide("argocd").join("bin"));
    check_health_checks(t);
    check_service_monitor(t);
    check_stat_panels(t);
}

fn check_health_checks(t: &Terminal) {
    const HEALTH_CHECK: &str = "  resource.customizations.health.seedbed.dev_";
    let kinds = fs::read_dir(repository_root().join("crds/generated"))
        .unwrap()
        .filter(|entry| entry.as_ref().unwrap().path().extension().is_some_and(|found| found == "yaml"))
        .count();
    let has_lines = |start: &str, expected: usize| {
        let built = t.command("kustomize build own").output()?;
        let found: Vec<_> = built.lines().filter(|line| line.starts_with(start)).collect();
        ensure(!found.is_empty() && found.len() == expected, found)
    };
    t.write("own/kustomization.yaml", "namespace: argocd\nresources: [install.yaml]\ncomponents: [argocd]\n");
    t.command("cp -r").arg(repository_root().join("config/argocd")).arg("own/").run();

    // In Argo CD's install.yaml, objects have no namespace.
    let metadata = json!({"name": "argocd-cm", "labels": {"app.kubernetes.io/part-of": "argocd"}});
    let mut base = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata});
    t.write("own/install.yaml", base.to_string());
    t.check(
        "config/argocd adds a health check for each kind to Argo CD's manifests",
        has_lines(HEALTH_CHECK, kinds),
    );
    base["metadata"]["namespace"] = json!("argocd");
    t.write("own/install.yaml", base.to_string());
    t.check("also to a base that sets the namespace", has_lines(HEALTH_CHECK, kinds));
    t.check("it adds no object", has_lines("kind:", 1));
}

fn check_service_monitor(t: &Terminal) {
    const MONITOR: &str = "--set metrics.serviceMonitor=true";
    const LABEL: &str = "--set metrics.serviceMonitorLabels.release=monitoring";
    let template = t
        .command("helm template seedbed")
        .arg(repository_root().join("charts/seedbed-operator"))
        .words("--set image.repository=operator --show-only templates/service.yaml");
    let monitor_is_like = |flags: &str, pattern: &str| {
        let objects = template.clone().words(flags).output()?;
        like(&objects, &format!("*\nkind: ServiceMonitor\n{pattern}"))
    };
    t.check(
        "the chart's ServiceMonitor needs no more labels",
        monitor_is_like(MONITOR, "*part-of: seedbed*spec:*"),
    );
    t.check(
        "it gets those of the values",
        monitor_is_like(&format!("{MONITOR} {LABEL}"), "*part-of: seedbed*release: monitoring*spec:*"),
    );
    t.check("labels without a ServiceMonitor are rejected", template.words(LABEL).refuses("*no effect*"));
}

/// Checks the panels that show a single number.
fn check_stat_panels(t: &Terminal) {
    let mut panels = dashboards::all_panels();
    panels.retain(|panel| panel["type"] == "stat");
    let none = |is_wrong: fn(&Value) -> bool| {
        let titles: Vec<_> =
            panels.iter().filter(|panel| is_wrong(panel)).map(|panel| &panel["title"]).collect();
        ensure(titles.is_empty(), titles)
    };
    t.check("the dashboards have numbers", ensure(!panels.is_empty(), &panels));
    t.check(
        "none has Grafana's default colors, which turn red at 80",
        none(|panel| {
            let defaults = &panel["fieldConfig"]["defaults"];
            defaults["color"]["mode"] != "fixed" && defaults["thresholds"].is_null()
        }),
    );
    t.check(
        "none keeps the last value of a series that has ended",
        none(|panel| dashboards::targets(panel).iter().any(|target| target["instant"] != true)),
    );
}
