//! Executes one effect on a volume. Every effect is idempotent.

use kube::ResourceExt;
use seedbed_hypervisor::PowerState;
use seedbed_planner::volumes::{Effect, Resource};

use super::observe::Scope;
use crate::error::ReconcileError;
use crate::kube_ext::events::EventType;
use crate::reconcile::ControllerContext;

pub async fn execute(effect: Effect, scope: &Scope, ctx: &ControllerContext) -> Result<(), ReconcileError> {
    let Scope { storage, volumes, machines, .. } = scope;
    let machine = |name: &str| {
        machines
            .iter()
            .find(|found| found.name_any() == name)
            .ok_or_else(|| ReconcileError::Gone { object: format!("DevMachine {name}") })
    };
    match effect {
        Effect::AddVolumeFinalizer(patch)
        | Effect::RemoveVolumeFinalizer(patch)
        | Effect::RescheduleClaim(patch)
        | Effect::RecordAttachment(patch)
        | Effect::RecordVolumeSnapshot(patch)
        | Effect::RecordVolumeError(patch) => storage.patch(&patch).await?,
        Effect::RecordExpansion(claim, volume) => {
            storage.patch(&claim).await?;
            storage.patch(&volume).await?;
        }
        Effect::CreatePersistentVolume(object) => storage.create(Resource::PersistentVolume, object).await?,
        Effect::PublishVolumeEvent(object) => storage.create(Resource::Event, object).await?,
        Effect::CreateShareServer(objects) => {
            for (resource, object) in objects {
                storage.create(resource, object).await?;
            }
        }
        Effect::DeletePersistentVolume(target) | Effect::DeleteShareServer(target) => {
            storage.delete(&target).await?;
        }
        Effect::CreateVolume(handle, bytes, snapshot) => {
            volumes.create(&handle, bytes, snapshot.as_ref()).await?;
        }
        Effect::SnapshotVolume(volume, snapshot) => volumes.snapshot(&volume, &snapshot, machines).await?,
        Effect::GrowVolume(handle, bytes) => volumes.grow(&handle, bytes).await?,
        Effect::DeleteVolume(handle) => volumes.delete(&handle).await?,
        Effect::AttachVolume(handle, name, shared) => {
            volumes.attach(&handle, machine(&name)?, shared).await?;
        }
        Effect::DetachVolume(handle, name, shared) => {
            let machine = machine(&name)?;
            volumes.detach(&handle, machine, shared).await?;
            if machine.metadata.deletion_timestamp.is_none()
                && volumes.domain(machine).await?.is_some_and(|domain| domain.power == PowerState::Off)
            {
                let note = format!(
                    "powered off, because Kubernetes detached volume {handle} while the machine was still using it"
                );
                ctx.events.publish(machine, EventType::Warning, "PoweredOffForVolume", "Detach", note).await;
            }
        }
    }
    Ok(())
}
