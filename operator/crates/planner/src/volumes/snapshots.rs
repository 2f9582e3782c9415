//! Takes and deletes the snapshots of `VolumeSnapshotContents`, which Kubernetes' snapshot controller creates.

use serde_json::json;

use super::capacity::Capacity;
use super::objects::Content;
use super::observation::VolumeObservation;
use super::step::{Effect, Next, Patch, Step};

/// The snapshot controller adds this finalizer, and leaves its removal to the driver.
const FINALIZER: &str = "snapshot.storage.kubernetes.io/volumesnapshotcontent-bound-protection";

pub(super) fn decide(
    content: &Content,
    observed: &VolumeObservation,
    capacity: &mut Capacity,
) -> Option<Step> {
    let next = if content.target.deleting && content.is_released {
        Ok(delete(content, observed))
    } else {
        take(content, observed, capacity)
    };
    Step::new(Some(&content.target), "SnapshotCreationFailed", next)
}

fn delete(content: &Content, observed: &VolumeObservation) -> Option<Effect> {
    let handle = content.handle();
    let is_last = observed.objects.contents.iter().filter(|other| other.handle() == handle).count() == 1;
    match observed.stored.get(&handle) {
        Some(stored) if is_last && (!content.retains || stored.is_unfinished) => {
            Some(Effect::DeleteVolume(handle))
        }
        _ => Effect::remove_finalizer(&content.target, FINALIZER),
    }
}

fn take(content: &Content, observed: &VolumeObservation, capacity: &mut Capacity) -> Next {
    let handle = content.handle();
    // A snapshot that is lost must not be taken again, because it would have later data.
    if content.is_ready {
        return observed.find(Some(&handle)).map(|_| None);
    }
    if let Some(stored) = observed.finished(&handle) {
        let status = json!({"status": {
            "snapshotHandle": handle, "readyToUse": true, "restoreSize": stored.bytes, "error": null,
            "creationTime": observed.now.as_second().saturating_mul(1_000_000_000),
        }});
        return Ok(Some(Effect::RecordVolumeSnapshot(Patch::new(&content.target, status))));
    }
    let (volume, stored) = observed.find(content.source.as_ref())?;
    if !observed.stored.contains_key(&handle) {
        capacity.add(stored.data_bytes)?;
    }
    Ok(content.target.has_finalizer(FINALIZER).then_some(Effect::SnapshotVolume(volume, handle)))
}
