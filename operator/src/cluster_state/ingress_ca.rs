//! The certificate authority for ingresses, which all clusters of a seed share. People who trust it can open the sites of
//! every cluster. Its certificate says that it can only sign names in the zone of ingresses.

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{ObjectMeta, PostParams};
use kube::{Api, Client, ResourceExt};
use seedbed_pki::CertificateAuthority;
use seedbed_planner::format;
use seedbed_planner::names::INGRESS_ZONE;

use crate::error::{ReconcileError, StepKind};
use crate::kube_ext::response::status_code;

/// The name of the Secret, in the operator's namespace.
pub const SECRET: &str = "seedbed-ingress-ca";

/// Reads the CA, or creates it if it does not exist. `now` is in seconds since 1970-01-01T00:00:00Z.
pub(super) async fn load_or_create(
    client: &Client,
    namespace: &str,
    now: i64,
) -> Result<CertificateAuthority, ReconcileError> {
    let failed = |error| ReconcileError::step(StepKind::Pki, error);
    // A reconcile of another cluster may create the Secret at the same time. Then the second attempt reads it.
    for _ in 0..2 {
        if let Some(existing) = load(client, namespace).await? {
            return Ok(existing);
        }
        let new = CertificateAuthority::generate_for_domain(INGRESS_ZONE, now).map_err(failed)?;
        if create(client, namespace, &new).await? {
            return Ok(new);
        }
    }
    Err(ReconcileError::step(
        StepKind::Pki,
        format!("Secret {namespace}/{SECRET} was created and deleted at the same time"),
    ))
}

async fn load(client: &Client, namespace: &str) -> Result<Option<CertificateAuthority>, ReconcileError> {
    let secret = format!("Secret {namespace}/{SECRET}");
    let found = Api::<Secret>::namespaced(client.clone(), namespace).get_opt(SECRET).await;
    let Some(found) = found.map_err(|error| ReconcileError::api(format!("{secret}: get"), error))? else {
        return Ok(None);
    };
    format::SECRETS.check_annotations(&secret, found.annotations())?;
    let data = found.data.unwrap_or_default();
    // A missing key is an empty text, which is not PEM either.
    let text = |key| data.get(key).map(|value| String::from_utf8_lossy(&value.0)).unwrap_or_default();
    CertificateAuthority::from_pem(&secret, &text("tls.crt"), &text("tls.key"))
        .map(Some)
        .map_err(|error| ReconcileError::step(StepKind::Pki, error))
}

/// Creates the Secret. Returns false if another exists.
async fn create(client: &Client, namespace: &str, ca: &CertificateAuthority) -> Result<bool, ReconcileError> {
    let data = [("tls.crt", &ca.cert_pem), ("tls.key", &ca.key_pem)];
    let secret = Secret {
        metadata: ObjectMeta {
            name: Some(SECRET.to_owned()),
            annotations: Some(format::SECRETS.annotations()),
            ..ObjectMeta::default()
        },
        type_: Some("kubernetes.io/tls".to_owned()),
        data: Some(data.map(|(key, value)| (key.to_owned(), ByteString(value.clone().into_bytes()))).into()),
        ..Secret::default()
    };
    match Api::<Secret>::namespaced(client.clone(), namespace).create(&PostParams::default(), &secret).await {
        Ok(_) => Ok(true),
        Err(error) if status_code(&error) == Some(409) => Ok(false),
        Err(error) => Err(ReconcileError::api(format!("Secret {namespace}/{SECRET}: create"), error)),
    }
}
