//! The timing profile of a cluster.

use seedbed_crds::{DevCluster, HypervisorHost, TimingProfile};

use crate::capabilities;

/// Returns the profile with which the cluster was initialized. Before that, the profile of its host counts,
/// and without one, `Relaxed` if the host emulates guests.
pub fn for_cluster(cluster: &DevCluster, host: &HypervisorHost) -> TimingProfile {
    let initialized_with = cluster.status.as_ref().filter(|s| s.initialized).and_then(|s| s.timing_profile);
    initialized_with.or(host.spec.timing_profile).unwrap_or(
        if capabilities::of(&host.spec).emulates_processors {
            TimingProfile::Relaxed
        } else {
            TimingProfile::Standard
        },
    )
}
