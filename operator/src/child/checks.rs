//! Checks of an upgrade in a child cluster: HTTP requests to Services, and Jobs.

use std::time::Duration;

use http::Request;
use k8s_openapi::api::batch::v1::Job;
use kube::api::ListParams;
use kube::client::Body;
use kube::{Api, Client, ResourceExt};
use seedbed_crds::{HttpGetCheck, HttpScheme, UpgradeCheck};
use seedbed_planner::names::{CHECK_LABEL, UPGRADE_LABEL, check_job};
use seedbed_planner::upgrade::execution::ChildJobState;
use serde_json::{Map, Value, json};

use crate::child::jobs::{self, JobRef, JobRequest};
use crate::child::{ChildClusterError, ClusterKey};
use crate::kube_ext::client::RequestTimeout;
use crate::kube_ext::list::for_each;

/// Timeout of an HTTP check.
const PROBE_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum length of a response body that is searched for an error of the API server.
const MAX_STATUS_BYTES: usize = 4096;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CheckJobStatus {
    pub check: String,
    pub state: ChildJobState,
    /// Identifies the Job.
    pub job: JobRef,
}

/// Returns the Job of the check; none if the check has none. Removes `ttlSecondsAfterFinished`: if Kubernetes deleted
/// the finished Job, the operator would create it again.
pub fn check_job_request(upgrade: &str, check: &UpgradeCheck) -> Option<JobRequest> {
    let job = check.job.as_ref()?;
    let name = check_job(upgrade, &check.name);
    let metadata = job.template.metadata.clone().unwrap_or_default();
    let mut labels = metadata.labels;
    labels.insert(UPGRADE_LABEL.to_owned(), upgrade.to_owned());
    labels.insert(CHECK_LABEL.to_owned(), check.name.clone());
    let mut spec: Map<String, Value> = job.template.spec.clone();
    spec.remove("ttlSecondsAfterFinished");
    let object = json!({
        "apiVersion": "batch/v1", "kind": "Job",
        "metadata": {
            "name": name, "namespace": job.namespace, "labels": labels, "annotations": metadata.annotations,
        },
        "spec": spec,
    });
    Some(JobRequest {
        namespace: job.namespace.clone(),
        name,
        owner_label: (UPGRADE_LABEL, upgrade.to_owned()),
        object,
    })
}

/// Sends an HTTP request to the Service through the API server. Returns the problem if the response does not
/// pass the check.
/// See
/// <https://kubernetes.io/docs/tasks/access-application-cluster/access-cluster-services/#manually-constructing-apiserver-proxy-urls>.
pub(super) async fn probe(
    client: &Client,
    cluster: &ClusterKey,
    check: &HttpGetCheck,
) -> Result<Result<(), String>, ChildClusterError> {
    let service = &check.service;
    let target = format!(
        "port {} of Service {}/{}, path {}",
        service.port, service.namespace, service.name, check.path
    );
    let failed =
        |error: kube::Error| ChildClusterError::new(cluster, format!("send a request to {target}"), &error);
    let scheme = match service.scheme {
        HttpScheme::Http => "",
        HttpScheme::Https => "https:",
    };
    let path = format!(
        "/api/v1/namespaces/{}/services/{scheme}{}:{}/proxy{}",
        service.namespace, service.name, service.port, check.path
    );
    let request = Request::get(path)
        .extension(RequestTimeout(PROBE_TIMEOUT))
        .body(Body::empty())
        .map_err(kube::Error::HttpError)
        .map_err(failed)?;
    let response = client.send(request).await.map_err(failed)?;
    let status = response.status();
    if status.is_success() || status.is_redirection() {
        return Ok(Ok(()));
    }
    let body = response.into_body().collect_bytes().await.unwrap_or_default();
    let message = api_server_message(&body).map(|message| format!(" ({message})"));
    Ok(Err(format!(
        "{target} responded with {status}{} instead of a status from 200 to 399",
        message.unwrap_or_default()
    )))
}

/// Returns the API server's message if it could not reach the Service. The response of an application is not
/// reported, because it can contain secrets.
fn api_server_message(body: &[u8]) -> Option<String> {
    let body: Value = serde_json::from_slice(body.get(..MAX_STATUS_BYTES.min(body.len()))?).ok()?;
    let is_status = body["kind"] == "Status" && body["apiVersion"] == "v1";
    body["message"].as_str().filter(|_| is_status).map(str::to_owned)
}

/// Lists the Jobs of the upgrade's checks. Ignores Jobs that have the labels but not the name of such a Job,
/// because the operator did not create them.
pub(super) async fn list(
    client: &Client,
    cluster: &ClusterKey,
    upgrade: &str,
) -> Result<Vec<CheckJobStatus>, ChildClusterError> {
    let params = ListParams::default().labels(&format!("{UPGRADE_LABEL}={upgrade}"));
    let mut found = Vec::new();
    for_each(&Api::<Job>::all(client.clone()), params, |job| {
        let check = job.labels().get(CHECK_LABEL).filter(|check| job.name_any() == check_job(upgrade, check));
        found.extend(check.map(|check| CheckJobStatus {
            check: check.clone(),
            state: jobs::state(&job),
            job: JobRef::of(&job),
        }));
    })
    .await
    .map_err(|error| ChildClusterError::new(cluster, "list the Jobs of checks", &error))?;
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(template: &Value) -> UpgradeCheck {
        let job = json!({"name": "smoke", "job": {"namespace": "shop", "template": template}});
        serde_json::from_value(job).unwrap()
    }

    #[test]
    fn labels_of_the_upgrade_override_the_template() {
        let template = json!({
            "metadata": {"labels": {"app": "smoke", UPGRADE_LABEL: "other"}, "annotations": {"a": "b"}},
            "spec": {"backoffLimit": 1, "ttlSecondsAfterFinished": 0, "template": {}},
        });
        let job = check_job_request("uid", &check(&template)).unwrap();
        let metadata = &job.object["metadata"];
        assert_eq!(metadata["labels"], json!({"app": "smoke", UPGRADE_LABEL: "uid", CHECK_LABEL: "smoke"}));
        assert_eq!(metadata["annotations"], json!({"a": "b"}));
        assert_eq!(metadata["namespace"], "shop");
        assert_eq!(job.object["spec"], json!({"backoffLimit": 1, "template": {}}));
        let name = metadata["name"].as_str().unwrap();
        assert!(name.starts_with("seedbed-smoke-") && name.len() < 63, "{name}");
    }

    #[test]
    fn only_messages_of_the_api_server_are_reported() {
        let status = br#"{"kind":"Status","apiVersion":"v1","message":"no endpoints available"}"#;
        assert_eq!(api_server_message(status).as_deref(), Some("no endpoints available"));
        assert_eq!(api_server_message(br#"{"message":"password: x"}"#), None);
        assert_eq!(api_server_message(b"<html>"), None);
        assert_eq!(api_server_message(b""), None);
    }
}
