//! Clusters that keep their memory, and what makes them fall back to their disks.

use seedbed_hypervisor::PowerState;
use seedbed_simulation::Operator;
use seedbed_simulation::objects::{clone, restore, snapshot};

use super::*;

async fn ready_cluster(env: &Environment) -> Operator {
    let operator = env.start_operator();
    create_cluster(env, 1);
    until_reason(env, "AsExpected").await;
    operator
}

async fn until_reason(env: &Environment, expected: &str) {
    until(env, expected, async |env| reason(env, "DevCluster", "demo", "Ready") == expected).await;
}

fn set_power(env: &Environment, state: &str) {
    env.patch_spec("DevCluster", "demo", &json!({"powerState": state, "hibernation": {"keepMemory": true}}))
        .unwrap();
}

async fn hibernate(env: &Environment) {
    set_power(env, "Hibernated");
    until_reason(env, "Hibernated").await;
}

async fn wake(env: &Environment) {
    set_power(env, "Running");
    until_reason(env, "AsExpected").await;
}

fn request_snapshot(env: &Environment) {
    let mut first = snapshot("first", "demo");
    first["spec"]["keepMemory"] = true.into();
    env.create(first).unwrap();
}

/// Returns `status.memorySize`.
async fn take_snapshot(env: &Environment) -> Value {
    request_snapshot(env);
    until(env, "the snapshot", async |env| is_ready(env, "ClusterSnapshot", "first")).await;
    env.get("ClusterSnapshot", "first").unwrap()["status"]["memorySize"].clone()
}

async fn restore_snapshot(env: &Environment, name: &str) {
    env.create(restore(name, "demo", "first")).unwrap();
    until(env, "restored", async |env| {
        let domains = env.host().simulated.inventory_snapshot().domains;
        let runs = domains.iter().any(|domain| domain.power == PowerState::Running);
        assert!(
            !runs || domains.iter().all(|domain| !domain.has_saved_memory),
            "one runs before all are loaded"
        );
        reason(env, "ClusterRestore", name, "Succeeded") == "Restored"
    })
    .await;
}

fn memory_files(env: &Environment) -> Vec<String> {
    let names = env.host().simulated.inventory_snapshot().volumes.into_iter().map(|volume| volume.name);
    names.filter(|name| name.contains(".memory")).collect()
}

fn fallbacks(env: &Environment) -> String {
    let events = env.events().into_iter().filter(|event| event["reason"] == "MemoryNotKept");
    events.map(|event| event["note"].to_string()).collect()
}

#[track_caller]
fn assert_fallback(env: &Environment, text: &str) {
    assert!(fallbacks(env).contains(text), "{}", fallbacks(env));
}

#[tokio::test(start_paused = true)]
async fn memory_survives_a_reboot_of_the_host_and_is_deleted_after_use() {
    let env = environment();
    let _operator = ready_cluster(&env).await;
    hibernate(&env).await;
    assert_eq!(memory_files(&env).len(), 2);
    env.host().simulated.reboot(true);
    wake(&env).await;
    assert_eq!(fallbacks(&env), "");
    assert_eq!(memory_files(&env), [""; 0]);
    assert!(env.inventory().await.domains.iter().all(|domain| !domain.clock_is_behind));

    hibernate(&env).await;
    env.delete("DevCluster", "demo").unwrap();
    until(&env, "deleted", async |env| env.list("DevCluster").is_empty()).await;
    assert_eq!(memory_files(&env), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn user_can_change_their_mind_at_any_moment() {
    let env = environment();
    let _operator = ready_cluster(&env).await;
    for delay in [0, 30, 300, 1000, 3000].map(Duration::from_millis) {
        for state in ["Hibernated", "Running"] {
            set_power(&env, state);
            sleep(delay).await;
        }
        hibernate(&env).await;
        wake(&env).await;
        assert_eq!(fallbacks(&env), "", "after {delay:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn full_disk_shuts_the_cluster_down() {
    let env = environment();
    let _operator = ready_cluster(&env).await;
    env.host().simulated.set_pool_full(true);
    hibernate(&env).await;
    assert_fallback(&env, "No space left");
    wake(&env).await;
}

#[tokio::test(start_paused = true)]
async fn mounted_directory_leaves_only_the_disks() {
    let env = environment();
    let _operator = env.start_operator();
    env.patch_spec("HypervisorHost", "local", &json!({"allowedMountPaths": ["/srv"]})).unwrap();
    let mut demo = cluster("demo", "local", VERSION);
    demo["spec"]["controlPlane"]["machine"]["mounts"] =
        json!([{"hostPath": "/srv/data", "nodePath": "/data"}]);
    env.create(demo).unwrap();
    until_reason(&env, "AsExpected").await;
    assert_eq!(take_snapshot(&env).await, Value::Null);
    assert_fallback(&env, "only the disks, because the memory cannot be saved: demo-cp-0 mounts a directory");
    hibernate(&env).await;
    assert_fallback(&env, "shut down, because their memory cannot be saved: demo-cp-0 mounts a directory");
}

#[tokio::test(start_paused = true)]
async fn snapshot_is_restored_again_and_outlives_its_memory() {
    let env = environment();
    let _operator = ready_cluster(&env).await;
    assert!(take_snapshot(&env).await.is_string());
    for name in ["once", "twice"] {
        restore_snapshot(&env, name).await;
        assert!(!fallbacks(&env).contains("boot"), "{}", fallbacks(&env));
    }
    env.host().simulated.remove_volume(&memory_files(&env)[0]);
    restore_snapshot(&env, "damaged").await;
    assert_fallback(&env, "boots from its disks, because its memory cannot be loaded");
}

#[tokio::test(start_paused = true)]
async fn control_plane_restarts_if_its_last_revision_is_unknown() {
    let env = environment();
    let _operator = ready_cluster(&env).await;
    take_snapshot(&env).await;
    env.lose_machine(&env.get("DevMachine", "demo-cp-0").unwrap());
    restore_snapshot(&env, "back").await;
    assert_fallback(&env, "the pods of the control plane restart");
}

#[tokio::test(start_paused = true)]
async fn clone_boots() {
    let env = environment();
    let _operator = ready_cluster(&env).await;
    take_snapshot(&env).await;
    for object in clone("try", "first", VERSION, 1) {
        env.create(object).unwrap();
    }
    until(&env, "the clone", async |env| is_ready(env, "DevCluster", "try")).await;
    assert_fallback(&env, "fits only the network of the cluster");
}

#[tokio::test(start_paused = true)]
async fn container_machines_refuse_the_fields() {
    let env =
        Environment::new(Settings { has_containers: true, ..Settings::new(VERSION) }, Arc::new(PassThrough));
    let _operator = ready_cluster(&env).await;
    request_snapshot(&env);
    set_power(&env, "Running");
    for (kind, name) in [("ClusterSnapshot", "first"), ("DevCluster", "demo")] {
        until(&env, "refused", async |env| {
            condition(env, kind, name, "Stalled").2.contains("only virtual machines")
        })
        .await;
    }
}
