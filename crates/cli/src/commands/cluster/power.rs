//! The commands `cluster hibernate` and `cluster wake`.

use std::time::{Duration, Instant};

use k8s_openapi::jiff::Timestamp;
use kube::{
    ResourceExt as _,
    api::{Patch, PatchParams},
};
use seedbed_crds::{
    ClusterPowerState, Condition, DevCluster, HibernationStage,
    conditions::{Reason, condition},
};
use seedbed_planner::names::WOKEN_ANNOTATION;
use serde_json::{Value, json};

use crate::{
    args::{ClustersArgs, Timeout},
    commands::saved_memory,
    console::Console,
    error::Error,
    interrupt, members,
    objects::Key,
    seed_cluster::SeedCluster,
    waiting::GracePeriod,
};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The operator looks for a missing directory every 10 s, so its report can be from before the user has put the directory back.
const MISSING_MOUNT_GRACE_PERIOD: Duration = Duration::from_secs(20);

pub(super) async fn set_power(
    seed: &SeedCluster,
    args: &ClustersArgs,
    wanted: ClusterPowerState,
    keep_memory: Option<bool>,
    console: &Console,
) -> Result<(), Error> {
    let api = seed.api::<DevCluster>();
    let timeout = args.wait.timeout();
    let mut clusters = if args.all { seed.in_own_namespace().list().await? } else { Vec::new() };
    members::take_unclaimed(
        &mut clusters,
        "spec.running of the pool decides which of them hibernate",
        console,
    );
    for name in &args.names {
        let cluster: DevCluster = seed.get(name).await?;
        if let Some(pool) = members::pool(&cluster) {
            return Err(Error::message(format!(
                "{} is an unclaimed member of ClusterPool {}, which would undo the change: set spec.running of the pool instead",
                Key::of(&cluster).described(),
                pool.name
            )));
        }
        clusters.push(cluster);
    }
    if let Some(paused) = clusters.iter().find(|cluster| cluster.spec.paused) {
        return Err(Error::message(format!(
            "{} is paused, so nothing was changed: set spec.paused to false first",
            Key::of(paused).described()
        )));
    }
    if keep_memory == Some(true) {
        for cluster in &clusters {
            saved_memory::check(seed, cluster.host()).await?;
        }
    }
    if clusters.is_empty() {
        console.print_step("unchanged", &format!("no clusters found in namespace \"{}\"", seed.namespace()));
    }
    let began = Timestamp::now();
    let hold = interrupt::hold();
    for cluster in &mut clusters {
        if let Some(patch) = patch(cluster, wanted, keep_memory, began) {
            *cluster = api
                .patch(&cluster.name_any(), &PatchParams::default(), &Patch::Merge(patch))
                .await
                .map_err(seed.failed("change the cluster"))?;
        }
    }
    interrupt::explain_waiting(console);
    drop(hold);
    console.go_live();
    for cluster in clusters {
        if timeout.is_none() {
            console.print_step("requested", &Key::of(&cluster).qualified());
            continue;
        }
        wait(seed, cluster.clone(), wanted, timeout, console).await?;
        if cluster.spec.keeps_memory() {
            saved_memory::print_fallbacks(seed, &cluster, began, console).await;
        } else if wanted == ClusterPowerState::Running {
            saved_memory::suggest(
                seed,
                &cluster,
                "after `cluster hibernate --keep-memory`, a cluster wakes in seconds",
                console,
            )
            .await;
        }
    }
    Ok(())
}

async fn wait(
    seed: &SeedCluster,
    mut cluster: DevCluster,
    wanted: ClusterPowerState,
    timeout: Timeout,
    console: &Console,
) -> Result<(), Error> {
    let key = Key::of(&cluster);
    let deadline = timeout.deadline();
    let mut shown = String::new();
    let unfinished = |message| Err(Error::Unfinished { object: key.for_kubectl(), message });
    let mut grace_period = GracePeriod::new(MISSING_MOUNT_GRACE_PERIOD);
    loop {
        let requested = cluster.spec.power_state.unwrap_or(ClusterPowerState::Running);
        if requested != wanted {
            return unfinished(format!(
                "another client, such as Argo CD or another command, set spec.powerState back to {requested:?}"
            ));
        }
        let (is_done, state) = progress(&cluster, wanted);
        if is_done {
            let step = if wanted == ClusterPowerState::Running { "awake" } else { "hibernated" };
            console.print_step(step, &format!("{}{state}", key.qualified()));
            return Ok(());
        }
        grace_period.observe(wanted == ClusterPowerState::Running && is_missing_mount(&cluster));
        if grace_period.is_over() {
            return unfinished(format!("{state}. The cluster then wakes by itself"));
        }
        if Instant::now() > deadline {
            return unfinished(format!(
                "not {wanted:?} after {timeout}, and the operator keeps trying: {state}"
            ));
        }
        if state != shown && !state.is_empty() {
            console.print_step("waiting", &state);
            shown = state;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        cluster = seed.get(&key.name).await?;
    }
}

fn is_missing_mount(cluster: &DevCluster) -> bool {
    let mut conditions = cluster.status.iter().flat_map(|status| &status.conditions);
    conditions.any(|found| found.type_ == condition::READY && found.reason == Reason::MountNotFound.as_str())
}

/// Returns the change that asks for this state; none if the cluster has asked for it.
fn patch(
    cluster: &DevCluster,
    wanted: ClusterPowerState,
    keep_memory: Option<bool>,
    now: Timestamp,
) -> Option<Value> {
    let mut patch = json!({});
    if let Some(keeps) = keep_memory.filter(|keeps| *keeps != cluster.spec.keeps_memory()) {
        patch["spec"]["hibernation"]["keepMemory"] = json!(keeps);
    }
    if cluster.spec.power_state.unwrap_or(ClusterPowerState::Running) != wanted {
        patch["spec"]["powerState"] = json!(wanted);
    }
    if wanted == ClusterPowerState::Running && cluster.spec.has_hibernation_schedule() {
        patch["metadata"]["annotations"][WOKEN_ANNOTATION] = json!(now.strftime("%FT%TZ").to_string());
    }
    Some(patch).filter(|patch| *patch != json!({}))
}

/// Returns whether the cluster has reached the state, and what the user has to know about it.
fn progress(cluster: &DevCluster, wanted: ClusterPowerState) -> (bool, String) {
    let Some(status) =
        cluster.status.as_ref().filter(|status| status.observed_generation == cluster.metadata.generation)
    else {
        return (false, String::new());
    };
    let find = |type_: &str| status.conditions.iter().find(|found| found.type_ == type_);
    let text = |found: &Condition| format!("{}: {}", found.reason, found.message);
    let missing = find(condition::READY).filter(|ready| ready.status != "True");
    match (wanted, status.hibernation.as_ref().map(|hibernation| hibernation.stage)) {
        (ClusterPowerState::Hibernated, Some(HibernationStage::Hibernated)) => (true, String::new()),
        (ClusterPowerState::Hibernated, None) => {
            (false, "waiting for an upgrade or restore of the cluster to finish".to_owned())
        }
        (ClusterPowerState::Running, None) => {
            (true, missing.map(|ready| format!(", but not Ready. {}", text(ready))).unwrap_or_default())
        }
        // An annotation does not change the generation, so this reason is from before.
        (_, Some(_)) => (
            false,
            missing.filter(|ready| ready.reason != Reason::Hibernated.as_str()).map(text).unwrap_or_default(),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waking_shows_a_missing_mount_at_once() {
        let mut cluster: DevCluster =
            serde_saphyr::from_str(crate::bundled::SAMPLE.split("---").next().unwrap()).unwrap();
        assert!(!is_missing_mount(&cluster));
        let time = "2026-01-01T00:00:00Z";
        let ready = json!({"type": "Ready", "status": "False", "reason": "MountNotFound", "message": "no /src", "lastTransitionTime": time});
        let status = json!({"conditions": [ready], "hibernation": {"stage": "Waking", "since": time}});
        cluster.status = serde_json::from_value(status).unwrap();
        assert_eq!(
            progress(&cluster, ClusterPowerState::Running),
            (false, "MountNotFound: no /src".to_owned())
        );
        assert!(is_missing_mount(&cluster));
    }

    #[test]
    fn waking_in_the_night_leaves_the_spec_alone() {
        let mut cluster: DevCluster =
            serde_saphyr::from_str(crate::bundled::SAMPLE.split("---").next().unwrap()).unwrap();
        let wake =
            |cluster: &DevCluster| patch(cluster, ClusterPowerState::Running, None, Timestamp::UNIX_EPOCH);
        assert_eq!(wake(&cluster), None);
        let night = json!({"start": "0 20 * * *", "end": "0 7 * * *", "timeZone": "UTC"});
        cluster.spec.hibernation = serde_json::from_value(json!({"schedules": [night]})).unwrap();
        assert_eq!(
            wake(&cluster),
            Some(json!({"metadata": {"annotations": {WOKEN_ANNOTATION: "1970-01-01T00:00:00Z"}}}))
        );
        cluster.spec.power_state = Some(ClusterPowerState::Hibernated);
        assert_eq!(wake(&cluster).unwrap()["spec"], json!({"powerState": "Running"}));
    }
}
