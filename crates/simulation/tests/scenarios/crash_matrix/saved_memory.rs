//! The scenario for hibernation, snapshots and restores with memory.

use futures::FutureExt;
use seedbed_simulation::harness::{create_cluster, is_ready, reason};
use seedbed_simulation::objects::{restore, snapshot};
use serde_json::json;

use super::crash_during;
use super::run::{ScenarioRun, run};
use super::scenarios::Scenario;

const SCENARIO: Scenario =
    Scenario { name: "saved memory", prepare: |_| {}, perform: |run| keep_memory(run).boxed_local() };

/// The last four are older effects that do more if a snapshot has memory.
fn is_of_memory(effect: &str) -> bool {
    ["Memory", "SetClock", "CopyDisks", "StoreContents", "FlushAndPowerOff", "CreateMachines"]
        .iter()
        .any(|word| effect.ends_with(word))
}

pub fn reached() -> impl Iterator<Item = String> {
    run(&SCENARIO, None).reached.into_iter().filter(|effect| is_of_memory(effect))
}

#[test]
#[ignore = "slow: make simulation-test runs it"]
fn hibernate_and_restore_with_memory() {
    crash_during(&SCENARIO, is_of_memory);
}

async fn keep_memory(run: &mut ScenarioRun) {
    let env = &run.env.clone();
    create_cluster(env, 1);
    run.until("Ready", async |env| is_ready(env, "DevCluster", "demo")).await;
    for (state, expected) in [("Hibernated", "Hibernated"), ("Running", "AsExpected")] {
        env.patch_spec(
            "DevCluster",
            "demo",
            &json!({"powerState": state, "hibernation": {"keepMemory": true}}),
        )
        .unwrap();
        run.until(expected, async |env| reason(env, "DevCluster", "demo", "Ready") == expected).await;
    }
    let mut first = snapshot("first", "demo");
    first["spec"]["keepMemory"] = true.into();
    env.create(first).unwrap();
    run.until("the snapshot", async |env| is_ready(env, "ClusterSnapshot", "first")).await;
    let mut back = restore("back", "demo", "first");
    back["spec"]["skipUndoSnapshot"] = true.into();
    env.create(back).unwrap();
    run.until("restored", async |env| {
        reason(env, "ClusterRestore", "back", "Succeeded") == "Restored"
            && is_ready(env, "DevCluster", "demo")
    })
    .await;
    let fallback = env.events().into_iter().find(|event| event["reason"] == "MemoryNotKept");
    assert_eq!(fallback, None);
    env.delete("ClusterSnapshot", "first").unwrap();
    run.until("no snapshot is left", async |env| env.list("ClusterSnapshot").is_empty()).await;
}
