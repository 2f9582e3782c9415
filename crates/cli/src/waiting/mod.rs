//! Waits for conditions of objects, and shows what happens meanwhile.

mod condition_log;
mod deletion;
mod grace_period;
mod polling;

use std::{
    collections::BTreeMap,
    fmt::Debug,
    time::{Duration, Instant},
};

use futures::{
    StreamExt as _,
    future::ready,
    stream::{LocalBoxStream, select_all},
};
use k8s_openapi::api::events::v1::Event;
use kube::{
    Api, Resource,
    runtime::{WatchStreamExt as _, watcher},
};
use seedbed_crds::{
    DevCluster, DevMachine, KubernetesRelease, NodePool,
    conditions::{Reason, condition},
};
use seedbed_instance::OPERATOR_UNIT;
use seedbed_planner::names::CLUSTER_LABEL;
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use self::condition_log::{ConditionLog, Line};
pub(crate) use self::{
    deletion::{after_deletion, until_deleted},
    grace_period::GracePeriod,
    polling::until_ready,
};
use crate::{
    args::Timeout,
    console::Console,
    error::Error,
    objects::{HasState, Key, State},
    seed_cluster::SeedCluster,
};

/// How long an object may be stalled before the command fails. Objects can be stalled for a moment until the
/// operator has observed the objects that they need.
const STALLED_GRACE_PERIOD: Duration = Duration::from_secs(20);

enum Change {
    /// The state of an object when its watch began.
    Listed(State),
    Updated(State),
    Deleted(Key),
    /// An event that is newer than its watch.
    Event(Box<Event>),
}

pub(crate) struct Waiter<'a> {
    pub(crate) seed: &'a SeedCluster,
    pub(crate) timeout: Timeout,
    pub(crate) console: &'a Console,
}

impl Waiter<'_> {
    /// Waits until a cluster has the add-ons in its spec.
    pub(crate) async fn until_addons_run(&self, cluster: &Key) -> Result<(), Error> {
        self.console.activity("addons", "installing the add-ons; you can already use the cluster");
        self.until(std::slice::from_ref(cluster), condition::ADDONS_READY).await
    }

    /// Waits until this condition is true for all expected objects. Fails if one is deleted, or is stalled and so needs the user.
    pub(crate) async fn until(&self, expected: &[Key], type_: &str) -> Result<(), Error> {
        let mut changes = select_all(expected.iter().flat_map(|key| self.watches(key)));
        let deadline = self.timeout.deadline();
        let mut objects = BTreeMap::new();
        let mut log = ConditionLog::default();
        let mut stalled_since = BTreeMap::new();
        while !expected.iter().all(|key| objects.get(key).is_some_and(|object: &State| object.is(type_))) {
            check_stalled(expected, type_, &objects, &mut stalled_since)?;
            if Instant::now() > deadline {
                let last = describe(expected, type_, &objects);
                let more = self.seed.instance.as_ref().map_or(
                    "`kubectl seedbed cluster describe`".to_owned(),
                    |instance| {
                        format!(
                            "`kubectl seedbed cluster describe`, and its log {}",
                            instance.log(OPERATOR_UNIT).display()
                        )
                    },
                );
                return Err(Error::NotReady { timeout: self.timeout.to_string(), last, more });
            }
            let Ok(Some(change)) = timeout(Duration::from_secs(1), changes.next()).await else { continue };
            if let Change::Deleted(key) = &change
                && expected.contains(key)
            {
                let message = "it was deleted while this command waited for it".to_owned();
                return Err(Error::Unfinished { object: key.for_kubectl(), message });
            }
            for Line { object, text, is_milestone, .. } in apply(change, &mut objects, &mut log) {
                if is_milestone {
                    self.console.print_step(&object, &text);
                } else {
                    self.console.activity(&object, &text);
                }
            }
        }
        Ok(())
    }

    /// Watches an object, and for a cluster also its machines and the events.
    fn watches(&self, key: &Key) -> Vec<LocalBoxStream<'static, Change>> {
        let client = || self.seed.client.clone();
        let namespace = &key.namespace;
        let all = watcher::Config::default;
        let by_name = all().fields(&format!("metadata.name={}", key.name));
        let new_event = |event| {
            if let watcher::Event::Apply(event) = event { Some(Change::Event(Box::new(event))) } else { None }
        };
        match key.kind.as_str() {
            "KubernetesRelease" => vec![watch(Api::all(client()), by_name, change_of::<KubernetesRelease>)],
            "NodePool" => vec![watch(Api::namespaced(client(), namespace), by_name, change_of::<NodePool>)],
            "DevMachine" => {
                vec![watch(Api::namespaced(client(), namespace), by_name, change_of::<DevMachine>)]
            }
            _ => vec![
                watch(Api::namespaced(client(), namespace), by_name, change_of::<DevCluster>),
                watch(
                    Api::namespaced(client(), namespace),
                    all().labels(&format!("{CLUSTER_LABEL}={}", key.name)),
                    change_of::<DevMachine>,
                ),
                watch(Api::namespaced(client(), namespace), all(), new_event),
            ],
        }
    }
}

/// After an error, such as a restart of the API server, the watch begins again.
fn watch<K>(
    api: Api<K>,
    config: watcher::Config,
    convert: fn(watcher::Event<K>) -> Option<Change>,
) -> LocalBoxStream<'static, Change>
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + 'static,
{
    watcher(api, config)
        .default_backoff()
        .filter_map(move |event| ready(event.ok().and_then(convert)))
        .boxed_local()
}

fn change_of<K: HasState>(event: watcher::Event<K>) -> Option<Change> {
    match event {
        watcher::Event::InitApply(object) => Some(Change::Listed(object.state())),
        watcher::Event::Apply(object) => Some(Change::Updated(object.state())),
        watcher::Event::Delete(object) => Some(Change::Deleted(object.state().key)),
        watcher::Event::Init | watcher::Event::InitDone => None,
    }
}

/// Records a change, and returns its lines. What happened before the command began has none, unless it is still in the way.
fn apply(change: Change, objects: &mut BTreeMap<Key, State>, log: &mut ConditionLog) -> Vec<Line> {
    let is_old = matches!(&change, Change::Listed(state) if !objects.contains_key(&state.key));
    match change {
        Change::Listed(state) | Change::Updated(state) => {
            let mut lines = log.lines_for(&state);
            lines.retain(|line| !is_old || line.is_obstacle);
            objects.insert(state.key.clone(), state);
            lines
        }
        Change::Deleted(key) => {
            objects.remove(&key);
            log.remove(&key).into_iter().collect()
        }
        Change::Event(event) => {
            let name = event.regarding.as_ref().and_then(|regarding| regarding.name.as_ref());
            objects
                .keys()
                .any(|key| Some(&key.name) == name)
                .then(|| log.warning(&event))
                .flatten()
                .into_iter()
                .collect()
        }
    }
}

fn check_stalled(
    expected: &[Key],
    type_: &str,
    objects: &BTreeMap<Key, State>,
    since: &mut BTreeMap<Key, Instant>,
) -> Result<(), Error> {
    for key in expected {
        // A cluster can be Ready and stalled at the same time: it works, but cannot be upgraded to spec.version.
        let waiting = objects.get(key).filter(|object| !object.is(type_));
        let stalled = waiting.and_then(|object| match type_ {
            condition::ADDONS_READY => {
                object.condition(type_).filter(|found| found.reason == Reason::AddonFailed.as_str())
            }
            _ => object.condition(condition::STALLED).filter(|found| found.status == "True"),
        });
        let Some(stalled) = stalled else {
            since.remove(key);
            continue;
        };
        if since.entry(key.clone()).or_insert_with(Instant::now).elapsed() > STALLED_GRACE_PERIOD {
            return Err(Error::Stalled {
                object: key.for_kubectl(),
                reason: stalled.reason.clone(),
                message: stalled.message.clone(),
            });
        }
    }
    Ok(())
}

fn describe(expected: &[Key], type_: &str, objects: &BTreeMap<Key, State>) -> String {
    let describe = |key: &Key| match objects.get(key).and_then(|object| object.condition(type_)) {
        Some(found) => format!("  {}: {} ({})", key.for_kubectl(), found.message, found.reason),
        None => {
            format!("  {}: no condition {type_} yet; check that the operator is running", key.for_kubectl())
        }
    };
    expected.iter().map(describe).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::objects::state_with;

    #[test]
    fn machine_that_never_had_room_says_so_with_the_remedy() {
        let message = format!("{}: delete machines", "x".repeat(200));
        let state =
            state_with("DevMachine", "InfrastructureReady", "False", "InsufficientCapacity", &message);
        for change in [Change::Listed(state.clone()), Change::Updated(state)] {
            let lines = apply(change, &mut BTreeMap::new(), &mut ConditionLog::default());
            assert!(
                matches!(&lines[..], [line] if line.is_milestone && line.text.ends_with(&message)),
                "{lines:?}"
            );
        }
    }

    #[test]
    fn state_before_the_command_is_not_news() {
        let mut objects = BTreeMap::new();
        let mut log = ConditionLog::default();
        let ready = state_with("DevMachine", "Ready", "True", "AsExpected", "");
        assert_eq!(apply(Change::Listed(ready.clone()), &mut objects, &mut log), []);
        assert_eq!(apply(Change::Updated(ready), &mut objects, &mut log), []);
        let stalled = state_with("DevMachine", "Stalled", "True", "HostNotFound", "no host x");
        assert!(apply(Change::Updated(stalled), &mut objects, &mut log)[0].is_milestone);
    }
}
