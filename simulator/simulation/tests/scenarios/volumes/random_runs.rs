//! Random requests for volumes, while calls fail, the operator is killed, machines lose their power and the cluster is restored.
//!
//! The child cluster also asks for one volume on several nodes, which Kubernetes would not do.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use seedbed_hypervisor::Verb;
use seedbed_planner::volumes::Handle;
use seedbed_simulation::harness::{VERSION, is_ready, list_in_child, run_in_virtual_time, until};
use seedbed_simulation::objects::{restore, snapshot};
use seedbed_simulation::{
    Call, CallBehavior, CallOutcome, Environment, InjectedError, Interceptor, Rng, Settings,
};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::child::{self, ATTACHMENTS, CLAIMS, CONTENTS, VOLUMES, name, on_host};

#[derive(Default)]
struct Checker {
    env: OnceLock<Environment>,
    /// None while there are no faults.
    faults: Mutex<Option<Rng>>,
    violations: Mutex<Vec<String>>,
}

impl Interceptor for Checker {
    fn behavior(&self, call: &Call) -> CallBehavior {
        let mut faults = self.faults.lock();
        let is_about_volumes = call.host_verb == Some(Verb::CopyDisks)
            || call.verb.contains("volume")
            || call.object.contains("volume");
        let Some(rng) = faults.as_mut().filter(|_| is_about_volumes) else { return CallBehavior::default() };
        let outcome = match rng.below(if call.changes { 25 } else { 2000 }) {
            0 => CallOutcome::Rejected(InjectedError::Unreachable),
            1 => CallOutcome::ResponseLost(InjectedError::Unreachable),
            2 => CallOutcome::KilledBefore,
            3 => CallOutcome::KilledAfter,
            _ => CallOutcome::Executed,
        };
        CallBehavior {
            outcome,
            request_delay: Duration::from_millis(rng.below(200)),
            ..CallBehavior::default()
        }
    }

    fn before_call(&self, call: &Call) {
        let Some(env) = self.env.get() else { return };
        let has_other_holder = |volume: &str| {
            let domains = env.host().simulated.inventory_snapshot().domains;
            domains
                .iter()
                .any(|domain| domain.name != call.object && domain.attached_volumes.contains_key(volume))
        };
        let is_wanted = |volume| {
            Handle::of_volume(volume).is_some_and(|handle| wanted(env).contains(&handle.to_string()))
        };
        let violation = match call.host_verb {
            Some(Verb::AttachVolume) if has_other_holder(&call.detail) => "a second writer",
            Some(Verb::DeleteVolume) if has_other_holder(&call.object) || is_wanted(&call.object) => {
                "a lost volume"
            }
            _ => return,
        };
        self.violations.lock().push(format!("{violation}: {call}"));
    }
}

/// Returns the handles that the objects of the child cluster need.
fn wanted(env: &Environment) -> Vec<String> {
    let (volumes, contents, attachments) =
        (list_in_child(env, VOLUMES), list_in_child(env, CONTENTS), list_in_child(env, ATTACHMENTS));
    let is_used = |volume: &&Value| {
        volume["status"]["phase"] != "Released"
            || attachments.iter().any(|found| found["spec"]["source"]["persistentVolumeName"] == name(volume))
    };
    let of_volumes = volumes.iter().filter(is_used).map(|volume| &volume["spec"]["csi"]["volumeHandle"]);
    let of_contents = contents
        .iter()
        .filter(|found| found["metadata"]["deletionTimestamp"].is_null())
        .map(|found| &found["status"]["snapshotHandle"]);
    let mut handles: Vec<_> =
        of_volumes.chain(of_contents).filter_map(Value::as_str).map(str::to_owned).collect();
    handles.sort();
    handles
}

fn act(env: &Environment, rng: &mut Rng, new: &str) -> Option<()> {
    let action = rng.below(24);
    let mut any = |objects: Vec<Value>| rng.choose(&objects).cloned();
    let bound = list_in_child(env, VOLUMES)
        .into_iter()
        .filter(|volume| volume["status"]["phase"] == "Bound")
        .collect();
    match action {
        0..4 => child::create_claim(env, child::claim(new, "plain")),
        4..6 => {
            let mut clone = child::claim(new, "plain");
            clone["spec"]["resources"]["requests"]["storage"] = "2Gi".into();
            clone["spec"]["dataSourceRef"] =
                json!({"kind": "PersistentVolumeClaim", "name": name(&any(list_in_child(env, CLAIMS))?)});
            child::create_claim(env, clone);
        }
        6..12 => child::attach(env, &any(bound)?, name(&any(list_in_child(env, "nodes"))?)),
        12..15 => child::change(env, ATTACHMENTS, &any(list_in_child(env, ATTACHMENTS))?, None),
        15..18 => child::change(env, CLAIMS, &any(list_in_child(env, CLAIMS))?, None),
        18 => child::expand(env, &any(list_in_child(env, CLAIMS))?),
        19 => child::take_snapshot(env, new, &any(bound)?),
        20 => child::change(env, CONTENTS, &any(list_in_child(env, CONTENTS))?, None),
        21 => env.host().simulated.crash("default.demo-workers-0"),
        22 => drop(env.create(snapshot(new, "demo")).unwrap()),
        _ if env.list("ClusterRestore").is_empty() => {
            env.create(restore(new, "demo", name(&any(env.list("ClusterSnapshot"))?))).unwrap();
        }
        _ => {}
    }
    Some(())
}

async fn run(seed: u64) {
    let (checker, mut rng) = (Arc::new(Checker::default()), Rng::new(seed));
    let env = Environment::new(Settings { seed, ..Settings::new(VERSION) }, checker.clone());
    let _ = checker.env.set(env.clone());
    let mut operator = env.start_operator();
    child::create_with_addon(&env, 2);
    until(&env, "Ready", async |env| is_ready(env, "DevCluster", "demo")).await;
    *checker.faults.lock() = Some(rng.derive("faults"));
    for step in 0..140 {
        if step < 120 {
            act(&env, &mut rng, &format!("n{step}"));
            sleep(Duration::from_millis(rng.below(6000))).await;
        } else {
            *checker.faults.lock() = None;
            sleep(Duration::from_mins(1)).await;
        }
        child::bind(&env);
        if operator.has_ended() {
            operator = env.start_operator();
        }
    }
    assert!(is_ready(&env, "DevCluster", "demo"), "random seed {seed}: {}", env.describe_conditions());
    assert_eq!(on_host(&env), wanted(&env), "random seed {seed}: a volume is lost or leaked");
    let mut requested: Vec<_> =
        list_in_child(&env, ATTACHMENTS).iter().map(|found| found["spec"]["source"].to_string()).collect();
    requested.sort();
    requested.dedup();
    let attached: usize =
        env.inventory().await.domains.iter().map(|domain| domain.attached_volumes.len()).sum();
    assert_eq!(attached, requested.len(), "random seed {seed}: not each requested volume has one machine");
    env.delete("DevCluster", "demo").unwrap();
    until(&env, "deleted", async |env| env.list("DevCluster").is_empty()).await;
    assert_eq!([on_host(&env), checker.violations.lock().clone()].concat(), [""; 0], "random seed {seed}");
}

#[test]
fn volumes_have_one_writer_and_are_neither_lost_nor_leaked() {
    (0..3).for_each(|seed| run_in_virtual_time(run(seed)));
}

#[test]
#[ignore = "slow: make simulation-test runs it"]
fn many_random_runs_keep_the_invariants() {
    (3..50).for_each(|seed| run_in_virtual_time(run(seed)));
}
