//! Everything that the reconcile of a `ClusterSnapshot` loads for it.

use seedbed_planner::snapshot::Contents;

use super::plan::Plan;

/// What the effects and the status need.
#[derive(Default)]
pub struct Scope {
    /// What a snapshot that is not complete would contain now.
    pub plan: Option<Plan>,
    pub stored: Option<Contents>,
    pub size_bytes: Option<u64>,
    /// How much of that size is memory.
    pub memory_bytes: u64,
}
