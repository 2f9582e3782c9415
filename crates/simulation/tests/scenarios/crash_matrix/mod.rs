//! Kills the operator before and after each call of each effect, and before and after the status update that follows.
//! The final state and the changes must be the same as without a crash.
//!
//! The planner lists the effects. A test fails if no scenario reaches an effect.

mod change_log;
mod cluster_pools;
mod crash_injector;
mod effect_tracker;
mod run;
mod saved_memory;
mod scenarios;
mod volumes;

use std::collections::BTreeSet;

use crash_injector::{Crash, CrashPoint};
use run::{Report, run};
use scenarios::Scenario;

/// Runs a scenario with a crash at each point of each effect that no earlier scenario reaches.
fn crash_at_every_point(scenario: &Scenario) {
    let earlier = SCENARIOS.iter().take_while(|s| s.name != scenario.name);
    let known: BTreeSet<String> = earlier.flat_map(|s| run(s, None).reached).collect();
    crash_during(scenario, |effect| !known.contains(effect));
}

/// Runs a scenario with a crash at each point of the selected effects.
fn crash_during(scenario: &Scenario, is_selected: impl Fn(&str) -> bool) {
    let reference = run(scenario, None);
    assert_eq!(reference.problem, None, "{}", scenario.name);
    let mut problems = Vec::new();
    let mut crashes = 0;
    for effect in reference.reached.iter().filter(|effect| is_selected(effect)) {
        let calls = reference.calls.get(effect).copied().unwrap_or_default();
        let points = (0..calls)
            .flat_map(|call| [CrashPoint::BeforeCall(call), CrashPoint::AfterCall(call)])
            .chain([CrashPoint::BeforeCommit, CrashPoint::AfterCommit]);
        for point in points {
            let crash = Crash { effect: effect.clone(), point };
            crashes += 1;
            let report = run(scenario, Some(crash.clone()));
            problems.extend(difference(&crash, &reference, &report));
        }
    }
    assert!(crashes > 0, "{}: reaches no new effect", scenario.name);
    assert!(
        problems.is_empty(),
        "{}: {} of {crashes} crashes:\n{}",
        scenario.name,
        problems.len(),
        problems.join("\n")
    );
}

/// Returns the differences from the run without a crash.
fn difference(crash: &Crash, expected: &Report, found: &Report) -> Option<String> {
    let mut differences = Vec::new();
    if !found.killed {
        differences.push("the operator was not killed".to_owned());
    }
    if let Some(problem) = &found.problem {
        differences.push(problem.clone());
    }
    for (what, expected, found) in [("end", &expected.end, &found.end), ("done", &expected.done, &found.done)]
    {
        for line in expected.difference(found) {
            differences.push(format!("{what}: missing {line}"));
        }
        for line in found.difference(expected) {
            differences.push(format!("{what}: unexpected {line}"));
        }
    }
    (!differences.is_empty()).then(|| format!("{crash:?}\n  {}", differences.join("\n  ")))
}

#[test]
fn every_effect_is_reached_by_a_scenario() {
    let mut reached = BTreeSet::new();
    for scenario in SCENARIOS {
        let report = run(scenario, None);
        assert_eq!(report.problem, None, "{}", scenario.name);
        reached.extend(report.reached);
    }
    reached.extend(cluster_pools::reached());
    reached.extend(volumes::reached());
    reached.extend(saved_memory::reached());
    let missing: Vec<String> = seedbed_planner::all_effects()
        .iter()
        .map(|(kind, name)| format!("{kind} {name}"))
        .filter(|effect| !reached.contains(effect))
        .collect();
    assert!(missing.is_empty(), "no scenario reaches {missing:?}");
}

macro_rules! matrix {
    ($($(#[$attribute:meta])? $test:ident: $scenario:ident;)+) => {
        /// All scenarios. Each effect is tested in the first scenario that reaches it.
        const SCENARIOS: &[Scenario] = &[$(scenarios::$scenario),+];

        $(#[test]
        $(#[$attribute])?
        fn $test() {
            crash_at_every_point(&scenarios::$scenario);
        })+
    };
}

matrix! {
    create_cluster: CREATE;
    release_duplicate_node_cidr: DUPLICATE_NODE_CIDR;
    scale_pool_down: SCALE_DOWN;
    delete_cluster: DELETE;
    retain_machines: RETAIN;
    replace_control_plane_before_initialization: REPLACE_CONTROL_PLANE;
    retry_failed_join: FAILED_JOIN;
    retry_control_plane_while_a_worker_joins: FAILED_INIT;
    delete_stale_reservation: STALE_RESERVATION;
    restore_missing_reservation: MISSING_RESERVATION;
    restore_lost_allocations: LOST_ALLOCATIONS;
    delete_orphaned_node: ORPHANED_NODE;
    delete_orphaned_host_resources: ORPHANED_RESOURCES;
    install_and_remove_addon: ADDONS;
    expire_cluster: EXPIRY;
    #[ignore = "slow: make simulation-test runs it"]
    renew_expired_certificates: EXPIRED_CERTIFICATES;
    #[ignore = "slow: make simulation-test runs it"]
    scale_control_plane: CONTROL_PLANES;
    #[ignore = "slow: make simulation-test runs it"]
    recover_etcd: LOST_QUORUM;
    #[ignore = "slow: make simulation-test runs it"]
    replace_unhealthy_machine: UNHEALTHY_MACHINE;
    #[ignore = "slow: make simulation-test runs it"]
    stop_disconnect_and_restart_machine: OUTAGES;
    #[ignore = "slow: make simulation-test runs it"]
    update_machines_in_place: IN_PLACE;
    #[ignore = "slow: make simulation-test runs it"]
    approve_serving_certificate: SERVING_CERTIFICATE;
    #[ignore = "slow: make simulation-test runs it"]
    upgrade_cluster: UPGRADE;
    #[ignore = "slow: make simulation-test runs it"]
    revert_version_change: REVERTED_VERSION;
    #[ignore = "slow: make simulation-test runs it"]
    revert_to_disk_snapshot: DAMAGED_SNAPSHOT;
    #[ignore = "slow: make simulation-test runs it"]
    restore_and_clone_snapshot: SNAPSHOT;
    #[ignore = "slow: make simulation-test runs it"]
    keep_snapshot_of_upgrade: KEPT_SNAPSHOT;
    #[ignore = "slow: make simulation-test runs it"]
    change_settings: SETTINGS;
    #[ignore = "slow: make simulation-test runs it"]
    take_and_restore_final_snapshot: FINAL_SNAPSHOT;
    #[ignore = "slow: make simulation-test runs it"]
    give_up_final_snapshot: UNWANTED_SNAPSHOT;
}
