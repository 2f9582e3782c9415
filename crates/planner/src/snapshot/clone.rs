//! Writes the objects of a clone, without what was meant only for the source.
//!
//! The patterns name every field, so that a new one does not compile until somebody decides what a clone does with it. A clone inherits
//! the fields that are bound to `_`.

use std::collections::BTreeSet;

use ipnet::Ipv4Net;
use seedbed_crds::{
    ClusterSource, ControlPlane, DeletionPolicy, DevCluster, DevClusterSpec, LocalReference,
    MachineResources, Mount, Network, NodePool, NodePoolSpec, PoolSource, lifetime,
};

use super::Contents;
use super::memory::OTHER_CLUSTER;

/// What a clone gets of the mounts of its source.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum InheritedMounts {
    /// The pods of a clone start by themselves, and would change the files of the source.
    #[default]
    ReadOnly,
    Shared,
    None,
}

#[derive(Debug, Default)]
pub struct CloneOptions {
    pub node_cidr: Option<Ipv4Net>,
    pub inherited_mounts: InheritedMounts,
    /// Mounts for all machines, each in place of an inherited one with the same path on the node.
    pub mounts: Vec<Mount>,
    pub keeps_expiry: bool,
}

impl CloneOptions {
    /// Returns the cluster of the snapshot without what only one cluster can have, and without requests that were meant for the source.
    pub fn cluster(&self, contents: &Contents, snapshot: &str, name: &str) -> DevCluster {
        let mut spec = contents.cluster.clone();
        let DevClusterSpec {
            version,
            release_ref,
            host_ref,
            host_selector,
            source,
            control_plane,
            control_plane_endpoint,
            network,
            ports,
            paused,
            power_state,
            expire_after,
            deletion_policy,
            final_snapshot,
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
            upgrade: _,
            upgrade_history_limit: _,
        } = &mut spec;
        let ControlPlane {
            recover_from,
            machine,
            replicas: _,
            local_volume_policy: _,
            node_labels: _,
            zones: _,
            node_names: _,
            node_taints: _,
            files: _,
        } = control_plane;
        let Network { node_cidr, peers, peer_group, pod_cidr: _, service_cidr: _, dns_domain: _ } = network;
        *source = Some(ClusterSource { snapshot_ref: LocalReference { name: snapshot.to_owned() } });
        *host_ref = Some(LocalReference { name: contents.host.clone() });
        *host_selector = None;
        *node_cidr = self.node_cidr.map(|cidr| cidr.to_string());
        *control_plane_endpoint = None;
        *paused = false;
        *power_state = None;
        *recover_from = None;
        ports.clear();
        peers.clear();
        *peer_group = None;
        *deletion_policy = DeletionPolicy::Delete;
        *final_snapshot = None;
        *expire_after = expire_after.filter(|_| self.keeps_expiry);
        self.adapt_machine(machine);
        if *version != contents.version {
            version.clone_from(&contents.version);
            *release_ref = None;
        }
        DevCluster::new(name, spec)
    }

    /// Returns the pool of the clone that takes the workers of this pool of the snapshot.
    pub fn pool(&self, contents: &Contents, old: &str, spec: &NodePoolSpec, cluster: &str) -> NodePool {
        let suffix = old.strip_prefix(&format!("{}-", contents.name)).unwrap_or(old);
        let mut spec = spec.clone();
        let NodePoolSpec {
            cluster_ref,
            source,
            machine,
            replicas: _,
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
        *cluster_ref = LocalReference { name: cluster.to_owned() };
        *source = Some(PoolSource { pool: old.to_owned() });
        self.adapt_machine(machine);
        NodePool::new(&format!("{cluster}-{suffix}"), spec)
    }

    fn adapt_machine(&self, machine: &mut MachineResources) {
        let MachineResources { mounts, cpus: _, memory: _, disk: _, extra_disks: _ } = machine;
        *mounts = self.mounts_instead_of(mounts);
    }

    fn inherits(&self, mount: &Mount) -> bool {
        self.inherited_mounts != InheritedMounts::None
            && self.mounts.iter().all(|own| own.node_path != mount.node_path)
    }

    fn mounts_instead_of(&self, old: &[Mount]) -> Vec<Mount> {
        let is_shared = self.inherited_mounts == InheritedMounts::Shared;
        let inherited = old.iter().filter(|mount| self.inherits(mount));
        let inherited = inherited.map(|Mount { host_path, node_path, read_only }| Mount {
            host_path: host_path.clone(),
            node_path: node_path.clone(),
            read_only: *read_only || !is_shared,
        });
        inherited.chain(self.mounts.iter().cloned()).collect()
    }

    /// Describes what the user could otherwise expect of the clone, and be wrong.
    pub fn notes(&self, contents: &Contents) -> Vec<String> {
        let source = &contents.name;
        let spec = &contents.cluster;
        let mut notes = Vec::new();
        let machines = contents.pools.values().map(|pool| &pool.machine).chain([&spec.control_plane.machine]);
        let writable = machines
            .flat_map(|machine| &machine.mounts)
            .filter(|mount| !mount.read_only && self.inherits(mount));
        for Mount { host_path, node_path, .. } in writable {
            notes.push(match self.inherited_mounts {
                InheritedMounts::Shared => format!("the clone and {source} both write to {host_path}"),
                InheritedMounts::ReadOnly | InheritedMounts::None => format!(
                    "{node_path} is read-only in the clone, because {source} writes to {host_path}; to write there, clone with --mount COPY:{node_path} or --share-mounts"
                ),
            });
        }
        let mut seen = BTreeSet::new();
        notes.retain(|note| seen.insert(note.clone()));
        notes.extend(spec.expire_after.map(lifetime::display).map(|age| {
            if self.keeps_expiry {
                format!("the clone is deleted with its data when it is {age} old")
            } else {
                format!(
                    "the clone does not expire, unlike {source}; --keep-expiry would keep spec.expireAfter"
                )
            }
        }));
        if spec.deletion_policy != DeletionPolicy::Delete {
            notes.push(format!("the clone has deletionPolicy Delete, unlike {source}"));
        }
        if contents.memory.is_some() {
            notes.push(format!("the clone boots from the disks, because {OTHER_CLUSTER}"));
        }
        if spec.has_hibernation_schedule() {
            notes.push(format!("the clone hibernates at the same times as {source}"));
        }
        notes
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn mount(host_path: &str, read_only: bool) -> Mount {
        Mount { host_path: host_path.into(), node_path: "/data".into(), read_only }
    }

    fn contents() -> Contents {
        let machine =
            json!({"cpus": 2, "memory": "2Gi", "disk": "20Gi", "mounts": [mount("/home/me/data", false)]});
        serde_json::from_value(json!({
            "host": "local", "sharesKernel": true, "namespace": "default", "name": "dev", "version": "v1.35.4",
            "nodeCIDR": "10.64.0.0/24", "machines": [],
            "cluster": {"version": "v1.35.4", "controlPlane": {"machine": machine}, "expireAfter": "8h", "deletionPolicy": "Retain"},
            "pools": {"dev-workers": {"clusterRef": {"name": "dev"}, "replicas": 1, "machine": machine}},
        }))
        .unwrap()
    }

    /// Returns the mounts, which have to be the same for the control plane and the pool.
    fn mounts(options: &CloneOptions) -> Vec<Mount> {
        let contents = contents();
        let pool = options.pool(&contents, "dev-workers", &contents.pools["dev-workers"], "try");
        assert_eq!(
            options.cluster(&contents, "good", "try").spec.control_plane.machine.mounts,
            pool.spec.machine.mounts
        );
        pool.spec.machine.mounts
    }

    #[test]
    fn clone_writes_to_the_directories_of_its_source_only_if_asked() {
        let with = |inherited_mounts| CloneOptions { inherited_mounts, ..CloneOptions::default() };
        assert_eq!(mounts(&CloneOptions::default()), [mount("/home/me/data", true)]);
        assert_eq!(mounts(&with(InheritedMounts::Shared)), [mount("/home/me/data", false)]);
        assert_eq!(mounts(&with(InheritedMounts::None)), []);
        let own = CloneOptions { mounts: vec![mount("/home/me/copy", false)], ..CloneOptions::default() };
        assert_eq!(mounts(&own), own.mounts);
        assert!(!own.notes(&contents()).concat().contains("/data"));
    }

    #[test]
    fn clone_expires_only_if_asked_and_says_what_differs() {
        let expiry = |options: &CloneOptions| options.cluster(&contents(), "good", "try").spec.expire_after;
        assert_eq!(expiry(&CloneOptions::default()), None);
        assert_eq!(
            expiry(&CloneOptions { keeps_expiry: true, ..CloneOptions::default() }),
            contents().cluster.expire_after
        );
        let notes = CloneOptions::default().notes(&contents());
        assert_eq!(notes.len(), 3, "{notes:?}");
        for (note, part) in
            notes.iter().zip(["/data is read-only", "does not expire", "deletionPolicy Delete"])
        {
            assert!(note.contains(part), "{note}");
        }
    }
}
