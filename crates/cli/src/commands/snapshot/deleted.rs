//! Deleted clusters: names their final snapshots, and creates their objects again.

use kube::{ResourceExt, api::ListParams};
use seedbed_crds::{
    ClusterSnapshot, ControlPlane, DevCluster, DevClusterSpec, DevMachine, LocalReference, NodePool,
    NodePoolSpec, conditions::condition,
};
use seedbed_planner::{names, snapshot::Contents};
use serde_json::{Value, json};

use super::objects::time;
use crate::{console::Console, error::Error, interrupt, objects::HasState as _, seed_cluster::SeedCluster};

/// Describes each final snapshot of clusters with this name, the newest first, except for one from which these machines have started.
pub(crate) async fn final_snapshots(
    seed: &SeedCluster,
    cluster: &str,
    machines: &[DevMachine],
) -> Vec<String> {
    // A user who may not read snapshots can still describe and delete clusters.
    let all = seed.api::<ClusterSnapshot>().list(&ListParams::default()).await;
    let mut all = all.map(|list| list.items).unwrap_or_default();
    let sources: Vec<_> = machines.iter().flat_map(|machine| &machine.spec.source).collect();
    all.retain(|found| {
        found.annotations().contains_key(names::FINAL_FOR_ANNOTATION)
            && found.spec.cluster_ref.as_ref().is_some_and(|found| found.name == cluster)
            && sources.iter().all(|source| Some(&source.snapshot_uid) != found.metadata.uid.as_ref())
            && found.state().is(condition::READY)
    });
    all.sort_by_key(|found| std::cmp::Reverse(found.creation_timestamp()));
    all.iter().map(describe).collect()
}

fn describe(snapshot: &ClusterSnapshot) -> String {
    let name = snapshot.name_any();
    let status = snapshot.status.clone().unwrap_or_default();
    let machines = seedbed_planner::message::count(status.machines.unwrap_or_default(), "machine");
    let taken = status.taken_at.as_ref().map(time).unwrap_or_default();
    let expires =
        status.expires_at.as_ref().map(|at| format!(", and expires at {}", time(at))).unwrap_or_default();
    let command = names::restore_command(&snapshot.namespace().unwrap_or_default(), &name);
    format!(
        "The final snapshot {name} has {machines} from before a deletion at {taken}{expires}. To restore it, run:\n  {command}"
    )
}

/// Creates the snapshot's cluster, and those of its pools that do not exist. Returns false if something else has just created the cluster.
pub(super) async fn create_again(
    seed: &SeedCluster,
    contents: &Contents,
    console: &Console,
) -> Result<bool, Error> {
    let _hold = interrupt::hold();
    let mut created = Vec::new();
    for manifest in manifests(contents) {
        let kind = manifest["kind"].as_str();
        let name = manifest["metadata"]["name"].as_str();
        match seed.create_as_applied(&manifest, false).await {
            Err(Error::Exists { .. }) if kind == Some("DevCluster") => return Ok(false),
            Err(Error::Exists { .. }) => {}
            result => {
                result?;
                created.push(format!("{} {}", kind.unwrap_or_default(), name.unwrap_or_default()));
            }
        }
    }
    console.print_step("created", &created.join(", "));
    Ok(true)
}

/// Returns the objects as they were, but able to start: on the snapshot's host, with its version, and not as a clone.
///
/// The patterns name every field, so that a new one does not compile until somebody decides whether it returns.
fn manifests(contents: &Contents) -> Vec<Value> {
    let mut spec = contents.cluster.clone();
    let DevClusterSpec {
        version,
        release_ref,
        host_ref,
        host_selector,
        source,
        control_plane,
        paused,
        power_state,
        control_plane_endpoint: _,
        network: _,
        ports: _,
        host_aliases: _,
        cni: _,
        feature_gates: _,
        api_server: _,
        kubeadm: _,
        containerd: _,
        files: _,
        pre_kubeadm_commands: _,
        post_kubeadm_commands: _,
        addons: _,
        ssh: _,
        machine_health_check: _,
        hibernation: _,
        expire_after: _,
        deletion_policy: _,
        final_snapshot: _,
        upgrade: _,
        upgrade_history_limit: _,
    } = &mut spec;
    let ControlPlane {
        recover_from,
        replicas: _,
        local_volume_policy: _,
        machine: _,
        node_labels: _,
        zones: _,
        node_names: _,
        node_taints: _,
        files: _,
    } = control_plane;
    *host_ref = Some(LocalReference { name: contents.host.clone() });
    *host_selector = None;
    *source = None;
    *paused = false;
    *power_state = None;
    *recover_from = None;
    if *version != contents.version {
        version.clone_from(&contents.version);
        *release_ref = None;
    }
    let pools = contents.pools.iter().map(|(name, spec)| json!(pool(name, spec)));
    [json!(DevCluster::new(&contents.name, spec))].into_iter().chain(pools).collect()
}

/// Returns a pool of the snapshot as it was, but not as that of a clone.
pub(super) fn pool(name: &str, spec: &NodePoolSpec) -> NodePool {
    let mut spec = spec.clone();
    let NodePoolSpec {
        source,
        cluster_ref: _,
        replicas: _,
        machine: _,
        node_labels: _,
        zones: _,
        node_names: _,
        node_taints: _,
        kubeadm: _,
        files: _,
        pre_kubeadm_commands: _,
        post_kubeadm_commands: _,
        hold_version: _,
        upgrade_strategy: _,
        strategy: _,
        local_volume_policy: _,
        drain_timeout_seconds: _,
    } = &mut spec;
    *source = None;
    NodePool::new(name, spec)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deleted_clone_returns_with_its_settings_and_without_its_source() {
        let contents = json!({
            "host": "big", "sharesKernel": true, "namespace": "default", "name": "dev", "version": "v1.35.4",
            "nodeCIDR": "10.64.0.0/24", "machines": [],
            "cluster": {
                "version": "v1.36.3", "source": {"snapshotRef": {"name": "gone"}}, "powerState": "Hibernated",
                "deletionPolicy": "Snapshot", "finalSnapshot": {"expireAfter": "720h"},
            },
            "pools": {"dev-workers": {"clusterRef": {"name": "dev"}, "replicas": 2, "source": {"pool": "old"}}},
        });
        let [cluster, pool] = manifests(&serde_json::from_value(contents).unwrap()).try_into().unwrap();
        let fields = ["version", "source", "powerState", "deletionPolicy", "finalSnapshot", "hostRef"];
        assert_eq!(
            json!(fields.map(|field| &cluster["spec"][field])),
            json!(["v1.35.4", null, null, "Snapshot", {"expireAfter": "720h"}, {"name": "big"}])
        );
        assert_eq!(
            json!([pool["kind"], pool["spec"]["replicas"], pool["spec"]["source"]]),
            json!(["NodePool", 2, null])
        );
    }
}
