//! The operator changes no resource of another owner.

use seedbed_hypervisor::{Inventory, Verb};

use crate::call::Call;

/// Returns the violation if a call would change a resource of another owner. The host must reject such a call.
pub(crate) fn foreign_object(call: &Call, contents: &Inventory) -> Option<String> {
    let of = call.owner.as_ref()?;
    match call.host_verb? {
        Verb::DefineDomain
        | Verb::ResizeDomain
        | Verb::StartDomain
        | Verb::ShutdownDomain
        | Verb::SuspendDomain
        | Verb::SetLink
        | Verb::DestroyDomain
        | Verb::UndefineDomain
        | Verb::AttachDisk
        | Verb::DetachDisk
        | Verb::AttachVolume
        | Verb::DetachVolume
        | Verb::CreateSnapshot
        | Verb::CopyDisks
        | Verb::SaveMemory
        | Verb::LoadMemory
        | Verb::SetClock
        | Verb::CommitSnapshot
        | Verb::RevertToSnapshot => {
            let found = contents.domains.iter().find(|d| d.name == call.object)?;
            let is_its = found.owner.as_ref().is_some_and(|owner| owner.same_machine(of));
            (!is_its).then(|| format!("changes domain {}, which has another owner", found.name))
        }
        Verb::EnsureNetwork | Verb::ReserveAddress | Verb::ReleaseAddress | Verb::DeleteNetwork => {
            let found = contents.networks.iter().find(|n| n.name == call.object)?;
            let is_its = found.owner.as_ref().is_some_and(|owner| owner.same_cluster(of));
            (!is_its).then(|| format!("changes network {}, which has another owner", found.name))
        }
        Verb::CreateVolume
        | Verb::UploadVolume
        | Verb::DeleteVolume
        | Verb::DisownDomain
        | Verb::DisownNetwork
        | Verb::AgentCommand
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
