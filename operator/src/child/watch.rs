//! Watches of a child cluster, and their last state.

mod releases;

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::{StreamExt, TryStreamExt};
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Node, PodTemplateSpec};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use kube::core::PartialObjectMeta;
use kube::runtime::watcher::{self, Event};
use kube::{Api, Client, ResourceExt};
use seedbed_planner::Observed;
use seedbed_workloads::Finding;
use tokio::sync::Notify;

use crate::child::{CachedState, ClusterKey, ObjectName, nodes, workloads};
use crate::kube_ext::list::PAGE_SIZE;
use crate::kube_ext::response::api_message;
use crate::runtime::Clock;
use crate::runtime::broadcaster::Broadcaster;
use releases::ReleaseState;

/// Duration of an outage after which the last known values expire.
const OUTAGE_GRACE_PERIOD: Duration = Duration::from_secs(30);
/// Interval between probes of a responsive API server. If a machine loses power, its connections fail
/// earlier.
const PROBE_PERIOD: Duration = Duration::from_mins(1);
/// Interval between probes of an unresponsive API server, which limits how late its first response is
/// noticed.
const RETRY_PERIOD: Duration = Duration::from_secs(1);
/// Interval at which the cluster is searched for objects that nothing acts on. A watch for each of their kinds would cost
/// more than it is worth.
const WORKLOADS_PERIOD: Duration = Duration::from_mins(5);
/// The same interval while there are such objects, because somebody may just add what is missing.
const UNSUPPORTED_WORKLOADS_PERIOD: Duration = Duration::from_secs(30);
/// Pause before a failed watch is restarted.
const WATCH_PAUSE: Duration = Duration::from_secs(1);

/// An observed value, and the outage since its last observation.
#[derive(Debug)]
struct Tracked<T> {
    /// Whether any observation was attempted, even if it failed.
    attempted: bool,
    value: Observed<T>,
    /// Start and first error of the current outage.
    outage: Option<(Timestamp, String)>,
}

impl<T> Default for Tracked<T> {
    fn default() -> Self {
        Self { attempted: false, value: Observed::Unknown("not listed yet".to_owned()), outage: None }
    }
}

impl<T: PartialEq> Tracked<T> {
    /// Records a successful observation. Returns true if the value changed.
    fn set(&mut self, value: T) -> bool {
        self.attempted = true;
        self.outage = None;
        let changed = self.value.known() != Some(&value);
        self.value = Observed::Known(value);
        changed
    }

    /// Records a failed observation. Keeps the first error of an outage, so that the message does not change
    /// with each attempt.
    fn fail(&mut self, now: Timestamp, error: String) {
        self.attempted = true;
        self.outage.get_or_insert((now, error));
    }

    /// Sets the value to unknown after the grace period; immediately if it was never known. Returns true if
    /// the value changed.
    fn expire(&mut self, now: Timestamp) -> bool {
        let Some((since, error)) = &self.outage else {
            return false;
        };
        let is_short = now.duration_since(*since).unsigned_abs() < OUTAGE_GRACE_PERIOD;
        if is_short && self.value.known().is_some() {
            return false;
        }
        let message = format!("not observed since {}: {error}", since.strftime("%Y-%m-%dT%H:%M:%SZ"));
        let changed = !matches!(&self.value, Observed::Unknown(before) if *before == message);
        self.value = Observed::Unknown(message);
        changed
    }

    /// Sets the value to unknown for this reason. Returns true if the reason is new.
    fn invalidate(&mut self, reason: &str) -> bool {
        self.outage = None;
        let changed = !matches!(&self.value, Observed::Unknown(before) if before == reason);
        self.value = Observed::Unknown(reason.to_owned());
        changed
    }
}

/// The last state of the watches of a child cluster.
#[derive(Debug, Default)]
pub(super) struct WatchState {
    /// Each node is behind a pointer: a map allocates room for eleven values at once, and most clusters have
    /// fewer nodes.
    nodes: Tracked<BTreeMap<String, Arc<Node>>>,
    not_ready_since: BTreeMap<String, Duration>,
    coredns: Tracked<Option<Deployment>>,
    network_policies: Tracked<BTreeSet<ObjectName>>,
    unsupported_workloads: Tracked<Vec<Finding>>,
    pub(super) releases: ReleaseState,
    api_version: Tracked<String>,
}

impl WatchState {
    pub(super) fn cached_state(&self) -> CachedState {
        CachedState {
            nodes: self.nodes.value.clone().map(|nodes| nodes.into_values().collect()),
            not_ready_since: self.not_ready_since.clone(),
            coredns: self.coredns.value.clone(),
            network_policies: self.network_policies.value.clone().map(|names| names.into_iter().collect()),
            unsupported_workloads: self.unsupported_workloads.value.clone(),
            release_workloads: self.releases.observed(),
            api_version: self.api_version.value.clone(),
        }
    }

    /// Returns true if all objects were listed, or if the API server or a list failed.
    pub(super) fn has_synced(&self) -> bool {
        let all_listed = self.nodes.attempted
            && self.coredns.attempted
            && self.network_policies.attempted
            && self.unsupported_workloads.attempted
            && self.releases.has_synced();
        self.api_version.attempted && (self.api_version.value.known().is_none() || all_listed)
    }

    /// Discards the result of the last probe if the API server did not respond.
    pub(super) fn resync(&mut self) {
        self.api_version.attempted &= self.api_version.value.known().is_some();
    }

    pub(super) fn node(&self, name: &str) -> Observed<Option<Node>> {
        match &self.nodes.value {
            Observed::Known(nodes) => Observed::Known(nodes.get(name).map(|node| Node::clone(node))),
            Observed::Unknown(why) => Observed::Unknown(why.clone()),
        }
    }

    /// Updates since when nodes are not Ready. Every outage starts that time again, because kubelets cannot report during one.
    fn time_unready_nodes(&mut self, elapsed: Duration) {
        let is_observed = self.nodes.outage.is_none() && self.api_version.outage.is_none();
        let all = self.nodes.value.known().filter(|_| is_observed).into_iter().flatten();
        let since = |name: &String| self.not_ready_since.get(name).copied().unwrap_or(elapsed);
        self.not_ready_since = all
            .filter(|(_, node)| !nodes::is_ready(node))
            .map(|(name, _)| (name.clone(), since(name)))
            .collect();
    }

    fn expire(&mut self, now: Timestamp) -> bool {
        // `||` would skip the remaining values after the first change.
        let mut changed = [
            self.nodes.expire(now),
            self.coredns.expire(now),
            self.network_policies.expire(now),
            self.unsupported_workloads.expire(now),
            self.releases.expire(now),
            self.api_version.expire(now),
        ];
        // If the whole API server is unreachable, no other value is known either.
        if let (Observed::Unknown(why), Some(_)) = (&self.api_version.value, &self.api_version.outage) {
            changed[0] |= self.nodes.invalidate(why);
            changed[1] |= self.coredns.invalidate(why);
            changed[2] |= self.network_policies.invalidate(why);
            changed[3] |= self.unsupported_workloads.invalidate(why);
            changed[4] |= self.releases.invalidate(why);
        }
        changed.contains(&true)
    }
}

/// Result of a probe.
struct Probe {
    responded: bool,
    /// Whether the state of the watches is still valid. Otherwise all of them must list again: a watch that
    /// survived the outage would report nothing until an object changes.
    state_valid: bool,
}

/// Watches one child cluster.
pub(super) struct ClusterWatcher {
    pub(super) key: ClusterKey,
    pub(super) client: Client,
    pub(super) state: Arc<Mutex<WatchState>>,
    pub(super) resync: Arc<Notify>,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) triggers: Broadcaster<ClusterKey>,
}

impl ClusterWatcher {
    /// Probes the API server until it responds, watches until the state expires, and starts again. Probes are
    /// necessary because a suspended server keeps its connections open.
    pub(super) async fn run(self) {
        loop {
            self.wait_until_responsive().await;
            tokio::select! {
                () = self.wait_until_expired() => {}
                () = self.watch_nodes() => {}
                () = self.watch_coredns() => {}
                () = self.watch_network_policies() => {}
                () = self.check_workloads() => {}
                () = self.watch_releases() => {}
            }
        }
    }

    async fn wait_until_responsive(&self) {
        while !self.probe().await.responded {
            let pause = self.clock.sleep(RETRY_PERIOD);
            futures::future::select(pause, pin!(self.resync.notified())).await;
        }
    }

    async fn wait_until_expired(&self) {
        loop {
            self.clock.sleep(PROBE_PERIOD).await;
            loop {
                let probe = self.probe().await;
                if !probe.state_valid {
                    return;
                }
                if probe.responded {
                    break;
                }
                self.clock.sleep(RETRY_PERIOD).await;
            }
        }
    }

    /// Requests the version of the API server, and records the result.
    async fn probe(&self) -> Probe {
        let result = self.client.apiserver_version().await;
        let now = self.clock.now();
        let responded = result.is_ok();
        let (changed, state_valid) = {
            let mut state = self.lock();
            let was_known = state.api_version.value.known().is_some();
            let changed = match result {
                Ok(info) => state.api_version.set(info.git_version),
                Err(error) => {
                    state.api_version.fail(now, api_message(&error));
                    false
                }
            };
            let changed = state.expire(now) || changed;
            (changed, was_known && state.api_version.value.known().is_some())
        };
        self.updated(changed);
        Probe { responded, state_valid }
    }

    async fn watch_nodes(&self) {
        let api = Api::<Node>::all(self.client.clone());
        let mut listed = BTreeMap::new();
        self.watch(
            || watcher::watcher(api.clone(), paged()),
            |state, event| match event {
                Event::Init => {
                    listed.clear();
                    false
                }
                Event::InitApply(node) => {
                    listed.insert(node.name_any(), Arc::new(strip_node(node)));
                    false
                }
                Event::InitDone => state.nodes.set(std::mem::take(&mut listed)),
                Event::Apply(node) => {
                    edit(&mut state.nodes, |nodes| nodes.insert(node.name_any(), Arc::new(strip_node(node))))
                }
                Event::Delete(node) => edit(&mut state.nodes, |nodes| nodes.remove(&node.name_any())),
            },
            |state, now, error| state.nodes.fail(now, error),
        )
        .await;
    }

    async fn watch_coredns(&self) {
        let api = Api::<Deployment>::namespaced(self.client.clone(), "kube-system");
        let mut listed = None;
        self.watch(
            || watcher::watcher(api.clone(), paged().fields("metadata.name=coredns")),
            |state, event| match event {
                Event::Init => {
                    listed = None;
                    false
                }
                Event::InitApply(deployment) => {
                    listed = Some(strip_deployment(deployment));
                    false
                }
                Event::InitDone => state.coredns.set(listed.take()),
                Event::Apply(deployment) => state.coredns.set(Some(strip_deployment(deployment))),
                Event::Delete(_) => state.coredns.set(None),
            },
            |state, now, error| state.coredns.fail(now, error),
        )
        .await;
    }

    async fn watch_network_policies(&self) {
        let api = Api::<PartialObjectMeta<NetworkPolicy>>::all(self.client.clone());
        let mut listed = BTreeSet::new();
        self.watch(
            || watcher::watcher(api.clone(), paged()),
            |state, event| match event {
                Event::Init => {
                    listed.clear();
                    false
                }
                Event::InitApply(policy) => {
                    listed.insert(object_name(&policy));
                    false
                }
                Event::InitDone => state.network_policies.set(std::mem::take(&mut listed)),
                Event::Apply(policy) => {
                    edit(&mut state.network_policies, |names| names.insert(object_name(&policy)))
                }
                Event::Delete(policy) => {
                    edit(&mut state.network_policies, |names| names.remove(&object_name(&policy)))
                }
            },
            |state, now, error| state.network_policies.fail(now, error),
        )
        .await;
    }

    async fn check_workloads(&self) {
        loop {
            let result = workloads::find_unsupported(&self.client).await;
            let now = self.clock.now();
            let is_supported = !matches!(&result, Ok(found) if !found.is_empty());
            let changed = {
                let mut state = self.lock();
                match result {
                    Ok(found) => state.unsupported_workloads.set(found),
                    Err(error) => {
                        state.unsupported_workloads.fail(now, api_message(&error));
                        state.expire(now)
                    }
                }
            };
            self.updated(changed);
            let period = if is_supported { WORKLOADS_PERIOD } else { UNSUPPORTED_WORKLOADS_PERIOD };
            self.clock.sleep(period).await;
        }
    }

    /// Runs a watch forever. A failed watch is restarted with a list: a resumed watch would report nothing
    /// until an object changes, and its recovery would remain unnoticed.
    async fn watch<K, S>(
        &self,
        start: impl Fn() -> S,
        mut apply: impl FnMut(&mut WatchState, Event<K>) -> bool,
        fail: impl Fn(&mut WatchState, Timestamp, String),
    ) where
        S: futures::Stream<Item = watcher::Result<Event<K>>>,
    {
        loop {
            let mut events = Box::pin(start().fuse());
            let error = loop {
                match events.try_next().await {
                    Ok(Some(event)) => {
                        let changed = apply(&mut self.lock(), event);
                        self.updated(changed);
                    }
                    Ok(None) => break "the watch ended".to_owned(),
                    Err(error) => break watch_message(&error),
                }
            };
            tracing::debug!(cluster = %self.key, error, "watch of the child cluster failed, restarting");
            let now = self.clock.now();
            let changed = {
                let mut state = self.lock();
                fail(&mut state, now, error);
                state.expire(now)
            };
            self.updated(changed);
            self.clock.sleep(WATCH_PAUSE).await;
        }
    }

    fn lock(&self) -> MutexGuard<'_, WatchState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Follows every update of the state.
    fn updated(&self, changed: bool) {
        self.lock().time_unready_nodes(self.clock.elapsed());
        if changed {
            self.triggers.send(self.key.clone());
        }
    }
}

/// Returns the configuration of a watch that lists few objects at a time.
fn paged() -> watcher::Config {
    watcher::Config::default().page_size(PAGE_SIZE)
}

/// Edits a listed collection. Returns true if it changed. Ignores events that arrive before the list is
/// complete.
fn edit<T: Clone + PartialEq, R>(tracked: &mut Tracked<T>, change: impl FnOnce(&mut T) -> R) -> bool {
    let Some(mut value) = tracked.value.known().cloned() else {
        return false;
    };
    change(&mut value);
    tracked.set(value)
}

fn object_name(policy: &PartialObjectMeta<NetworkPolicy>) -> ObjectName {
    ObjectName { namespace: policy.namespace().unwrap_or_default(), name: policy.name_any() }
}

fn watch_message(error: &watcher::Error) -> String {
    use watcher::Error::{InitialListFailed, NoResourceVersion, WatchError, WatchFailed, WatchStartFailed};
    match error {
        InitialListFailed(error) | WatchStartFailed(error) | WatchFailed(error) => api_message(error),
        WatchError(status) => format!("the API server answered {}: {}", status.code, status.message),
        NoResourceVersion => error.to_string(),
    }
}

/// Removes fields that change with each heartbeat, and large fields that the operator does not need.
fn strip_node(mut node: Node) -> Node {
    node.metadata.managed_fields = None;
    node.metadata.resource_version = None;
    if let Some(status) = &mut node.status {
        status.images = None;
        status.volumes_attached = None;
        status.volumes_in_use = None;
        for condition in status.conditions.iter_mut().flatten() {
            condition.last_heartbeat_time = None;
        }
    }
    node
}

/// Removes the pod template, and fields that change although the state stays the same.
fn strip_deployment(mut deployment: Deployment) -> Deployment {
    deployment.metadata.managed_fields = None;
    deployment.metadata.resource_version = None;
    if let Some(spec) = &mut deployment.spec {
        spec.template = PodTemplateSpec::default();
    }
    let status = deployment.status.iter_mut();
    for condition in status.flat_map(|status| status.conditions.iter_mut().flatten()) {
        condition.last_update_time = None;
    }
    deployment
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use seedbed_workloads::unready;
    use serde_json::{Value, json};

    use super::*;
    use crate::testing::{ReceivedRequest, client, error_response, virtual_clock};

    fn node(ready: &str, heartbeat: &str) -> Value {
        json!({
            "metadata": {"name": "demo-cp-0", "uid": "1", "resourceVersion": heartbeat},
            "status": {"conditions": [{"type": "Ready", "status": ready, "lastHeartbeatTime": heartbeat}]},
        })
    }

    fn stripped(value: Value) -> Node {
        strip_node(serde_json::from_value(value).unwrap())
    }

    #[test]
    fn heartbeat_does_not_change_a_node() {
        let mut tracked = Tracked::default();
        assert!(tracked.set(stripped(node("True", "2026-01-01T00:00:00Z"))));
        assert!(!tracked.set(stripped(node("True", "2026-01-01T00:00:10Z"))));
        assert!(tracked.set(stripped(node("False", "2026-01-01T00:00:20Z"))));
    }

    #[test]
    fn value_expires_after_the_grace_period() {
        let at = |seconds: i64| Timestamp::from_second(seconds).unwrap();
        let mut tracked = Tracked::default();
        tracked.set(1);
        tracked.fail(at(0), "refused".into());
        assert!(!tracked.expire(at(29)));
        assert_eq!(tracked.value, Observed::Known(1));
        tracked.fail(at(29), "another reason".into());
        assert!(tracked.expire(at(30)));
        assert!(
            matches!(&tracked.value, Observed::Unknown(why) if why.contains("refused")),
            "{:?}",
            tracked.value
        );
        assert!(!tracked.expire(at(60)), "the message of an outage does not change");
        assert!(tracked.set(1), "the recovery is a change");
    }

    fn respond(request: &ReceivedRequest) -> Option<(u16, Value)> {
        let list = |kind: &str, items: Value| {
            Some((
                200,
                json!({"kind": kind, "apiVersion": "v1", "metadata": {"resourceVersion": "5"}, "items": items}),
            ))
        };
        if request.query.contains("watch=true") {
            return None;
        }
        match request.path.as_str() {
            "/version" => Some((
                200,
                json!({
                    "major": "1", "minor": "35", "gitVersion": "v1.35.4", "gitCommit": "", "gitTreeState": "",
                    "buildDate": "", "goVersion": "", "compiler": "", "platform": "",
                }),
            )),
            "/api/v1/nodes" => list("NodeList", json!([node("True", "2026-01-01T00:00:00Z")])),
            "/apis/apps/v1/namespaces/kube-system/deployments" => list("DeploymentList", json!([])),
            "/apis/apps/v1/deployments" if request.query.contains("managed-by%3DHelm") => {
                let annotations =
                    json!({"meta.helm.sh/release-name": "a", "meta.helm.sh/release-namespace": "b"});
                let metadata = json!({"namespace": "b", "name": "web", "annotations": annotations});
                list("DeploymentList", json!([{"metadata": metadata}]))
            }
            _ => list("PartialObjectMetadataList", json!([])),
        }
    }

    /// Controls an API server and the watcher that observes it.
    struct Fixture {
        is_up: Arc<AtomicBool>,
        state: Arc<Mutex<WatchState>>,
        resync: Arc<Notify>,
        triggers: Broadcaster<ClusterKey>,
    }

    impl Fixture {
        /// Starts a watcher. The API server responds after `set_up(true)`.
        fn start() -> Self {
            let is_up = Arc::new(AtomicBool::new(false));
            let responds = is_up.clone();
            let client = client(move |request| {
                let is_up = responds.load(Ordering::SeqCst);
                async move {
                    if !is_up {
                        return error_response(503, "ServiceUnavailable", "not up");
                    }
                    match respond(&request) {
                        Some(response) => response,
                        None => std::future::pending().await,
                    }
                }
            });
            let fixture = Self {
                is_up,
                state: Arc::new(Mutex::new(WatchState::default())),
                resync: Arc::new(Notify::new()),
                triggers: Broadcaster::default(),
            };
            let watcher = ClusterWatcher {
                key: ClusterKey { namespace: "default".into(), name: "demo".into() },
                client,
                state: fixture.state.clone(),
                resync: fixture.resync.clone(),
                clock: virtual_clock(),
                triggers: fixture.triggers.clone(),
            };
            tokio::spawn(watcher.run());
            fixture
        }

        fn set_up(&self, is_up: bool) {
            self.is_up.store(is_up, Ordering::SeqCst);
        }

        fn state(&self) -> MutexGuard<'_, WatchState> {
            self.state.lock().unwrap()
        }

        fn cached(&self) -> CachedState {
            self.state().cached_state()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn resync_probes_immediately() {
        let fixture = Fixture::start();
        tokio::time::sleep(Duration::from_millis(1500)).await;
        assert!(fixture.state().has_synced());
        fixture.set_up(true);
        fixture.state().resync();
        fixture.resync.notify_one();
        assert!(!fixture.state().has_synced());
        tokio::time::sleep(Duration::from_millis(1)).await;
        assert!(fixture.state().has_synced());
        assert!(fixture.cached().nodes.known().is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn unknown_differs_from_absent() {
        let fixture = Fixture::start();
        let mut triggers = fixture.triggers.subscribe();
        tokio::time::sleep(Duration::from_secs(5)).await;
        assert!(fixture.cached().coredns.known().is_none(), "nothing is known without a response");
        assert!(matches!(fixture.cached().nodes, Observed::Unknown(why) if why.contains("503")));

        fixture.set_up(true);
        tokio::time::sleep(Duration::from_secs(2)).await;
        assert_eq!(fixture.cached().coredns, Observed::Known(None), "the list is empty");
        assert_eq!(fixture.cached().nodes.known().map(Vec::len), Some(1));
        assert_eq!(fixture.cached().api_version, Observed::Known("v1.35.4".into()));
        assert!(triggers.next().await.is_some());

        fixture.set_up(false);
        tokio::time::sleep(Duration::from_secs(15)).await;
        assert_eq!(fixture.cached().nodes.known().map(Vec::len), Some(1), "the outage is still short");
        tokio::time::sleep(Duration::from_mins(2)).await;
        assert!(fixture.cached().nodes.known().is_none() && fixture.cached().coredns.known().is_none());

        fixture.set_up(true);
        tokio::time::sleep(Duration::from_secs(5)).await;
        assert_eq!(fixture.cached().nodes.known().map(Vec::len), Some(1));
    }

    #[tokio::test(start_paused = true)]
    async fn workloads_of_releases_are_watched_if_needed() {
        let fixture = Fixture::start();
        fixture.set_up(true);
        tokio::time::sleep(Duration::from_secs(5)).await;
        assert!(fixture.cached().release_workloads.known().is_none(), "the cluster has no add-ons");
        fixture.state().releases.start();
        assert!(!fixture.state().has_synced());
        tokio::time::sleep(Duration::from_millis(1)).await;
        assert!(fixture.state().has_synced());
        let workloads = fixture.cached().release_workloads.known().cloned().unwrap();
        assert_eq!(unready(&workloads, "b", "a")[0].to_string(), "Deployment b/web has 0 of 1 replicas");
    }

    /// The watch of the nodes survives the outage, and would report nothing until a node changes.
    #[tokio::test(start_paused = true)]
    async fn expired_state_is_listed_again() {
        let fixture = Fixture::start();
        fixture.set_up(true);
        tokio::time::sleep(Duration::from_secs(5)).await;
        fixture.set_up(false);
        // The first probe that fails is a minute after the last successful one.
        tokio::time::sleep(Duration::from_secs(85)).await;
        let expired = {
            let mut state = fixture.state();
            let start = state.api_version.outage.as_ref().unwrap().0;
            state.expire(start + OUTAGE_GRACE_PERIOD)
        };
        assert!(expired && fixture.cached().nodes.known().is_none());
        fixture.set_up(true);
        tokio::time::sleep(Duration::from_secs(5)).await;
        assert_eq!(fixture.cached().nodes.known().map(Vec::len), Some(1));
    }

    #[tokio::test(start_paused = true)]
    async fn unchanged_cluster_sends_no_triggers() {
        let fixture = Fixture::start();
        fixture.set_up(true);
        tokio::time::sleep(Duration::from_secs(5)).await;
        let mut triggers = fixture.triggers.subscribe();
        let next = tokio::time::timeout(Duration::from_secs(200), triggers.next()).await;
        assert!(next.is_err(), "triggered although nothing changed");
    }
}
