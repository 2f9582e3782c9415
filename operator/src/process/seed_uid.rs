//! Reads the identity of the seed cluster.

use k8s_openapi::api::core::v1::Namespace;
use kube::{Api, Client};

use super::START_RETRY_PAUSE;
use crate::kube_ext::metadata;
use crate::kube_ext::response::{api_message, status_code};
use crate::runtime::Clock;

/// The namespace whose UID identifies a cluster. Every API server creates it, shortly after its first start.
const NAMESPACE: &str = "kube-system";

/// Returns the UID of the seed cluster. Waits until the API server responds. Fails if the operator has no
/// permission.
pub(super) async fn read(client: &Client, clock: &dyn Clock) -> Result<String, String> {
    let api = Api::<Namespace>::all(client.clone());
    loop {
        let error = match api.get(NAMESPACE).await {
            Ok(namespace) => return Ok(metadata::uid(&namespace)),
            Err(error) => error,
        };
        let message = api_message(&error);
        if matches!(status_code(&error), Some(401 | 403)) {
            return Err(format!(
                "Namespace {NAMESPACE}: {message}; bind the ClusterRole seedbed-operator (config/rbac) of this Seedbed version to the operator's identity"
            ));
        }
        tracing::warn!(error = message, "waiting for the namespace kube-system");
        clock.sleep(START_RETRY_PAUSE).await;
    }
}
