//! The effects on volumes, and how a user learns that one is impossible or has failed.

use jiff::Timestamp;
use serde_json::{Value, json};

use super::handle::Handle;
use super::objects::{DRIVER, FINALIZER, Resource, Target};
use crate::names::digest;

/// A merge patch that applies only to the observed version of an object. One with `status` goes to that subresource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Patch {
    pub target: Box<Target>,
    pub body: Value,
}

impl Patch {
    pub(super) fn new(target: &Target, mut body: Value) -> Self {
        body["metadata"]["resourceVersion"] = json!(target.version);
        Self { target: Box::new(target.clone()), body }
    }
}

crate::effect::effects! {
    pub enum Effect of "DevCluster" {
        AddVolumeFinalizer(Patch) => "adding the finalizer to a storage object",
        RemoveVolumeFinalizer(Patch) => "removing the finalizer from a storage object",
        /// Let the scheduler choose another node for a claim.
        RescheduleClaim(Patch) => "removing a deleted node from a claim",
        /// Create a volume of this size, empty or from a snapshot.
        CreateVolume(Handle, u64, Option<Handle>) => "creating a volume",
        /// Copy the volume to the snapshot.
        SnapshotVolume(Handle, Handle) => "taking a snapshot of a volume",
        GrowVolume(Handle, u64) => "expanding a volume",
        DeleteVolume(Handle) => "deleting a volume or a volume snapshot",
        /// With the name of the machine, and whether others may have the volume too.
        AttachVolume(Handle, String, bool) => "attaching a volume",
        DetachVolume(Handle, String, bool) => "detaching a volume",
        CreatePersistentVolume(Value) => "creating a PersistentVolume",
        DeletePersistentVolume(Target) => "deleting a PersistentVolume",
        CreateShareServer(Vec<(Resource, Value)>) => "creating the NFS server of a volume",
        DeleteShareServer(Target) => "deleting the NFS server of a volume",
        RecordAttachment(Patch) => "recording that a volume is attached",
        /// The claim comes first, because the kubelet reads it as soon as the `PersistentVolume` has changed.
        RecordExpansion(Patch, Patch) => "recording the new size of a volume",
        RecordVolumeSnapshot(Patch) => "recording that a volume snapshot is ready",
        RecordVolumeError(Patch) => "recording the error of a storage object",
        PublishVolumeEvent(Value) => "publishing the error of a storage object",
    }
}

impl Effect {
    pub(super) fn add_finalizer(target: &Target) -> Self {
        let finalizers = [target.finalizers.as_slice(), &[FINALIZER.to_owned()]].concat();
        Self::AddVolumeFinalizer(Patch::new(target, json!({"metadata": {"finalizers": finalizers}})))
    }

    pub(super) fn remove_finalizer(target: &Target, finalizer: &str) -> Option<Self> {
        let others: Vec<_> = target.finalizers.iter().filter(|found| *found != finalizer).collect();
        target.has_finalizer(finalizer).then(|| {
            Self::RemoveVolumeFinalizer(Patch::new(target, json!({"metadata": {"finalizers": others}})))
        })
    }
}

/// The next effect for an object; none if it needs none now. The error says what the user has to change.
pub(super) type Next = Result<Option<Effect>, String>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Step {
    /// The object that the step is for, and the reason that Kubernetes' own controllers give to such a failure.
    subject: Option<(Target, &'static str)>,
    pub action: Result<Effect, String>,
}

impl Step {
    pub(super) fn new(target: Option<&Target>, reason: &'static str, next: Next) -> Option<Self> {
        next.transpose().map(|action| Self { subject: target.map(|target| (target.clone(), reason)), action })
    }

    /// Puts the object before a problem.
    pub fn describe(&self, problem: &str) -> String {
        self.subject.as_ref().map_or_else(|| problem.to_owned(), |(target, _)| format!("{target}: {problem}"))
    }

    /// Returns the effect that shows a problem in the child cluster; none if the object's status shows it already.
    pub fn report(&self, problem: &str, now: Timestamp) -> Option<Effect> {
        let (target, reason) = self.subject.as_ref()?;
        let (message, time) = (&problem[..problem.floor_char_boundary(1000)], time(now));
        let field = match target.resource {
            Resource::VolumeAttachment if target.deleting => "detachError",
            Resource::VolumeAttachment => "attachError",
            Resource::VolumeSnapshotContent => "error",
            resource => {
                let namespace = if target.namespace.is_empty() { "default" } else { &target.namespace };
                return Some(Effect::PublishVolumeEvent(json!({
                    "metadata": {"namespace": namespace, "name": format!("seedbed.{}", &digest(&[&target.uid, message])[..20])},
                    "involvedObject": {
                        "apiVersion": resource.api_version(), "kind": resource.to_string(),
                        "namespace": target.namespace, "name": target.name, "uid": target.uid,
                    },
                    "type": "Warning", "reason": reason, "message": message, "source": {"component": DRIVER},
                    "count": 1, "firstTimestamp": time, "lastTimestamp": time,
                })));
            }
        };
        let status = json!({"status": {field: {"message": message, "time": time}}});
        (target.error.as_deref() != Some(message))
            .then(|| Effect::RecordVolumeError(Patch::new(target, status)))
    }
}

pub(super) fn time(now: Timestamp) -> String {
    now.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}
