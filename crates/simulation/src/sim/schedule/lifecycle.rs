//! Draws snapshots, restores, clones, hibernation, expiry and settings, and what users and Argo CD do to objects.

use std::time::Duration;

use seedbed_simulated_apiserver::Propagation;

use super::{Action, CLONE, ScheduledAction};
use crate::Rng;

/// The kinds that users keep in files.
pub(crate) const KINDS: [&str; 7] = [
    "ClusterRestore",
    "ClusterRestore",
    "ClusterSnapshot",
    "ClusterSnapshot",
    "ClusterUpgrade",
    "DevCluster",
    "NodePool",
];

/// The first number selects a cluster. Other numbers select one of the objects that exist at that time.
#[derive(Debug, Clone)]
pub(crate) enum LifecycleAction {
    TakeSnapshot(usize),
    /// Restores one of the cluster's snapshots: without a snapshot of the present if true.
    Restore(usize, u64, bool),
    /// Restores the snapshot that the cluster's last restore has taken.
    Undo(usize),
    /// Creates the cluster [`CLONE`] from one of the cluster's snapshots.
    Clone(usize, u64),
    /// Hibernates the cluster if true, and otherwise wakes it.
    SetHibernated(usize, bool),
    /// Sets `spec.expireAfter` in minutes, or removes it.
    SetExpiry(usize, Option<u64>),
    /// Sets or removes a feature gate, which changes the control plane and replaces the workers.
    SetFeatureGate(usize, bool),
    SetKeepSnapshot(usize),
    /// Sets `spec.hibernation.keepMemory`. The snapshots of such a cluster keep the memory too.
    KeepMemory(usize),
    /// Deletes the cluster's first control plane machine, or its disks on the host if true.
    LoseControlPlane(usize, bool),
    /// Does what `kubectl replace` does with the file that created an object of this kind.
    Replace(&'static str, u64),
    Delete(&'static str, u64, Propagation),
    /// Deletes an object, and creates it again from its file, like `kubectl replace --force`.
    Recreate(&'static str, u64, Propagation),
    /// Sets `deletionPolicy: Snapshot`.
    Protect(usize),
    /// Deletes the cluster's objects of this kind, and creates them again, like a slip in Git and its revert.
    Slip(usize, &'static str, Propagation),
    /// Restores one of the cluster's final snapshots.
    BringBack(usize, u64),
}

/// Makes the clusters keep their memory, and lets the first one hibernate and wake.
pub(crate) fn draw_memory(rng: &mut Rng, clusters: usize, length: Duration) -> Vec<ScheduledAction> {
    use LifecycleAction as A;
    let mut actions: Vec<_> =
        (0..clusters).map(|cluster| (Duration::from_secs(30), A::KeepMemory(cluster))).collect();
    let at = rng.duration_between(Duration::from_mins(1), length);
    actions.push((at, A::SetHibernated(0, true)));
    actions.push((
        at + rng.duration_between(Duration::ZERO, Duration::from_mins(1)),
        A::SetHibernated(0, false),
    ));
    scheduled(actions, length)
}

/// Draws a slip in Git and the way back.
pub(crate) fn draw_slip(rng: &mut Rng, clusters: usize, length: Duration) -> Vec<ScheduledAction> {
    use LifecycleAction as A;
    let cluster =
        usize::try_from(rng.below(clusters as u64).min(rng.below(clusters as u64))).unwrap_or_default();
    let mut actions = vec![(Duration::from_secs(30), A::Protect(cluster))];
    let orders: [&[&'static str]; 4] =
        [&["DevCluster"], &["NodePool"], &["NodePool", "DevCluster"], &["DevCluster", "NodePool"]];
    let mut at = rng.duration_between(Duration::from_mins(1), length * 2 / 3);
    for kind in rng.choose(&orders).copied().unwrap_or_default() {
        actions.push((at, A::Slip(cluster, kind, propagation(rng))));
        at += rng.duration_between(Duration::ZERO, Duration::from_secs(10));
    }
    actions.push((rng.duration_between(at, length), A::BringBack(cluster, rng.next_u64())));
    scheduled(actions, length)
}

/// Draws some actions by themselves, and some that only make sense one after the other.
pub(crate) fn draw(rng: &mut Rng, clusters: usize, length: Duration) -> Vec<ScheduledAction> {
    let mut actions = Vec::new();
    for _ in 0..=rng.below(2) {
        let mut at = rng.duration_between(Duration::from_mins(1), length / 2);
        for action in story(rng, clusters) {
            actions.push((at, action));
            at += rng.duration_between(Duration::ZERO, length / 6);
        }
    }
    for _ in 0..rng.below(10) {
        actions.push((rng.duration_between(Duration::ZERO, length), single(rng, clusters)));
    }
    scheduled(actions, length)
}

fn scheduled(actions: Vec<(Duration, LifecycleAction)>, length: Duration) -> Vec<ScheduledAction> {
    let scheduled = |(at, action): (Duration, _)| ScheduledAction {
        at: at.min(length),
        action: Action::Lifecycle(action),
    };
    actions.into_iter().map(scheduled).collect()
}

fn story(rng: &mut Rng, clusters: usize) -> Vec<LifecycleAction> {
    use LifecycleAction as A;
    // The first cluster has the most pools.
    let cluster =
        usize::try_from(rng.below(clusters as u64).min(rng.below(clusters as u64))).unwrap_or_default();
    let take = A::TakeSnapshot(cluster);
    let restore = A::Restore(cluster, rng.next_u64(), false);
    match rng.below(8) {
        0 | 1 => {
            let replace = |which| A::Replace("ClusterRestore", which);
            vec![take, restore, A::Undo(cluster), replace(0), replace(rng.next_u64())]
        }
        2..=4 => vec![take, A::LoseControlPlane(cluster, rng.with_probability(500_000)), restore],
        5 => vec![
            take,
            A::Clone(cluster, rng.next_u64()),
            A::Delete("ClusterSnapshot", rng.next_u64(), propagation(rng)),
        ],
        6 => vec![A::SetHibernated(cluster, true), take, A::SetHibernated(cluster, false), restore],
        _ => vec![A::SetKeepSnapshot(cluster), A::SetFeatureGate(cluster, true), restore],
    }
}

fn single(rng: &mut Rng, clusters: usize) -> LifecycleAction {
    use LifecycleAction as A;
    let source = usize::try_from(rng.below(clusters as u64)).unwrap_or_default();
    let cluster = if rng.with_probability(200_000) { CLONE } else { source };
    let which = rng.next_u64();
    let kind = rng.choose(&KINDS).copied().unwrap_or_default();
    match rng.below(16) {
        0..=2 => A::TakeSnapshot(cluster),
        3..=5 => A::Restore(cluster, which, rng.with_probability(200_000)),
        6 => A::Clone(source, which),
        7..=9 => A::SetHibernated(cluster, rng.with_probability(500_000)),
        10 => A::SetExpiry(cluster, rng.with_probability(700_000).then(|| 5 + rng.below(20))),
        11 => A::SetFeatureGate(cluster, rng.with_probability(700_000)),
        12 | 13 => A::Replace(kind, which),
        14 => A::Delete(kind, which, propagation(rng)),
        _ => A::Recreate(kind, which, propagation(rng)),
    }
}

/// Argo CD prunes in the foreground.
pub(super) fn propagation(rng: &mut Rng) -> Propagation {
    if rng.with_probability(500_000) { Propagation::Foreground } else { Propagation::Background }
}
