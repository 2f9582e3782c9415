//! Finds the machine that a user means by the name of a node.

use kube::ResourceExt as _;
use seedbed_crds::{DevCluster, DevMachine};

use crate::{error::Error, seed_cluster::SeedCluster};

/// Returns the machine with this name, or else the one whose node has it. Clones do not count, because they repeat the names of their
/// source.
pub(super) async fn machine(seed: &SeedCluster, name: &str) -> Result<DevMachine, Error> {
    let not_found = match seed.get(name).await {
        Err(error @ Error::NotFound { .. }) => error,
        result => return result,
    };
    let mut matching = Vec::new();
    for machine in seed.in_own_namespace().list::<DevMachine>().await? {
        if machine.node_name() == name
            && seed.get::<DevCluster>(&machine.spec.cluster_ref.name).await?.spec.source.is_none()
        {
            matching.push(machine);
        }
    }
    if matching.len() > 1 {
        let names: Vec<_> = matching.iter().map(DevMachine::name_any).collect();
        return Err(Error::message(format!(
            "several clusters have a node named {name}: use the name of its machine, {}",
            names.join(" or ")
        )));
    }
    matching.pop().ok_or(not_found)
}
