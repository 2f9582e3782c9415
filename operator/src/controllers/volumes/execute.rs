//! Executes one effect on a volume. Every effect is idempotent.

use kube::ResourceExt;
use seedbed_crds::DevMachine;
use seedbed_hypervisor::PowerState;
use seedbed_planner::volumes::{Effect, Handle};

use super::observe::Scope;
use crate::error::ReconcileError;
use crate::kube_ext::events::EventType;
use crate::reconcile::ControllerContext;

pub async fn execute(effect: Effect, scope: &Scope, ctx: &ControllerContext) -> Result<(), ReconcileError> {
    let Scope { storage, volumes, machines, .. } = scope;
    match effect {
        Effect::AddVolumeFinalizer(patch)
        | Effect::RemoveVolumeFinalizer(patch)
        | Effect::RescheduleClaim(patch)
        | Effect::RecordAttachment(patch)
        | Effect::RecordVolumeSnapshot(patch)
        | Effect::RecordVolumeError(patch) => storage.patch(&patch).await?,
        Effect::RecordExpansion { claim, volume } => {
            storage.patch(&claim).await?;
            storage.patch(&volume).await?;
        }
        Effect::CreatePersistentVolume(volume) => storage.create(&volume.persistent_volume()).await?,
        Effect::PublishVolumeEvent(warning) => storage.create(&warning.event()).await?,
        Effect::CreateShareServer(server) => {
            storage.create(&server.persistent_volume()).await?;
            storage.create(&server.claim()).await?;
            storage.create(&server.service()).await?;
            storage.create(&server.deployment()).await?;
        }
        Effect::DeletePersistentVolume(target) | Effect::DeleteShareServer(target) => {
            storage.delete(&target).await?;
        }
        Effect::CreateVolume { volume, bytes, from_snapshot } => {
            volumes.create(&volume, bytes, from_snapshot.as_ref()).await?;
        }
        Effect::SnapshotVolume { volume, snapshot } => volumes.snapshot(&volume, &snapshot, machines).await?,
        Effect::GrowVolume { volume, bytes } => volumes.grow(&volume, bytes).await?,
        Effect::DeleteVolume(handle) => volumes.delete(&handle).await?,
        Effect::AttachVolume { volume, machine, sharing } => {
            volumes.attach(&volume, find_machine(machines, &machine)?, sharing).await?;
        }
        Effect::DetachVolume { volume, machine, sharing, may_cut_power } => {
            let machine = find_machine(machines, &machine)?;
            if let Err(error) = volumes.detach(&volume, machine, sharing).await {
                if !may_cut_power || error.host_unreachable() {
                    return Err(error.into());
                }
                tracing::warn!(%error, %volume, "the machine did not release the volume; powering it off");
                volumes.cut_power(machine).await?;
            }
            report_power_cut(&volume, machine, scope, ctx).await?;
        }
    }
    Ok(())
}

fn find_machine<'a>(machines: &'a [DevMachine], name: &str) -> Result<&'a DevMachine, ReconcileError> {
    let machine = machines.iter().find(|machine| machine.name_any() == name);
    machine.ok_or_else(|| ReconcileError::Gone { object: format!("DevMachine {name}") })
}

/// Publishes an event if detaching the volume has powered the machine off.
async fn report_power_cut(
    volume: &Handle,
    machine: &DevMachine,
    scope: &Scope,
    ctx: &ControllerContext,
) -> Result<(), ReconcileError> {
    if machine.metadata.deletion_timestamp.is_some() {
        return Ok(());
    }
    let domain = scope.volumes.domain(machine).await?;
    if domain.is_some_and(|domain| domain.power == PowerState::Off) {
        let note = format!(
            "powered off, because Kubernetes detached volume {volume} while the machine was still using it"
        );
        ctx.events.publish(machine, EventType::Warning, "PoweredOffForVolume", "Detach", note).await;
    }
    Ok(())
}
