//! Access to the guest of a machine.

use std::sync::Arc;

use seedbed_crds::{DevCluster, DevMachine};
use seedbed_guest_agent::{Guest, Sleep};
use seedbed_hypervisor::{Hypervisor, Owner};
use seedbed_planner::names;

use crate::kube_ext::metadata;
use crate::runtime::Clock;

/// Returns the name of the machine's domain, the owner in the domain's metadata, and the guest.
pub fn guest_of(
    machine: &DevMachine,
    cluster: &DevCluster,
    hypervisor: Arc<dyn Hypervisor>,
    clock: &Arc<dyn Clock>,
) -> (String, Owner, Guest) {
    let owner = machine_owner(machine, cluster_owner(cluster));
    let domain = names::domain(&owner.namespace, &metadata::name(machine));
    let sleep: Arc<dyn Sleep> = clock.clone();
    let guest = Guest::new(hypervisor, domain.clone(), owner.clone(), sleep);
    (domain, owner, guest)
}

pub fn cluster_owner(cluster: &DevCluster) -> Owner {
    Owner {
        seed_uid: None,
        namespace: metadata::namespace(cluster),
        cluster: metadata::name(cluster),
        cluster_uid: metadata::uid(cluster),
        machine: None,
        machine_uid: None,
    }
}

pub fn machine_owner(machine: &DevMachine, cluster: Owner) -> Owner {
    Owner { machine: Some(metadata::name(machine)), machine_uid: Some(metadata::uid(machine)), ..cluster }
}
