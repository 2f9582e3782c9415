//! Predicates for watches. A controller reconciles its objects if one of these values changes on an object of
//! another kind.

use std::fmt::Debug;

use kube::ResourceExt;
use seedbed_crds::conditions::{Reason, condition};
use seedbed_crds::{
    ClusterClaim, ClusterRestore, ClusterSnapshot, ClusterUpgrade, DevCluster, DevMachine, HypervisorHost,
    KubernetesRelease,
};

use crate::resources::cluster::hibernation_stage;
use crate::resources::conditions::HasConditions;
use crate::resources::{member, restore, snapshot, upgrade, volumes};

/// Returns the values that machines and pools depend on.
pub fn of_cluster(cluster: &DevCluster) -> impl Debug + use<> {
    let status = cluster.status.as_ref();
    (
        (cluster.uid(), cluster.metadata.generation),
        cluster.metadata.deletion_timestamp.clone(),
        status.and_then(|s| s.host.clone()),
        status.and_then(|s| s.network.as_ref()).map(|n| (n.node_cidr.clone(), n.former_endpoints.clone())),
        status.is_some_and(|s| s.initialized),
        status.and_then(|s| s.timing_profile),
        status.and_then(|s| s.applied_settings.as_deref()).map(seedbed_planner::settings::id),
        hibernation_stage(cluster),
        cluster.condition(condition::READY).is_some_and(|c| c.reason == Reason::RecoveringEtcd.as_str()),
    )
}

/// Returns the values that `ClusterPool` objects depend on: the state of a member, and what any cluster needs of its host.
pub fn of_tenant(cluster: &DevCluster) -> impl Debug + use<> {
    let state =
        |type_| cluster.condition(type_).map(|c| (c.status.clone(), c.reason.clone(), c.observed_generation));
    let metadata = &cluster.metadata;
    (
        (
            cluster.uid(),
            metadata.generation,
            metadata.deletion_timestamp.clone(),
            metadata.owner_references.clone(),
        ),
        [condition::READY, condition::STALLED, condition::ADDONS_READY].map(state),
        (member::is_prepared(cluster), hibernation_stage(cluster)),
        volumes::bytes(volumes::in_status(cluster)),
    )
}

/// Returns the values that the pool of a claim and its other claims depend on.
pub fn of_claim(claim: &ClusterClaim) -> impl Debug + use<> {
    (
        claim.uid(),
        claim.metadata.deletion_timestamp.clone(),
        claim.status.as_ref().is_some_and(|s| s.cluster.is_some()),
    )
}

/// Returns the values that clusters, pools and upgrades depend on.
pub fn of_machine(machine: &DevMachine) -> impl Debug + use<> {
    let status = machine.status.as_ref();
    let ready = machine.condition(condition::READY);
    (
        machine.uid(),
        machine.metadata.deletion_timestamp.clone(),
        machine.metadata.finalizers.clone(),
        status.and_then(|s| s.bootstrap.as_ref()).map(|b| b.phase),
        status.map(|s| (s.size.clone(), s.settings.clone())),
        machine.metadata.annotations.clone(),
        ready.map(|c| (c.status.clone(), c.reason.clone(), c.message.clone())),
    )
}

/// Returns the values that clusters and releases depend on. Free resources change all the time, so they are
/// not among them.
pub fn of_host(host: &HypervisorHost) -> impl Debug + use<> {
    let ready = host.condition(condition::READY).map(|c| c.status.clone());
    (host.uid(), host.metadata.generation, ready)
}

/// Returns the values that clusters depend on. Machines wait for the files on their host themselves.
pub fn of_release(release: &KubernetesRelease) -> impl Debug + use<> {
    (release.uid(), release.metadata.generation)
}

/// Returns the values that the cluster of a restore, its pools and its machines depend on.
pub fn of_restore(restore: &ClusterRestore) -> impl Debug + use<> {
    (restore.uid(), restore::stage(restore), restore.metadata.finalizers.clone())
}

/// Returns the values that the machines which wait for a final snapshot depend on.
pub fn of_snapshot(snapshot: &ClusterSnapshot) -> impl Debug + use<> {
    (snapshot.uid(), snapshot::progress(Some(snapshot)))
}

/// Returns the values that clusters and pools depend on.
pub fn of_upgrade(upgrade: &ClusterUpgrade) -> impl Debug + use<> {
    (
        upgrade.uid(),
        upgrade::progress(upgrade),
        upgrade::updates_addons(upgrade),
        upgrade::waits_for_approval(upgrade),
        upgrade::problem(upgrade).is_some(),
    )
}
