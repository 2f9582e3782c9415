//! Clients with a timeout for every request.

use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use http::{Request, Response};
use http_body_util::BodyExt;
use hyper_rustls::HttpsConnectorBuilder;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioTimer};
use kube::Config;
use kube::client::{Body, Client, ClientBuilder, ConfigExt, DynBody};
use tokio_rustls::rustls::client::Resumption;
use tower::{BoxError, Layer, Service, ServiceBuilder};

/// Time after which an API server no longer executes a request whose response nobody waits for. An API server
/// cancels requests after a minute:
/// <https://kubernetes.io/docs/reference/command-line-tools-reference/kube-apiserver/> (`--request-timeout`).
pub const MAX_REQUEST_LIFETIME: Duration = Duration::from_mins(5);
/// Timeout for establishing a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Time without data after which HTTP/2 sends a ping on a connection with open requests, and the timeout of
/// this ping. After the timeout, the connection is closed and its watches are restarted. This is necessary
/// because a machine that loses power closes no connection. The values are high because an API server on an
/// emulated processor can take many seconds to respond, and new connections would cost it more than the
/// response.
const KEEPALIVE: Duration = Duration::from_secs(30);
/// HTTP/2 flow control window of one response, in bytes.
const WINDOW: u32 = 1 << 20;

/// The way to an API server, from which a client is made for each use.
///
/// A client has a queue of 10 to 20 kB, which is too much for each of a thousand idle clusters. The connection outlives its clients.
#[derive(Clone)]
pub struct Connection(Arc<dyn Fn() -> Client + Send + Sync>);

impl Connection {
    pub fn client(&self) -> Client {
        self.0()
    }
}

impl From<Client> for Connection {
    fn from(client: Client) -> Self {
        Self(Arc::new(move || client.clone()))
    }
}

/// Creates a connection whose requests fail if their response is not complete after `timeout`. For watches, the
/// timeout covers only the start of the response; kube's watcher handles the rest.
///
/// The client does not retry: retries would block a reconcile for minutes, and would hide that an eviction
/// was rejected (429).
///
/// All requests share one HTTP/2 connection if the server supports it. With one connection for each watch, a
/// thousand clusters would need four thousand connections, and memory for their TLS state.
pub fn connect(config: Config, timeout: Duration) -> Result<Connection, kube::Error> {
    if config.proxy_url.is_some() {
        return with_proxy(config, timeout).map(Connection::from);
    }
    let mut connector = HttpConnector::new();
    connector.enforce_http(false);
    connector.set_nodelay(true);
    connector.set_connect_timeout(Some(CONNECT_TIMEOUT.min(timeout)));
    connector.set_keepalive(Some(KEEPALIVE));
    let mut tls = config.rustls_client_config()?;
    // The one connection lasts, and a stored session would take memory for each cluster.
    tls.resumption = Resumption::disabled();
    let connector = HttpsConnectorBuilder::new()
        .with_tls_config(tls)
        .https_or_http()
        .enable_all_versions()
        .wrap_connector(connector);
    let client = hyper_util::client::legacy::Client::builder(TokioExecutor::new())
        .timer(TokioTimer::new())
        .http2_initial_stream_window_size(WINDOW)
        .http2_initial_connection_window_size(WINDOW * 4)
        // The table would fill up with dates and audit IDs, each of which holds the whole buffer that it was read into.
        .http2_header_table_size(0)
        .http2_keep_alive_interval(KEEPALIVE)
        .http2_keep_alive_timeout(KEEPALIVE)
        .build::<_, Body>(connector);
    let service = ServiceBuilder::new()
        .layer(TimeoutLayer { timeout })
        .layer(config.base_uri_layer())
        .option_layer(config.auth_layer()?)
        .layer(config.extra_headers_layer()?)
        .map_err(BoxError::from)
        .map_response(boxed)
        .service(client);
    let namespace = config.default_namespace;
    Ok(Connection(Arc::new(move || Client::new(service.clone(), &namespace))))
}

/// Creates kube's default client, which opens a connection for each concurrent request.
fn with_proxy(mut config: Config, timeout: Duration) -> Result<Client, kube::Error> {
    config.connect_timeout = Some(CONNECT_TIMEOUT.min(timeout));
    config.write_timeout = Some(timeout);
    config.read_timeout = None;
    config.default_retry = false;
    Ok(ClientBuilder::try_from(config)?.with_layer(&TimeoutLayer { timeout }).build())
}

fn boxed<B>(response: Response<B>) -> Response<Box<DynBody>>
where
    B: http_body::Body<Data = Bytes> + Send + Unpin + 'static,
    B::Error: Into<BoxError>,
{
    response.map(|body| Box::new(body.map_err(Into::into)) as Box<DynBody>)
}

/// Creates a client from a service, with the same timeouts as [`connect`].
pub fn with_service<S>(service: S, timeout: Duration) -> Client
where
    S: Service<Request<Body>, Response = Response<Box<DynBody>>, Error = BoxError> + Send + 'static,
    S::Future: Send + 'static,
{
    Client::new(TimeoutLayer { timeout }.layer(service), "default")
}

/// Extension of a request that overrides the timeout of the client.
#[derive(Debug, Clone, Copy)]
pub struct RequestTimeout(pub Duration);

/// The response was not complete in time. The request may have been executed.
#[derive(Debug, thiserror::Error)]
#[error("timed out after {} s", timeout.as_secs_f32())]
pub struct ResponseTimeout {
    timeout: Duration,
}

#[derive(Debug, Clone, Copy)]
struct TimeoutLayer {
    timeout: Duration,
}

impl<S> Layer<S> for TimeoutLayer {
    type Service = WithTimeout<S>;

    fn layer(&self, inner: S) -> Self::Service {
        WithTimeout { inner, timeout: self.timeout }
    }
}

#[derive(Debug, Clone)]
struct WithTimeout<S> {
    inner: S,
    timeout: Duration,
}

impl<S> Service<Request<Body>> for WithTimeout<S>
where
    S: Service<Request<Body>, Response = Response<Box<DynBody>>, Error = BoxError> + Send,
    S::Future: Send + 'static,
{
    type Response = Response<Box<DynBody>>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Self::Response, BoxError>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let own_timeout = request.extensions().get::<RequestTimeout>();
        let timeout = own_timeout.map_or(self.timeout, |own| own.0);
        let is_watch = is_watch(request.uri().query());
        let response = self.inner.call(request);
        Box::pin(async move {
            let complete = async {
                let response = response.await?;
                if is_watch {
                    return Ok(response);
                }
                let (head, body) = response.into_parts();
                let bytes = body.collect().await?.to_bytes();
                let body: Box<DynBody> = Box::new(Body::from(bytes).map_err(BoxError::from));
                Ok::<_, BoxError>(Response::from_parts(head, body))
            };
            tokio::time::timeout(timeout, complete)
                .await
                .unwrap_or_else(|_| Err(ResponseTimeout { timeout }.into()))
        })
    }
}

fn is_watch(query: Option<&str>) -> bool {
    query.is_some_and(|query| query.split('&').any(|part| matches!(part, "watch=true" | "watch=1")))
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use k8s_openapi::api::core::v1::ConfigMap;
    use kube::Api;
    use kube::client::Body;

    use super::*;
    use crate::kube_ext::response::api_message;

    /// Returns a client of a server that never responds.
    fn unresponsive(timeout: Duration) -> Client {
        let service = tower::service_fn(|_: Request<Body>| {
            futures::future::pending::<Result<Response<Box<DynBody>>, BoxError>>().boxed()
        });
        with_service(service, timeout)
    }

    #[tokio::test(start_paused = true)]
    async fn request_without_response_times_out() {
        let api = Api::<ConfigMap>::default_namespaced(unresponsive(Duration::from_secs(10)));
        let error = api.get("x").await.unwrap_err();
        assert!(api_message(&error).contains("timed out after 10 s"), "{error}");
    }

    #[tokio::test(start_paused = true)]
    async fn request_can_override_the_timeout() {
        let client = unresponsive(Duration::from_secs(10));
        let mut request = Request::get("/metrics").body(Vec::new()).unwrap();
        request.extensions_mut().insert(RequestTimeout(Duration::from_secs(40)));
        let error = client.request_text(request).await.unwrap_err();
        assert!(api_message(&error).contains("timed out after 40 s"), "{error}");
    }

    #[tokio::test(start_paused = true)]
    async fn incomplete_body_times_out() {
        let service = tower::service_fn(|_: Request<Body>| async {
            let endless = futures::stream::pending::<Result<_, BoxError>>();
            let body: Box<DynBody> = Box::new(http_body_util::StreamBody::new(endless));
            Ok::<_, BoxError>(Response::new(body))
        });
        let client = with_service(service, Duration::from_secs(10));
        let error = Api::<ConfigMap>::default_namespaced(client).get("x").await.unwrap_err();
        assert!(api_message(&error).contains("timed out after 10 s"), "{error}");
    }
}
