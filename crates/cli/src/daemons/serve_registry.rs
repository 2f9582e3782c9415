//! The command `serve-registry`: the gateway through which machines read the instance's registry.
//!
//! Any pod reaches the gateway, and all clusters run the images behind it, so it passes on only requests that read. It also tells images of
//! different registries apart, which a mirror alone does not.

use std::net::{Ipv4Addr, SocketAddr};

use axum::{
    Router,
    body::Body,
    extract::{Request, State},
    response::{IntoResponse as _, Response},
    routing::get,
};
use http::{StatusCode, Uri, header, request::Parts};
use hyper_util::{
    client::legacy::{
        Client,
        connect::{Connect, HttpConnector},
    },
    rt::{TokioExecutor, TokioIo},
};
use seedbed_crds::DevCluster;
use seedbed_instance::{Instance, image_names::loaded_repository};
use tokio::net::TcpListener;

use crate::{error::Error, local_registry, seed_cluster::SeedCluster};

#[derive(Clone)]
struct Gateway {
    client: Client<HttpConnector, Body>,
    registry: SocketAddr,
    /// The instance whose clusters can name registries of the user.
    instance: Option<Instance>,
}

/// Serves requests forever.
pub(crate) async fn serve_registry(instance: &Instance) -> Result<(), Error> {
    let settings = instance.existing_settings()?;
    let serve = async {
        let listener = TcpListener::bind(settings.registry_gateway()).await?;
        axum::serve(listener, router(settings.registry_listener(), Some(instance.clone()))).await
    };
    serve.await.map_err(Error::run(&format!("the gateway on {}", settings.registry_gateway())))
}

pub(crate) fn router(registry: SocketAddr, instance: Option<Instance>) -> Router {
    let client = Client::builder(TokioExecutor::new()).build_http();
    // `get` includes HEAD, and refuses all other methods.
    Router::new().fallback(get(read)).with_state(Gateway { client, registry, instance })
}

async fn read(State(gateway): State<Gateway>, request: Request) -> Response {
    let (parts, _) = request.into_parts();
    let mut response = StatusCode::NOT_FOUND.into_response();
    for path in paths(&parts.uri) {
        response = pass_on(&gateway.client, &parts, format!("http://{}{path}", gateway.registry)).await;
        if response.status() != StatusCode::NOT_FOUND {
            return response;
        }
    }
    match gateway.instance.zip(local_port(&parts.uri)) {
        Some((instance, port)) if is_opened(&instance, port).await => {
            let local = read_local(instance, port, &parts).await;
            // After a 404, the node tries the mirror's own address, and its error names that.
            if local.status().is_success() { local } else { response }
        }
        _ => response,
    }
}

async fn pass_on(
    client: &Client<impl Connect + Clone + Send + Sync + 'static, Body>,
    parts: &Parts,
    url: String,
) -> Response {
    let mut request = Request::builder().method(&parts.method).uri(url);
    for name in [header::ACCEPT, header::RANGE] {
        request =
            parts.headers.get_all(&name).iter().fold(request, |request, value| request.header(&name, value));
    }
    let Ok(request) = request.body(Body::empty()) else { return StatusCode::NOT_FOUND.into_response() };
    match client.request(request).await {
        Ok(response) => response.map(Body::new),
        Err(error) => {
            (StatusCode::BAD_GATEWAY, format!("the registry is not responding: {error}")).into_response()
        }
    }
}

/// Reads from the user's own registry. The loopback interface of this process can be that of the instance's namespace.
async fn read_local(instance: Instance, port: u16, parts: &Parts) -> Response {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let connector = tower::service_fn(move |_: Uri| {
        let socket = instance.socket_on_computer();
        Box::pin(async move { socket?.connect(address).await.map(TokioIo::new) })
    });
    let client = Client::builder(TokioExecutor::new()).build(connector);
    pass_on(&client, parts, format!("http://{address}{}", parts.uri.path())).await
}

/// Returns true if a cluster is known to have a mirror for this loopback port. Pods must not reach any other.
async fn is_opened(instance: &Instance, port: u16) -> bool {
    let Ok(seed) = SeedCluster::of_instance(instance) else { return false };
    let Ok(clusters) = seed.list::<DevCluster>().await else { return false };
    let settings = clusters.iter().filter_map(|cluster| cluster.spec.containerd.as_ref());
    settings
        .flat_map(|containerd| &containerd.registry_mirrors)
        .any(|mirror| local_registry::is_opened_by(mirror, port))
}

/// Returns the registry in the name of the image.
fn registry_of(uri: &Uri) -> Option<String> {
    Some(uri.query()?.split('&').find_map(|pair| pair.strip_prefix("ns="))?.replace("%3A", ":"))
}

/// Returns the port if the request is a part of a pull from a loopback registry. Another server can have that port, so no other path counts.
fn local_port(uri: &Uri) -> Option<u16> {
    let parts: Vec<_> = uri.path().split('/').collect();
    let is_pull = matches!(parts[..], ["", "v2", _, .., "manifests" | "blobs", _]);
    let is_plain = !uri.path().contains("..") && !uri.path().contains('%');
    local_registry::port_of(&registry_of(uri)?).filter(|_| is_pull && is_plain)
}

/// Returns where the registry may have what a node asks for: among the loaded images of the registry that containerd names in `ns`, or
/// where a tool such as Tilt has pushed it.
fn paths(uri: &Uri) -> Vec<String> {
    let loaded = registry_of(uri).zip(uri.path().strip_prefix("/v2/").filter(|rest| !rest.is_empty()));
    let loaded = loaded.map(|(registry, rest)| format!("/v2/{}", loaded_repository(&registry, rest)));
    loaded.into_iter().chain(uri.path_and_query().map(ToString::to_string)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn start(router: Router) -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        tokio::spawn(axum::serve(listener, router).into_future());
        address
    }

    #[tokio::test]
    async fn machines_read_their_registrys_image_and_change_nothing() {
        let registry = Router::new().fallback(async |uri: Uri| match uri.path() {
            "/v2/loaded/a.test_5000/web/manifests/1" => (StatusCode::OK, "loaded"),
            path if path.starts_with("/v2/loaded/") => (StatusCode::NOT_FOUND, ""),
            _ => (StatusCode::OK, "pushed"),
        });
        let gateway = start(router(start(registry).await, None)).await;
        let ask = async |method: &str, registry: &str| {
            let uri = format!("http://{gateway}/v2/web/manifests/1?ns={registry}");
            let request = Request::builder().method(method).uri(uri).body(Body::empty()).unwrap();
            let response = Client::builder(TokioExecutor::new()).build_http().request(request).await.unwrap();
            let status = response.status().as_u16();
            (status, axum::body::to_bytes(Body::new(response.into_body()), 100).await.unwrap())
        };
        assert_eq!(ask("GET", "a.test%3A5000").await, (200, "loaded".into()));
        assert_eq!(ask("GET", "b.test").await, (200, "pushed".into()));
        assert_eq!(ask("HEAD", "b.test").await.0, 200);
        for method in ["POST", "PUT", "PATCH", "DELETE"] {
            assert_eq!(ask(method, "b.test").await.0, 405, "{method}");
        }
    }

    #[test]
    fn only_pulls_lead_to_a_loopback_port() {
        let port = |path: &str, registry: &str| local_port(&format!("{path}?ns={registry}").parse().unwrap());
        assert_eq!(port("/v2/team/web/blobs/sha256:0", "localhost%3A5001"), Some(5001));
        assert_eq!(port("/v2/web/manifests/1", "a.test%3A5001"), None);
        for path in ["/", "/v2/_catalog", "/v2/../a/manifests/1", "/v2/%2e%2e/a/blobs/1"] {
            assert_eq!(port(path, "localhost%3A5001"), None, "{path}");
        }
    }
}
