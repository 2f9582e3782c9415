//! Reads and writes the storage objects of a child cluster, for the add-on `seedbed-csi`.

use kube::Client;
use kube::api::{DeleteParams, Patch as Body, PatchParams, PostParams, Preconditions};
use kube::core::Request;
use seedbed_planner::volumes::{DRIVER, Objects, Patch, Resource, Target};
use serde_json::{Value, json};

use crate::child::{ChildClusterError, ClusterKey};
use crate::kube_ext::list::for_each_at;
use crate::kube_ext::response::status_code;

/// The kinds that decisions about volumes depend on.
pub(super) const KINDS: [Resource; 6] = [
    Resource::StorageClass,
    Resource::PersistentVolumeClaim,
    // Before the volumes, so that the volume of a new attachment is never missing.
    Resource::VolumeAttachment,
    Resource::PersistentVolume,
    Resource::VolumeSnapshot,
    Resource::VolumeSnapshotContent,
];

pub struct StorageClient {
    pub(super) cluster: ClusterKey,
    pub(super) client: Client,
}

impl StorageClient {
    /// Reads the API server and not a cache, because a missing attachment takes a volume from its node.
    pub async fn objects(&self) -> Result<Objects, ChildClusterError> {
        let mut objects = Objects::default();
        for resource in KINDS {
            self.list(resource, "", &mut objects).await?;
        }
        if objects.has_shared_volumes() {
            for resource in [Resource::Service, Resource::Deployment] {
                self.list(resource, Resource::SERVER_NAMESPACE, &mut objects).await?;
            }
        }
        Ok(objects)
    }

    async fn list(
        &self,
        resource: Resource,
        namespace: &str,
        objects: &mut Objects,
    ) -> Result<(), ChildClusterError> {
        let is_optional = matches!(resource, Resource::VolumeSnapshot | Resource::VolumeSnapshotContent);
        match for_each_at(&self.client, &resource.path(namespace), |object| objects.add(resource, object))
            .await
        {
            Err(error) if is_optional && status_code(&error) == Some(404) => Ok(()),
            result => result.map_err(|error| {
                ChildClusterError::new(&self.cluster, format!("list {resource} objects"), &error)
            }),
        }
    }

    /// An existing object with the name is no error.
    pub async fn create(&self, resource: Resource, mut object: Value) -> Result<(), ChildClusterError> {
        (object["apiVersion"], object["kind"]) = (resource.api_version().into(), resource.to_string().into());
        let [namespace, name] =
            ["namespace", "name"].map(|key| object["metadata"][key].as_str().unwrap_or_default());
        let request =
            Request::new(resource.path(namespace)).create(&PostParams::default(), object.to_string().into());
        self.send(request, 409, format!("create {resource} {name}")).await.map(drop)
    }

    /// A deleted object is no error.
    pub async fn patch(&self, Patch { target, body }: &Patch) -> Result<(), ChildClusterError> {
        let (requests, params) =
            (Request::new(target.resource.path(&target.namespace)), PatchParams::default());
        let request = if body["status"].is_null() {
            requests.patch(&target.name, &params, &Body::Merge(body))
        } else {
            requests.patch_subresource("status", &target.name, &params, &Body::Merge(body))
        };
        self.send(request, 404, format!("update {target}")).await.map(drop)
    }

    /// Fails with a conflict if the object has changed.
    pub async fn delete(&self, target: &Target) -> Result<(), ChildClusterError> {
        let unchanged =
            Preconditions { uid: Some(target.uid.clone()), resource_version: Some(target.version.clone()) };
        let request = Request::new(target.resource.path(&target.namespace))
            .delete(&target.name, &DeleteParams::default().preconditions(unchanged));
        self.send(request, 404, format!("delete {target}")).await.map(drop)
    }

    /// Reports that a node which is about to be deleted uses none of this driver's volumes. Its kubelet would need up to ten seconds
    /// for that, and Kubernetes waits six minutes for the volumes of a node that is deleted earlier.
    pub(super) async fn release_volumes(&self, node: &str, uid: &str) -> Result<(), ChildClusterError> {
        let (requests, operation) =
            (Request::new("/api/v1/nodes"), format!("release the volumes of node {node}"));
        let found = self.send(requests.get_subresource("status", node), 404, operation.clone()).await?;
        let prefix = format!("kubernetes.io/csi/{DRIVER}^");
        let all = found["status"]["volumesInUse"].as_array().into_iter().flatten().filter_map(Value::as_str);
        let (ours, others): (Vec<_>, Vec<_>) = all.partition(|name| name.starts_with(&prefix));
        if ours.is_empty() || found["metadata"]["uid"] != uid {
            return Ok(());
        }
        let body = json!({"metadata": {"resourceVersion": found["metadata"]["resourceVersion"]}, "status": {"volumesInUse": others}});
        let request =
            requests.patch_subresource("status", node, &PatchParams::default(), &Body::Merge(&body));
        self.send(request, 404, operation).await.map(drop)
    }

    /// Returns null for a response with the `harmless` status.
    async fn send(
        &self,
        request: Result<http::Request<Vec<u8>>, kube::core::request::Error>,
        harmless: u16,
        operation: String,
    ) -> Result<Value, ChildClusterError> {
        let response = async { self.client.request(request.map_err(kube::Error::BuildRequest)?).await };
        match response.await {
            Err(error) if status_code(&error) == Some(harmless) => Ok(Value::Null),
            result => result.map_err(|error| ChildClusterError::new(&self.cluster, operation, &error)),
        }
    }
}
