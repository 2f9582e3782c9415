//! Expands and deletes the volumes of `PersistentVolumes`.

use serde_json::json;

use super::capacity::Capacity;
use super::objects::{Claim, FINALIZER, Volume};
use super::observation::VolumeObservation;
use super::request::{quantity, rounded};
use super::share;
use super::step::{Effect, Next, Patch, Step, time};

pub(super) fn decide(volume: &Volume, observed: &VolumeObservation, capacity: &mut Capacity) -> Option<Step> {
    let (target, claim) = (&volume.target, observed.objects.claim_of(volume));
    if !target.deleting && !target.has_finalizer(FINALIZER) {
        return Step::new(Some(target), "VolumeFailed", Ok(Some(Effect::add_finalizer(target))));
    }
    let is_discarded = volume.phase == "Released" && !volume.retains;
    if claim.is_none() && (is_discarded || target.deleting && volume.phase != "Bound") {
        return Step::new(Some(target), "VolumeFailedDelete", Ok(delete(volume, is_discarded, observed)));
    }
    let claim = claim.filter(|_| !volume.is_of_server)?;
    Step::new(Some(&claim.target), "VolumeFailed", serve(volume, observed)).or_else(|| {
        Step::new(Some(&claim.target), "VolumeResizeFailed", expand(volume, claim, observed, capacity))
    })
}

/// The object is deleted before the data. That fails if a user has just changed its policy, and the finalizer keeps it meanwhile.
fn delete(volume: &Volume, is_discarded: bool, observed: &VolumeObservation) -> Option<Effect> {
    let (target, objects) = (&volume.target, &observed.objects);
    if objects.attachments.iter().any(|attachment| attachment.volume == target.name) {
        return None;
    }
    if !target.deleting {
        return Some(Effect::DeletePersistentVolume(target.clone()));
    }
    if let Some(handle) = volume
        .handle
        .as_ref()
        .filter(|handle| !volume.is_of_server && objects.volumes_of(handle).count() == 1)
    {
        if let Some(server) = objects.servers.get(handle).and_then(|server| server.deployment.as_ref()) {
            return (!server.deleting).then(|| Effect::DeleteShareServer(server.clone()));
        }
        if is_discarded && observed.stored.contains_key(handle) {
            let is_of_it =
                |name: &str| objects.volume(name).is_some_and(|found| found.handle == volume.handle);
            let is_used = observed.holders(handle).next().is_some()
                || objects.attachments.iter().any(|found| is_of_it(&found.volume));
            return (!is_used).then(|| Effect::DeleteVolume(handle.clone()));
        }
    }
    Effect::remove_finalizer(target, FINALIZER)
}

/// Reports a volume that is missing, and gives a shared one its NFS server if it needs one.
fn serve(volume: &Volume, observed: &VolumeObservation) -> Next {
    let (handle, _) = observed.find(volume.handle.as_ref())?;
    let has_server = observed
        .objects
        .servers
        .get(&handle)
        .is_some_and(|server| server.address.is_some() && server.deployment.is_some());
    Ok((volume.is_shared && !observed.shares_kernel && !has_server)
        .then(|| Effect::CreateShareServer(share::objects(volume, &handle))))
}

/// The kubelet then grows the file system, and writes the new size to the claim.
fn expand(volume: &Volume, claim: &Claim, observed: &VolumeObservation, capacity: &mut Capacity) -> Next {
    if claim.bytes <= volume.bytes || claim.target.deleting {
        return Ok(None);
    }
    let ((handle, stored), bytes) = (observed.find(volume.handle.as_ref())?, rounded(claim.bytes));
    if stored.bytes < bytes {
        capacity.take(bytes - stored.bytes)?;
        return Ok(Some(Effect::GrowVolume(handle, bytes)));
    }
    let size = json!({"storage": quantity(stored.bytes)});
    let status = json!({"status": {
        "allocatedResources": size,
        "allocatedResourceStatuses": {"storage": "NodeResizePending"},
        "conditions": [{
            "type": "FileSystemResizePending", "status": "True", "lastTransitionTime": time(observed.now),
            "message": "the volume has its new size, and the file system follows when a pod uses it",
        }],
    }});
    Ok(Some(Effect::RecordExpansion(
        Patch::new(&claim.target, status),
        Patch::new(&volume.target, json!({"spec": {"capacity": size}})),
    )))
}
