//! Sums the thousands of series of a component up to a few.
//!
//! The results have names of their own, because queries for the original metrics expect the original labels.

use std::collections::BTreeMap;

use seedbed_crds::MachineSize;

use crate::metrics::targets::Component;
use crate::metrics::text::{Family, Sample, float};

/// The classes of status codes.
const CODES: [&str; 4] = ["2xx", "3xx", "4xx", "5xx"];
/// Some of the API server's buckets, in seconds. Buckets are cumulative, so the others can be left out.
const BUCKETS: [&str; 8] = ["0.005", "0.025", "0.1", "0.4", "1", "3", "10", "+Inf"];
/// The maximum number of series of a metric, and the maximum length of a label's value. They hold whatever a machine answers.
const MAX_SERIES: usize = 8;
const MAX_LABEL_BYTES: usize = 64;

/// A metric that is the sum of some series of another one.
struct Rule {
    component: Component,
    source: &'static str,
    name: &'static str,
    type_: &'static str,
    help: &'static str,
    /// No label, or one.
    labels: &'static [&'static str],
    /// Returns the value of that label; none to leave the series out.
    select: for<'a> fn(&Sample<'a>) -> Option<&'a str>,
}

impl Rule {
    const fn gauge(
        component: Component,
        source: &'static str,
        name: &'static str,
        help: &'static str,
    ) -> Self {
        Self { component, source, name, type_: "gauge", help, labels: &[], select: |_| Some("") }
    }
}

const REQUESTS: &str = "seedbed_apiserver_requests_total";

static RULES: [Rule; 10] = [
    Rule {
        type_: "counter",
        labels: &["code"],
        select: code_class,
        ..Rule::gauge(
            Component::ApiServer,
            "apiserver_request_total",
            REQUESTS,
            "Requests, by the class of their status code.",
        )
    },
    Rule {
        type_: "counter",
        labels: &["le"],
        select: bucket,
        ..Rule::gauge(
            Component::ApiServer,
            "apiserver_request_duration_seconds_bucket",
            "seedbed_apiserver_request_duration_seconds_bucket",
            "Requests that took at most the given number of seconds, excluding watches and streams.",
        )
    },
    Rule::gauge(
        Component::Etcd,
        "etcd_server_has_leader",
        "seedbed_etcd_has_leader",
        "1 if the member has a leader.",
    ),
    Rule::gauge(
        Component::Etcd,
        "etcd_network_known_peers",
        "seedbed_etcd_members",
        "Number of members that this member knows, including itself.",
    ),
    Rule::gauge(
        Component::Etcd,
        "etcd_mvcc_db_total_size_in_bytes",
        "seedbed_etcd_size_bytes",
        "Size of the member's database.",
    ),
    Rule::gauge(
        Component::Etcd,
        "etcd_server_quota_backend_bytes",
        "seedbed_etcd_quota_bytes",
        "Size at which etcd rejects writes.",
    ),
    Rule {
        type_: "counter",
        select: whole_machine,
        ..Rule::gauge(
            Component::Kubelet,
            "container_cpu_usage_seconds_total",
            "seedbed_machine_cpu_seconds_total",
            "CPU time that the machine has used.",
        )
    },
    Rule {
        select: whole_machine,
        ..Rule::gauge(
            Component::Kubelet,
            "container_memory_working_set_bytes",
            "seedbed_machine_memory_used_bytes",
            "Working set of the machine.",
        )
    },
    Rule {
        labels: &["device"],
        select: disk,
        ..Rule::gauge(
            Component::Kubelet,
            "container_fs_usage_bytes",
            "seedbed_machine_disk_used_bytes",
            "Used space of a file system.",
        )
    },
    Rule {
        labels: &["device"],
        select: disk,
        ..Rule::gauge(
            Component::Kubelet,
            "container_fs_limit_bytes",
            "seedbed_machine_disk_bytes",
            "Size of a file system.",
        )
    },
];

fn code_class<'a>(sample: &Sample<'a>) -> Option<&'a str> {
    let first = sample.label("code").get(..1).filter(|_| sample.label("subresource") != "proxy")?;
    CODES.into_iter().find(|class| class.starts_with(first))
}

fn bucket<'a>(sample: &Sample<'a>) -> Option<&'a str> {
    let is_stream = ["WATCH", "CONNECT"].contains(&sample.label("verb"))
        || ["attach", "exec", "log", "portforward", "proxy"].contains(&sample.label("subresource"));
    Some(sample.label("le")).filter(|limit| !is_stream && BUCKETS.contains(limit))
}

/// Selects the root cgroup.
fn whole_machine<'a>(sample: &Sample<'a>) -> Option<&'a str> {
    (sample.label("id") == "/").then_some("")
}

fn disk<'a>(sample: &Sample<'a>) -> Option<&'a str> {
    let device = whole_machine(sample).map(|_| sample.label("device"));
    device.filter(|device| device.starts_with("/dev/") && *device != "/dev/shm")
}

pub(super) fn certificate_expiry() -> Family {
    Family::gauge(
        "seedbed_certificate_expiry_timestamp_seconds",
        "When a certificate expires.",
        &["certificate"],
    )
}

pub(super) struct Summary {
    component: Component,
    /// The component's rules with their sums, by the value of their label.
    sums: Vec<(&'static Rule, BTreeMap<String, f64>)>,
}

impl Summary {
    pub(super) fn new(component: Component) -> Self {
        let start = |rule: &'static Rule| {
            // `rate` would miss the first errors of a series that appears with them.
            let zeros = CODES.iter().filter(|_| rule.name == REQUESTS).map(|&class| (class.to_owned(), 0.0));
            (rule, zeros.collect())
        };
        Self { component, sums: RULES.iter().filter(|rule| rule.component == component).map(start).collect() }
    }

    /// Adds a line of the component's metrics.
    pub(super) fn add(&mut self, line: &str) {
        let is_source =
            |rule: &Rule| line.strip_prefix(rule.source).is_some_and(|rest| rest.starts_with(['{', ' ']));
        let Some((rule, sums)) = self.sums.iter_mut().find(|(rule, _)| is_source(rule)) else { return };
        let Some(sample) = Sample::parse(line).filter(|sample| sample.value.is_finite()) else { return };
        let Some(label) = (rule.select)(&sample).filter(|label| label.len() <= MAX_LABEL_BYTES) else {
            return;
        };
        if let Some(sum) = sums.get_mut(label) {
            *sum += sample.value;
        } else if sums.len() < MAX_SERIES {
            sums.insert(label.to_owned(), sample.value);
        }
    }

    /// Returns the sums, with the expiry of the component's certificate and, for a kubelet, the size of its machine.
    pub(super) fn render(self, expiry: Option<i64>, size: &MachineSize) -> String {
        let mut families = Vec::new();
        for (rule, sums) in self.sums {
            let mut family = Family::new(rule.name, rule.type_, rule.help, rule.labels);
            for (label, sum) in sums {
                family.add([&label], sum);
            }
            families.push(family);
        }
        if let Some(expiry) = expiry {
            let mut family = certificate_expiry();
            family.add([self.component.as_str()], float(expiry));
            families.push(family);
        }
        if self.component == Component::Kubelet {
            for (name, help, value) in [
                ("seedbed_machine_cpus", "Number of CPUs of the machine.", u64::from(size.cpus)),
                ("seedbed_machine_memory_bytes", "Memory of the machine.", size.memory_bytes()),
            ] {
                let mut family = Family::gauge(name, help, &[]);
                family.add([], float(value));
                families.push(family);
            }
        }
        Family::join(families)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn series(component: Component, lines: impl IntoIterator<Item = String>) -> Vec<String> {
        let mut summary = Summary::new(component);
        lines.into_iter().for_each(|line| summary.add(&line));
        let text = summary.render(Some(7), &MachineSize::new(2, 1 << 30));
        text.lines().filter(|line| !line.starts_with('#')).map(str::to_owned).collect()
    }

    #[test]
    fn requests_are_summed_without_watches() {
        let lines = [
            r#"apiserver_request_total{code="200",verb="GET"} 5"#,
            r#"apiserver_request_total{code="201",verb="POST"} 2"#,
            r#"apiserver_request_total{code="503",subresource="proxy",verb="GET"} 9"#,
            r#"apiserver_request_duration_seconds_bucket{verb="GET",le="0.1"} 4"#,
            r#"apiserver_request_duration_seconds_bucket{verb="GET",le="0.2"} 5"#,
            r#"apiserver_request_duration_seconds_bucket{verb="POST",le="0.1"} 2"#,
            r#"apiserver_request_duration_seconds_bucket{verb="WATCH",le="0.1"} 50"#,
        ];
        let expected = [
            r#"seedbed_apiserver_requests_total{code="2xx"} 7"#,
            r#"seedbed_apiserver_requests_total{code="3xx"} 0"#,
            r#"seedbed_apiserver_requests_total{code="4xx"} 0"#,
            r#"seedbed_apiserver_requests_total{code="5xx"} 0"#,
            r#"seedbed_apiserver_request_duration_seconds_bucket{le="0.1"} 6"#,
            r#"seedbed_certificate_expiry_timestamp_seconds{certificate="apiserver"} 7"#,
        ];
        assert_eq!(series(Component::ApiServer, lines.map(str::to_owned)), expected);
    }

    #[test]
    fn series_are_bounded_whatever_a_machine_answers() {
        for (component, most) in [(Component::ApiServer, 13), (Component::Etcd, 5), (Component::Kubelet, 21)]
        {
            let lines = RULES.iter().flat_map(|rule| {
                (0..1000).map(|n| {
                    let le = BUCKETS.get(n).map_or_else(|| n.to_string(), ToString::to_string);
                    format!(r#"{}{{id="/",device="/dev/d{n}",code="{n}",le="{le}"}} 1"#, rule.source)
                })
            });
            assert_eq!(series(component, lines).len(), most, "{component:?}");
        }
    }
}
