//! Creates and reads the objects of snapshots and clones, and waits for them.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use k8s_openapi::{api::core::v1::Secret, apimachinery::pkg::apis::meta::v1::Time, jiff::Timestamp};
use kube::{Api, ResourceExt, api::PostParams};
use seedbed_crds::{
    ClusterSnapshot, HypervisorHost,
    conditions::{Reason, condition},
};
use seedbed_planner::{
    format, names,
    snapshot::{CONTENTS_KEY, Contents},
};

use crate::{
    args::Timeout,
    console::Console,
    error::Error,
    interrupt,
    objects::{HasState, Key, Object, State, described},
    seed_cluster::SeedCluster,
    waiting::until_deleted,
};

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(super) async fn create<K: Object>(seed: &SeedCluster, object: &K) -> Result<K, Error> {
    let name = described(&K::kind(&()), seed.namespace(), &object.name_any());
    match seed.api().create(&PostParams::default(), object).await {
        Err(kube::Error::Api(status)) if status.code == 409 => Err(Error::Exists { object: name }),
        result => result.map_err(seed.failed(format!("create {name}"))),
    }
}

/// Creates the object, unless one with its name exists that serves the same purpose. Returns the one that exists then.
pub(super) async fn create_or_join<K: Object>(
    seed: &SeedCluster,
    object: &K,
    is_same: impl Fn(&K) -> bool,
) -> Result<K, Error> {
    match create(seed, object).await {
        Err(error @ Error::Exists { .. }) => {
            Some(seed.get(&object.name_any()).await?).filter(is_same).ok_or(error)
        }
        result => result,
    }
}

/// Does the same with a name that consists of the prefix and the time in UTC. If that is taken, it tries the next second.
pub(super) async fn create_with_time<K: Object>(
    seed: &SeedCluster,
    prefix: &str,
    mut object: K,
    is_same: impl Fn(&K) -> bool,
) -> Result<K, Error> {
    let deadline = Instant::now() + Duration::from_mins(1);
    loop {
        object.meta_mut().name = Some(format!("{prefix}-{}", Timestamp::now().strftime("%Y%m%d-%H%M%S")));
        match create_or_join(seed, &object, &is_same).await {
            Err(Error::Exists { .. }) if Instant::now() < deadline => tokio::time::sleep(POLL_INTERVAL).await,
            result => return result,
        }
    }
}

pub(super) fn time(at: &Time) -> String {
    at.0.strftime("%F %R UTC").to_string()
}

/// Waits until the condition is true, and shows what the object waits for. Fails if it is stalled.
pub(super) async fn wait<K: Object + HasState>(
    seed: &SeedCluster,
    name: &str,
    type_: &str,
    timeout: Timeout,
    console: &Console,
) -> Result<K, Error> {
    wait_until(seed, name, type_, |_| false, timeout, console).await
}

/// Does the same, but ends earlier if the object has come far enough.
pub(super) async fn wait_until<K: Object + HasState>(
    seed: &SeedCluster,
    name: &str,
    type_: &str,
    is_enough: impl Fn(&K) -> bool,
    timeout: Timeout,
    console: &Console,
) -> Result<K, Error> {
    let deadline = timeout.deadline();
    loop {
        let object: K = seed.get(name).await?;
        let state = object.state();
        if state.is(type_) || is_enough(&object) {
            return Ok(object);
        }
        // What stalls an object need not be the cause that this condition names.
        let shown = if is_stalled(&state) { condition::STALLED } else { type_ };
        let message = state.condition(shown).map_or("", |found| &found.message);
        let unfinished =
            |message: String| Err(Error::Unfinished { object: state.key.for_kubectl(), message });
        if is_stalled(&state) {
            return unfinished(message.to_owned());
        }
        if Instant::now() > deadline {
            return unfinished(format!("not done after {timeout}, and the operator keeps trying: {message}"));
        }
        console.activity("waiting", message);
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// A restored cluster is stalled if its spec has a newer version, and is Ready nevertheless.
fn is_stalled(state: &State) -> bool {
    state.is(condition::STALLED)
        && state.condition(condition::STALLED).is_some_and(|found| found.reason != Reason::Restored.as_str())
}

pub(super) async fn host(seed: &SeedCluster, name: &str) -> Result<HypervisorHost, Error> {
    Api::all(seed.client.clone()).get(name).await.map_err(seed.failed(format!("read HypervisorHost {name}")))
}

/// Returns `status.diskCopies` of the host.
pub(super) fn disk_copies(host: &HypervisorHost) -> Option<&str> {
    host.status.as_ref()?.disk_copies.as_deref()
}

pub(super) fn describe(snapshot: &ClusterSnapshot) -> String {
    let status = snapshot.status.clone().unwrap_or_default();
    let machines = seedbed_planner::message::count(status.machines.unwrap_or_default(), "machine");
    let size = status.size.unwrap_or_default();
    let memory =
        status.memory_size.map(|memory| format!(", of which {memory} is memory")).unwrap_or_default();
    format!("{}: {machines} of {}, {size}{memory}", snapshot.name_any(), status.cluster.unwrap_or_default())
}

/// Returns what a complete snapshot contains, and all data of its Secret.
pub(super) async fn contents(
    seed: &SeedCluster,
    snapshot: &ClusterSnapshot,
) -> Result<(Contents, BTreeMap<String, Vec<u8>>), Error> {
    let state = snapshot.state();
    if !state.is(condition::READY) {
        let message = state
            .condition(condition::READY)
            .map_or("the operator has not seen it yet", |found| &found.message);
        return Err(Error::Unfinished {
            object: Key::of(snapshot).for_kubectl(),
            message: format!("not Ready: {message}"),
        });
    }
    stored(seed, snapshot).await
}

/// Returns the same, whatever the status of the snapshot says.
pub(super) async fn stored(
    seed: &SeedCluster,
    snapshot: &ClusterSnapshot,
) -> Result<(Contents, BTreeMap<String, Vec<u8>>), Error> {
    let name = names::snapshot_secret(&snapshot.uid().unwrap_or_default());
    let secret: Secret = seed.api().get(&name).await.map_err(seed.failed("read the snapshot's Secret"))?;
    let data: BTreeMap<_, _> = secret.data.into_iter().flatten().map(|(key, bytes)| (key, bytes.0)).collect();
    Ok((parse(&format!("Secret {name}"), &data)?, data))
}

pub(super) fn parse(what: &str, data: &BTreeMap<String, Vec<u8>>) -> Result<Contents, Error> {
    let text = String::from_utf8_lossy(data.get(CONTENTS_KEY).map(Vec::as_slice).unwrap_or_default());
    let parsed =
        format::SNAPSHOT.parse_json(what, &text).map_err(|error| Error::api("read the snapshot", &error))?;
    parsed.map_err(|error| {
        Error::message(format!("{what} does not describe a snapshot: cannot read {CONTENTS_KEY}: {error}"))
    })
}

/// Deletes the snapshots, and waits for that unless the timeout is none.
pub(super) async fn delete(
    seed: &SeedCluster,
    snapshots: &[ClusterSnapshot],
    timeout: Timeout,
    console: &Console,
) -> Result<(), Error> {
    let hold = interrupt::hold();
    for snapshot in snapshots {
        seed.delete(snapshot).await?;
    }
    drop(hold);
    for snapshot in snapshots.iter().filter(|_| !timeout.is_none()) {
        until_deleted(seed, snapshot, timeout, console).await?;
    }
    Ok(())
}
