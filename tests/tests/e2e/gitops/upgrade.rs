//! Upgrades the cluster `dev` with commits. It has the two nodes of a new repository.

use super::argocd::is_synced;
use super::git;
use super::steps::{CLUSTER_FILE, dev};
use crate::terminal::Terminal;

/// Starts an upgrade, and reverts its commit during the soak.
pub fn roll_back(t: &Terminal, old: &str, new: &str) {
    git::replace(t, CLUSTER_FILE, &format!("version: {old}"), &format!("version: {new}"));
    git::commit(t, "Upgrade");
    t.wait_for(180, "the cluster is Progressing", || is_synced(t, "cluster-dev", "Progressing"));
    t.wait_for(1200, "the new control plane soaks", || {
        t.seed("get clusterupgrades").field("{.items[0].status.phase}").prints("Soak")
    });
    t.check("the cluster is still Progressing", is_synced(t, "cluster-dev", "Progressing"));
    t.check("its API server has the new version", dev(t, "").has_server_version(new));
    git::revert(t);
    t.wait_for(180, "it is Progressing while it is rolled back", || {
        is_synced(t, "cluster-dev", "Progressing")
    });
    t.wait_for(900, "it is Healthy", || is_synced(t, "cluster-dev", "Healthy"));
    t.check("its API server has the old version", dev(t, "").has_server_version(old));
}

/// Starts an upgrade that needs an approval, and approves it in a second commit.
pub fn approve(t: &Terminal, old: &str, new: &str) {
    let manual = format!("version: {new}\n  upgrade: {{approval: Manual}}");
    git::replace(t, CLUSTER_FILE, &format!("version: {old}"), &manual);
    git::commit(t, "Upgrade after an approval");
    t.wait_for(1800, "it is Suspended until somebody approves", || is_synced(t, "cluster-dev", "Suspended"));
    git::replace(t, CLUSTER_FILE, "approval: Manual", &format!("approval: Manual, approvedVersion: {new}"));
    git::commit(t, "Approve");
    t.wait_for(180, "the cluster is Progressing", || is_synced(t, "cluster-dev", "Progressing"));
    t.wait_for(1800, "it is Healthy", || is_synced(t, "cluster-dev", "Healthy"));
    t.check(
        "all nodes have the new version",
        dev(t, "get nodes")
            .field("{.items[*].status.nodeInfo.kubeletVersion}")
            .prints(&format!("{new} {new}")),
    );
}
