//! Measures how long decisions take.
#![allow(missing_docs)]

use std::collections::BTreeSet;
use std::hint::black_box;
use std::net::Ipv4Addr;
use std::time::Duration;

use criterion::{BenchmarkId, Criterion, criterion_group, criterion_main};
use seedbed_crds::{BootstrapPhase, DesiredPowerState, IntOrPercent, MachineRole, NetworkConnection};
use seedbed_planner::Observed;
use seedbed_planner::capacity::{self, HostCapacity, ResourceRequest};
use seedbed_planner::ipam;
use seedbed_planner::machine::{
    self, BootstrapAttempt, BootstrapObservation, CertificatesObservation, ControlPlane, Domain, Job,
    JoinAfter, JoinObservation, MachineObservation, Network, Node, NodeObservation, Power, PowerObservation,
    ProvisioningObservation, Shutdown,
};
use seedbed_planner::node_pool::{self, DeletionProgress, PoolMachine, Rollout};

/// Returns a Ready worker, for which `decide` checks every field.
fn ready() -> MachineObservation {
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
        role: MachineRole::Worker,
        paused: false,
        bootstrap: BootstrapObservation {
            resumes: false,
            awaits_readdress: false,
            agent: Observed::Known(true),
            attempt: Some(BootstrapAttempt { phase: BootstrapPhase::Succeeded, number: 1 }),
            job: Observed::Known(Job::Succeeded),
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
            address: Some(Ipv4Addr::new(10, 64, 0, 10)),
            reserved: Observed::Known(true),
            root_volume: Observed::Known(true),
            extra_volumes: Observed::Known(true),
            cidata_volume: Observed::Known(true),
        },
        capacity: Observed::Known(Ok(())),
        domain: Observed::Known(Some(Domain {
            power: Power::Running,
            connected: true,
            clock_is_behind: false,
            foreign_owner: None,
        })),
        join: JoinObservation {
            is_needed: true,
            is_accepted: Observed::Known(true),
            after: JoinAfter::ControlPlaneNode,
            control_plane: Observed::Known(ControlPlane::Ready),
            token_missing: Observed::Known(false),
        },
        node: NodeObservation {
            missing: false,
            existed: false,
            found: Observed::Known(Some(Node {
                ready: true,
                message: String::new(),
                settings_applied: true,
                pressure: None,
                network_problem: None,
                cordoned: false,
                cordoned_by_us: false,
            })),
        },
        certificates: CertificatesObservation { serving_request: false, expired: false },
    }
}

fn machines(c: &mut Criterion) {
    let observed = ready();
    c.bench_function("a machine that is Ready", |b| {
        b.iter(|| machine::decide(black_box(&observed)));
    });
}

fn pools(c: &mut Criterion) {
    let mut group = c.benchmark_group("a pool in the middle of a rollout");
    for count in [3_u32, 50] {
        let machines: Vec<PoolMachine> = (0..count)
            .map(|index| PoolMachine {
                zone: None,
                zone_has_volumes: false,
                name: format!("demo-workers-{index}"),
                index: Some(index),
                up_to_date: index % 2 == 0,
                protected: false,
                size: node_pool::Size::Current,
                has_outage: false,
                ready: index % 3 != 0,
                deletion: DeletionProgress::NotStarted,
            })
            .collect();
        let rollout = Rollout::resolve(&IntOrPercent::Int(1), &IntOrPercent::Int(0), count);
        group.bench_with_input(BenchmarkId::from_parameter(count), &machines, |b, machines| {
            b.iter(|| node_pool::decide(count, rollout, black_box(machines), &BTreeSet::new()));
        });
    }
    group.finish();
}

/// Measures the checks that run for each machine and iterate over all others on its host.
fn hosts(c: &mut Criterion) {
    let host_capacity = HostCapacity {
        memory_bytes: 1 << 42,
        reserved_memory_bytes: 2 << 30,
        memory_percent: 100,
        disk_bytes: 1 << 46,
        disk_percent: 100,
        namespace_memory_bytes: None,
    };
    let request = ResourceRequest { memory_bytes: 2 << 30, disk_bytes: 20 << 30 };
    let request = capacity::Claim { namespace: "default", request };
    let mut capacities = c.benchmark_group("room for one more machine on a host");
    for count in [10_usize, 1000] {
        let allocated = vec![request; count];
        capacities.bench_with_input(BenchmarkId::from_parameter(count), &allocated, |b, allocated| {
            b.iter(|| capacity::check_fit("local", &host_capacity, black_box(allocated), &[], request));
        });
    }
    capacities.finish();
    let mut ranges = c.benchmark_group("a free node range beside others");
    for count in [10_u8, 250] {
        let pool = ipnet::Ipv4Net::new_assert(Ipv4Addr::new(10, 64, 0, 0), 16);
        let used: Vec<_> =
            (0..count).map(|n| ipnet::Ipv4Net::new_assert(Ipv4Addr::new(10, 64, n, 0), 24)).collect();
        ranges.bench_with_input(BenchmarkId::from_parameter(count), &used, |b, used| {
            b.iter(|| ipam::next_free_subnet(&pool, black_box(used)));
        });
    }
    ranges.finish();
}

criterion_group! {
    name = planner;
    config = Criterion::default().warm_up_time(Duration::from_secs(1)).measurement_time(Duration::from_secs(3));
    targets = machines, pools, hosts
}
criterion_main!(planner);
