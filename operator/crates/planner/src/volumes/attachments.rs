//! Gives each machine the volumes that `VolumeAttachments` ask for, and no others.
//!
//! A machine loses its volumes with its power, and gets them again here. Only Kubernetes decides when a volume leaves a node, so a dead
//! node keeps its volumes as long as in production.

use serde_json::json;

use super::handle::Handle;
use super::objects::{Attachment, FINALIZER};
use super::observation::VolumeObservation;
use super::step::{Effect, Next, Patch, Step};

pub(super) fn decide(observed: &VolumeObservation) -> Vec<Step> {
    let all: Vec<_> =
        observed.objects.attachments.iter().map(|found| (found, device_of(found, observed))).collect();
    let (mut steps, mut leaving) = (Vec::new(), Vec::new());
    for machine in &observed.machines {
        for handle in machine.attached.keys() {
            let own = all
                .iter()
                .filter(|(found, device)| found.node == machine.node && device.as_ref() == Some(handle));
            let own: Vec<_> = own.map(|(found, _)| &found.target).collect();
            if own.iter().all(|target| target.deleting) {
                let is_shared = is_mounted_together(handle, observed) || observed.holders(handle).count() > 1;
                let effect = Effect::DetachVolume(handle.clone(), machine.name.clone(), is_shared);
                steps.extend(Step::new(own.first().copied(), "FailedDetachVolume", Ok(Some(effect))));
                leaving.extend(own);
            }
        }
    }
    let mut promised = Vec::new();
    for (attachment, _) in all.iter().filter(|(found, _)| !leaving.contains(&&found.target)) {
        let target = &attachment.target;
        let next = if target.deleting {
            Ok(Effect::remove_finalizer(target, FINALIZER))
        } else {
            attach(attachment, observed, &mut promised)
        };
        steps.extend(Step::new(Some(target), "FailedAttachVolume", next));
    }
    steps
}

fn is_mounted_together(handle: &Handle, observed: &VolumeObservation) -> bool {
    observed.shares_kernel
        && observed.objects.volumes_of(handle).map(|volume| volume.is_shared).min() == Some(true)
}

/// Returns the volume that the node needs as a device. The status remembers it, in case a user forces the deletion of the
/// `PersistentVolume` under a running pod.
fn device_of(attachment: &Attachment, observed: &VolumeObservation) -> Option<Handle> {
    match observed.objects.volume(&attachment.volume) {
        Some(volume) => volume.handle.clone().filter(|_| observed.shares_kernel || !volume.is_shared),
        None => Handle::parse(attachment.metadata["device"].as_str()?),
    }
}

/// `promised` has the volumes that earlier steps of this decision attach.
fn attach(attachment: &Attachment, observed: &VolumeObservation, promised: &mut Vec<Handle>) -> Next {
    let Attachment { target, node, volume: name, .. } = attachment;
    let volume =
        observed.objects.volume(name).ok_or_else(|| format!("PersistentVolume \"{name}\" not found"))?;
    let (handle, stored) = observed.find(volume.handle.as_ref())?;
    let record = |key: &str, value: String| {
        let is_current =
            attachment.is_attached && attachment.metadata[key] == value && target.error.is_none();
        let status = json!({"status": {"attached": true, "attachmentMetadata": {key: value}, "attachError": null, "detachError": null}});
        (!is_current).then(|| Effect::RecordAttachment(Patch::new(target, status)))
    };
    if volume.is_shared && !observed.shares_kernel {
        let address = observed.objects.servers.get(&handle).and_then(|server| server.address.as_ref());
        return Ok(address.and_then(|address| record("server", address.clone())));
    }
    let Some(machine) = observed.machine(node).filter(|machine| machine.is_running) else {
        return if attachment.is_attached {
            Ok(None)
        } else {
            Err(format!("the machine of node {node} is not running"))
        };
    };
    if machine.attached.get(&handle) == Some(&stored.bytes) {
        return Ok(record("device", handle.to_string()));
    }
    machine.problem().map_or(Ok(()), Err)?;
    if !attachment.is_attached && !crate::zones::allows(&volume.zones, machine.zone.as_ref()) {
        return Err(format!(
            "volume {handle} is in zone {}, and node {node} is not",
            volume.zones.join(", ")
        ));
    }
    let is_shared = is_mounted_together(&handle, observed);
    if let Some(other) = other_node(attachment, &handle, observed).filter(|_| !is_shared) {
        return Err(format!("volume {handle} is still attached to node {other}"));
    }
    if !target.has_finalizer(FINALIZER) {
        return Ok(Some(Effect::add_finalizer(target)));
    }
    if !is_shared && promised.contains(&handle) {
        return Ok(None);
    }
    promised.push(handle.clone());
    Ok(Some(Effect::AttachVolume(handle, machine.name.clone(), is_shared)))
}

/// Returns another node that has the volume, or that gets it back when its machine starts.
fn other_node<'a>(
    own: &Attachment,
    handle: &'a Handle,
    observed: &'a VolumeObservation,
) -> Option<&'a String> {
    let granted = observed
        .objects
        .attachments
        .iter()
        .filter(|other| other.is_attached && device_of(other, observed).as_ref() == Some(handle));
    observed
        .holders(handle)
        .map(|machine| &machine.node)
        .chain(granted.map(|other| &other.node))
        .find(|node| **node != own.node)
}
