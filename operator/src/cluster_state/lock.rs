//! The lock of a cluster: a `ConfigMap` that allows one operation at a time, of whatever kind, and stores that operation's journal.
//!
//! Its name follows from the cluster's, so that only one operation can create it. It is written before the operation's status, and it
//! survives a backup that contains no status.

use kube::api::{ObjectMeta, Preconditions};
use kube::{Client, Resource, ResourceExt};
use seedbed_crds::{ClusterRestore, ClusterSnapshot, ClusterUpgrade, DevCluster, RestoreStage};
use seedbed_planner::format::{self, Format};
use serde::{Deserialize, Serialize};

use crate::cluster_state::json_config_map::{Document, JsonConfigMap};
use crate::error::{ReconcileError, StepKind};
use crate::kube_ext::metadata;
use crate::resources::upgrade::JournalEntry;

/// An object that needs its cluster for itself.
pub trait Operation: Resource<DynamicType = ()> + Sized {
    type Journal: Document;

    fn cluster(&self) -> &str;

    /// Returns the name and the UID of the operation that wrote the journal. A backup may have lost the owner reference.
    fn writer(journal: &Self::Journal) -> (&str, &str);
}

impl Operation for ClusterUpgrade {
    type Journal = JournalEntry;

    fn cluster(&self) -> &str {
        &self.spec.cluster_ref.name
    }

    fn writer(journal: &JournalEntry) -> (&str, &str) {
        (&journal.name, &journal.uid)
    }
}

impl Document for JournalEntry {
    const KEY: &str = "upgrade.json";
    const FORMAT: Format = format::JOURNAL;
    const ERROR_KIND: StepKind = StepKind::Journal;
    const REMEDY: &str = "restore the ConfigMap from a backup, or delete it: the operator recreates it from the status of the active ClusterUpgrade";
}

/// The journal of a snapshot or a restore.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Progress {
    pub name: String,
    pub uid: String,
    #[serde(rename = "clusterUID")]
    pub cluster_uid: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stage: Option<RestoreStage>,
    /// The last revision of the etcd that a restore replaces, if its snapshot has memory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd_revision: Option<i64>,
}

impl Progress {
    pub fn new(operation: &impl Operation, cluster: &DevCluster, stage: Option<RestoreStage>) -> Self {
        Self {
            name: metadata::name(operation),
            uid: metadata::uid(operation),
            cluster_uid: metadata::uid(cluster),
            stage,
            etcd_revision: None,
        }
    }
}

impl Document for Progress {
    const KEY: &str = "progress.json";
    const FORMAT: Format = format::JOURNAL;
    const ERROR_KIND: StepKind = StepKind::Journal;
    const REMEDY: &str =
        "delete the ConfigMap: the operator recreates it from the status of the active operation";
}

impl Operation for ClusterSnapshot {
    type Journal = Progress;

    fn cluster(&self) -> &str {
        self.spec.cluster_ref.as_ref().map_or("", |cluster| &cluster.name)
    }

    fn writer(journal: &Progress) -> (&str, &str) {
        (&journal.name, &journal.uid)
    }
}

impl Operation for ClusterRestore {
    type Journal = Progress;

    fn cluster(&self) -> &str {
        &self.spec.cluster_ref.name
    }

    fn writer(journal: &Progress) -> (&str, &str) {
        (&journal.name, &journal.uid)
    }
}

/// The lock, as one operation sees it.
#[derive(Debug, Clone, PartialEq)]
pub enum LockState<J> {
    Free,
    /// The operation holds it; with its journal and the resource version.
    Ours(Box<J>, Option<String>),
    /// Another operation holds it; with its kind and name.
    HeldBy(String),
}

/// The suffix is that of the first release, in which only upgrades held the lock.
fn config_map(client: &Client, namespace: String, cluster: &str) -> JsonConfigMap {
    JsonConfigMap::new(client, namespace, format!("{cluster}-upgrade"))
}

fn of(client: &Client, operation: &impl Operation) -> JsonConfigMap {
    config_map(client, metadata::namespace(operation), operation.cluster())
}

fn object_meta(operation: &impl Operation, resource_version: Option<String>) -> ObjectMeta {
    ObjectMeta {
        labels: Some(metadata::managed_labels(operation.cluster())),
        owner_references: metadata::owner_reference(operation).map(|owner| vec![owner]),
        resource_version,
        ..ObjectMeta::default()
    }
}

/// Returns true if any operation holds the lock. It reads the API server, not a cache.
pub async fn is_locked(client: &Client, cluster: &DevCluster) -> Result<bool, ReconcileError> {
    Ok(config_map(client, metadata::namespace(cluster), &metadata::name(cluster)).metadata().await?.is_some())
}

/// Returns true if the operation with this UID holds the lock of the cluster that `other` is about.
pub async fn is_held_by(client: &Client, other: &impl Operation, uid: &str) -> Result<bool, ReconcileError> {
    let lock = of(client, other).metadata().await?;
    Ok(lock.is_some_and(|lock| lock.owner_references().iter().any(|owner| owner.uid == uid)))
}

pub async fn state<O: Operation>(
    client: &Client,
    operation: &O,
) -> Result<LockState<O::Journal>, ReconcileError> {
    let Some(object) = of(client, operation).get().await? else {
        return Ok(LockState::Free);
    };
    let kind = O::kind(&());
    let mut owners = object.owner_references().iter();
    if let Some(other) = owners.find(|owner| owner.api_version == O::api_version(&()) && owner.kind != kind) {
        return Ok(LockState::HeldBy(format!("{} {}", other.kind, other.name)));
    }
    let journal = O::Journal::parse(&object)?;
    Ok(match O::writer(&journal) {
        (name, uid) if uid != metadata::uid(operation) => LockState::HeldBy(format!("{kind} {name}")),
        _ => LockState::Ours(Box::new(journal), object.resource_version()),
    })
}

/// Fails with a conflict if another operation holds the lock.
pub async fn acquire<O: Operation>(
    client: &Client,
    operation: &O,
    journal: &O::Journal,
) -> Result<(), ReconcileError> {
    of(client, operation).create(object_meta(operation, None), journal).await.map(drop)
}

/// Fails with a conflict if the lock has another resource version.
pub async fn write_journal<O: Operation>(
    client: &Client,
    operation: &O,
    journal: &O::Journal,
    version: Option<String>,
) -> Result<(), ReconcileError> {
    of(client, operation).replace(object_meta(operation, version), journal).await.map(drop)
}

/// Releases the lock if the operation holds it.
pub async fn release(client: &Client, operation: &impl Operation) -> Result<(), ReconcileError> {
    let LockState::Ours(_, resource_version) = state(client, operation).await? else {
        return Ok(());
    };
    of(client, operation).delete_if_unchanged(Preconditions { uid: None, resource_version }).await
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::objects::new_object;
    use crate::testing::{self};

    #[tokio::test]
    async fn operation_of_another_kind_excludes_an_upgrade() {
        let owner = json!({"apiVersion": "seedbed.dev/v1alpha1", "kind": "ClusterRestore", "name": "back", "uid": "2"});
        let lock = json!({"metadata": {"name": "demo-upgrade", "ownerReferences": [owner]}, "data": {"restore.json": "{}"}});
        let client = testing::client(move |request| {
            assert_eq!(request.method, "GET");
            std::future::ready((200, lock.clone()))
        });
        let upgrade: ClusterUpgrade =
            new_object(&json!({"clusterRef": {"name": "demo"}, "version": "v1.36.3"}));
        assert_eq!(state(&client, &upgrade).await.unwrap(), LockState::HeldBy("ClusterRestore back".into()));
        release(&client, &upgrade).await.unwrap();
    }
}
