//! Provisions the volume of a claim: empty, from a `VolumeSnapshot`, or as a clone of another claim.
//!
//! The claim has a finalizer from before the volume exists until it has its `PersistentVolume`, so that its deletion leaks nothing.

use serde_json::json;

use super::capacity::Capacity;
use super::handle::Handle;
use super::objects::{Claim, Class, FINALIZER, SELECTED_NODE, Target};
use super::observation::{Machine, VolumeObservation};
use super::request::{Request, quantity, volume_name};
use super::step::{Effect, Next, Patch, Step};

const SNAPSHOT: &str = "VolumeSnapshot";
const CLAIM: &str = "PersistentVolumeClaim";

pub(super) fn decide(claim: &Claim, observed: &VolumeObservation, capacity: &mut Capacity) -> Option<Step> {
    let name = volume_name(claim);
    let is_provisioned = claim.volume.as_ref() == Some(&name) || observed.objects.volume(&name).is_some();
    let next = if is_provisioned || claim.volume.is_some() || claim.target.deleting {
        Ok(finish(&claim.target, is_provisioned, observed))
    } else {
        // A volume populator handles other sources.
        let is_ours =
            claim.is_ours && claim.source.as_ref().is_none_or(|(kind, _)| kind == SNAPSHOT || kind == CLAIM);
        let class = observed.objects.classes.get(&claim.class).filter(|_| is_ours)?;
        provision(claim, class, observed, capacity)
    };
    Step::new(Some(&claim.target), "ProvisioningFailed", next)
}

/// Deletes the snapshot through which a clone was made, and a volume that the claim has not waited for.
fn finish(claim: &Target, is_provisioned: bool, observed: &VolumeObservation) -> Option<Effect> {
    let release = Effect::remove_finalizer(claim, FINALIZER)?;
    let unwanted = Some(Handle::volume_for(&claim.uid))
        .filter(|handle| !is_provisioned && observed.objects.volumes_of(handle).next().is_none());
    let mut leftovers = unwanted.into_iter().chain([Handle::snapshot_for(&claim.uid)]);
    Some(leftovers.find(|handle| observed.stored.contains_key(handle)).map_or(release, Effect::DeleteVolume))
}

fn provision(claim: &Claim, class: &Class, observed: &VolumeObservation, capacity: &mut Capacity) -> Next {
    let (request, handle) = (Request::new(claim, class)?, Handle::volume_for(&claim.target.uid));
    let zone = match claim.node.as_ref().map(|node| observed.machine(node)) {
        None if class.waits_for_pod => return Ok(None),
        Some(None) => {
            return Ok(Some(Effect::RescheduleClaim(Patch::new(
                &claim.target,
                json!({"metadata": {"annotations": {SELECTED_NODE: null}}}),
            ))));
        }
        _ if request.is_shared => None,
        Some(Some(machine)) => machine.zone.as_deref(),
        None => any_zone(class, observed)?,
    };
    if let Some(stored) = observed.finished(&handle) {
        return Ok(Some(Effect::CreatePersistentVolume(request.persistent_volume(
            &handle,
            stored.bytes,
            zone,
        ))));
    }
    let (bytes, own_snapshot) = (request.bytes(), Handle::snapshot_for(&claim.target.uid));
    let source = match observed.finished(&own_snapshot) {
        Some(_) => Some(own_snapshot.clone()),
        None => source(claim, observed)?,
    };
    if let Some(source) = &source {
        let (_, stored) = observed.find(Some(source))?;
        if stored.bytes > bytes {
            return Err(format!(
                "the claim requests {}, but its data source has {}: request at least that size",
                quantity(bytes),
                quantity(stored.bytes)
            ));
        }
    }
    // What an earlier step has left on the host has passed this check, and counts already.
    if !observed.stored.contains_key(&handle) {
        capacity.add(
            bytes.saturating_sub(observed.stored.get(&own_snapshot).map_or(0, |stored| stored.data_bytes)),
        )?;
    }
    Ok(Some(match source {
        _ if !claim.target.has_finalizer(FINALIZER) => Effect::add_finalizer(&claim.target),
        Some(volume) if !volume.is_snapshot() => Effect::SnapshotVolume(volume, own_snapshot),
        snapshot => Effect::CreateVolume(handle, bytes, snapshot),
    }))
}

/// Chooses the zone of a volume that does not wait for its pod: one with worker nodes if possible, and with the fewest volumes.
fn any_zone<'a>(class: &Class, observed: &'a VolumeObservation) -> Result<Option<&'a str>, String> {
    let is_allowed = |machine: &&Machine| crate::zones::allows(&class.zones, machine.zone.as_ref());
    let volumes = |machine: &Machine| {
        observed.objects.volumes.iter().filter(|volume| volume.zones.first() == machine.zone.as_ref()).count()
    };
    let machine = observed
        .machines
        .iter()
        .filter(is_allowed)
        .min_by_key(|machine| (!machine.is_worker, volumes(machine)));
    machine.map(|machine| machine.zone.as_deref()).ok_or_else(|| "no node is in a zone that allowedTopologies of the StorageClass lists: add the zone to a NodePool".to_owned())
}

/// Returns the volume or the snapshot with the claim's first content.
fn source(claim: &Claim, observed: &VolumeObservation) -> Result<Option<Handle>, String> {
    let (Some((kind, name)), objects) = (&claim.source, &observed.objects) else { return Ok(None) };
    let is_meant = |other: &Target| other.namespace == claim.target.namespace && other.name == *name;
    let found = if kind == SNAPSHOT {
        objects.snapshots.iter().find(|found| is_meant(found)).and_then(|snapshot| {
            let content =
                objects.contents.iter().find(|found| found.snapshot_uid == snapshot.uid && found.is_ready)?;
            Some((content.handle(), content.is_block))
        })
    } else {
        objects.claims.iter().find(|found| is_meant(&found.target)).and_then(|source| {
            let volume = objects
                .volume(source.volume.as_ref()?)
                .filter(|found| found.claim_uid == source.target.uid)?;
            Some((volume.handle.clone()?, Some(volume.is_block)))
        })
    };
    let (handle, is_block) = found.ok_or_else(|| {
        format!("waiting for {kind} {name}, which does not exist, is not ready, or belongs to another driver")
    })?;
    if is_block.is_some_and(|is_block| is_block != claim.is_block) {
        return Err(format!(
            "the claim has another volumeMode than {kind} {name}: create it with the same one"
        ));
    }
    Ok(Some(handle))
}
