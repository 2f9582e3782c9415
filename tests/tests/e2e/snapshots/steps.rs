//! The steps that the cases combine. Each checks its result, and records how long it took until all pods ran.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use k8s_openapi::jiff::Timestamp;

use super::rows::{self, Moment};
use super::timeline;
use crate::harness::sample_objects;
use crate::terminal::{CommandLine, Terminal, ensure};

pub struct Steps<'a> {
    t: &'a Terminal,
    pub seconds: BTreeMap<&'static str, f64>,
    /// Where each timed step leaves its timeline.
    pub timelines: Option<PathBuf>,
}

impl<'a> Steps<'a> {
    pub fn new(t: &'a Terminal) -> Self {
        Self { t, seconds: BTreeMap::new(), timelines: None }
    }

    /// Creates the sample with these of its add-ons.
    pub fn create(&mut self, addons: &[&str]) {
        let t = self.t;
        t.seedbed("addon load").args(addons).run();
        t.seed("wait --for=condition=Ready kubernetesreleases --all --timeout=10m").run();
        let mut objects = sample_objects();
        let own = objects[0]["spec"]["addons"].as_array_mut().unwrap();
        own.retain(|addon| addons.iter().any(|name| addon["name"] == *name));
        let list = serde_json::json!({"apiVersion": "v1", "kind": "List", "items": objects});
        let create = || {
            t.seed("apply --filename -").input(list.to_string()).run();
            t.seed("wait --for=condition=Ready devcluster/demo --timeout=60m").run();
        };
        self.timed_until("create", "demo", create, || {
            let installed = t.child("demo", "--namespace kube-system get jobs").field(INSTALLED).output()?;
            ensure(addons.iter().all(|addon| *addon == UNTIMED || installed.contains(addon)), installed)
        });
    }

    pub fn take(&mut self, snapshot: &'static str) -> Moment {
        let t = self.t;
        let copies = if t.has_virtual_machines() { "Overlay" } else { "Reflink" };
        t.check(
            "the host copies disks at once",
            t.seed("get hypervisorhost local").field("{.status.diskCopies}").prints(copies),
        );
        Moment::around(t, snapshot, || {
            let began = Instant::now();
            t.seedbed("snapshot create demo").arg(snapshot).run();
            self.seconds.insert("snapshot", began.elapsed().as_secs_f64());
        })
    }

    pub fn restore(&mut self, moment: &Moment) {
        let t = self.t;
        let kubeconfig = t.seed("get secret demo-kubeconfig").field("{.data.value}");
        let before = (addresses(t, "demo").text(), kubeconfig.text());
        t.child("demo", "delete namespace rows --wait=false").run();
        t.child("demo", "create configmap later").run();
        t.wait_for(120, "the volume is deleted", || {
            t.child("demo", "get persistentvolumes --output name").prints("")
        });
        self.until_ready("restore", "demo", t.seedbed("snapshot restore").arg(moment.snapshot));
        t.wait_for(60, "the restored rows are those of the snapshot", || moment.is_in(t, "demo"));
        t.check(
            "nothing later is there",
            t.child("demo", "get configmap later --ignore-not-found --output name").prints(""),
        );
        t.check("the addresses are the same", addresses(t, "demo").prints(&before.0));
        t.check("the kubeconfig is the same", ensure(kubeconfig.text() == before.1, "another one"));
    }

    /// Creates the cluster `try`, and deletes the snapshot.
    pub fn clone(&mut self, moment: &Moment) {
        let t = self.t;
        // Two CPUs can emulate only one cluster at a time.
        if t.is_emulated() {
            t.seedbed("cluster hibernate demo --keep-memory").run();
        }
        self.until_ready(
            "clone",
            "try",
            t.seedbed(&format!("cluster clone snapshot/{} try", moment.snapshot)),
        );
        t.wait_for(60, "the clone has the rows of the snapshot", || moment.is_in(t, "try"));
        t.child("try", "create configmap only-here").run();
        t.check("the clone has its own nodes", has_own_nodes(t, "try"));
        t.seedbed("snapshot delete").arg(moment.snapshot).run();
        let rows = rows::in_api(t, "try").unwrap();
        t.wait_for(60, "the clone writes without its snapshot", || rows::has_rows(t, "try", rows + 2));

        if t.is_emulated() {
            t.seedbed("cluster hibernate try --keep-memory").run();
            t.seedbed("cluster wake demo").run();
        }
        t.check(
            "the source lacks what the clone writes",
            t.child("demo", "get configmap only-here --ignore-not-found --output name").prints(""),
        );
        t.check("the source keeps its nodes", has_own_nodes(t, "demo"));
    }

    pub fn hibernate_and_wake(&mut self) {
        self.t.seedbed("cluster hibernate demo").run();
        self.until_ready("wake", "demo", self.t.seedbed("cluster wake demo"));
    }

    /// Runs a command that waits until the cluster is Ready, which the statuses on the disks must not decide.
    fn until_ready(&mut self, name: &'static str, cluster: &str, command: CommandLine) {
        let t = self.t;
        self.timed(name, cluster, || {
            let began = now();
            command.words(if t.is_emulated() { "--timeout 60" } else { "--timeout 15" }).run();
            t.update_contexts();
            let dns = pods(t, cluster, "--namespace kube-system --selector k8s-app=kube-dns").unwrap();
            let is_new = dns.iter().flat_map(containers).any(|container| is_ready_since(container, began));
            t.check(&format!("{cluster} has a new CoreDNS when the command ends"), ensure(is_new, &dns));
        });
    }

    /// Calls `action`, and waits until all pods of the cluster run.
    pub fn timed(&mut self, name: &'static str, cluster: &str, action: impl FnOnce()) {
        let t = self.t;
        self.timed_until(name, cluster, action, || {
            // The second reason means that all are installed. `pods_run` looks at their pods.
            let found = t.seed("get devcluster").arg(cluster).condition("AddonsReady").output()?;
            ensure(found.starts_with("True ") || found.starts_with("False AddonNotReady "), found)
        });
    }

    fn timed_until(
        &mut self,
        name: &'static str,
        cluster: &str,
        action: impl FnOnce(),
        has_addons: impl Fn() -> Result<(), String>,
    ) {
        let t = self.t;
        let began = Instant::now();
        let since = Timestamp::now();
        action();
        t.update_contexts();
        t.wait_every(Duration::from_millis(500), 600, &format!("{name}: all pods of {cluster} run"), || {
            has_addons().and_then(|()| pods_run(t, cluster, since.as_second()))
        });
        self.seconds.insert(name, began.elapsed().as_secs_f64());
        t.wait_for(600, "all add-ons are Ready", || {
            t.seed("get devcluster").arg(cluster).condition("AddonsReady").prints("True *")
        });
        if let Some(dir) = &self.timelines {
            timeline::write(t, cluster, since, &dir.join(name));
        }
    }
}

/// No time includes this add-on, because it is Ready only after its second scrape, in production too.
const UNTIMED: &str = "metrics-server";

const INSTALLED: &str = "{.items[?(@.status.succeeded==1)].metadata.name}";

const ADDRESSES: &str = "{.items[*].status.addresses[0].address}";

fn addresses(t: &Terminal, cluster: &str) -> CommandLine {
    t.seed(&format!("get devmachines --selector seedbed.dev/cluster={cluster}")).field(ADDRESSES)
}

fn has_own_nodes(t: &Terminal, cluster: &str) -> Result<(), String> {
    t.child(cluster, "get nodes").field(ADDRESSES).prints(&addresses(t, cluster).text())
}

/// Returns the time in whole seconds, as the statuses of pods have it.
fn now() -> i64 {
    Timestamp::now().as_second()
}

fn pods(t: &Terminal, cluster: &str, flags: &str) -> Result<Vec<Pod>, String> {
    let mut list = t.child(cluster, "get pods --output json").words(flags).json()?;
    Ok(serde_json::from_value(list["items"].take()).unwrap())
}

fn containers(pod: &Pod) -> impl Iterator<Item = &ContainerStatus> {
    pod.status.iter().flat_map(|status| status.container_statuses.iter().flatten())
}

fn is_ready_since(container: &ContainerStatus, since: i64) -> bool {
    let started = container.state.as_ref().and_then(|state| state.running.as_ref()?.started_at.as_ref());
    container.ready && started.is_some_and(|started| started.0.as_second() >= since)
}

/// Succeeds if all pods are Ready, and have started since then. The statuses on the disks say Ready from the start.
fn pods_run(t: &Terminal, cluster: &str, since: i64) -> Result<(), String> {
    let runs = |pod: &Pod| {
        pod.status.as_ref().is_some_and(|status| status.phase.as_deref() == Some("Running"))
            && containers(pod).all(|container| is_ready_since(container, since))
    };
    let pods = pods(
        t,
        cluster,
        &format!("--all-namespaces --selector !job-name,app.kubernetes.io/name!={UNTIMED}"),
    )?;
    let waiting: Vec<_> = pods.iter().filter(|pod| !runs(pod)).map(|pod| &pod.metadata.name).collect();
    ensure(waiting.is_empty(), waiting)
}
