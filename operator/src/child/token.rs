//! Bootstrap tokens of a child cluster, in the format of kubeadm.

use jiff::Timestamp;
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{ObjectMeta, Patch, PatchParams};
use kube::{Api, Client};
use seedbed_pki::token::BootstrapToken;

use crate::child::{ChildClusterError, ClusterKey};
use crate::kube_ext::{FIELD_MANAGER, delete};

/// Namespace of bootstrap tokens.
const NAMESPACE: &str = "kube-system";
/// Group whose members can join nodes. `kubeadm init` creates the bindings for it.
const GROUP: &str = "system:bootstrappers:kubeadm:default-node-token";

pub(super) async fn ensure(
    client: &Client,
    cluster: &ClusterKey,
    token: &BootstrapToken,
    expires: Timestamp,
    description: &str,
) -> Result<(), ChildClusterError> {
    let secret = secret(token, expires, description);
    let params = PatchParams::apply(FIELD_MANAGER).force();
    Api::<Secret>::namespaced(client.clone(), NAMESPACE)
        .patch(&name(token.id()), &params, &Patch::Apply(&secret))
        .await
        .map_err(|error| {
            ChildClusterError::new(cluster, format!("write bootstrap token {}", token.id()), &error)
        })?;
    Ok(())
}

pub(super) async fn exists(
    client: &Client,
    cluster: &ClusterKey,
    id: &str,
) -> Result<bool, ChildClusterError> {
    let api = Api::<Secret>::namespaced(client.clone(), NAMESPACE);
    let found = api.get_metadata_opt(&name(id)).await;
    Ok(found
        .map_err(|error| ChildClusterError::new(cluster, format!("read bootstrap token {id}"), &error))?
        .is_some())
}

pub(super) async fn delete(client: &Client, cluster: &ClusterKey, id: &str) -> Result<(), ChildClusterError> {
    let api = Api::<Secret>::namespaced(client.clone(), NAMESPACE);
    delete::delete(&api, &name(id), None)
        .await
        .map_err(|error| ChildClusterError::new(cluster, format!("delete bootstrap token {id}"), &error))
}

fn name(id: &str) -> String {
    format!("bootstrap-token-{id}")
}

fn secret(token: &BootstrapToken, expires: Timestamp, description: &str) -> Secret {
    // The API server accepts only whole seconds.
    let expires = expires.strftime("%Y-%m-%dT%H:%M:%SZ").to_string();
    let data = [
        ("token-id", token.id()),
        ("token-secret", token.secret()),
        ("expiration", &expires),
        ("usage-bootstrap-authentication", "true"),
        ("usage-bootstrap-signing", "true"),
        ("auth-extra-groups", GROUP),
        ("description", description),
    ];
    Secret {
        metadata: ObjectMeta {
            name: Some(name(token.id())),
            namespace: Some(NAMESPACE.to_owned()),
            ..ObjectMeta::default()
        },
        type_: Some("bootstrap.kubernetes.io/token".to_owned()),
        data: Some(data.map(|(key, value)| (key.to_owned(), ByteString(value.as_bytes().to_vec()))).into()),
        ..Secret::default()
    }
}
