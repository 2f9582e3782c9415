//! The user's checks for the soak of an upgrade, and the baseline of what the operator monitors.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::KubeSchema;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// A check that must pass while the new control plane of an upgrade is monitored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = ("has(self.httpGet) != has(self.job)", "exactly one of httpGet and job must be set"))]
pub struct UpgradeCheck {
    /// The name of the check, unique within the upgrade.
    #[schemars(length(min = 1, max = 40), regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))]
    pub name: String,
    /// An HTTP request that is repeated and must return a status from 200 to 399. If it fails for three
    /// minutes, the upgrade is rolled back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http_get: Option<HttpGetCheck>,
    /// A Job that must complete. If it fails, the upgrade is rolled back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job: Option<JobCheck>,
}

/// An HTTP request to a Service of the cluster, through its API server.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HttpGetCheck {
    /// The Service that receives the request.
    pub service: ServiceTarget,
    /// The path of the request, with an optional query. Defaults to `/`.
    #[serde(default = "default_path")]
    #[schemars(length(max = 1024), regex(pattern = r"^/[!-~]*$"))]
    pub path: String,
}

fn default_path() -> String {
    "/".to_owned()
}

/// A port of a Service of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ServiceTarget {
    /// The namespace of the Service. Defaults to `default`.
    #[serde(default = "default_namespace")]
    #[schemars(length(min = 1, max = 63), regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))]
    pub namespace: String,
    /// The name of the Service.
    #[schemars(length(min = 1, max = 63), regex(pattern = r"^[a-z]([-a-z0-9]*[a-z0-9])?$"))]
    pub name: String,
    /// The port number of the Service.
    #[schemars(range(min = 1, max = 65535))]
    pub port: u16,
    /// The protocol of the port. The certificate of the server is not verified. Defaults to `HTTP`.
    #[serde(default)]
    pub scheme: HttpScheme,
}

fn default_namespace() -> String {
    "default".to_owned()
}

/// The protocol of a port.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum HttpScheme {
    /// Plain HTTP.
    #[default]
    #[serde(rename = "HTTP")]
    Http,
    /// HTTP over TLS.
    #[serde(rename = "HTTPS")]
    Https,
}

/// A Job that is created in the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct JobCheck {
    /// The namespace in which the Job is created. Defaults to `default`.
    #[serde(default = "default_namespace")]
    #[schemars(length(min = 1, max = 63), regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$"))]
    pub namespace: String,
    /// The template of the Job.
    pub template: JobTemplate,
}

/// The template of a Job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct JobTemplate {
    /// Labels and annotations of the Job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata: Option<JobTemplateMetadata>,
    /// The spec of the Job, as in `batch/v1`. `ttlSecondsAfterFinished` has no effect, because the Job exists
    /// until the upgrade has finished.
    #[schemars(schema_with = "preserve_unknown_fields")]
    pub spec: Map<String, Value>,
}

/// Labels and annotations of a Job.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct JobTemplateMetadata {
    /// Labels, in addition to those with which the operator identifies the Job.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// Annotations.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
}

/// Returns a schema that accepts every object, for example a Job's spec: its schema has about ten thousand lines
/// and differs between releases. The API server of the child cluster validates it.
pub(crate) fn preserve_unknown_fields(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "object", "x-kubernetes-preserve-unknown-fields": true})
}

/// The state of the cluster when its monitoring started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SoakBaseline {
    /// The number of container restarts of each control plane pod.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub restarts: Vec<PodRestarts>,
    /// The requests that the API server had served. After a restart of the API server, the counts are 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub requests: Option<RequestCounts>,
    /// The Jobs of checks that were started.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub jobs: Vec<CheckJobStatus>,
}

/// The number of container restarts of a pod.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PodRestarts {
    /// The name of the pod in the namespace `kube-system`.
    pub pod: String,
    /// The number of restarts.
    pub count: i64,
}

/// The requests that an API server has served since its start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RequestCounts {
    /// When the process of the API server started, in seconds since 1970. A restarted process counts from 0.
    pub process_started: i64,
    /// The number of served requests, without those that it forwarded to a Service or pod.
    pub total: i64,
    /// The number of requests to which the API server responded with an error of its own (5xx).
    pub failed: i64,
}

/// The Job of a check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CheckJobStatus {
    /// The name of the check.
    pub check: String,
    /// When the Job was started. This time is stored before the Job is created.
    pub started_at: Time,
    /// Whether the Job is Complete.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub passed: bool,
}
