mod deletion;
mod power;

use std::net::Ipv4Addr;

use seedbed_crds::{DesiredPowerState, NetworkConnection};

use super::*;
use crate::decision::Wait;

fn domain(power: Power) -> Domain {
    Domain { power, connected: true, clock_is_behind: false, foreign_owner: None }
}

fn new_machine(role: MachineRole) -> MachineObservation {
    MachineObservation {
        power: PowerObservation {
            rest: None,
            replaced: false,
            awaits_memory: false,
            desired: DesiredPowerState::Running,
            desired_connection: NetworkConnection::Connected,
            restart: None,
            shutdown: Shutdown::NotStarted,
            resize: None,
            fenced: false,
        },
        role,
        paused: false,
        bootstrap: BootstrapObservation {
            resumes: false,
            awaits_readdress: false,
            agent: Observed::Known(false),
            attempt: None,
            job: Observed::Known(Job::NotStarted),
            boot_overdue: None,
            job_overdue: None,
            retry_due: true,
            keys: true,
            replacement_version: None,
        },
        cluster_deleting: false,
        provisioning: ProvisioningObservation {
            control_plane_missing: false,
            release: Observed::Known(Ok(())),
            network: Network::Up,
            address: None,
            reserved: Observed::Known(false),
            root_volume: Observed::Known(false),
            extra_volumes: Observed::Known(false),
            cidata_volume: Observed::Known(false),
        },
        capacity: Observed::Known(Ok(())),
        domain: Observed::Known(None),
        join: JoinObservation {
            is_needed: role == MachineRole::Worker,
            is_accepted: Observed::Known(false),
            after: JoinAfter::ApiServer,
            control_plane: Observed::Known(ControlPlane::Starting),
            token_missing: Observed::Known(false),
        },
        node: NodeObservation { missing: false, existed: false, found: Observed::Known(None) },
        certificates: CertificatesObservation { serving_request: false, expired: false },
    }
}

/// Executes the effect in an environment without failures.
fn execute(effect: Effect, observed: &mut MachineObservation) {
    match effect {
        Effect::Allocate => observed.provisioning.address = Some(Ipv4Addr::new(10, 64, 0, 10)),
        Effect::ReserveAddress => observed.provisioning.reserved = Observed::Known(true),
        Effect::CreateRootVolume => observed.provisioning.root_volume = Observed::Known(true),
        Effect::CreateExtraVolumes => observed.provisioning.extra_volumes = Observed::Known(true),
        Effect::CreateCidata => observed.provisioning.cidata_volume = Observed::Known(true),
        Effect::DefineDomain => {
            observed.domain = Observed::Known(Some(domain(Power::Off)));
        }
        Effect::StartDomain => {
            observed.domain = Observed::Known(Some(domain(Power::Running)));
            observed.bootstrap.agent = Observed::Known(true);
            observed.join.is_accepted = Observed::Known(true);
        }
        Effect::PersistAttempt(number) => {
            observed.bootstrap.attempt = Some(BootstrapAttempt { phase: BootstrapPhase::Started, number });
        }
        Effect::StartJob => observed.bootstrap.job = Observed::Known(Job::Succeeded),
        Effect::RecordSuccess => {
            if let Some(a) = &mut observed.bootstrap.attempt {
                a.phase = BootstrapPhase::Succeeded;
            }
            observed.node.found = Observed::Known(Some(Node {
                ready: true,
                message: String::new(),
                settings_applied: false,
                pressure: None,
                network_problem: None,
                cordoned: false,
                cordoned_by_us: false,
            }));
        }
        Effect::RecordFailure => {
            if let Some(a) = &mut observed.bootstrap.attempt {
                a.phase = BootstrapPhase::Failed;
            }
            observed.bootstrap.job = Observed::Known(Job::NotStarted);
        }
        Effect::ApplyNodeSettings => {
            if let Observed::Known(Some(node)) = &mut observed.node.found {
                node.settings_applied = true;
            }
        }
        other => panic!("unexpected during creation: {other:?}"),
    }
}

fn run(observed: &mut MachineObservation) -> Vec<Effect> {
    let mut done = Vec::new();
    while let Decision::Run(effect) = decide(observed) {
        assert!(done.len() < 50, "does not terminate: {done:?}");
        done.push(effect);
        execute(effect, observed);
    }
    done
}

#[test]
fn machine_is_created_in_order() {
    let mut observed = new_machine(MachineRole::Worker);
    let expected = [
        Effect::Allocate,
        Effect::CreateCidata,
        Effect::CreateRootVolume,
        Effect::CreateExtraVolumes,
        Effect::ReserveAddress,
        Effect::DefineDomain,
        Effect::StartDomain,
        Effect::PersistAttempt(1),
        Effect::StartJob,
        Effect::RecordSuccess,
        Effect::ApplyNodeSettings,
    ];
    assert_eq!(run(&mut observed), expected);
    assert_eq!(decide(&observed), Decision::Done);
}

#[test]
fn nothing_is_created_for_a_cluster_that_is_being_deleted() {
    let mut observed =
        MachineObservation { cluster_deleting: true, ..new_machine(MachineRole::ControlPlane) };
    assert_eq!(run(&mut observed), []);
}

#[test]
fn address_and_volumes_do_not_wait_for_network() {
    let mut observed = new_machine(MachineRole::Worker);
    observed.provisioning.network = Network::NoCidr;
    assert_eq!(run(&mut observed), []);
    observed.provisioning.network = Network::Down;
    let volumes = [Effect::CreateCidata, Effect::CreateRootVolume, Effect::CreateExtraVolumes];
    assert_eq!(run(&mut observed), [&[Effect::Allocate][..], &volumes].concat());
    // The network was created with the machine's reservation.
    observed.provisioning.network = Network::Up;
    observed.provisioning.reserved = Observed::Known(true);
    assert_eq!(run(&mut observed)[0], Effect::DefineDomain);
}

#[test]
fn only_machine_without_address_waits_for_capacity() {
    let mut observed = new_machine(MachineRole::Worker);
    observed.capacity = Observed::Known(Err("the host is full".to_owned()));
    assert!(matches!(decide(&observed), Decision::Wait(Wait { reason: Reason::InsufficientCapacity, .. })));
    execute(Effect::Allocate, &mut observed);
    assert_eq!(decide(&observed), Decision::Run(Effect::CreateCidata));
}

#[test]
fn failed_observation_causes_no_effect() {
    let not_seen = || "libvirtd does not answer".to_owned();
    let mut observed = new_machine(MachineRole::ControlPlane);
    observed.domain = Observed::unknown(not_seen());
    assert!(matches!(
        decide(&observed),
        Decision::Wait(Wait { reason: Reason::HostUnreachable, unknown: true, .. })
    ));

    let mut observed = new_machine(MachineRole::ControlPlane);
    run(&mut observed);
    observed.node.found = Observed::unknown(not_seen());
    assert!(matches!(
        decide(&observed),
        Decision::Wait(Wait { reason: Reason::ChildClusterUnreachable, unknown: true, .. })
    ));

    observed.bootstrap.attempt = Some(BootstrapAttempt { phase: BootstrapPhase::Started, number: 1 });
    observed.bootstrap.job = Observed::unknown(not_seen());
    assert!(matches!(decide(&observed), Decision::Wait(Wait { unknown: true, .. })));
}

#[test]
fn restore_lets_a_guest_finish_its_shutdown() {
    let with = |shutdown| {
        let domain = Observed::Known(Some(domain(Power::Running)));
        decide(&MachineObservation {
            power: PowerObservation { replaced: true, shutdown, ..new_machine(MachineRole::Worker).power },
            domain,
            ..new_machine(MachineRole::Worker)
        })
    };
    assert_eq!(with(Shutdown::NotStarted), Decision::Run(Effect::FlushAndPowerOff));
    assert!(matches!(with(Shutdown::InProgress), Decision::Wait(Wait { reason: Reason::ShuttingDown, .. })));
    assert_eq!(with(Shutdown::Overdue), Decision::Run(Effect::PowerOff));
}

#[test]
fn broken_network_plugin_is_named_whatever_the_kubelet_says() {
    for (ready, reason) in [(true, Reason::NetworkPluginNotReady), (false, Reason::NodeNotReady)] {
        let mut observed = new_machine(MachineRole::Worker);
        run(&mut observed);
        let Observed::Known(Some(node)) = &mut observed.node.found else { panic!("it has no node") };
        node.ready = ready;
        node.network_problem = Some("the agent fails".to_owned());
        let Decision::Wait(wait) = decide(&observed) else { panic!("it does not wait") };
        assert!(wait.reason == reason && wait.message.starts_with("the agent fails"), "{wait:?}");
    }
}

#[test]
fn foreign_domain_is_left_alone() {
    let foreign_owner = Some("no owner in its metadata".into());
    let foreign_domain = Domain { foreign_owner, ..domain(Power::Off) };
    let mut observed = new_machine(MachineRole::Worker);
    observed.domain = Observed::Known(Some(foreign_domain.clone()));
    assert!(matches!(
        decide(&observed),
        Decision::Wait(Wait { reason: Reason::NameConflict, stalled: true, .. })
    ));

    let mut deletion = deletion::deleted_machine();
    deletion.domain = Observed::Known(Some(foreign_domain));
    assert_eq!(decide_deletion(&deletion), Decision::Run(Effect::RemoveFinalizer));
}

#[test]
fn stopped_machine_is_started_and_not_recreated() {
    let mut observed = new_machine(MachineRole::ControlPlane);
    run(&mut observed);
    observed.domain = Observed::Known(Some(domain(Power::Off)));
    assert_eq!(run(&mut observed), [Effect::StartDomain]);
}

#[test]
fn worker_waits_for_control_plane() {
    let mut observed = new_machine(MachineRole::Worker);
    observed.domain = Observed::Known(Some(domain(Power::Running)));
    observed.bootstrap.agent = Observed::Known(true);
    assert!(matches!(decide(&observed), Decision::Wait(Wait { reason: Reason::WaitingForControlPlane, .. })));
}

#[test]
fn worker_joins_relaxed_cluster_after_control_plane_start() {
    let unknown = || Observed::unknown("connection refused");
    let standard = JoinAfter::of(false, true);
    let relaxed = JoinAfter::of(true, true);
    let no_network = JoinAfter::of(true, false);
    let kubeadm = Some("kubeadm has not finished on the control plane yet");
    let node = Some("the control plane node is not Ready yet");
    let api_server = Some("the API server does not respond yet");
    for (join_after, control_plane, expected) in [
        (standard, Observed::Known(ControlPlane::Starting), None),
        (standard, unknown(), None),
        (relaxed, Observed::Known(ControlPlane::Starting), kubeadm),
        (relaxed, Observed::Known(ControlPlane::NodeNotReady), node),
        (relaxed, Observed::Known(ControlPlane::Ready), None),
        (relaxed, unknown(), api_server),
        // The user installs the network, which may need workers.
        (no_network, Observed::Known(ControlPlane::Starting), kubeadm),
        (no_network, Observed::Known(ControlPlane::NodeNotReady), None),
    ] {
        let mut observed = new_machine(MachineRole::Worker);
        observed.domain = Observed::Known(Some(domain(Power::Running)));
        observed.bootstrap.agent = Observed::Known(true);
        observed.join.is_accepted = Observed::Known(true);
        observed.join.after = join_after;
        observed.join.control_plane = control_plane.clone();
        let case = format!("{join_after:?}, {control_plane:?}");
        match decide(&observed) {
            Decision::Wait(wait) => {
                assert_eq!(wait.reason, Reason::WaitingForControlPlane, "{case}");
                assert_eq!(Some(wait.message.as_str()), expected, "{case}");
            }
            decision => {
                assert_eq!(decision, Decision::Run(Effect::PersistAttempt(1)), "{case}");
                assert_eq!(expected, None, "{case}");
            }
        }
    }
}

#[test]
fn worker_with_replaced_version_does_not_join() {
    let mut observed = new_machine(MachineRole::Worker);
    observed.domain = Observed::Known(Some(domain(Power::Running)));
    observed.bootstrap.agent = Observed::Known(true);
    observed.join.is_accepted = Observed::Known(true);
    observed.bootstrap.replacement_version = Some("v1.36.3".to_owned());
    let Decision::Wait(wait) = decide(&observed) else {
        panic!("it joins");
    };
    assert!(wait.message.contains("the pool have version v1.36.3"), "{wait:?}");
    observed.bootstrap.replacement_version = None;
    assert!(matches!(decide(&observed), Decision::Run(_)));
}

#[test]
fn running_join_gets_new_token_after_control_plane_recreation() {
    let mut observed = new_machine(MachineRole::Worker);
    observed.domain = Observed::Known(Some(domain(Power::Running)));
    observed.bootstrap.attempt = Some(BootstrapAttempt { phase: BootstrapPhase::Started, number: 1 });
    observed.bootstrap.job = Observed::Known(Job::Running);
    for (join_token_missing, expected) in [
        (Observed::Known(true), Some(Effect::RecreateJoinToken)),
        (Observed::Known(false), None),
        // An API server that does not respond says nothing about tokens.
        (Observed::unknown("no answer"), None),
    ] {
        observed.join.token_missing = join_token_missing;
        match (decide(&observed), expected) {
            (Decision::Run(effect), Some(expected)) => assert_eq!(effect, expected),
            (Decision::Wait(wait), None) => assert_eq!(wait.reason, Reason::Bootstrapping),
            other => panic!("{other:?}"),
        }
    }
    observed.join.token_missing = Observed::Known(true);
    observed.bootstrap.job = Observed::Known(Job::Succeeded);
    assert_eq!(decide(&observed), Decision::Run(Effect::RecordSuccess));
}

#[test]
fn worker_without_node_joins_again() {
    let mut observed = new_machine(MachineRole::Worker);
    observed.domain = Observed::Known(Some(domain(Power::Running)));
    observed.bootstrap.attempt = Some(BootstrapAttempt { phase: BootstrapPhase::Succeeded, number: 1 });
    observed.node.existed = true;
    match decide(&observed) {
        Decision::Wait(wait) => {
            assert_eq!(wait.reason, Reason::NodeNotRegistered);
            assert!(wait.message.contains("deleted"), "{}", wait.message);
        }
        other => panic!("{other:?}"),
    }
    observed.node.missing = true;
    assert_eq!(decide(&observed), Decision::Run(Effect::RecordFailure));
    execute(Effect::RecordFailure, &mut observed);
    observed.bootstrap.agent = Observed::Known(true);
    observed.join.is_accepted = Observed::Known(true);
    assert_eq!(decide(&observed), Decision::Run(Effect::PersistAttempt(4)));
}

#[test]
fn worker_gets_new_attempts_after_its_node_was_deleted() {
    let mut observed = new_machine(MachineRole::Worker);
    observed.domain = Observed::Known(Some(domain(Power::Running)));
    observed.bootstrap.agent = Observed::Known(true);
    observed.join.is_accepted = Observed::Known(true);
    for (had_node, failed, next) in [
        (true, 1, Some(4)),
        (true, 3, Some(4)),
        (false, 4, Some(5)),
        (false, 5, Some(6)),
        (false, 6, None),
        (true, 6, Some(7)),
    ] {
        observed.node.existed = had_node;
        observed.bootstrap.attempt = Some(BootstrapAttempt { phase: BootstrapPhase::Failed, number: failed });
        match (decide(&observed), next) {
            (Decision::Run(effect), Some(next)) => assert_eq!(effect, Effect::PersistAttempt(next)),
            (Decision::Wait(wait), None) => assert!(wait.stalled, "{wait:?}"),
            other => panic!("{failed}: {other:?}"),
        }
    }
}

#[test]
fn bootstrap_phase_of_later_operator_is_left_alone() {
    let mut observed = new_machine(MachineRole::Worker);
    observed.domain = Observed::Known(Some(domain(Power::Running)));
    let phase = BootstrapPhase::Other(seedbed_crds::UnknownValue::new("Later").unwrap());
    observed.bootstrap.attempt = Some(BootstrapAttempt { phase, number: 1 });
    assert!(matches!(
        decide(&observed),
        Decision::Wait(Wait { reason: Reason::OperatorOutdated, stalled: true, .. })
    ));
}

#[test]
fn stopped_or_crashed_guest_is_started() {
    let mut observed = new_machine(MachineRole::Worker);
    for power in [Power::Off, Power::Crashed] {
        observed.domain = Observed::Known(Some(domain(power)));
        assert_eq!(decide(&observed), Decision::Run(Effect::StartDomain));
    }
}

#[test]
fn kubeadm_stalls_after_three_attempts() {
    let mut observed = new_machine(MachineRole::ControlPlane);
    let mut attempts = Vec::new();
    for _ in 0..40 {
        match decide(&observed) {
            Decision::Run(Effect::StartJob) => observed.bootstrap.job = Observed::Known(Job::Failed),
            Decision::Run(Effect::PersistAttempt(n)) => {
                attempts.push(n);
                execute(Effect::PersistAttempt(n), &mut observed);
            }
            Decision::Run(effect) => execute(effect, &mut observed),
            Decision::Wait(wait) => {
                assert_eq!((wait.reason, wait.stalled), (Reason::BootstrapAttemptsExhausted, true));
                break;
            }
            Decision::Done => panic!("a machine whose kubeadm failed is not done"),
        }
    }
    assert_eq!(attempts, [1, 2, 3]);
}
