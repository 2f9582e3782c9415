//! The `ServiceAccount` with which Argo CD manages a child cluster.

use std::time::Duration;

use k8s_openapi::api::authentication::v1::TokenRequest;
use k8s_openapi::api::core::v1::ServiceAccount;
use k8s_openapi::api::rbac::v1::ClusterRoleBinding;
use kube::api::{Patch, PatchParams, PostParams};
use kube::{Api, Client, ResourceExt};
use serde_json::json;

use crate::kube_ext::FIELD_MANAGER;

const NAMESPACE: &str = "kube-system";
/// The name of the account and of its binding. `argocd cluster add` uses another one.
const NAME: &str = "seedbed-argocd";

/// A token of the account. It has no `Debug` output.
pub struct ArgoCdToken {
    pub token: String,
    pub account_uid: String,
    /// In seconds since 1970. An API server can shorten the requested lifetime.
    pub expires: i64,
}

/// Returns the UID of the account; none if the account or its binding is missing.
pub(super) async fn find(client: &Client) -> Result<Option<String>, kube::Error> {
    let account = accounts(client).get_metadata_opt(NAME).await?;
    let binding = Api::<ClusterRoleBinding>::all(client.clone()).get_metadata_opt(NAME).await?;
    Ok(binding.and(account).and_then(|account| account.uid()))
}

/// Creates the account and its binding unless they exist, and requests a token.
pub(super) async fn issue(client: &Client, lifetime: Duration) -> Result<ArgoCdToken, kube::Error> {
    let apply = PatchParams::apply(FIELD_MANAGER).force();
    let account = json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": NAME}});
    let account = accounts(client).patch(NAME, &apply, &Patch::Apply(account)).await?;
    let binding = json!({
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "ClusterRoleBinding",
        "metadata": {"name": NAME},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin"},
        "subjects": [{"kind": "ServiceAccount", "namespace": NAMESPACE, "name": NAME}],
    });
    Api::<ClusterRoleBinding>::all(client.clone()).patch(NAME, &apply, &Patch::Apply(binding)).await?;
    let request = json!({"spec": {"expirationSeconds": lifetime.as_secs()}});
    let issued: TokenRequest =
        accounts(client).create_subresource("token", NAME, &PostParams::default(), &request).await?;
    let status = issued.status.ok_or_else(|| kube::Error::Service("the response has no token".into()))?;
    Ok(ArgoCdToken {
        token: status.token,
        account_uid: account.uid().unwrap_or_default(),
        expires: status.expiration_timestamp.0.as_second(),
    })
}

fn accounts(client: &Client) -> Api<ServiceAccount> {
    Api::namespaced(client.clone(), NAMESPACE)
}
