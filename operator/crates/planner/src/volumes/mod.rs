//! Decides what the controller of a cloud's CSI driver and its sidecars would do for a child cluster.
//!
//! Every object of the child cluster is untrusted. It names volumes only by their [`Handle`], which means something only within that
//! cluster. A volume is deleted only for an object that asks for it, never because an object is missing.

mod attachments;
mod capacity;
mod claims;
mod handle;
mod objects;
mod observation;
mod persistent_volumes;
mod request;
mod share;
mod snapshots;
mod step;
#[cfg(test)]
mod tests;

pub use capacity::Capacity;
pub use handle::{Handle, cluster_id, cluster_of_volume, volume_prefix};
pub use objects::{DRIVER, Objects, Resource, Target};
pub use observation::{Machine, Stored, VolumeObservation};
pub use share::IMAGE;
pub use step::{Effect, Patch, Step};

/// Returns at most one step for each object. The steps do not depend on each other, so one that fails holds up no other.
pub fn decide(observed: &VolumeObservation) -> Vec<Step> {
    let (objects, mut capacity) = (
        &observed.objects,
        observed
            .stored
            .iter()
            .map(|(handle, stored)| stored.cost(handle))
            .fold(observed.capacity.clone(), Capacity::with_existing),
    );
    // Pods wait for these, and a copy can take long.
    let mut steps = attachments::decide(observed);
    steps.extend(objects.claims.iter().filter_map(|claim| claims::decide(claim, observed, &mut capacity)));
    steps.extend(
        objects.contents.iter().filter_map(|content| snapshots::decide(content, observed, &mut capacity)),
    );
    steps.extend(
        objects
            .volumes
            .iter()
            .filter_map(|volume| persistent_volumes::decide(volume, observed, &mut capacity)),
    );
    steps
}
