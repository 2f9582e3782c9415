//! The operator destroys nothing on a host that a user has not given up, and creates nothing that is being deleted.

use seedbed_hypervisor::{Inventory, Owner, Verb, memory_volume};
use seedbed_planner::names::is_volume_of;
use seedbed_planner::volumes::cluster_of_volume;

use super::state::State;
use super::{GRACE_PERIOD, InvariantChecker, data};
use crate::call::Call;
use crate::sim::queries::{Objects, is_being_deleted, path};

impl InvariantChecker {
    #[allow(clippy::too_many_lines, reason = "one arm for each call")]
    pub fn before_host_change(
        &self,
        call: &Call,
        objects: &Objects<'_>,
        contents: &Inventory,
        state: &mut State,
    ) -> Option<String> {
        let now = self.env.elapsed();
        let recently =
            |uid: &str| state.changed.get(uid).is_some_and(|at| now.saturating_sub(*at) < GRACE_PERIOD);
        let machine = call.owner.as_ref().and_then(|o| o.machine_uid.as_deref()).unwrap_or_default();
        let cluster = call.owner.as_ref().map(|o| o.cluster_uid.as_str()).unwrap_or_default();
        let stays =
            |kind: &str, uid: &str| objects.by_uid(kind, uid).is_some_and(|found| !is_being_deleted(found));
        let reverts = state.reverted_domains.contains(&call.object);
        if let Some(owner) =
            call.owner.as_ref().filter(|owner| !state.changed.contains_key(&owner.cluster_uid))
        {
            return Some(format!("changes a resource of another seed cluster: its owner is {owner}"));
        }
        match call.host_verb? {
            Verb::RevertToSnapshot => {
                (!reverts).then(|| "reverts a disk without a recorded decision".to_owned())
            }
            // The domain is stopped before its disk is reverted.
            Verb::DestroyDomain if reverts => None,
            Verb::DestroyDomain
                if objects.by_uid("DevMachine", machine).is_some_and(|m| state.may_be_down(m, now)) =>
            {
                None
            }
            // Nothing else takes a volume from a container machine that does not answer.
            Verb::DestroyDomain
                if self.env.settings().has_containers && state.volumes.holders.contains(&call.object) =>
            {
                None
            }
            Verb::DestroyDomain | Verb::UndefineDomain => {
                if stays("DevMachine", machine) {
                    return Some("removes the domain of a machine that is not being deleted".to_owned());
                }
                let found = objects.by_uid("DevCluster", cluster).zip(state.allocations.get(machine));
                // The address of a machine that no longer exists may belong to a member by now.
                if !call.is_late
                    && !state.data.is_replaced(cluster, now)
                    && objects.by_uid("DevMachine", machine).is_some()
                    && found.is_some_and(|(cluster, allocation)| self.is_voter(objects, cluster, allocation))
                {
                    return Some("removes the domain of a member of etcd".to_owned());
                }
                (!state.machines.contains_key(machine))
                    .then(|| "removes a domain that belongs to no machine".to_owned())
            }
            Verb::AttachVolume => self.second_writer(call, objects, contents, state),
            Verb::DeleteVolume if cluster_of_volume(&call.object).is_some() => {
                self.lost_volume(&call.object, objects, contents, state)
            }
            Verb::DeleteVolume => volume_deletion(&call.object, contents, state, stays).or_else(|| {
                let (machine, cluster) =
                    state.machines.iter().find(|(uid, _)| is_volume_of(&call.object, uid))?;
                let problem = state.final_snapshots.disk_deletion(&call.object, machine, contents, objects);
                // The snapshot of a restore takes the place of a final one.
                problem.filter(|_| !data::is_copy(&call.object) && !state.data.is_replaced(cluster, now))
            }),
            Verb::DeleteNetwork => {
                if stays("DevCluster", cluster) {
                    return Some("deletes the network of a cluster that is not being deleted".to_owned());
                }
                // A late call can create a domain after its machine was deleted. Other domains without a machine are
                // violations themselves.
                let is_used = |owner: &Owner| {
                    let machine = owner.machine_uid.as_deref().unwrap_or_default();
                    owner.cluster_uid == cluster && objects.by_uid("DevMachine", machine).is_some()
                };
                contents
                    .domains
                    .iter()
                    .find(|d| d.owner.as_ref().is_some_and(is_used))
                    .map(|d| format!("deletes a network while domain {} of its cluster exists", d.name))
            }
            Verb::DisownDomain | Verb::DisownNetwork => {
                let found = objects.by_uid("DevCluster", cluster)?;
                let retains = path(found, &["spec", "deletionPolicy"]) == Some("Retain");
                (!(recently(cluster) || is_being_deleted(found) && retains))
                    .then(|| "disowns a resource although its cluster does not retain it".to_owned())
            }
            Verb::StartDomain | Verb::DefineDomain | Verb::CreateVolume | Verb::ReserveAddress => {
                let found = objects.by_uid("DevMachine", machine)?;
                // etcd can need a control plane until its deletion.
                let is_needed = call.host_verb == Some(Verb::StartDomain)
                    && path(found, &["spec", "role"]) == Some("ControlPlane");
                (is_being_deleted(found) && !is_needed && !recently(machine))
                    .then(|| "creates a resource for a machine that is being deleted".to_owned())
            }
            Verb::EnsureNetwork
            | Verb::ReleaseAddress
            | Verb::UploadVolume
            | Verb::AttachDisk
            | Verb::DetachDisk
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
            | Verb::Host
            | Verb::Inventory
            | Verb::Domain
            | Verb::Network
            | Verb::HasDirectory
            | Verb::FreeSpace
            | Verb::GrowVolume
            | Verb::Volumes
            | Verb::Volume => None,
        }
    }
}

/// `stays` says whether the object with this kind and UID exists and is not being deleted.
fn volume_deletion(
    volume: &str,
    contents: &Inventory,
    state: &mut State,
    stays: impl Fn(&str, &str) -> bool,
) -> Option<String> {
    if data::is_copy(volume.trim_end_matches(&memory_volume(""))) {
        return state.data.copy_deletion(volume);
    }
    match state.machines.iter().find(|(uid, _)| is_volume_of(volume, uid)) {
        None => Some("deletes a volume that belongs to no machine".to_owned()),
        Some((uid, _)) if stays("DevMachine", uid) => {
            Some("deletes a volume of a machine that is not being deleted".to_owned())
        }
        Some((uid, cluster)) if stays("DevCluster", cluster) => {
            state.data.disk_deletion(volume, uid, contents)
        }
        Some(_) => None,
    }
}
