//! Reads and writes the `ConfigMap` with a cluster's allocations. A write fails if the `ConfigMap` changed
//! since it was read.

use ipnet::Ipv4Net;
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::api::{ListParams, ObjectMeta};
use kube::{Api, Client, Resource, ResourceExt};
use seedbed_crds::{DeletionPolicy, DevCluster};
use seedbed_hypervisor::Reservation;
use seedbed_planner::allocation::{self, Allocations, MachineAllocation};
use seedbed_planner::format::{self, Format};
use seedbed_planner::names::HOST_LABEL;

use crate::cluster_state::json_config_map::{Document, JsonConfigMap};
use crate::error::{ReconcileError, StepKind};
use crate::kube_ext::metadata::resource_version;
use crate::kube_ext::{delete, metadata};

impl Document for Allocations {
    const KEY: &str = allocation::KEY;
    const FORMAT: Format = format::ALLOCATIONS;
    const ERROR_KIND: StepKind = StepKind::Allocations;
    const REMEDY: &str =
        "delete the ConfigMap, so that the operator restores it from the cluster's network on the host";
}

/// Allocations with the version of the `ConfigMap` from which they were read.
#[derive(Debug, Clone)]
pub struct StoredAllocations {
    object: ConfigMap,
    pub allocations: Allocations,
}

impl StoredAllocations {
    fn new(mut object: ConfigMap, allocations: &Allocations) -> Self {
        object.metadata.managed_fields = None;
        object.data = None;
        Self { object, allocations: allocations.clone() }
    }

    /// Returns true if these allocations have a newer version than the others.
    pub fn is_newer_than(&self, other: &Self) -> bool {
        resource_version(&self.object) > resource_version(&other.object)
    }
}

/// Reads the cluster's allocations; none if it has none yet. Fails if the `ConfigMap` is unreadable or belongs
/// to another cluster of the same name.
pub async fn load(
    client: &Client,
    cluster: &DevCluster,
) -> Result<Option<StoredAllocations>, ReconcileError> {
    let config_map = config_map(client, cluster);
    let Some(object) = config_map.get().await? else { return Ok(None) };
    if !is_owned(&object, cluster) {
        let message = config_map.describe(
            "it contains the allocations of another DevCluster of the same name; delete the ConfigMap if that cluster no longer exists",
        );
        return Err(ReconcileError::step(StepKind::Allocations, message));
    }
    let allocations = Allocations::parse(&object)?;
    Ok(Some(StoredAllocations::new(object, &allocations)))
}

pub async fn create(
    client: &Client,
    cluster: &DevCluster,
    allocations: &Allocations,
) -> Result<StoredAllocations, ReconcileError> {
    let mut labels = metadata::cluster_labels(cluster);
    labels.extend(cluster.host().map(|host| (HOST_LABEL.to_owned(), host.to_owned())));
    let owner_references = owner_references(cluster);
    let metadata = ObjectMeta { labels: Some(labels), owner_references, ..ObjectMeta::default() };
    Ok(StoredAllocations::new(config_map(client, cluster).create(metadata, allocations).await?, allocations))
}

/// A final snapshot needs the allocations, so the garbage collector must not delete them with their cluster.
fn owner_references(cluster: &DevCluster) -> Option<Vec<OwnerReference>> {
    let is_kept = cluster.spec.deletion_policy == DeletionPolicy::Snapshot;
    metadata::owner_reference(cluster).filter(|_| !is_kept).map(|owner| vec![owner])
}

/// Returns the allocations with the owner that the cluster's deletion policy requires; none if they have it.
pub fn with_current_owner(stored: &StoredAllocations, cluster: &DevCluster) -> Option<StoredAllocations> {
    let wanted = owner_references(cluster);
    (stored.object.metadata.owner_references.is_some() != wanted.is_some()).then(|| {
        let mut changed = stored.clone();
        changed.object.metadata.owner_references = wanted;
        changed.object.labels_mut().extend(metadata::cluster_labels(cluster));
        changed
    })
}

/// Replaces the allocations that were read. Fails with a conflict if they have changed since, or no longer exist.
pub async fn replace(
    client: &Client,
    cluster: &DevCluster,
    stored: &StoredAllocations,
    allocations: &Allocations,
) -> Result<StoredAllocations, ReconcileError> {
    let metadata = stored.object.metadata.clone();
    Ok(StoredAllocations::new(config_map(client, cluster).replace(metadata, allocations).await?, allocations))
}

/// Returns the metadata of the cluster's `ConfigMap`, even of an unreadable one.
pub async fn find(client: &Client, cluster: &DevCluster) -> Result<Option<ObjectMeta>, ReconcileError> {
    let found = config_map(client, cluster).metadata().await?;
    Ok(found.filter(|object| is_owned(object, cluster)).map(|object| object.metadata))
}

/// Deletes the cluster's allocations, readable or not. Those of another cluster of the same name stay.
pub async fn delete(client: &Client, cluster: &DevCluster) -> Result<(), ReconcileError> {
    let Some(found) = find(client, cluster).await? else { return Ok(()) };
    config_map(client, cluster).delete(found.uid).await
}

/// Deletes the allocations that were read. Fails with a conflict if they have changed since.
pub async fn delete_if_unchanged(
    client: &Client,
    cluster: &DevCluster,
    stored: &StoredAllocations,
) -> Result<(), ReconcileError> {
    config_map(client, cluster).delete_if_unchanged(delete::preconditions(&stored.object)).await
}

fn config_map(client: &Client, cluster: &DevCluster) -> JsonConfigMap {
    JsonConfigMap::new(
        client,
        metadata::namespace(cluster),
        allocation::config_map_name(&metadata::name(cluster)),
    )
}

/// Returns the DHCP reservations of all machines.
pub fn reservations(stored: &StoredAllocations) -> Vec<Reservation> {
    let machines = stored.allocations.machines.iter();
    machines.map(|(name, machine)| reservation(name, machine)).collect()
}

/// Returns the DHCP reservation of the machine.
pub fn reservation(name: &str, machine: &MachineAllocation) -> Reservation {
    Reservation { mac: machine.mac.clone(), ip: machine.ip, hostname: name.to_owned() }
}

/// Returns the node CIDRs of all clusters on the host, each with the UID of its cluster.
pub async fn node_cidrs_on_host(
    client: &Client,
    host: &str,
) -> Result<Vec<(Option<String>, Ipv4Net)>, ReconcileError> {
    let selector = ListParams::default().labels(&format!("{HOST_LABEL}={host}"));
    let all = Api::<ConfigMap>::all(client.clone())
        .list(&selector)
        .await
        .map_err(|error| ReconcileError::api(format!("ConfigMaps of host {host}: list"), error))?;
    let node_cidr = |object: &ConfigMap| {
        let uid = metadata::cluster_uid(object).map(str::to_owned);
        // An unreadable ConfigMap blocks only its own cluster, which reports it. The host's networks contain its
        // node CIDR, too, as soon as machines use it.
        Allocations::parse(object).ok().map(|allocations| (uid, allocations.node_cidr))
    };
    Ok(all.iter().filter_map(node_cidr).collect())
}

/// Returns true if the `ConfigMap` belongs to the cluster. A backup may have restored it without its owner.
fn is_owned(object: &impl Resource, cluster: &DevCluster) -> bool {
    metadata::cluster_uid(object).is_none_or(|uid| Some(uid) == cluster.metadata.uid.as_deref())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing;

    #[tokio::test]
    async fn unreadable_allocations_block_no_other_cluster() {
        let object = |name: &str, allocations: &str| json!({"metadata": {"name": name}, "data": {"allocations.json": allocations}});
        let list = json!({
            "apiVersion": "v1", "kind": "ConfigMapList", "metadata": {},
            "items": [
                object("broken-allocations", "{"),
                object("demo-allocations", r#"{"nodeCIDR": "10.64.1.0/24", "bridge": "sb0"}"#),
            ],
        });
        let client = testing::client(move |_| std::future::ready((200, list.clone())));
        let found = node_cidrs_on_host(&client, "local").await.unwrap();
        let expected: Ipv4Net = "10.64.1.0/24".parse().unwrap();
        assert_eq!(found, [(None, expected)]);
    }
}
