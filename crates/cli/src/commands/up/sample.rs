//! Creates the sample cluster once. After that it is the user's, and `up` neither changes it nor brings it back.

use std::time::{Duration, Instant};

use kube::{Api, Resource as _, ResourceExt as _, api::DynamicObject};
use seedbed_crds::{DevCluster, NodePool, conditions::condition};
use seedbed_downloads::Addon;
use seedbed_instance::Instance;

use crate::{
    blueprint::push,
    bundled,
    error::Error,
    objects::{HasState, Key, State},
    seed_cluster::SeedCluster,
    waiting::Waiter,
};

/// Reasons of the condition `Ready` that last until the user ends them.
const CAUSED_BY_USER: [&str; 6] = ["Hibernating", "Hibernated", "Halted", "Suspended", "Isolated", "Paused"];

/// How long an operator that has just started may need to get its Lease and to look at the machines.
const STATUS_TIMEOUT: Duration = Duration::from_mins(1);
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// What `up` found of the sample.
#[derive(Default)]
pub(super) struct Sample {
    pub(super) cluster: Option<Key>,
    /// True if the cluster has become ready for the first time.
    pub(super) is_new: bool,
    /// True if the sample was created or became ready.
    pub(super) changed: bool,
    pub(super) has_addons: bool,
}

/// Creates the sample with this version of Kubernetes if the instance has never had it, and waits until what exists of it is ready.
pub(super) async fn ensure_ready(
    waiter: &Waiter<'_>,
    instance: &Instance,
    version: &str,
    has_policies: bool,
) -> Result<Sample, Error> {
    let Waiter { seed, console, .. } = waiter;
    let manifests = manifests(version, has_policies)?;
    if instance.is_sample_pending() {
        // After `up --no-sample`, the user may have created objects with these names.
        if matches!(find(seed, &manifests).await?, (None, None)) {
            for manifest in &manifests {
                seed.create_as_applied(&serde_json::json!(manifest), false).await?;
            }
            console.print_step(
                "sample",
                &format!("created {}", instance.share_dir().join(bundled::SAMPLE_PATH).display()),
            );
        }
        instance.record_sample()?;
    }
    wait_for_current_status(waiter, &manifests).await?;
    let (cluster, pool) = find(seed, &manifests).await?;
    let Some(cluster) = cluster.filter(|cluster| cluster.meta().deletion_timestamp.is_none()) else {
        let file = instance.share_dir().join(bundled::SAMPLE_PATH);
        console.print_step(
            "sample",
            &format!("it does not exist; `kubectl --context seed apply -f {}` creates it", file.display()),
        );
        return Ok(Sample::default());
    };
    let pool = pool.filter(|pool| pool.meta().deletion_timestamp.is_none());
    let states: Vec<State> =
        [cluster.state()].into_iter().chain(pool.as_ref().map(HasState::state)).collect();
    if let Some(why) = states.iter().find_map(held_by_user) {
        console.print_step("sample", &why);
        return Ok(Sample::default());
    }
    let changed = !states.iter().all(|state| state.is(condition::READY));
    if changed && waiter.timeout.is_none() {
        console.print_step(
            "sample",
            "it is not ready yet; `kubectl seedbed contexts` adds its context when it is",
        );
        return Ok(Sample { changed, ..Sample::default() });
    }
    if changed {
        let keys: Vec<Key> = states.into_iter().map(|state| state.key).collect();
        waiter.until(&keys, condition::READY).await?;
        console.print_step("ready", &keys.iter().map(Key::for_kubectl).collect::<Vec<_>>().join(", "));
    }
    Ok(Sample {
        cluster: Some(Key::of(&cluster)),
        is_new: !cluster.status.is_some_and(|status| status.initialized),
        changed,
        has_addons: !cluster.spec.addons.is_empty(),
    })
}

/// After `stop` or a reboot, the status says Ready until the operator has noticed that the machines are off. So this waits until either the
/// cluster responds or its status changes. If neither happens, the status counts: the operator may reach what this command cannot.
async fn wait_for_current_status(waiter: &Waiter<'_>, manifests: &[DynamicObject; 2]) -> Result<(), Error> {
    let deadline = Instant::now() + STATUS_TIMEOUT.min(waiter.timeout.duration());
    while Instant::now() < deadline {
        let (Some(cluster), _) = find(waiter.seed, manifests).await? else { break };
        if !cluster.state().is(condition::READY) || responds(waiter.seed, &cluster).await? {
            break;
        }
        waiter.console.activity("sample", "waiting for its API server");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

async fn responds(seed: &SeedCluster, cluster: &DevCluster) -> Result<bool, Error> {
    let Some(child) = seed.child(cluster).await? else { return Ok(false) };
    let version = tokio::time::timeout(PROBE_TIMEOUT, child.apiserver_version()).await;
    Ok(matches!(version, Ok(Ok(_))))
}

/// Returns the cluster and the pool as they are in the sample's file, without defaults.
fn manifests(version: &str, has_policies: bool) -> Result<[DynamicObject; 2], Error> {
    let objects = serde_saphyr::from_multiple::<DynamicObject>(bundled::SAMPLE).ok();
    let [mut cluster, pool] = objects.and_then(|objects| objects.try_into().ok()).ok_or_else(|| {
        Error::message(format!("{} must contain a DevCluster and a NodePool", bundled::SAMPLE_PATH))
    })?;
    cluster.data["spec"]["version"] = version.into();
    if has_policies {
        push(&mut cluster.data["spec"]["addons"], serde_json::json!({"name": Addon::NetworkPolicies.name()}));
    }
    Ok([cluster, pool])
}

async fn find(
    seed: &SeedCluster,
    [cluster, pool]: &[DynamicObject; 2],
) -> Result<(Option<DevCluster>, Option<NodePool>), Error> {
    let namespace = cluster.namespace().unwrap_or_default();
    let failed = || seed.failed("read the sample");
    Ok((
        Api::namespaced(seed.client.clone(), &namespace)
            .get_opt(&cluster.name_any())
            .await
            .map_err(failed())?,
        Api::namespaced(seed.client.clone(), &namespace).get_opt(&pool.name_any()).await.map_err(failed())?,
    ))
}

/// Says why an object does not become ready, if the user wants it so.
fn held_by_user(object: &State) -> Option<String> {
    let ready = object.condition(condition::READY).filter(|_| !object.is(condition::READY))?;
    CAUSED_BY_USER.contains(&ready.reason.as_str()).then(|| {
        format!("{} is not ready, and was left unchanged: {}", object.key.for_kubectl(), ready.message)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::objects::state_with;

    #[test]
    fn sample_gets_the_version_of_the_first_release() {
        let [cluster, pool] = manifests("v1.34.3", false).unwrap();
        assert_eq!(cluster.try_parse::<DevCluster>().unwrap().spec.version, "v1.34.3");
        assert_eq!(pool.try_parse::<NodePool>().unwrap().spec.cluster_ref.name, "demo");
    }

    #[test]
    fn up_waits_for_a_boot_but_not_for_a_halted_node() {
        let cluster = |reason: &str| state_with("DevCluster", "Ready", "False", reason, "demo-cp-0 is off");
        assert_eq!(held_by_user(&cluster("Booting")), None);
        assert!(held_by_user(&cluster("Halted")).unwrap().contains("demo-cp-0 is off"));
    }
}
