//! Reads and writes API objects as plain JSON, so that tests can also send invalid ones.

use kube::api::{ApiResource, DeleteParams, DynamicObject, ListParams, Patch, PatchParams, PostParams};
use kube::core::GroupVersionKind;
use kube::{Api, Client};
use seedbed_crds::{GROUP, Kind, VERSION};
use serde_json::{Value, json};

use crate::{eventually, eventually_within};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Condition {
    /// `True`, `False` or `Unknown`.
    pub status: String,
    /// The reason, in one word.
    pub reason: String,
    pub message: String,
    /// The generation of the spec for which the condition was set.
    pub observed_generation: i64,
}

/// The objects of one namespace, and cluster-scoped objects.
#[derive(Clone)]
pub struct Objects {
    pub client: Client,
    pub namespace: String,
}

/// Returns the group, version and plural of a kind, and true if the kind is namespaced.
fn resource_of(kind: &str) -> (&'static str, &'static str, &'static str, bool) {
    if let Some(own) = Kind::ALL.into_iter().find(|own| own.as_str() == kind) {
        return (GROUP, VERSION, own.plural(), own.is_namespaced());
    }
    match kind {
        "Namespace" => ("", "v1", "namespaces", false),
        "Node" => ("", "v1", "nodes", false),
        "Pod" => ("", "v1", "pods", true),
        "PersistentVolume" => ("", "v1", "persistentvolumes", false),
        "PersistentVolumeClaim" => ("", "v1", "persistentvolumeclaims", true),
        "Service" => ("", "v1", "services", true),
        "ServiceAccount" => ("", "v1", "serviceaccounts", true),
        "Secret" => ("", "v1", "secrets", true),
        "ConfigMap" => ("", "v1", "configmaps", true),
        "DaemonSet" => ("apps", "v1", "daemonsets", true),
        "Deployment" => ("apps", "v1", "deployments", true),
        "Job" => ("batch", "v1", "jobs", true),
        "Ingress" => ("networking.k8s.io", "v1", "ingresses", true),
        "NetworkPolicy" => ("networking.k8s.io", "v1", "networkpolicies", true),
        "Event" => ("events.k8s.io", "v1", "events", true),
        "Lease" => ("coordination.k8s.io", "v1", "leases", true),
        "CustomResourceDefinition" => ("apiextensions.k8s.io", "v1", "customresourcedefinitions", false),
        other => panic!("unknown kind {other}: add it to resource_of"),
    }
}

impl Objects {
    pub fn new(client: Client, namespace: &str) -> Self {
        Self { client, namespace: namespace.to_owned() }
    }

    /// Creates the namespace if it does not exist.
    pub async fn ensure_namespace(&self) {
        if self.find("Namespace", &self.namespace).await.is_none() {
            let namespace = json!({"kind": "Namespace", "metadata": {"name": self.namespace}});
            self.create(namespace).await.unwrap();
        }
    }

    fn api(&self, kind: &str) -> Api<DynamicObject> {
        let (group, version, plural, namespaced) = resource_of(kind);
        let resource =
            ApiResource::from_gvk_with_plural(&GroupVersionKind::gvk(group, version, kind), plural);
        if namespaced {
            Api::namespaced_with(self.client.clone(), &self.namespace, &resource)
        } else {
            Api::all_with(self.client.clone(), &resource)
        }
    }

    /// Creates an object. An error is the message of the API server.
    pub async fn create(&self, object: Value) -> Result<Value, String> {
        self.post(object, false).await
    }

    /// Creates an object as a dry run. An error is the message of the API server.
    pub async fn dry_run_create(&self, object: Value) -> Result<Value, String> {
        self.post(object, true).await
    }

    async fn post(&self, mut object: Value, dry_run: bool) -> Result<Value, String> {
        let kind = object["kind"].as_str().unwrap().to_owned();
        let (group, version, ..) = resource_of(&kind);
        object["apiVersion"] =
            if group.is_empty() { json!(version) } else { json!(format!("{group}/{version}")) };
        let object: DynamicObject = serde_json::from_value(object).unwrap();
        let params = PostParams { dry_run, ..PostParams::default() };
        to_json(self.api(&kind).create(&params, &object).await)
    }

    /// Returns an object, or `None` if it does not exist.
    pub async fn find(&self, kind: &str, name: &str) -> Option<Value> {
        let found = self.api(kind).get_opt(name).await.unwrap();
        found.map(|object| serde_json::to_value(object).unwrap())
    }

    /// Returns an object. Panics if it does not exist.
    pub async fn get(&self, kind: &str, name: &str) -> Value {
        self.find(kind, name)
            .await
            .unwrap_or_else(|| panic!("{kind} {}/{name} does not exist", self.namespace))
    }

    /// Returns the objects of a kind that match a label selector. An empty selector matches all.
    pub async fn list(&self, kind: &str, selector: &str) -> Vec<Value> {
        let list = self.api(kind).list(&ListParams::default().labels(selector)).await.unwrap();
        list.items.iter().map(|object| serde_json::to_value(object).unwrap()).collect()
    }

    /// Sends a merge patch for an object. An error is the message of the API server.
    pub async fn patch(&self, kind: &str, name: &str, change: &Value) -> Result<Value, String> {
        to_json(self.api(kind).patch(name, &PatchParams::default(), &Patch::Merge(change)).await)
    }

    /// Sends a merge patch for the status of an object.
    pub async fn patch_status(&self, kind: &str, name: &str, change: &Value) -> Result<Value, String> {
        to_json(self.api(kind).patch_status(name, &PatchParams::default(), &Patch::Merge(change)).await)
    }

    /// Requests the deletion of an object.
    pub async fn delete(&self, kind: &str, name: &str) {
        self.api(kind).delete(name, &DeleteParams::default()).await.unwrap();
    }

    /// Waits until an object no longer exists.
    pub async fn wait_until_deleted(&self, timeout: std::time::Duration, kind: &str, name: &str) {
        let deleted = format!("{kind} {}/{name} is deleted", self.namespace);
        eventually_within(timeout, &deleted, async || match self.find(kind, name).await {
            None => Ok(()),
            Some(object) => Err(describe_conditions(&object)),
        })
        .await;
    }

    /// Waits until a condition has this status for the current generation of the object. Each of `parts` must be the
    /// reason or a part of the message.
    pub async fn wait_for_condition(
        &self,
        kind: &str,
        name: &str,
        type_: &str,
        status: &str,
        parts: &[&str],
    ) -> Condition {
        let expected = format!("{type_} of {kind} {}/{name} is {status} with {parts:?}", self.namespace);
        eventually(&expected, async || {
            let object = self.find(kind, name).await.ok_or("the object does not exist")?;
            match condition(&object, type_) {
                Some(found)
                    if found.status == status
                        && found.observed_generation
                            == object["metadata"]["generation"].as_i64().unwrap_or(0)
                        && parts.iter().all(|p| found.reason == *p || found.message.contains(p)) =>
                {
                    Ok(found)
                }
                _ => Err(describe_conditions(&object)),
            }
        })
        .await
    }

    /// Waits until a condition has another reason than this one.
    pub async fn wait_until_resolved(&self, kind: &str, name: &str, type_: &str, reason: &str) -> Condition {
        let resolved =
            format!("{type_} of {kind} {}/{name} no longer has the reason {reason}", self.namespace);
        eventually(&resolved, async || {
            let object = self.find(kind, name).await.ok_or("the object does not exist")?;
            match condition(&object, type_) {
                Some(found) if found.reason != reason => Ok(found),
                _ => Err(describe_conditions(&object)),
            }
        })
        .await
    }
}

fn to_json(result: kube::Result<DynamicObject>) -> Result<Value, String> {
    match result {
        Ok(object) => Ok(serde_json::to_value(object).unwrap()),
        Err(kube::Error::Api(status)) => Err(status.message.clone()),
        Err(error) => panic!("no response from the API server: {error}"),
    }
}

pub fn condition(object: &Value, type_: &str) -> Option<Condition> {
    let conditions = object["status"]["conditions"].as_array()?;
    let found = conditions.iter().find(|c| c["type"] == type_)?;
    let text = |key: &str| found[key].as_str().unwrap_or_default().to_owned();
    Some(Condition {
        status: text("status"),
        reason: text("reason"),
        message: text("message"),
        observed_generation: found["observedGeneration"].as_i64().unwrap_or(0),
    })
}

/// Formats the conditions of an object, one per line.
pub fn describe_conditions(object: &Value) -> String {
    let conditions = object["status"]["conditions"].as_array().cloned().unwrap_or_default();
    if conditions.is_empty() {
        return "no conditions".to_owned();
    }
    let line = |c: &Value| {
        let text = |key: &str| c[key].as_str().unwrap_or_default().to_owned();
        format!("\n  {}={} ({}) {}", text("type"), text("status"), text("reason"), text("message"))
    };
    conditions.iter().map(line).collect()
}
