//! Conditions of all kinds.

use seedbed_crds::{
    ClusterRestore, ClusterSnapshot, ClusterUpgrade, Condition, DevCluster, DevMachine, HypervisorHost,
    KubernetesRelease, NodePool,
};

/// An object whose status has conditions.
pub trait HasConditions {
    /// Returns the conditions; none if the object has no status yet.
    fn conditions(&self) -> &[Condition];

    fn condition(&self, type_: &str) -> Option<&Condition> {
        find(self.conditions(), type_)
    }
}

macro_rules! has_conditions {
    ($($kind:ty),+) => {
        $(impl HasConditions for $kind {
            fn conditions(&self) -> &[Condition] {
                self.status.as_ref().map(|s| s.conditions.as_slice()).unwrap_or_default()
            }
        })+
    };
}

has_conditions!(
    ClusterRestore,
    ClusterSnapshot,
    ClusterUpgrade,
    DevCluster,
    NodePool,
    DevMachine,
    HypervisorHost,
    KubernetesRelease
);

pub fn find<'a>(conditions: &'a [Condition], type_: &str) -> Option<&'a Condition> {
    conditions.iter().find(|c| c.type_ == type_)
}
