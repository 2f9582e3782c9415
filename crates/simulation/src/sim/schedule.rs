//! Random schedules of actions and faults. The whole schedule is drawn before the run, so that shrinking can remove any
//! part of it.

mod cluster_pools;
mod lifecycle;
mod volumes;

use std::fmt;
use std::time::Duration;

pub(crate) use cluster_pools::ClusterPoolAction;
pub(crate) use lifecycle::{KINDS, LifecycleAction};
use seedbed_simulated_apiserver::Propagation;
use seedbed_simulated_machines::Failure;
pub(crate) use volumes::{VolumeAction, VolumeRequest};

use super::fault_rules::{CallMatcher, FaultRule};
use super::latency::LatencyProfile;
use crate::Rng;

/// Names of the possible clusters.
pub(crate) const CLUSTERS: [&str; 4] = ["a", "b", "c", "d"];
/// The cluster that is only created from snapshots.
pub(crate) const CLONE: usize = 3;
/// Names of the possible node pools, and their clusters.
pub(crate) const POOLS: [(&str, &str); 4] = [("a-w", "a"), ("b-w", "b"), ("c-w", "c"), ("a-x", "a")];

/// Claims and volumes need clusters that are Ready, so a schedule with them lasts at least this long.
const MIN_LENGTH_OF_FEATURES: Duration = Duration::from_mins(5);

/// A schedule of actions and faults, and the properties of its environment.
#[derive(Debug, Clone)]
#[allow(clippy::struct_excessive_bools, reason = "the properties of an environment are independent")]
pub struct Schedule {
    pub(crate) hosts: usize,
    /// True if operator instances elect a leader.
    pub(crate) election: bool,
    /// True if the seed cluster has a garbage collector.
    pub(crate) collects_garbage: bool,
    /// True if another seed cluster uses the hosts, too.
    pub(crate) shares_hosts: bool,
    pub(crate) has_containers: bool,
    /// Delays and failure rates.
    pub(crate) latency: LatencyProfile,
    /// The actions, sorted by time.
    pub(crate) actions: Vec<ScheduledAction>,
    /// Time until all faults are stopped.
    pub(crate) length: Duration,
    /// True if there is a newer release, to which clusters are upgraded.
    pub(crate) upgrades: bool,
}

/// An action at a point in time.
#[derive(Debug, Clone)]
pub(crate) struct ScheduledAction {
    pub(crate) at: Duration,
    pub(crate) action: Action,
}

/// An action of a user, or a fault. Numbers select one of the machines, hosts or upgrades that exist at that time,
/// modulo their count.
#[derive(Debug, Clone)]
pub(crate) enum Action {
    /// Creates a cluster on the selected host.
    CreateCluster(usize, u64),
    CreatePool(usize, u64),
    ScalePool(usize, u64),
    /// Sets the memory of the pool's machines in GiB, and a disk size that follows from it.
    ResizePool(usize, u64),
    /// Sets the pool's upgrade strategy: `Replace` if true, otherwise `InPlace`.
    SetUpgradeStrategy(usize, bool),
    /// Sets the memory of the control plane in GiB, which is allowed until the cluster is initialized.
    ResizeControlPlane(usize, u64),
    /// Sets the number of control planes to 1, 3 or 5.
    ScaleControlPlane(usize, u64),
    /// Sets `spec.machineHealthCheck` with this timeout in seconds.
    SetHealthCheck(usize, u64),
    /// Sets `spec.controlPlane.recoverFrom` if the cluster's status suggests it.
    RecoverEtcd(usize),
    /// Deletes the domain and the volumes of a node on its host.
    LoseMachine(u64),
    /// Does that with all nodes of a cluster.
    LoseAllMachines(usize),
    SetPaused(usize, bool),
    SetDeletionPolicy(usize, bool),
    DeleteCluster(usize, Propagation),
    DeletePool(usize, Propagation),
    /// Creates an upgrade with `dryRun`.
    CreateUpgradePlan(usize),
    DeleteUpgradePlan(usize),
    /// Sets the cluster's version to the newer one if true, otherwise to the older one.
    SetVersion(usize, bool),
    /// Creates an upgrade with a soak of this many seconds.
    CreateUpgrade(usize, u64),
    CancelUpgrade(usize, u64),
    /// Sets `onFailureAfterCommit: RestoreSnapshot`.
    RestoreOnFailure(usize, u64),
    /// Makes the next jobs fail in a cluster with a committed upgrade.
    FailUpgrade(usize),
    /// Damages the snapshots of a cluster with a committed upgrade.
    DamageSnapshot(usize),
    DeleteUpgrade(usize, u64),
    /// Deletes the status of an upgrade, as does a restore from a backup without statuses.
    ClearStatus(usize, u64),
    /// Deletes the statuses of a cluster and of all objects that belong to it.
    ClearAllStatuses(usize),
    DeleteJournal(usize),
    DeleteMachine(u64),
    /// Sets the power state in the spec of a machine.
    SetPowerState(u64, &'static str),
    /// Sets the network connection in the spec of a machine.
    SetNetwork(u64, &'static str),
    /// Requests a restart of a machine: a power cut if true, otherwise with a shutdown.
    RestartMachine(u64, bool),
    DeleteNamespace,
    /// Deletes the Secret of a cluster with this suffix.
    DeleteSecret(usize, &'static str),
    /// Deletes the `ConfigMap` with the addresses of a cluster.
    DeleteAllocations(usize),
    /// Creates a `ConfigMap` in a child cluster.
    CreateChildObject(usize, u64),
    /// Creates pods in a child cluster, and possibly a disruption budget that allows one or no disruption.
    RunPods(usize, u64),
    /// Creates a domain, network or volume that uses one of the operator's names.
    CreateForeignResource(u64, usize),
    Lifecycle(LifecycleAction),
    ClusterPool(ClusterPoolAction),
    Volume(VolumeAction),
    KillOperator,
    StartOperator,
    StopOperator,
    SuspendOperator(Duration),
    /// Changes the operator's clock by this many seconds.
    SetClock(i64),
    AddFaultRule(FaultRule),
    /// Refuses all of these calls with this status code for a while.
    RefuseCalls(CallMatcher, u16, Duration),
    /// Delays the watches of a kind.
    DelayWatches(&'static str, Duration),
    /// Breaks the watches of a kind at their next event.
    BreakWatches(&'static str),
    /// Compacts the API server's history, so that watches have to list again.
    CompactHistory,
    DisconnectHost(u64, Duration),
    RebootHost(u64, bool),
    CutPower(u64),
    CrashMachine(u64),
    SuspendMachine(u64, Duration),
    StopAgent(u64, Duration),
    IsolateMachine(u64, Duration),
    /// Drops packets from the operator to a cluster's API server.
    PartitionCluster(usize, Duration),
    FillStoragePool(u64, Duration),
    /// Makes the next jobs of a machine fail.
    FailJobs(u64, u32, Failure),
}

impl fmt::Display for ScheduledAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:>9.3} {:?}", self.at.as_secs_f64(), self.action)
    }
}

impl Schedule {
    /// Draws the schedule of a random seed. Without `needs_cluster_pools`, one in four has cluster pools.
    pub fn random(seed: u64, needs_cluster_pools: bool) -> Self {
        let mut pools = Rng::new(seed).derive("cluster pools");
        let has_cluster_pools = pools.with_probability(250_000) || needs_cluster_pools;
        let mut schedule = Self::of_clusters(seed);
        if has_cluster_pools {
            schedule.length = schedule.length.max(MIN_LENGTH_OF_FEATURES);
            schedule.add_cluster_pools(&mut pools);
        }
        schedule.actions.sort_by_key(|action| action.at);
        schedule
    }

    /// Draws what happens to the clusters that users create themselves, and the faults.
    fn of_clusters(seed: u64) -> Self {
        let mut rng = Rng::new(seed).derive("script");
        let clusters = 1 + usize::try_from(rng.below(3)).unwrap_or_default();
        let hosts = 1 + usize::try_from(rng.below(2)).unwrap_or_default();
        let length = rng.duration_between(Duration::from_mins(1), Duration::from_mins(12));
        let mut snapshots = Rng::new(seed).derive("snapshots");
        let has_snapshots = snapshots.with_probability(400_000);
        // A snapshot, its restore and the way back take about ten minutes.
        let length = if has_snapshots { length + Duration::from_mins(15) } else { length };
        let mut of_volumes = Rng::new(seed).derive("volumes");
        let has_volumes = of_volumes.with_probability(500_000);
        let length = if has_volumes { length.max(MIN_LENGTH_OF_FEATURES) } else { length };
        let mut actions =
            if has_snapshots { lifecycle::draw(&mut snapshots, clusters, length) } else { Vec::new() };
        if has_snapshots && snapshots.with_probability(600_000) {
            actions.extend(lifecycle::draw_slip(&mut snapshots, clusters, length));
        }
        let has_containers = Rng::new(seed).derive("containers").with_probability(400_000);
        if has_snapshots && !has_containers && snapshots.with_probability(600_000) {
            actions.extend(lifecycle::draw_memory(&mut snapshots, clusters, length));
        }
        for index in 0..clusters {
            let at = rng.duration_between(Duration::ZERO, Duration::from_secs(20));
            actions.push(ScheduledAction { at, action: Action::CreateCluster(index, rng.next_u64()) });
        }
        for (index, (_, of)) in POOLS.iter().enumerate() {
            if CLUSTERS[..clusters].contains(of) && rng.with_probability(700_000) {
                let at = rng.duration_between(Duration::ZERO, Duration::from_secs(40));
                actions.push(ScheduledAction { at, action: Action::CreatePool(index, rng.below(4)) });
            }
        }
        for draw in [user, user, operator, calls, calls, calls, watches, hosts_and_guests, hosts_and_guests] {
            // Some schedules have no actions of a category, and others have many.
            let most = [0, 2, 6, 14][usize::try_from(rng.below(4)).unwrap_or_default()];
            for _ in 0..rng.below(most + 1) {
                let at = rng.duration_between(Duration::ZERO, length);
                actions.push(ScheduledAction { at, action: draw(&mut rng, clusters) });
            }
        }
        actions.extend(planned_upgrades(&mut Rng::new(seed).derive("upgrades"), clusters, length));
        let executed_upgrades =
            executed_upgrades(&mut Rng::new(seed).derive("upgrades that are carried out"), clusters, length);
        let upgrades = !executed_upgrades.is_empty();
        actions.extend(executed_upgrades);
        if upgrades {
            let rng = &mut Rng::new(seed).derive("upgrades that are restored");
            actions.extend(restored_upgrades(rng, clusters, length));
            let rng = &mut Rng::new(seed).derive("upgrades that replace workers");
            actions.extend(replaced_workers(rng, clusters, length));
        }
        actions.extend(scaled_control_planes(&mut Rng::new(seed).derive("control planes"), clusters, length));
        if has_volumes {
            actions.extend(volumes::draw(&mut of_volumes, clusters, length));
        }
        // Only the status shows that a machine without a disk once had one.
        if actions.iter().any(|scheduled| matches!(scheduled.action, Action::ClearAllStatuses(_))) {
            actions.retain(|scheduled| {
                !matches!(
                    scheduled.action,
                    Action::Lifecycle(LifecycleAction::LoseControlPlane(_, true))
                        | Action::LoseAllMachines(_)
                )
            });
        } else {
            actions.extend(replacements(&mut Rng::new(seed).derive("replacements"), clusters, length));
        }
        actions.extend(rehearsed_failures(&mut Rng::new(seed).derive("rehearsed failures"), length));
        actions.extend(seed_cluster_faults(&mut Rng::new(seed).derive("seed cluster"), clusters, length));
        Self {
            hosts,
            election: rng.with_probability(400_000),
            collects_garbage: Rng::new(seed).derive("collector").with_probability(500_000),
            shares_hosts: Rng::new(seed).derive("another seed cluster").with_probability(300_000),
            has_containers,
            latency: LatencyProfile::random(&mut rng),
            actions,
            length,
            upgrades,
        }
    }

    /// Returns a copy with only the selected actions, and without random delays and failures unless `latency` is true.
    #[must_use]
    pub fn only(&self, keep: impl Fn(usize) -> bool, latency: bool) -> Self {
        let actions = self.actions.iter().enumerate();
        Self {
            actions: actions.filter(|(index, _)| keep(*index)).map(|(_, action)| action.clone()).collect(),
            latency: if latency { self.latency.clone() } else { LatencyProfile::default() },
            ..self.clone()
        }
    }

    /// Returns the number of actions.
    pub fn len(&self) -> usize {
        self.actions.len()
    }

    /// Returns true if there are no actions.
    pub fn is_empty(&self) -> bool {
        self.actions.is_empty()
    }

    /// Describes the selected actions, one line each.
    pub fn describe(&self, keep: impl Fn(usize) -> bool) -> String {
        let mut text = format!("{:?}\n", self.latency);
        for (index, action) in self.actions.iter().enumerate().filter(|(index, _)| keep(*index)) {
            text += &format!("{index:>4} {action}\n");
        }
        text
    }
}

/// Draws upgrade plans. They have their own generator, so that the rest of the schedule does not depend on them.
fn planned_upgrades(rng: &mut Rng, clusters: usize, length: Duration) -> Vec<ScheduledAction> {
    let many = if rng.with_probability(500_000) { rng.below(5) } else { 0 };
    let one = |_| {
        let cluster = usize::try_from(rng.below(clusters as u64)).unwrap_or_default();
        ScheduledAction {
            at: rng.duration_between(Duration::ZERO, length),
            action: if rng.with_probability(750_000) {
                Action::CreateUpgradePlan(cluster)
            } else {
                Action::DeleteUpgradePlan(cluster)
            },
        }
    };
    (0..many).map(one).collect()
}

/// Draws upgrades that are executed, and related actions, from their own generator.
fn executed_upgrades(rng: &mut Rng, clusters: usize, length: Duration) -> Vec<ScheduledAction> {
    let many = if rng.with_probability(500_000) { 1 + rng.below(7) } else { 0 };
    let one = |_| {
        let cluster = usize::try_from(rng.below(clusters as u64)).unwrap_or_default();
        let at = rng.duration_between(Duration::ZERO, length);
        let action = match rng.below(12) {
            0..=3 => Action::SetVersion(cluster, rng.with_probability(750_000)),
            4..=6 => Action::CreateUpgrade(cluster, rng.below(90)),
            7 | 8 => Action::CancelUpgrade(cluster, rng.next_u64()),
            9 => Action::DeleteUpgrade(cluster, rng.next_u64()),
            10 if rng.with_probability(500_000) => Action::ClearAllStatuses(cluster),
            10 => Action::ClearStatus(cluster, rng.next_u64()),
            _ => Action::DeleteJournal(cluster),
        };
        ScheduledAction { at, action }
    };
    (0..many).map(one).collect()
}

/// Draws upgrades of one cluster that fail after the commit and restore the snapshot, from their own generator.
fn restored_upgrades(rng: &mut Rng, clusters: usize, length: Duration) -> Vec<ScheduledAction> {
    if !rng.with_probability(300_000) {
        return Vec::new();
    }
    let cluster = usize::try_from(rng.below(clusters as u64)).unwrap_or_default();
    let mut actions = Vec::new();
    for _ in 0..2 {
        actions.push(Action::CreateUpgrade(cluster, rng.below(30)));
        actions.push(Action::RestoreOnFailure(cluster, rng.next_u64()));
    }
    // Before the upgrade is committed, these actions have no effect.
    actions.extend((0..12).map(|_| Action::FailUpgrade(cluster)));
    let mut damage = rng.derive("damage");
    let mut at = |action| ScheduledAction { at: rng.duration_between(Duration::ZERO, length), action };
    let mut actions: Vec<ScheduledAction> = actions.into_iter().map(&mut at).collect();
    if damage.with_probability(500_000) {
        // The same applies to these.
        actions.extend((0..6).map(|_| ScheduledAction {
            at: damage.duration_between(Duration::ZERO, length),
            action: Action::DamageSnapshot(cluster),
        }));
    }
    actions
}

/// Draws changes of upgrade strategies, from their own generator.
fn replaced_workers(rng: &mut Rng, clusters: usize, length: Duration) -> Vec<ScheduledAction> {
    if !rng.with_probability(400_000) {
        return Vec::new();
    }
    let number = 1 + rng.below(3);
    let mut action = |_| ScheduledAction {
        at: rng.duration_between(Duration::ZERO, length),
        action: Action::SetUpgradeStrategy(pool(rng, clusters), rng.with_probability(800_000)),
    };
    (0..number).map(&mut action).collect()
}

/// Draws changes of the number of control planes, from their own generator.
fn scaled_control_planes(rng: &mut Rng, clusters: usize, length: Duration) -> Vec<ScheduledAction> {
    if !rng.with_probability(500_000) {
        return Vec::new();
    }
    let number = 1 + rng.below(3);
    let mut action = |_| ScheduledAction {
        at: rng.duration_between(Duration::ZERO, length),
        action: Action::ScaleControlPlane(
            usize::try_from(rng.below(clusters as u64)).unwrap_or_default(),
            [1, 3, 3, 5][usize::try_from(rng.below(4)).unwrap_or_default()],
        ),
    };
    (0..number).map(&mut action).collect()
}

/// Draws health checks, lost machines and recoveries of etcd, from their own generator.
fn replacements(rng: &mut Rng, clusters: usize, length: Duration) -> Vec<ScheduledAction> {
    let many = if rng.with_probability(400_000) { 1 + rng.below(6) } else { 0 };
    let one = |_| {
        let cluster = usize::try_from(rng.below(clusters as u64)).unwrap_or_default();
        let at = rng.duration_between(Duration::ZERO, length);
        let action = match rng.below(4) {
            0 => Action::SetHealthCheck(cluster, 60 + rng.below(60)),
            1 => Action::RecoverEtcd(cluster),
            _ => Action::LoseMachine(rng.next_u64()),
        };
        ScheduledAction { at, action }
    };
    (0..many).map(one).collect()
}

/// Draws machines that a user halts, suspends, isolates or restarts, from their own generator.
fn rehearsed_failures(rng: &mut Rng, length: Duration) -> Vec<ScheduledAction> {
    let many = if rng.with_probability(400_000) { 1 + rng.below(6) } else { 0 };
    let one = |_| {
        let at = rng.duration_between(Duration::ZERO, length);
        let which = rng.next_u64();
        let action = match rng.below(9) {
            0 | 1 => Action::SetPowerState(which, "Halted"),
            2 => Action::SetPowerState(which, "Suspended"),
            3 | 4 => Action::SetPowerState(which, "Running"),
            5 => Action::SetNetwork(which, "Isolated"),
            6 => Action::SetNetwork(which, "Connected"),
            _ => Action::RestartMachine(which, rng.with_probability(500_000)),
        };
        ScheduledAction { at, action }
    };
    (0..many).map(one).collect()
}

/// Draws rare events in the seed cluster, from their own generator.
fn seed_cluster_faults(rng: &mut Rng, clusters: usize, length: Duration) -> Vec<ScheduledAction> {
    let many = if rng.with_probability(500_000) { 1 + rng.below(3) } else { 0 };
    let one = |_| {
        let cluster = usize::try_from(rng.below(clusters as u64)).unwrap_or_default();
        let at = rng.duration_between(Duration::ZERO, length);
        let propagation =
            if rng.with_probability(700_000) { Propagation::Foreground } else { Propagation::Orphan };
        let action = match rng.below(15) {
            0 => Action::DeleteNamespace,
            1 | 2 => Action::DeleteCluster(cluster, propagation),
            3 | 4 => Action::DeletePool(pool(rng, clusters), propagation),
            5..=7 => Action::DeleteAllocations(cluster),
            _ => {
                let (calls, code) = CallMatcher::random_refusal(rng);
                let time = rng.duration_between(Duration::from_secs(1), Duration::from_mins(3));
                Action::RefuseCalls(calls, code, time)
            }
        };
        ScheduledAction { at, action }
    };
    (0..many).map(one).collect()
}

/// Returns a random pool of the first clusters.
fn pool(rng: &mut Rng, clusters: usize) -> usize {
    let pools: Vec<usize> =
        (0..POOLS.len()).filter(|index| CLUSTERS[..clusters].contains(&POOLS[*index].1)).collect();
    rng.choose(&pools).copied().unwrap_or_default()
}

fn user(rng: &mut Rng, clusters: usize) -> Action {
    let cluster = usize::try_from(rng.below(clusters as u64)).unwrap_or_default();
    let pool = pool(rng, clusters);
    match rng.below(27) {
        0 | 1 => Action::DeleteCluster(cluster, Propagation::Background),
        2..=4 => Action::CreateCluster(cluster, rng.next_u64()),
        5 | 6 => Action::CreatePool(pool, rng.below(4)),
        7..=9 => Action::ScalePool(pool, rng.below(5)),
        10 | 11 => Action::ResizePool(pool, 2 + rng.below(2)),
        12 => Action::ResizeControlPlane(cluster, 2 + rng.below(3)),
        13 | 14 => Action::SetPaused(cluster, rng.with_probability(600_000)),
        15 => Action::SetDeletionPolicy(cluster, rng.with_probability(700_000)),
        16 => Action::DeletePool(pool, Propagation::Background),
        17 | 18 => Action::DeleteMachine(rng.next_u64()),
        19 => Action::DeleteSecret(
            cluster,
            ["ca", "etcd", "proxy", "sa", "kubeconfig"][usize::try_from(rng.below(5)).unwrap_or_default()],
        ),
        20 => Action::CreateChildObject(cluster, rng.below(1000)),
        21..=23 => Action::RunPods(cluster, rng.below(1000)),
        _ => Action::CreateForeignResource(rng.next_u64(), cluster),
    }
}

fn operator(rng: &mut Rng, _: usize) -> Action {
    match rng.below(6) {
        0 | 1 => Action::KillOperator,
        2 => Action::StartOperator,
        3 => Action::StopOperator,
        4 => Action::SuspendOperator(rng.duration_between(Duration::from_secs(1), Duration::from_mins(1))),
        _ => Action::SetClock(i64::try_from(rng.below(7200)).unwrap_or_default() - 3600),
    }
}

fn calls(rng: &mut Rng, _: usize) -> Action {
    Action::AddFaultRule(FaultRule::random(rng))
}

fn watches(rng: &mut Rng, _: usize) -> Action {
    let kind = CallMatcher::random_watched_kind(rng);
    match rng.below(4) {
        0 | 1 => Action::DelayWatches(
            kind,
            rng.duration_between(Duration::from_millis(100), Duration::from_mins(2)),
        ),
        2 => Action::BreakWatches(kind),
        _ => Action::CompactHistory,
    }
}

fn hosts_and_guests(rng: &mut Rng, clusters: usize) -> Action {
    let which = rng.next_u64();
    let cluster = usize::try_from(rng.below(clusters as u64)).unwrap_or_default();
    let time = rng.duration_between(Duration::from_secs(1), Duration::from_mins(3));
    match rng.below(14) {
        0 | 1 => Action::DisconnectHost(which, time),
        2 => Action::RebootHost(which, rng.with_probability(700_000)),
        3 | 4 => Action::CutPower(which),
        5 => Action::CrashMachine(which),
        6 => Action::SuspendMachine(which, time),
        7 => Action::StopAgent(which, time),
        8 => Action::IsolateMachine(which, time),
        9 | 10 => Action::PartitionCluster(cluster, time),
        11 => Action::FillStoragePool(which, time),
        _ => {
            let times = 1 + u32::try_from(rng.below(4)).unwrap_or_default();
            let failure = if rng.with_probability(500_000) { Failure::Preflight } else { Failure::Late };
            Action::FailJobs(which, times, failure)
        }
    }
}
