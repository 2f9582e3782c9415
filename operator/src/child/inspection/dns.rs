//! The image of CoreDNS.

use k8s_openapi::api::apps::v1::Deployment;
use kube::api::ListParams;
use kube::{Api, Client};

use crate::kube_ext::list::for_each;

/// Label by which kubeadm finds the Deployment.
const SELECTOR: &str = "k8s-app=kube-dns";

/// Returns the image; none if kubeadm did not install CoreDNS.
pub(super) async fn image(client: &Client) -> Result<Option<String>, kube::Error> {
    let api = Api::<Deployment>::namespaced(client.clone(), "kube-system");
    let mut images = Vec::new();
    for_each(&api, ListParams::default().labels(SELECTOR), |deployment: Deployment| {
        let pod = deployment.spec.and_then(|spec| spec.template.spec);
        images.extend(pod.into_iter().flat_map(|pod| pod.containers).filter_map(|container| container.image));
    })
    .await?;
    Ok(images.into_iter().next())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::client;

    #[tokio::test]
    async fn image_is_read_from_the_deployment() {
        let template = json!({"spec": {"containers": [{"name": "coredns", "image": "r/coredns:v1.13.1"}]}});
        for (items, expected) in [
            (
                json!([{"metadata": {}, "spec": {"selector": {}, "template": template}}]),
                Some("r/coredns:v1.13.1"),
            ),
            (json!([]), None),
        ] {
            let client =
                client(move |_| std::future::ready((200, json!({"metadata": {}, "items": items.clone()}))));
            assert_eq!(image(&client).await.unwrap().as_deref(), expected);
        }
    }
}
