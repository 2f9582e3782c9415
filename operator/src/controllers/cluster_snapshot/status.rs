//! Builds the status of a `ClusterSnapshot` from the observation and the decision.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use seedbed_crds::conditions::Reason;
use seedbed_crds::quantity::display;
use seedbed_crds::{ClusterSnapshot, ClusterSnapshotStatus};
use seedbed_planner::conditions::{ReadySummary, merge_conditions};
use seedbed_planner::decision::Wait;
use seedbed_planner::effect::Effect as _;
use seedbed_planner::expiry::Expiry;
use seedbed_planner::snapshot::Contents;
use seedbed_planner::snapshot::take::Decision;

use super::scope::Scope;
use crate::reconcile::ControllerContext;
use crate::resources::snapshot;

/// The phase of a complete snapshot without a control plane.
const PARTIAL: &str = "Partial";

pub fn build(
    snapshot: &ClusterSnapshot,
    decision: &Decision,
    scope: &Scope,
    expiry: Expiry,
    ctx: &ControllerContext,
) -> ClusterSnapshotStatus {
    let old = snapshot.status.clone().unwrap_or_default();
    let generation = snapshot.metadata.generation;
    let reason = if snapshot.metadata.deletion_timestamp.is_some() {
        Reason::Deleting
    } else {
        Reason::TakingSnapshot
    };
    let summary = match decision {
        Decision::Done => ReadySummary::Ready,
        Decision::Run(effect) => ReadySummary::from(&Wait::new(reason, effect.describe())),
        Decision::Wait(wait) => wait.into(),
    };
    let stored = scope.stored.as_ref();
    let is_partial = *decision == Decision::Done && stored.is_some_and(Contents::is_partial);
    let contents = stored.or(scope.plan.as_ref().map(|plan| &plan.contents));
    ClusterSnapshotStatus {
        observed_generation: generation,
        conditions: merge_conditions(&old.conditions, summary.conditions(), generation, ctx.clock.now()),
        phase: Some(if is_partial { PARTIAL } else { summary.phase() }.to_owned()),
        host: contents.map(|contents| contents.host.clone()).or(old.host),
        cluster: contents.map(|contents| contents.name.clone()).or(old.cluster),
        version: stored.map(|contents| contents.version.clone()).or(old.version),
        node_cidr: contents.map(|contents| contents.node_cidr.to_string()).or(old.node_cidr),
        machines: stored.and_then(|contents| i32::try_from(contents.machines.len()).ok()).or(old.machines),
        size: scope.size_bytes.map(rounded).or(old.size),
        memory_size: match scope.size_bytes {
            Some(_) => (scope.memory_bytes > 0).then(|| rounded(scope.memory_bytes)),
            None => old.memory_size,
        },
        taken_at: snapshot::taken_at(snapshot).map(Time),
        expires_at: expiry.expires_at.map(Time),
        expiry_warned_at: expiry.warned_at.map(Time),
    }
}

fn rounded(bytes: u64) -> String {
    display(bytes.next_multiple_of(1 << 20))
}
