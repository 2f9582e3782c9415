//! Cluster pools, claims and `cluster run` with real clusters. Each cluster costs a minute, so each serves several checks.

mod benchmark;
mod from_snapshot;
mod from_template;

pub use self::benchmark::benchmark;
pub use self::from_snapshot::claims_and_runs_get_clones;
pub use self::from_template::killed_run_expires_and_claim_wakes_a_member;
use crate::terminal::Terminal;

/// Takes the snapshot `platform` of a cluster with one node and the `ConfigMap` `stack`, and deletes that cluster.
fn take_platform_snapshot(t: &Terminal) {
    t.seedbed("cluster create base --no-default-addons --memory 2Gi").run();
    t.child("base", "create configmap stack").run();
    t.seedbed("snapshot create base platform").run();
    t.seedbed("cluster delete base").run();
}

fn is_deleted(t: &Terminal, cluster: &str) -> Result<(), String> {
    t.seed("get devcluster --ignore-not-found --output name").arg(cluster).prints("")
}
