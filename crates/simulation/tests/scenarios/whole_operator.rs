//! The whole operator in a simulated environment: creation, scaling, restarts and deletion of clusters.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use seedbed_planner::names;
use seedbed_simulated_apiserver::{Event, Subresource};
use seedbed_simulation::harness::{
    VERSION, child_api, condition, create_cluster, environment, is_ready, until,
};
use seedbed_simulation::objects::cluster;
use seedbed_simulation::{Call, Environment, Interceptor, Settings};
use serde_json::json;
use tokio::time::{Instant, sleep};

/// Returns true if nothing is left of any cluster, on the host and in the API.
async fn nothing_is_left(env: &Environment) -> bool {
    let left = env.inventory().await;
    let objects = ["DevCluster", "DevMachine", "Secret", "ConfigMap"];
    left.domains.is_empty()
        && left.networks.is_empty()
        && left.volumes.iter().all(|v| v.complete)
        && objects.iter().all(|kind| env.list(kind).is_empty())
}

#[tokio::test(start_paused = true)]
async fn cluster_is_created_scaled_and_deleted() {
    let env = environment();
    let _operator = env.start_operator();
    create_cluster(&env, 1);
    until(&env, "Ready", async |env| is_ready(env, "DevCluster", "demo")).await;
    assert_eq!(env.inventory().await.domains.len(), 2);

    env.patch_spec("NodePool", "demo-workers", &json!({"replicas": 3})).unwrap();
    until(&env, "three workers", async |env| {
        env.list("DevMachine").len() == 4 && is_ready(env, "DevCluster", "demo")
    })
    .await;
    env.patch_spec("NodePool", "demo-workers", &json!({"replicas": 1})).unwrap();
    until(&env, "one worker", async |env| {
        env.inventory().await.domains.len() == 2 && is_ready(env, "DevCluster", "demo")
    })
    .await;

    sleep(Duration::from_mins(5)).await;
    let before = env.api().with(|store| store.revision());
    sleep(Duration::from_hours(1)).await;
    assert_eq!(env.api().with(|store| store.revision()), before, "the idle operator changed something");

    env.delete("NodePool", "demo-workers").unwrap();
    env.delete("DevCluster", "demo").unwrap();
    until(&env, "deleted", nothing_is_left).await;
}

#[tokio::test(start_paused = true)]
async fn relaxed_worker_joins_after_control_plane_is_ready() {
    let env = environment();
    let _operator = env.start_operator();
    let relaxed = json!({"timingProfile": "Relaxed"});
    env.patch_spec("HypervisorHost", "local", &relaxed).unwrap();
    create_cluster(&env, 1);
    until(&env, "the worker joins", async |env| {
        let joins = env
            .get("DevMachine", "demo-workers-0")
            .is_some_and(|worker| !worker["status"]["bootstrap"].is_null());
        let ready = env.condition("DevMachine", "demo-cp-0", "NodeReady").as_deref() == Some("True");
        assert!(ready || !joins, "{}", env.describe_conditions());
        joins
    })
    .await;
    until(&env, "Ready", async |env| is_ready(env, "DevCluster", "demo")).await;
}

#[tokio::test(start_paused = true)]
async fn guest_that_does_not_boot_is_reported_until_it_is_restarted() {
    let env = environment();
    let _operator = env.start_operator();
    let stalled = |env: &Environment| condition(env, "DevMachine", "demo-workers-0", "Stalled").0 == "True";
    env.host().machines.set_agent_unresponsive("default.demo-workers-0", true);
    create_cluster(&env, 1);
    until(&env, "the worker is Stalled", async |env| stalled(env)).await;
    assert!(env.elapsed() >= Duration::from_mins(10), "a slow boot needs no user");
    until(&env, "the cluster says what to do", async |env| {
        condition(env, "DevCluster", "demo", "Ready").2.contains("node kill demo-workers-0 -n default")
    })
    .await;

    let kill = json!({"metadata": {"annotations": {names::RESTART_ANNOTATION: names::POWER_CUT}}});
    env.patch("DevMachine", "demo-workers-0", &kill).unwrap();
    until(&env, "the worker boots again", async |env| env.boot_count() == 3).await;
    sleep(Duration::from_mins(5)).await;
    assert!(!stalled(&env), "the second boot gets as much time as the first");
    env.host().machines.set_agent_unresponsive("default.demo-workers-0", false);
    until(&env, "Ready", async |env| is_ready(env, "DevCluster", "demo")).await;
}

#[tokio::test(start_paused = true)]
async fn restarted_operator_writes_nothing() {
    let env = environment();
    let revision = || env.api().with(|store| store.revision());
    let operator = env.start_operator();
    sleep(Duration::from_mins(2)).await;
    let before = revision();
    env.create(cluster("demo", "local", VERSION)).unwrap();
    until(&env, "Ready", async |env| is_ready(env, "DevCluster", "demo")).await;
    // The host's status is written on a schedule of its own.
    let is_of_cluster = |event: &&Event| event.kind.kind != "HypervisorHost";
    let writes = env.api().with(|store| store.after(before).unwrap().filter(is_of_cluster).count());
    assert!(writes <= 32, "{writes} writes for one cluster");

    sleep(Duration::from_mins(5)).await;
    let before = revision();
    drop(operator);
    let _next = env.start_operator();
    sleep(Duration::from_mins(20)).await;
    assert_eq!(revision(), before, "the restarted operator changed something");
}

/// After a restart, the operator continues where it stopped: it starts no machine twice and repeats no bootstrap.
#[tokio::test(start_paused = true)]
async fn creation_continues_after_the_operator_is_killed() {
    let undisturbed = {
        let env = environment();
        let _operator = env.start_operator();
        created(&env).await
    };
    let mut moment = Duration::ZERO;
    while moment < undisturbed {
        let env = environment();
        let operator = env.start_operator();
        create_cluster(&env, 2);
        sleep(moment).await;
        drop(operator);
        sleep(Duration::from_secs(1)).await;
        let _next = env.start_operator();
        until(&env, "Ready", async |env| is_ready(env, "DevCluster", "demo")).await;
        assert_eq!(env.boot_count(), 3, "killed after {moment:?}");
        for machine in env.list("DevMachine") {
            assert_eq!(machine["status"]["bootstrap"]["attempt"], 1, "killed after {moment:?}");
        }
        moment += Duration::from_millis(700);
    }
}

/// Creates a cluster with three machines and returns how long that takes.
async fn created(env: &Environment) -> Duration {
    let began = Instant::now();
    create_cluster(env, 2);
    until(env, "Ready", async |env| is_ready(env, "DevCluster", "demo")).await;
    assert_eq!(env.boot_count(), 3);
    began.elapsed()
}

#[tokio::test(start_paused = true)]
async fn machine_returns_as_the_same_node_after_power_loss() {
    let env = environment();
    let _operator = env.start_operator();
    created(&env).await;
    let domains = env.inventory().await.domains;
    for domain in &domains {
        env.host().simulated.cut_power(&domain.name);
    }
    until(&env, "all machines are started again", async |env| env.boot_count() == 6).await;
    sleep(Duration::from_mins(3)).await;
    assert!(is_ready(&env, "DevCluster", "demo"));
    for machine in env.list("DevMachine") {
        let name = machine["metadata"]["name"].as_str().unwrap();
        assert_eq!(env.condition("DevMachine", name, "Ready").as_deref(), Some("True"), "{name}");
    }
    assert_eq!(env.boot_count(), 6);
    assert_eq!(env.inventory().await.domains.len(), domains.len());
}

/// Counts calls and fails if there are too many.
#[derive(Default)]
struct Counting(AtomicUsize);

impl Interceptor for Counting {
    fn before_call(&self, call: &Call) {
        let count = self.0.fetch_add(1, Ordering::Relaxed);
        assert!(count < 5000, "too many calls: {call}");
    }
}

/// A pod can take half a minute to terminate. The operator must not poll for it in a loop.
#[tokio::test(start_paused = true)]
async fn drain_waits_for_pods_without_polling_in_a_loop() {
    let calls = Arc::new(Counting::default());
    let env = Environment::new(Settings::new(VERSION), calls.clone());
    let _operator = env.start_operator();
    create_cluster(&env, 1);
    until(&env, "Ready", async |env| is_ready(env, "DevCluster", "demo")).await;
    let api = child_api(&env).unwrap();
    let pods = api.with(|store| store.kinds().by_plural("pods").cloned().unwrap());
    let pod = json!({
        "metadata": {"name": "slow", "finalizers": ["example.com/slow"]},
        "spec": {"nodeName": "demo-workers-0", "containers": []},
    });
    let now = env.now();
    api.with(|store| store.create(&pods, "default", pod, now)).unwrap();

    calls.0.store(0, Ordering::Relaxed);
    env.patch_spec("NodePool", "demo-workers", &json!({"replicas": 0})).unwrap();
    sleep(Duration::from_secs(30)).await;
    let leaving = api.with(|store| store.get(&pods, "default", "slow").cloned()).unwrap();
    assert!(leaving["metadata"]["deletionTimestamp"].is_string(), "{leaving}");
    assert_eq!(env.inventory().await.domains.len(), 2, "the machine was deleted before its pod terminated");

    let none = json!({"metadata": {"finalizers": null}});
    api.with(|store| store.merge(&pods, "default", "slow", &none, Subresource::Main)).unwrap();
    until(&env, "deleted", async |env| env.inventory().await.domains.len() == 1).await;
}
