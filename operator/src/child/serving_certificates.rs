//! Approves the serving certificates of kubelets with `serverTLSBootstrap`. Kubernetes approves none itself, because it cannot know
//! which names and addresses belong to a node.

use std::net::Ipv4Addr;

use k8s_openapi::api::certificates::v1::{CertificateSigningRequest, CertificateSigningRequestCondition};
use kube::api::{ListParams, PostParams};
use kube::{Api, Client, ResourceExt};
use seedbed_pki::serving_request::is_for_node;

use crate::kube_ext::list::for_each;

const SIGNER: &str = "kubernetes.io/kubelet-serving";

/// A request that a node has made for its own name and address, and that nobody has approved or denied.
#[derive(Debug, Clone)]
pub struct ServingRequest(Box<CertificateSigningRequest>);

/// Returns the node's newest such request. A kubelet waits for one at a time.
pub(super) async fn find(
    client: &Client,
    node: &str,
    address: Ipv4Addr,
) -> Result<Option<ServingRequest>, kube::Error> {
    let api = Api::<CertificateSigningRequest>::all(client.clone());
    let mut newest: Option<CertificateSigningRequest> = None;
    for_each(&api, ListParams::default().fields(&format!("spec.signerName={SIGNER}")), |request| {
        let is_open =
            request.status.as_ref().is_none_or(|status| status.conditions.as_ref().is_none_or(Vec::is_empty));
        // The API server sets the user name.
        if is_open
            && request.spec.username == Some(format!("system:node:{node}"))
            && is_for_node(&request.spec.request.0, node, address)
            && newest.as_ref().is_none_or(|other| other.creation_timestamp() <= request.creation_timestamp())
        {
            newest = Some(request);
        }
    })
    .await?;
    Ok(newest.map(|request| ServingRequest(Box::new(request))))
}

/// Approves the request. Fails if it has changed since it was read.
pub(super) async fn approve(
    client: &Client,
    ServingRequest(request): &ServingRequest,
) -> Result<(), kube::Error> {
    let mut request = CertificateSigningRequest::clone(request);
    request.status.get_or_insert_default().conditions = Some(vec![CertificateSigningRequestCondition {
        type_: "Approved".to_owned(),
        status: "True".to_owned(),
        reason: Some("SeedbedApprove".to_owned()),
        message: Some("the name and the address are those of the node's DevMachine".to_owned()),
        ..CertificateSigningRequestCondition::default()
    }]);
    let api = Api::<CertificateSigningRequest>::all(client.clone());
    api.replace_subresource("approval", &request.name_any(), &PostParams::default(), &request).await.map(drop)
}
