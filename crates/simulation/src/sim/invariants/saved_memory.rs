//! Memory is loaded only with the disks and volumes that it was saved with.

use std::collections::{BTreeMap, BTreeSet};

use seedbed_hypervisor::{DomainInfo, Inventory, PowerState, Verb};

use crate::call::Call;

#[derive(Default)]
pub struct SavedMemory {
    /// The UIDs of the machines whose disks or volumes may have changed since they were created, or since their memory was last saved.
    changed: BTreeSet<String>,
    /// The machines that were not off before the current call, with their volumes.
    on: BTreeMap<String, BTreeSet<String>>,
    /// The volumes that each machine had when its memory was saved.
    saved: BTreeMap<String, BTreeSet<String>>,
}

impl SavedMemory {
    /// Returns the violation if the call must not succeed.
    pub fn before_host_change(&mut self, call: &Call, contents: &Inventory) -> Option<String> {
        self.on = machines_that_are_on(contents);
        let running = contents.domains.iter().filter(|domain| domain.power == PowerState::Running);
        self.changed.extend(running.filter_map(machine_of));
        let machine = call.owner.as_ref()?.machine_uid.as_ref()?;
        let loads = call.host_verb == Some(Verb::LoadMemory) && !self.on.contains_key(machine);
        (loads && self.changed.contains(machine))
            .then(|| "loads memory after the machine's disks or volumes have changed".to_owned())
    }

    pub fn after_host_change(&mut self, call: &Call, contents: &Inventory) {
        let on = machines_that_are_on(contents);
        match call.host_verb {
            Some(Verb::StartDomain) => self.changed.extend(
                call.owner
                    .as_ref()
                    .and_then(|owner| owner.machine_uid.clone())
                    .filter(|uid| on.contains_key(uid)),
            ),
            Some(Verb::SaveMemory) => {
                for (machine, volumes) in self.on.iter().filter(|(machine, _)| !on.contains_key(*machine)) {
                    self.changed.remove(machine);
                    self.saved.insert(machine.clone(), volumes.clone());
                }
            }
            Some(Verb::AttachVolume) => {
                let is_taken =
                    |volumes: &BTreeSet<String>| on.values().any(|others| !others.is_disjoint(volumes));
                self.changed.extend(
                    self.saved
                        .iter()
                        .filter(|(_, volumes)| is_taken(volumes))
                        .map(|(machine, _)| machine.clone()),
                );
            }
            _ => {}
        }
    }
}

fn machine_of(domain: &DomainInfo) -> Option<String> {
    domain.owner.as_ref()?.machine_uid.clone()
}

fn machines_that_are_on(contents: &Inventory) -> BTreeMap<String, BTreeSet<String>> {
    let on = contents.domains.iter().filter(|domain| domain.power != PowerState::Off);
    on.filter_map(|domain| Some((machine_of(domain)?, domain.attached_volumes.keys().cloned().collect())))
        .collect()
}
