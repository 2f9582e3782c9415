//! Waits for objects to become ready, and prints changes of their conditions.

mod condition_log;
mod watch;

use std::{
    collections::BTreeMap,
    sync::mpsc::RecvTimeoutError,
    time::{Duration, Instant},
};

use seedbed_seed::{LocalCluster, OPERATOR_UNIT};
use serde_json::Value;

pub(crate) use self::condition_log::{Key, condition, is_ready, key_of};
use self::{
    condition_log::ConditionLog,
    watch::{Change, Watch},
};
use crate::{console::Console, error::Error};

/// The watched resources. In the seed cluster, only the operator creates events.
const WATCHED_RESOURCES: [&str; 4] =
    ["devclusters.seedbed.dev", "nodepools.seedbed.dev", "devmachines.seedbed.dev", "events.events.k8s.io"];
/// How long an object may be stalled before the command fails. Objects can be stalled for a moment until the
/// operator has observed the objects that they need.
const STALLED_GRACE_PERIOD: Duration = Duration::from_secs(20);

/// Waits until all expected objects are ready. Fails if one is stalled, because it then needs action by the
/// user.
pub(crate) fn until_ready(
    seed: &LocalCluster,
    expected: &[Key],
    minutes: u64,
    console: &mut Console,
) -> Result<(), Error> {
    // `up` waits for releases before any cluster exists.
    let resources: &[&str] = if expected.iter().all(Key::is_release) {
        &["kubernetesreleases.seedbed.dev"]
    } else {
        &WATCHED_RESOURCES
    };
    let watch = Watch::start(&seed.kubectl(), resources)?;
    let deadline = Instant::now() + Duration::from_secs(minutes.saturating_mul(60));
    let mut objects: BTreeMap<Key, Value> = BTreeMap::new();
    let mut condition_log = ConditionLog::default();
    let mut stalled_since: BTreeMap<Key, Instant> = BTreeMap::new();
    loop {
        match watch.next(Duration::from_secs(1)) {
            Ok(Change::Updated(object)) => {
                for line in condition_log.lines_for(&object) {
                    console.print_step(&line.object, &line.text);
                }
                objects.insert(key_of(&object), object);
            }
            Ok(Change::Deleted(object)) => {
                let key = key_of(&object);
                objects.remove(&key);
                if let Some(line) = condition_log.remove(&key) {
                    console.print_step(&line.object, &line.text);
                }
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => {
                return Err(Error::Unexpected {
                    what: "watches of the seed".to_owned(),
                    found: "none".to_owned(),
                    expected:
                        "a running `kubectl get --watch`; run `make status` to see whether the seed runs"
                            .to_owned(),
                });
            }
        }
        if expected.iter().all(|key| objects.get(key).is_some_and(is_ready)) {
            return Ok(());
        }
        check_stalled(expected, &objects, &mut stalled_since)?;
        if Instant::now() > deadline {
            return Err(Error::NotReady {
                minutes,
                last: describe_readiness(expected, &objects),
                log: seed.instance.log(OPERATOR_UNIT),
            });
        }
    }
}

fn check_stalled(
    expected: &[Key],
    objects: &BTreeMap<Key, Value>,
    since: &mut BTreeMap<Key, Instant>,
) -> Result<(), Error> {
    for key in expected {
        // A cluster can be Ready and stalled at the same time: it works, but cannot be upgraded to spec.version.
        let waiting = objects.get(key).filter(|object| !is_ready(object));
        let stalled = waiting.and_then(|object| condition(object, "Stalled"));
        let Some(stalled) = stalled.filter(|stalled| stalled.status == "True") else {
            since.remove(key);
            continue;
        };
        if since.entry(key.clone()).or_insert_with(Instant::now).elapsed() > STALLED_GRACE_PERIOD {
            return Err(Error::Stalled {
                object: key.for_kubectl(),
                reason: stalled.reason.to_owned(),
                message: stalled.message.to_owned(),
            });
        }
    }
    Ok(())
}

fn describe_readiness(expected: &[Key], objects: &BTreeMap<Key, Value>) -> String {
    let describe = |key: &Key| match objects.get(key).and_then(|object| condition(object, "Ready")) {
        Some(ready) => format!("  {}: {} ({})", key.for_kubectl(), ready.message, ready.reason),
        None => format!("  {}: no condition Ready yet; check that the operator runs", key.for_kubectl()),
    };
    expected.iter().map(describe).collect::<Vec<_>>().join("\n")
}
