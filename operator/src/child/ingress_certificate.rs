//! The certificate of a child cluster's ingress controller.

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{ObjectMeta, Patch, PatchParams};
use kube::{Api, Client};
use seedbed_pki::IssuedCertificate;

use crate::child::{ChildClusterError, ClusterKey};
use crate::kube_ext::FIELD_MANAGER;

const NAMESPACE: &str = "kube-system";
/// The Secret, which ingress controllers can use as their default certificate.
const NAME: &str = "ingress-certificate";

/// The certificate of an ingress controller, without its key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IngressCertificate {
    /// The certificate in PEM format.
    pub cert_pem: String,
    /// The certificate of the authority that signed it, in PEM format.
    pub ca_pem: String,
}

/// Returns the certificate, or `None` if it does not exist.
pub(super) async fn get(
    client: &Client,
    cluster: &ClusterKey,
) -> Result<Option<IngressCertificate>, ChildClusterError> {
    let found = Api::<Secret>::namespaced(client.clone(), NAMESPACE).get_opt(NAME).await;
    let found = found.map_err(|error| {
        ChildClusterError::new(cluster, format!("read Secret {NAMESPACE}/{NAME}"), &error)
    })?;
    Ok(found.map(|secret| {
        let data = secret.data.unwrap_or_default();
        let text = |key| {
            data.get(key).map(|value| String::from_utf8_lossy(&value.0).into_owned()).unwrap_or_default()
        };
        IngressCertificate { cert_pem: text("tls.crt"), ca_pem: text("ca.crt") }
    }))
}

/// Writes the certificate with its key and the certificate of its authority.
pub(super) async fn write(
    client: &Client,
    cluster: &ClusterKey,
    certificate: &IssuedCertificate,
    ca_pem: &str,
) -> Result<(), ChildClusterError> {
    let data = [
        ("tls.crt", &certificate.cert_pem),
        ("tls.key", &certificate.key_pem),
        ("ca.crt", &ca_pem.to_owned()),
    ]
    .map(|(key, value)| (key.to_owned(), ByteString(value.clone().into_bytes())));
    let secret = Secret {
        metadata: ObjectMeta { name: Some(NAME.to_owned()), ..ObjectMeta::default() },
        type_: Some("kubernetes.io/tls".to_owned()),
        data: Some(data.into()),
        ..Secret::default()
    };
    let params = PatchParams::apply(FIELD_MANAGER).force();
    let written = Api::<Secret>::namespaced(client.clone(), NAMESPACE)
        .patch(NAME, &params, &Patch::Apply(&secret))
        .await;
    written
        .map(drop)
        .map_err(|error| ChildClusterError::new(cluster, format!("write Secret {NAMESPACE}/{NAME}"), &error))
}
