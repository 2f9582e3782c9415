//! Regression tests for failures that simulation runs found.

mod allocations;
mod cluster_pools;
mod data_loss;
mod final_snapshots;
mod hibernation;
mod hosts;
mod in_place;
mod local_volumes;
mod lost_machines;
mod node_cidrs;
mod nodes;
mod outages;
mod pki;
mod placement;
mod pools;
mod saved_memory;
mod settings;
mod snapshots;
mod specs;
mod upgrades;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use seedbed_simulated_apiserver::{Preconditions, Subresource};
use seedbed_simulation::harness::{
    NEXT_VERSION, VERSION, child_address, child_api, condition, create_cluster, create_in_child, environment,
    get_in_child, is_ready, list_in_child, reason, until,
};
use seedbed_simulation::objects::{cluster, pool};
use seedbed_simulation::{
    Boundary, Call, CallBehavior, CallOutcome, Delivery, Environment, InjectedError, Interceptor, NAMESPACE,
    PassThrough, Settings,
};
use serde_json::{Value, json};
use tokio::time::sleep;

#[tokio::test(start_paused = true)]
async fn control_plane_is_replaced_after_its_keys_are_deleted_during_bootstrap() {
    let env = environment();
    let _operator = env.start_operator();
    env.create(cluster("demo", "local", VERSION)).unwrap();
    let started = async |env: &Environment| {
        env.get("DevMachine", "demo-cp-0")
            .is_some_and(|machine| machine["status"]["bootstrap"]["phase"] == "Started")
    };
    until(&env, "kubeadm started", started).await;
    env.delete("Secret", "demo-ca").unwrap();
    until(&env, "Ready", async |env| is_ready(env, "DevCluster", "demo")).await;
    assert_eq!(env.inventory().await.domains.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn keys_of_an_initialized_cluster_are_not_recreated() {
    let env = environment();
    let _operator = env.start_operator();
    env.create(cluster("demo", "local", VERSION)).unwrap();
    until(&env, "Ready", async |env| is_ready(env, "DevCluster", "demo")).await;
    let lost = env.get("Secret", "demo-ca").unwrap();
    env.delete("Secret", "demo-ca").unwrap();
    until(&env, "reported", async |env| reason(env, "DevCluster", "demo", "Stalled") == "ClusterKeysMissing")
        .await;
    sleep(Duration::from_mins(10)).await;
    assert!(env.get("Secret", "demo-ca").is_none());

    let mut restored = lost;
    restored["metadata"].as_object_mut().unwrap().remove("resourceVersion");
    env.create(restored).unwrap();
    until(&env, "Ready again", async |env| is_ready(env, "DevCluster", "demo")).await;
}

#[tokio::test(start_paused = true)]
async fn crashed_machine_is_restarted_and_can_be_deleted() {
    let env = environment();
    let _operator = env.start_operator();
    env.create(cluster("demo", "local", VERSION)).unwrap();
    until(&env, "Ready", async |env| is_ready(env, "DevCluster", "demo")).await;
    let host = &env.host().simulated;
    host.crash("default.demo-cp-0");
    until(&env, "started again", async |env| env.boot_count() == 2).await;
    host.crash("default.demo-cp-0");
    env.delete("DevCluster", "demo").unwrap();
    until(&env, "deleted", async |env| env.list("DevCluster").is_empty()).await;
    assert!(env.inventory().await.domains.is_empty());
}

#[tokio::test(start_paused = true)]
async fn pool_without_its_cluster_reports_no_version() {
    let env = environment();
    let _operator = env.start_operator();
    create_cluster(&env, 1);
    until(&env, "Ready", async |env| is_ready(env, "DevCluster", "demo")).await;
    assert_eq!(env.get("NodePool", "demo-workers").unwrap()["status"]["version"], VERSION);
    env.delete("DevCluster", "demo").unwrap();
    until(&env, "deleted", async |env| env.list("DevCluster").is_empty()).await;
    sleep(Duration::from_mins(5)).await;
    let left = env.get("NodePool", "demo-workers").unwrap();
    assert!(left["status"]["version"].is_null(), "{left}");
}

/// Delays the watches of one kind and counts calls.
struct LateWatches {
    kind: &'static str,
    by: Duration,
    calls: AtomicU64,
}

impl Interceptor for LateWatches {
    fn behavior(&self, _: &Call) -> CallBehavior {
        self.calls.fetch_add(1, Ordering::SeqCst);
        CallBehavior::default()
    }

    fn delivery(&self, watch: &Call) -> Delivery {
        if watch.object.ends_with(self.kind) { Delivery::Delayed(self.by) } else { Delivery::Now }
    }
}

/// Creates and deletes a cluster while the watches of a kind are delayed. Returns the number of calls.
async fn calls_where_late(kind: &'static str) -> u64 {
    let interceptor = Arc::new(LateWatches { kind, by: Duration::from_secs(5), calls: AtomicU64::new(0) });
    let env = Environment::new(Settings::new(VERSION), interceptor.clone());
    let _operator = env.start_operator();
    create_cluster(&env, 1);
    until(&env, "Ready", async |env| is_ready(env, "DevCluster", "demo")).await;
    env.delete("NodePool", "demo-workers").unwrap();
    until(&env, "no worker", async |env| env.list("NodePool").is_empty()).await;
    env.delete("DevCluster", "demo").unwrap();
    until(&env, "deleted", async |env| env.list("DevCluster").is_empty()).await;
    interceptor.calls.load(Ordering::SeqCst)
}

#[tokio::test(start_paused = true)]
async fn delayed_watches_do_not_cause_repeated_calls() {
    let expected = calls_where_late("nothing").await;
    for kind in ["devmachines", "nodes"] {
        let late = calls_where_late(kind).await;
        assert!(late < 3 * expected, "{late} calls with delayed watches of {kind}, {expected} without");
    }
}

fn names_in_child(env: &Environment, plural: &str) -> Vec<String> {
    let objects = list_in_child(env, plural);
    objects.iter().map(|object| object["metadata"]["name"].as_str().unwrap().to_owned()).collect()
}

fn has_node(env: &Environment, name: &str) -> bool {
    names_in_child(env, "nodes").iter().any(|node| node == name)
}

#[tokio::test(start_paused = true)]
async fn node_that_registers_during_deletion_is_removed() {
    let interceptor = LateWatches { kind: "nodes", by: Duration::from_mins(2), calls: AtomicU64::new(0) };
    let env = Environment::new(Settings::new(VERSION), Arc::new(interceptor));
    let _operator = env.start_operator();
    env.create(cluster("demo", "local", VERSION)).unwrap();
    until(&env, "Ready", async |env| is_ready(env, "DevCluster", "demo")).await;
    env.create(pool("demo-workers", "demo", 1)).unwrap();
    until(&env, "registered", async |env| has_node(env, "demo-workers-0")).await;
    env.delete("NodePool", "demo-workers").unwrap();
    until(&env, "deleted", async |env| env.list("NodePool").is_empty()).await;
    sleep(Duration::from_mins(5)).await;
    assert!(!has_node(&env, "demo-workers-0"));
}

#[tokio::test(start_paused = true)]
async fn worker_rejoins_after_its_node_is_deleted() {
    let env = environment();
    let _operator = env.start_operator();
    ready_with(&env, 1).await;
    sleep(Duration::from_mins(10)).await;
    let now = env.now();
    child_api(&env).unwrap().with(|store| {
        let nodes = store.kinds().by_plural("nodes").cloned().unwrap();
        store.delete(&nodes, "", "demo-workers-0", &Preconditions::default(), now).unwrap();
    });
    until(&env, "joined again", async |env| has_node(env, "demo-workers-0")).await;
    until(&env, "Ready again", async |env| is_ready(env, "DevCluster", "demo")).await;
    let machine = env.get("DevMachine", "demo-workers-0").unwrap();
    assert_eq!(machine["status"]["bootstrap"]["attempt"], 4, "{machine}");
    assert_eq!(env.boot_count(), 2, "the machine was restarted");
}

/// Merges a patch into an object, as a user could do.
fn patch(env: &Environment, kind: &str, name: &str, patch: &Value) {
    let kind = env.kind(kind);
    env.api().with(|store| store.merge(&kind, NAMESPACE, name, patch, Subresource::Main)).unwrap();
}

/// Waits until the condition `Ready` contains a text about the problem.
async fn until_explained(env: &Environment, kind: &str, name: &str, text: &str) {
    until(env, text, async |env| condition(env, kind, name, "Ready").2.contains(text)).await;
}

/// Creates a cluster with workers and waits until all of them have joined.
async fn ready_with(env: &Environment, workers: u64) {
    create_cluster(env, workers);
    let last = format!("demo-workers-{}", workers - 1);
    until(env, "Ready", async |env| is_ready(env, "DevCluster", "demo") && has_node(env, &last)).await;
}

/// Returns the UIDs of all machines.
fn uids(env: &Environment) -> Vec<Value> {
    env.list("DevMachine").iter().map(|machine| machine["metadata"]["uid"].clone()).collect()
}

/// Removes the fields that the server sets, so that the object can be created again.
fn without_server_fields(mut object: Value) -> Value {
    let metadata = object["metadata"].as_object_mut().unwrap();
    for field in ["uid", "resourceVersion", "creationTimestamp", "generation"] {
        metadata.remove(field);
    }
    object
}

#[tokio::test(start_paused = true)]
async fn machines_created_after_their_cluster_was_deleted_are_removed() {
    let env = environment();
    let _operator = env.start_operator();
    create_cluster(&env, 1);
    until(&env, "Ready", async |env| {
        is_ready(env, "DevCluster", "demo") && env.list("DevMachine").len() == 2
    })
    .await;
    let machines = env.list("DevMachine");
    env.delete("DevCluster", "demo").unwrap();
    until(&env, "deleted", async |env| env.list("DevCluster").is_empty()).await;
    // This is what requests do that are executed after their timeout.
    for machine in machines {
        env.create(without_server_fields(machine)).unwrap();
    }
    until(&env, "no machines", async |env| env.list("DevMachine").is_empty()).await;
}

#[tokio::test(start_paused = true)]
async fn worker_created_after_its_pool_was_deleted_is_removed() {
    let env = environment();
    let _operator = env.start_operator();
    ready_with(&env, 1).await;
    let worker = env.get("DevMachine", "demo-workers-0").unwrap();
    env.delete("NodePool", "demo-workers").unwrap();
    until(&env, "deleted", async |env| env.list("NodePool").is_empty()).await;
    // If one of several owners no longer exists, the garbage collector removes only the reference to it.
    let mut without = without_server_fields(worker.clone());
    without["metadata"]["name"] = "demo-workers-1".into();
    let owners = without["metadata"]["ownerReferences"].as_array_mut().unwrap();
    owners.retain(|owner| owner["kind"] != "NodePool");
    env.create(without_server_fields(worker)).unwrap();
    env.create(without).unwrap();
    until(&env, "no workers", async |env| env.list("DevMachine").len() == 1).await;
    assert_eq!(env.inventory().await.domains.len(), 1);
    assert!(env.events().iter().any(|event| event["reason"] == "PoolGone"));
}

/// Counts created machines. Delays the watches of one kind after `late` is set.
struct MachineCounter {
    kind: &'static str,
    late: AtomicBool,
    created: AtomicU64,
}

impl MachineCounter {
    fn of(kind: &'static str) -> Arc<Self> {
        Arc::new(Self { kind, late: AtomicBool::new(false), created: AtomicU64::new(0) })
    }
}

impl Interceptor for MachineCounter {
    fn after_call(&self, call: &Call, answer: &str) {
        if call.verb == "POST" && call.object.ends_with("/devmachines") && answer == "201" {
            self.created.fetch_add(1, Ordering::SeqCst);
        }
    }

    fn delivery(&self, watch: &Call) -> Delivery {
        if watch.object.ends_with(self.kind) && self.late.load(Ordering::SeqCst) {
            Delivery::Delayed(Duration::from_mins(2))
        } else {
            Delivery::Now
        }
    }
}

#[tokio::test(start_paused = true)]
async fn no_workers_are_created_for_a_deleted_cluster_with_a_stale_cache() {
    let interceptor = MachineCounter::of("devclusters");
    let env = Environment::new(Settings::new(VERSION), interceptor.clone());
    let _operator = env.start_operator();
    create_cluster(&env, 1);
    until(&env, "Ready", async |env| is_ready(env, "DevCluster", "demo")).await;
    sleep(Duration::from_mins(5)).await;
    interceptor.late.store(true, Ordering::SeqCst);
    env.delete("DevCluster", "demo").unwrap();
    until(&env, "deleted", async |env| env.list("DevCluster").is_empty()).await;
    assert_eq!(interceptor.created.load(Ordering::SeqCst), 2);
}

#[tokio::test(start_paused = true)]
async fn deleted_machine_is_not_recreated_with_a_stale_cache() {
    let interceptor = MachineCounter::of("devmachines");
    let env = Environment::new(Settings::new(VERSION), interceptor.clone());
    let _operator = env.start_operator();
    create_cluster(&env, 1);
    until(&env, "Ready", async |env| is_ready(env, "DevCluster", "demo") && env.boot_count() == 2).await;
    sleep(Duration::from_mins(5)).await;
    interceptor.late.store(true, Ordering::SeqCst);
    env.patch_spec("NodePool", "demo-workers", &json!({"replicas": 0})).unwrap();
    until(&env, "deleted", async |env| env.list("DevMachine").len() == 1).await;
    env.host().simulated.reboot(true);
    sleep(Duration::from_mins(5)).await;
    let domains = env.inventory().await.domains;
    assert_eq!(domains.len(), 1, "{domains:?}");
}

#[tokio::test(start_paused = true)]
async fn volume_without_owner_is_reported_but_not_deleted() {
    let env = environment();
    let _operator = env.start_operator();
    let name = "default.demo-w-0.0f9c0a5e-0000-4000-8000-000000000001.root.qcow2";
    env.host().simulated.make_foreign_volume(name);
    let policy = json!({"orphanPolicy": "Delete", "orphanGracePeriodSeconds": 60});
    env.patch_spec("HypervisorHost", "local", &policy).unwrap();
    until(&env, "reported", async |env| {
        let host = env.get("HypervisorHost", "local").unwrap();
        host["status"]["orphans"][0]["kind"] == "Volume" && host["status"]["orphans"][0]["name"] == name
    })
    .await;
    sleep(Duration::from_mins(5)).await;
    assert!(env.inventory().await.volumes.iter().any(|volume| volume.name == name));
}

#[tokio::test(start_paused = true)]
async fn volume_of_a_replaced_machine_is_reported() {
    let env = environment();
    let _operator = env.start_operator();
    ready_with(&env, 1).await;
    // A late call created it after its machine was deleted. Another machine has the name since then.
    let name = "default.demo-workers-0.0f9c0a5e-0000-4000-8000-000000000001.root.qcow2";
    env.host().simulated.make_foreign_volume(name);
    until(&env, "reported", async |env| {
        let host = env.get("HypervisorHost", "local").unwrap();
        host["status"]["orphans"].as_array().is_some_and(|all| all.len() == 1 && all[0]["name"] == name)
    })
    .await;
}

/// Changes the outcome of selected calls.
struct CallFaults {
    matches: fn(&Call) -> bool,
    /// Returns the outcome from the number of earlier matching calls.
    outcome: fn(u64) -> CallOutcome,
    started: AtomicBool,
    count: AtomicU64,
}

impl CallFaults {
    /// Creates an interceptor that is enabled from the start.
    fn of(matches: fn(&Call) -> bool, outcome: fn(u64) -> CallOutcome) -> Arc<Self> {
        let faults = Self::later(matches, outcome);
        faults.enable();
        faults
    }

    /// Creates an interceptor that must be enabled.
    fn later(matches: fn(&Call) -> bool, outcome: fn(u64) -> CallOutcome) -> Arc<Self> {
        Arc::new(Self { matches, outcome, started: AtomicBool::new(false), count: AtomicU64::new(0) })
    }

    fn enable(&self) {
        self.started.store(true, Ordering::SeqCst);
    }

    /// Returns the number of matching calls.
    fn count(&self) -> u64 {
        self.count.load(Ordering::SeqCst)
    }
}

impl Interceptor for CallFaults {
    fn behavior(&self, call: &Call) -> CallBehavior {
        if !self.started.load(Ordering::SeqCst) || !(self.matches)(call) {
            return CallBehavior::default();
        }
        CallBehavior {
            outcome: (self.outcome)(self.count.fetch_add(1, Ordering::SeqCst)),
            ..CallBehavior::default()
        }
    }
}

#[tokio::test(start_paused = true)]
async fn join_token_is_deleted_after_a_conflict() {
    // The first deletion of each token conflicts with another write.
    let tokens = |call: &Call| call.verb == "DELETE" && call.object.contains("/bootstrap-token-");
    let every_other = |before: u64| match before % 2 {
        0 => CallOutcome::Rejected(InjectedError::Status(409)),
        _ => CallOutcome::Executed,
    };
    let env = Environment::new(Settings::new(VERSION), CallFaults::of(tokens, every_other));
    let _operator = env.start_operator();
    ready_with(&env, 1).await;
    sleep(Duration::from_mins(1)).await;
    assert_eq!(names_in_child(&env, "secrets"), Vec::<String>::new());
}

fn deletes_machine(call: &Call) -> bool {
    call.verb == "DELETE" && call.boundary == Boundary::SeedApi && call.object.contains("/devmachines/")
}
