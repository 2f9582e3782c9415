//! A cluster pool and a claim from Git. The pool may have no members, so the claim waits, and no machine starts.

use std::fs;

use super::argocd::{argocd, is_synced};
use super::git;
use super::monitoring;
use super::prometheus::Prometheus;
use crate::terminal::Terminal;
use crate::versions;

const CLAIM: &str = "\
apiVersion: seedbed.dev/v1alpha1
kind: ClusterClaim
metadata: {name: tester}
spec: {poolRef: {name: ci}, lifetime: 90m}
";

pub fn add_and_remove(t: &Terminal, prometheus: &Prometheus) {
    let pool = format!(
        "\
apiVersion: seedbed.dev/v1alpha1
kind: ClusterPool
metadata: {{name: ci}}
spec:
  size: 0
  maxSize: 0
  template:
    spec: {{version: {}}}
    nodePools:
      workers: {{replicas: 1}}
",
        versions::default()
    );
    fs::create_dir(t.here("clusters/ci")).unwrap();
    t.write("clusters/ci/pool.yaml", pool);
    git::commit(t, "Add a cluster pool");
    t.wait_for(180, "the cluster pool is Healthy", || is_synced(t, "cluster-ci", "Healthy"));
    t.write("clusters/ci/claim.yaml", CLAIM);
    git::commit(t, "Add a claim");
    t.wait_for(180, "the waiting claim is Progressing", || is_synced(t, "cluster-ci", "Progressing"));
    monitoring::check_panels_of_cluster_pools(t, prometheus);
    t.command("git rm --quiet -r clusters/ci").run();
    git::commit(t, "Delete the cluster pool and the claim");
    t.wait_for(180, "Argo CD has deleted both, and their application", || {
        t.seed("get clusterpools,clusterclaims --output name").prints("")?;
        argocd(t, "get application cluster-ci --ignore-not-found --output name").prints("")
    });
}
