//! The objects that a pool creates from its template or its snapshot.

use seedbed_crds::{
    ClusterPoolSpec, ClusterTemplate, DeletionPolicy, DevCluster, DevClusterSpec, LocalReference, NodePool,
    NodePoolSpec,
};
use serde_json::json;

use crate::names::digest;
use crate::snapshot::Contents;
use crate::snapshot::clone::CloneOptions;

#[derive(Debug, Clone)]
pub enum Source {
    Template(Box<ClusterTemplate>),
    Snapshot { name: String, contents: Box<Contents> },
}

/// The limit of the API for the name of a `NodePool`.
const MAX_NODE_POOL_NAME: usize = 50;

impl Source {
    /// Fails if the node pools of a member with this name cannot be created. Those of a snapshot can have long names.
    pub fn check(&self, member: &str) -> Result<(), String> {
        let mut names = self.node_pools(member).into_iter().filter_map(|pool| pool.metadata.name);
        if let Some(name) = names.find(|name| name.len() > MAX_NODE_POOL_NAME) {
            return Err(format!(
                "a member would need a NodePool with a name such as {name}, but the limit is {MAX_NODE_POOL_NAME} characters: create the ClusterPool with a shorter name"
            ));
        }
        Ok(())
    }

    /// Returns the member with this name.
    pub fn cluster(&self, member: &str) -> DevCluster {
        match self {
            // A cluster that nobody has used is not worth a final snapshot.
            Self::Template(template) => DevCluster::new(
                member,
                DevClusterSpec { deletion_policy: DeletionPolicy::Delete, ..template.spec.clone() },
            ),
            Self::Snapshot { name, contents } => CloneOptions::default().cluster(contents, name, member),
        }
    }

    /// Returns the same with the settings that the pool adds.
    pub fn member_of(&self, pool: &ClusterPoolSpec, member: &str) -> DevCluster {
        let mut cluster = self.cluster(member);
        if pool.keep_memory {
            cluster.spec.hibernation.get_or_insert_default().keep_memory = true;
        }
        cluster
    }

    /// Returns the disk space of the volumes with which a member starts.
    pub fn storage_bytes(&self) -> u64 {
        match self {
            Self::Template(_) => 0,
            Self::Snapshot { contents, .. } => contents.storage_bytes(),
        }
    }

    /// Returns the node pools of the member with this name.
    pub fn node_pools(&self, member: &str) -> Vec<NodePool> {
        match self {
            Self::Template(template) => template
                .node_pools
                .iter()
                .map(|(key, pool)| {
                    let cluster_ref = LocalReference { name: member.to_owned() };
                    NodePool::new(&format!("{member}-{key}"), NodePoolSpec { cluster_ref, ..pool.0.clone() })
                })
                .collect(),
            Self::Snapshot { contents, .. } => {
                let pools = contents.pools.iter();
                pools.map(|(old, spec)| CloneOptions::default().pool(contents, old, spec, member)).collect()
            }
        }
    }
}

/// Identifies what the members of a pool start from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Revision(String);

impl Revision {
    /// `snapshot_uid` is that of the pool's snapshot, if it exists and is complete.
    pub fn of(pool: &ClusterPoolSpec, snapshot_uid: Option<&str>) -> Self {
        Self(match &pool.snapshot_ref {
            Some(snapshot) => format!("snapshot/{}/{}", snapshot.name, snapshot_uid.unwrap_or_default()),
            None => format!("template/{}", &digest(&[&json!(pool.template).to_string()])[..16]),
        })
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns true if a member with this annotation is current. The clones of a deleted snapshot are, until another snapshot has its
    /// name, so that claims are served while a job takes the snapshot again.
    pub fn includes(&self, annotation: &str) -> bool {
        let has_no_snapshot_uid = self.0.ends_with('/');
        if has_no_snapshot_uid { annotation.starts_with(&self.0) } else { annotation == self.0 }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    fn spec(spec: Value) -> ClusterPoolSpec {
        serde_json::from_value(spec).unwrap()
    }

    #[test]
    fn only_the_source_changes_the_revision() {
        let of = |size: i32, version: &str| {
            Revision::of(&spec(json!({"size": size, "template": {"spec": {"version": version}}})), None)
        };
        assert!(of(1, "v1.35.4").includes(of(2, "v1.35.4").as_str()));
        assert!(!of(1, "v1.35.4").includes(of(1, "v1.34.3").as_str()));
    }

    #[test]
    fn clones_are_current_until_another_snapshot_has_the_name() {
        let of = |name: &str, uid| Revision::of(&spec(json!({"snapshotRef": {"name": name}})), uid);
        let member = of("platform", Some("1"));
        assert!(of("platform", None).includes(member.as_str()));
        assert!(!of("platform", Some("2")).includes(member.as_str()));
        assert!(!of("plat", None).includes(member.as_str()));
    }

    #[test]
    fn member_has_its_own_node_pools_and_no_final_snapshot() {
        let template = json!({"spec": {"version": "v1.35.4", "deletionPolicy": "Snapshot"}, "nodePools": {"workers": {"replicas": 2}}});
        let source = Source::Template(serde_json::from_value(template).unwrap());
        assert_eq!(source.cluster("ci-1").spec.deletion_policy, DeletionPolicy::Delete);
        let pools = source.node_pools("ci-1");
        let found: Vec<_> = pools
            .iter()
            .map(|pool| (pool.metadata.name.as_deref(), &*pool.spec.cluster_ref.name, pool.spec.replicas))
            .collect();
        assert_eq!(found, [(Some("ci-1-workers"), "ci-1", 2)]);
        assert_eq!([42, 43].map(|length| source.check(&"a".repeat(length)).is_ok()), [true, false]);
    }
}
