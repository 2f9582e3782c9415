//! The upgrade journal of a cluster: a `ConfigMap` that locks the cluster for one upgrade, and stores a copy
//! of its steps.
//!
//! Its name follows from the cluster's, so that only one upgrade can create it. It is written before the
//! status, and it survives a backup that contains no status.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{ObjectMeta, PostParams, Preconditions};
use kube::{Api, Client, ResourceExt};
use seedbed_crds::{ClusterUpgrade, DevCluster};
use seedbed_planner::format;

use crate::error::{ReconcileError, StepKind};
use crate::kube_ext::{delete, metadata};
use crate::resources::upgrade::JournalEntry;

/// Key of the entry in the `ConfigMap`.
const KEY: &str = "upgrade.json";

/// State of a cluster's upgrade lock.
#[derive(Debug, Clone)]
pub enum LockState {
    /// No upgrade holds the lock.
    Free,
    /// The upgrade of this entry holds the lock; with the resource version of the journal.
    HeldBy(Box<JournalEntry>, Option<String>),
}

fn name(upgrade: &ClusterUpgrade) -> String {
    config_map_name(&upgrade.spec.cluster_ref.name)
}

fn config_map_name(cluster: &str) -> String {
    format!("{cluster}-upgrade")
}

fn api(client: &Client, upgrade: &ClusterUpgrade) -> Api<ConfigMap> {
    Api::namespaced(client.clone(), &metadata::namespace(upgrade))
}

fn operation(upgrade: &ClusterUpgrade, verb: &str) -> String {
    format!("ConfigMap {}/{}: {verb}", metadata::namespace(upgrade), name(upgrade))
}

/// Returns true if an upgrade holds the lock of the cluster. It reads the API server, not a cache.
pub async fn is_locked(client: &Client, cluster: &DevCluster) -> Result<bool, ReconcileError> {
    let (namespace, name) = (metadata::namespace(cluster), config_map_name(&metadata::name(cluster)));
    let found = Api::<ConfigMap>::namespaced(client.clone(), &namespace)
        .get_metadata_opt(&name)
        .await
        .map_err(|error| ReconcileError::api(format!("ConfigMap {namespace}/{name}: get"), error))?;
    Ok(found.is_some())
}

/// Returns the state of the lock of the upgrade's cluster.
pub async fn lock_state(client: &Client, upgrade: &ClusterUpgrade) -> Result<LockState, ReconcileError> {
    let found = api(client, upgrade)
        .get_opt(&name(upgrade))
        .await
        .map_err(|error| ReconcileError::api(operation(upgrade, "get"), error))?;
    let Some(object) = found else {
        return Ok(LockState::Free);
    };
    let entry = match object.data.as_ref().and_then(|data| data.get(KEY)) {
        Some(text) => {
            format::JOURNAL.parse_json(&metadata::describe(&object), text)?.map_err(|error| error.to_string())
        }
        None => Err(format!("key {KEY} is missing")),
    };
    let entry = entry
        .map_err(|message| {
            let problem = operation(upgrade, &message);
            ReconcileError::step(StepKind::Journal, format!("{problem}; restore the ConfigMap from a backup, or delete it: the operator recreates it from the status of the active ClusterUpgrade"))
        })?;
    Ok(LockState::HeldBy(Box::new(entry), object.resource_version()))
}

/// Returns true if the upgrade holds the lock.
pub async fn is_held_by(client: &Client, upgrade: &ClusterUpgrade) -> Result<bool, ReconcileError> {
    let state = lock_state(client, upgrade).await?;
    Ok(matches!(state, LockState::HeldBy(entry, _) if entry.uid == metadata::uid(upgrade)))
}

/// Acquires the lock. Fails with a conflict if another upgrade holds it.
pub async fn acquire(
    client: &Client,
    upgrade: &ClusterUpgrade,
    entry: &JournalEntry,
) -> Result<(), ReconcileError> {
    let object = object(upgrade, entry, None)?;
    api(client, upgrade)
        .create(&PostParams::default(), &object)
        .await
        .map_err(|error| ReconcileError::api(operation(upgrade, "create"), error))?;
    Ok(())
}

/// Replaces the entry. Fails with a conflict if the journal has another version.
pub async fn replace(
    client: &Client,
    upgrade: &ClusterUpgrade,
    entry: &JournalEntry,
    version: Option<String>,
) -> Result<(), ReconcileError> {
    let object = object(upgrade, entry, version)?;
    api(client, upgrade)
        .replace(&name(upgrade), &PostParams::default(), &object)
        .await
        .map_err(|error| ReconcileError::api(operation(upgrade, "replace"), error))?;
    Ok(())
}

/// Releases the lock if the upgrade holds it.
pub async fn release(client: &Client, upgrade: &ClusterUpgrade) -> Result<(), ReconcileError> {
    let LockState::HeldBy(entry, version) = lock_state(client, upgrade).await? else {
        return Ok(());
    };
    if entry.uid != metadata::uid(upgrade) {
        return Ok(());
    }
    let preconditions = Preconditions { uid: None, resource_version: version };
    delete::delete_if_unchanged(&api(client, upgrade), &name(upgrade), preconditions)
        .await
        .map_err(|error| ReconcileError::api(operation(upgrade, "delete"), error))
}

fn object(
    upgrade: &ClusterUpgrade,
    entry: &JournalEntry,
    version: Option<String>,
) -> Result<ConfigMap, ReconcileError> {
    let text =
        format::JOURNAL.to_json(entry).map_err(|error| ReconcileError::step(StepKind::Journal, error))?;
    Ok(ConfigMap {
        metadata: ObjectMeta {
            name: Some(name(upgrade)),
            namespace: Some(metadata::namespace(upgrade)),
            labels: Some(metadata::managed_labels(&upgrade.spec.cluster_ref.name)),
            owner_references: metadata::owner_reference(upgrade).map(|owner| vec![owner]),
            resource_version: version,
            ..ObjectMeta::default()
        },
        data: Some(BTreeMap::from([(KEY.to_owned(), text)])),
        ..ConfigMap::default()
    })
}
