//! The operator deletes nothing that a running domain uses.

use seedbed_hypervisor::{DomainInfo, Inventory, Owner, PowerState, Verb};
use seedbed_planner::names::is_volume_of;

use crate::call::Call;

/// Returns the violation if a call deletes something that a running domain uses.
pub(crate) fn order_violation(call: &Call, contents: &Inventory) -> Option<String> {
    let domain_of = |is_its: &dyn Fn(&Owner) -> bool| {
        let is_on = |d: &&DomainInfo| d.power != PowerState::Off;
        let mut running = contents.domains.iter().filter(is_on);
        let found = running.find(|d| d.owner.as_ref().is_some_and(is_its));
        found.map(|d| d.name.clone())
    };
    match call.host_verb? {
        Verb::DeleteVolume => {
            let is_its = |owner: &Owner| {
                let machine = owner.machine_uid.as_deref();
                machine.is_some_and(|uid| is_volume_of(&call.object, uid))
            };
            domain_of(&is_its).map(|name| format!("deletes a volume while its domain {name} runs"))
        }
        Verb::ReleaseAddress => {
            let of = call.owner.as_ref()?;
            domain_of(&|owner| owner.same_machine(of))
                .map(|name| format!("releases an address while its domain {name} runs"))
        }
        Verb::EnsureNetwork
        | Verb::ReserveAddress
        | Verb::DeleteNetwork
        | Verb::CreateVolume
        | Verb::UploadVolume
        | Verb::DefineDomain
        | Verb::StartDomain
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
        | Verb::Volume => None,
    }
}
