//! Invariants of what the operator leaves behind: nothing may remain that nobody deletes.

use std::time::Duration;

use seedbed_hypervisor::{Inventory, Owner, Verb};
use seedbed_planner::names::is_volume_of;
use seedbed_simulated_apiserver::{Change, Event};

use super::State;
use crate::call::Call;
use crate::sim::queries::{Objects, name, owner, path};

pub(super) fn is_creation(call: &Call) -> bool {
    call.host_verb.is_some_and(|verb| match verb {
        Verb::EnsureNetwork
        | Verb::CreateVolume
        | Verb::UploadVolume
        | Verb::DefineDomain
        | Verb::StartDomain => true,
        Verb::ReserveAddress
        | Verb::ReleaseAddress
        | Verb::DeleteNetwork
        | Verb::DeleteVolume
        | Verb::DestroyDomain
        | Verb::UndefineDomain
        | Verb::DisownDomain
        | Verb::DisownNetwork
        | Verb::AttachDisk
        | Verb::DetachDisk
        | Verb::AttachVolume
        | Verb::DetachVolume
        | Verb::AgentCommand
        | Verb::ShutdownDomain
        | Verb::SuspendDomain
        | Verb::ResizeDomain
        | Verb::SetLink
        | Verb::CreateSnapshot
        | Verb::CopyDisks
        | Verb::SaveMemory
        | Verb::LoadMemory
        | Verb::SetClock
        | Verb::CommitSnapshot
        | Verb::RevertToSnapshot
        | Verb::Host
        | Verb::Inventory
        | Verb::Domain
        | Verb::Network
        | Verb::HasDirectory
        | Verb::FreeSpace
        | Verb::GrowVolume
        | Verb::Volumes
        | Verb::Volume => false,
    })
}

/// Returns the violation if a call creates something for a machine that no longer exists, because nothing would delete
/// it.
pub(super) fn creation_without_machine(call: &Call, objects: &Objects<'_>, state: &State) -> Option<String> {
    if call.is_late || !is_creation(call) {
        return None;
    }
    let owner = call.owner.as_ref().and_then(|owner| owner.machine_uid.as_deref());
    let is_its = |uid: &&String| owner == Some(uid.as_str()) || is_volume_of(&call.object, uid);
    let machine = state.machines.keys().find(is_its)?;
    let exists = objects.by_uid("DevMachine", machine).is_some();
    (!exists).then(|| format!("creates a resource for a machine that no longer exists, UID {machine}"))
}

/// Returns what a deleted machine left on a host.
pub(super) fn machine_leftover(
    uid: &str,
    hosts: &[Inventory],
    is_unnoticed: impl Fn(&str) -> bool,
) -> Option<String> {
    hosts.iter().find_map(|host| {
        let domain = host.domains.iter().find(|d| {
            let is_its = |owner: &Owner| owner.machine_uid.as_deref() == Some(uid);
            d.owner.as_ref().is_some_and(is_its) && !is_unnoticed(&d.name)
        });
        if let Some(domain) = domain {
            return Some(format!("domain {}", domain.name));
        }
        let is_left = |name: &str| is_volume_of(name, uid) && !is_unnoticed(name);
        let volume = host.volumes.iter().find(|v| is_left(&v.name))?;
        Some(format!("volume {}", volume.name))
    })
}

/// Returns the violation if the operator writes a Secret without an owner, which nothing would delete. Only a retained
/// cluster leaves its Secrets behind, and one with a final snapshot deletes them itself.
pub(super) fn ownerless_secret(
    event: &Event,
    is_late: bool,
    objects: &Objects<'_>,
    now: Duration,
    state: &State,
) -> Option<String> {
    // The CA for Ingresses, in the operator's own namespace, belongs to all clusters.
    if event.object["metadata"]["namespace"] != crate::NAMESPACE {
        return None;
    }
    // The finalizer of a snapshot deletes its Secret.
    let is_owned = owner(&event.object, "DevCluster").is_some()
        || name(&event.object).starts_with("snapshot-")
        || name(&event.object).ends_with("-claim-kubeconfig")
            && owner(&event.object, "ClusterClaim").is_some();
    let label = |object| path(object, &["metadata", "labels", "seedbed.dev/cluster-uid"]);
    let cluster = label(&event.object).or_else(|| event.before.as_ref().and_then(label));
    // A late call may follow an earlier deletion policy. The operator corrects that within an hour.
    let was_retained = |cluster| is_late && state.retain_policy_seen.contains_key(cluster);
    let is_retained =
        cluster.is_some_and(|cluster| state.retains(cluster, objects, now) || was_retained(cluster));
    let is_for_snapshot = cluster.is_some_and(|cluster| state.final_snapshots.clusters.contains(cluster));
    if event.change == Change::Deleted || is_owned || is_retained || is_for_snapshot {
        return None;
    }
    let name = name(&event.object);
    Some(format!(
        "leaves a Secret that nothing deletes: {name} has no DevCluster as its owner, and no cluster with deletionPolicy Retain left it behind"
    ))
}
