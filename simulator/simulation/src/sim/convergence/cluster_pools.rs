//! The end of a run with cluster pools. It has no reference run, because the names of members depend on the course of events.

use seedbed_planner::names;
use serde_json::{Value, json};

use super::reason;
use crate::sim::SimulationRun;
use crate::sim::queries::{is_ready_and_current, name, owner, path, uid};
use crate::sim::schedule::CLUSTERS;

/// More GiB than all machines of a run need.
const ENOUGH_MEMORY: u64 = 128;

impl SimulationRun {
    /// Stops all faults, and checks that the cluster pools fill, that all claims are served, and that deleting both leaves nothing.
    pub(crate) async fn check_convergence_of_cluster_pools(&mut self) -> Result<(), String> {
        self.limit_memory(ENOUGH_MEMORY);
        for (kind, spec) in [
            ("ClusterPool", json!({"running": null, "maxSize": null})),
            ("ClusterClaim", json!({"lifetime": null})),
        ] {
            for object in self.env.list(kind) {
                self.env.patch_spec(kind, name(&object), &spec).map_err(|error| error.message)?;
            }
        }
        self.stop_faults();
        self.wait_until_idle().await?;
        self.env.note("=== the user deletes everything");
        let mut own = self.env.list("DevCluster");
        own.retain(|cluster| CLUSTERS.contains(&name(cluster)));
        for object in [self.env.list("ClusterPool"), self.env.list("ClusterClaim"), own].concat() {
            self.delete(object["kind"].as_str().unwrap_or_default(), &object);
        }
        self.wait_until_nothing_is_left().await
    }

    /// Returns true if each cluster pool has its size, and each claim has its cluster or says correctly why it has none.
    pub(super) fn have_cluster_pools_settled(&self) -> bool {
        let is_full = |pool: &Value| {
            let members = self.clusters_of("ClusterPool", pool).len();
            is_ready_and_current(pool)
                && pool["spec"]["size"] == members
                && pool["status"]["available"] == members
        };
        self.env.list("ClusterPool").iter().all(is_full)
            && self.env.list("ClusterClaim").iter().all(|claim| self.has_settled(claim))
    }

    fn has_settled(&self, claim: &Value) -> bool {
        let kubeconfig =
            |secret: String| self.env.get("Secret", &secret).map(|found| found["data"]["value"].clone());
        let own = kubeconfig(names::claim_secret(name(claim)));
        match (self.clusters_of("ClusterClaim", claim).as_slice(), reason(claim, "Stalled")) {
            ([cluster], None) => {
                is_ready_and_current(claim)
                    && claim["status"]["cluster"] == name(cluster)
                    && own.is_some()
                    && own == kubeconfig(format!("{}-kubeconfig", name(cluster)))
            }
            ([], Some("ClaimedClusterDeleted")) => own.is_none(),
            ([], Some("ClusterPoolNotFound")) => {
                let pool = path(claim, &["spec", "poolRef", "name"]).unwrap_or_default();
                self.env.get("ClusterPool", pool).is_none()
            }
            _ => false,
        }
    }

    fn clusters_of(&self, kind: &str, object: &Value) -> Vec<Value> {
        let mut clusters = self.env.list("DevCluster");
        clusters.retain(|cluster| owner(cluster, kind).as_deref() == Some(uid(object)));
        clusters
    }
}
