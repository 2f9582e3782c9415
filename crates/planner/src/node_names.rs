//! Gives new nodes the names in `nodeNames`.

use seedbed_crds::{DevCluster, DevMachine, NodePool};

use crate::local_volumes::LocalVolumes;

/// What decides about the name of a new node in a pool or a control plane.
pub struct NodeNames<'a> {
    pub wanted: &'a [String],
    /// All machines of the cluster.
    pub machines: &'a [DevMachine],
    pub volumes: Option<&'a LocalVolumes>,
}

impl NodeNames<'_> {
    /// Returns `spec.nodeName` of the new machine with this name and index.
    pub fn choose(&self, machine: &str, index: u32) -> Option<String> {
        let name = self.wanted.get(usize::try_from(index).ok()?)?;
        // A cache can still have the deleted machine that the new one replaces.
        let mut others = self.machines.iter().filter(|other| other.metadata.name.as_deref() != Some(machine));
        let has_node = others.any(|other| other.node_name() == name);
        // The pods of such a volume would start with an empty directory, and nobody would notice the loss.
        let has_volume = self.volumes.is_some_and(|volumes| volumes.provisioned_on.contains(name));
        (!has_node && !has_volume).then(|| name.clone())
    }
}

/// Describes a name of the pool that the control plane or another of the cluster's `pools` lists too.
pub fn conflict(pool: &NodePool, cluster: &DevCluster, pools: &[NodePool]) -> Option<String> {
    pool.spec.node_names.iter().find_map(|name| {
        let owner = if cluster.spec.control_plane.node_names.contains(name) {
            "the control plane".to_owned()
        } else {
            let mut others = pools.iter().filter(|other| other.metadata.name != pool.metadata.name);
            let other = others.find(|other| other.spec.node_names.contains(name))?;
            format!("NodePool {}", other.metadata.name.as_ref()?)
        };
        Some(format!("spec.nodeNames has {name}, which {owner} lists too: remove it from one of them"))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn name_is_given_only_if_nothing_else_uses_it() {
        let machine = json!({"metadata": {"name": "w-7"}, "spec": {
            "clusterRef": {"name": "c"}, "hostRef": {"name": "h"}, "role": "Worker", "version": "v1.35.4",
            "machine": {}, "templateHash": "0", "nodeName": "running",
        }});
        let volumes = LocalVolumes { provisioned_on: ["lost".to_owned()].into(), ..LocalVolumes::default() };
        let names = NodeNames {
            wanted: &["free", "running", "lost"].map(str::to_owned),
            machines: &[from_value(machine).unwrap()],
            volumes: Some(&volumes),
        };
        assert_eq!(
            [0, 1, 2, 3].map(|index| names.choose("new", index)),
            [Some("free".into()), None, None, None]
        );
        assert_eq!(names.choose("w-7", 1).unwrap(), "running");
    }

    #[test]
    fn name_belongs_to_one_list() {
        let cluster =
            json!({"metadata": {}, "spec": {"version": "v1.35.4", "controlPlane": {"nodeNames": ["head"]}}});
        let cluster = from_value(cluster).unwrap();
        let pools = [("a", "head"), ("b", "twice"), ("c", "twice"), ("d", "own")].map(|(name, node)| {
            from_value(json!({"metadata": {"name": name}, "spec": {"clusterRef": {"name": "c"}, "nodeNames": [node]}})).unwrap()
        });
        assert!(conflict(&pools[0], &cluster, &pools).unwrap().contains("head, which the control plane"));
        assert!(conflict(&pools[1], &cluster, &pools).unwrap().contains("twice, which NodePool c"));
        assert_eq!(conflict(&pools[3], &cluster, &pools), None);
    }
}
