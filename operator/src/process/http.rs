//! HTTP server for `/metrics`, `/targets`, `/livez` and `/readyz`.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::connect_info::Connected;
use axum::extract::{ConnectInfo, Path, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::serve::IncomingStream;
use serde::{Serialize, Serializer};
use tokio::net::TcpListener;

use crate::health::Health;
use crate::metrics::Metrics;
use crate::metrics::targets::{ScrapeError, Target};

#[derive(Clone)]
struct AppState {
    metrics: Arc<Metrics>,
    health: Arc<Health>,
}

/// The address at which a client has reached this process. Behind a Service, it is that of the pod.
#[derive(Clone)]
struct OwnAddress(Option<SocketAddr>);

impl Connected<IncomingStream<'_, TcpListener>> for OwnAddress {
    fn connect_info(stream: IncomingStream<'_, TcpListener>) -> Self {
        Self(stream.io().local_addr().ok())
    }
}

/// An entry of <https://prometheus.io/docs/prometheus/latest/http_sd/>.
#[derive(Serialize)]
struct TargetGroup {
    targets: [SocketAddr; 1],
    labels: TargetLabels,
}

#[derive(Serialize)]
struct TargetLabels {
    #[serde(rename = "__metrics_path__")]
    path: String,
    /// By default it is the operator's address, which changes with the leader.
    instance: String,
    #[serde(flatten)]
    target: Target,
}

/// Opens the listener, so that start-up fails immediately if the address is not available.
pub async fn bind(address: SocketAddr) -> Result<TcpListener, String> {
    TcpListener::bind(address).await.map_err(|error| {
        format!(
            "--metrics-address {address}: {error}; stop the process that uses it, or choose another address"
        )
    })
}

/// Serves requests forever.
pub async fn serve(listener: TcpListener, metrics: Arc<Metrics>, health: Arc<Health>) -> std::io::Result<()> {
    axum::serve(listener, router(metrics, health).into_make_service_with_connect_info::<OwnAddress>()).await
}

fn router(metrics: Arc<Metrics>, health: Arc<Health>) -> Router {
    Router::new()
        .route("/metrics", get(self::metrics))
        .route("/targets", get(targets))
        .route("/targets/{namespace}/{cluster}/{component}", get(scrape))
        .route("/targets/{namespace}/{cluster}/{component}/{machine}", get(scrape))
        .route("/livez", get(livez))
        .route("/readyz", get(readyz))
        .with_state(AppState { metrics, health })
}

async fn metrics(State(state): State<AppState>) -> Response {
    match state.metrics.render() {
        Ok(parts) => {
            let body = Body::from_stream(futures::stream::iter(parts.map(Ok::<_, Infallible>)));
            ([(header::CONTENT_TYPE, Metrics::content_type())], body).into_response()
        }
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}

async fn targets(State(state): State<AppState>, ConnectInfo(own): ConnectInfo<OwnAddress>) -> Response {
    let Some((targets, address)) = state.metrics.targets().and_then(|targets| targets.list()).zip(own.0)
    else {
        return not_leading();
    };
    let group = |target: Target| {
        let instance = format!("{}/{}", target.namespace, target.machine.as_ref().unwrap_or(&target.cluster));
        TargetGroup { targets: [address], labels: TargetLabels { path: target.path(), instance, target } }
    };
    let mut text = Vec::new();
    match serde_json::Serializer::new(&mut text).collect_seq(targets.into_iter().map(group)) {
        Ok(()) => ([(header::CONTENT_TYPE, "application/json")], text).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}

async fn scrape(State(state): State<AppState>, Path(target): Path<Target>) -> Response {
    let Some(targets) = state.metrics.targets() else { return not_leading() };
    match targets.scrape(&target).await {
        Ok(text) => ([(header::CONTENT_TYPE, Metrics::content_type())], text).into_response(),
        Err(error @ ScrapeError::NotFound) => (StatusCode::NOT_FOUND, error.to_string()).into_response(),
        Err(error) => (StatusCode::BAD_GATEWAY, error.to_string()).into_response(),
    }
}

/// After an error, Prometheus keeps its targets. With a new connection, a Service may lead it to the leader.
fn not_leading() -> Response {
    let why = "this replica is not the leader, or has not read the clusters yet";
    (StatusCode::SERVICE_UNAVAILABLE, [(header::CONNECTION, "close")], why).into_response()
}

async fn livez(State(state): State<AppState>) -> Response {
    match state.health.live() {
        Ok(()) => "ok".into_response(),
        Err(why) => (StatusCode::SERVICE_UNAVAILABLE, why).into_response(),
    }
}

async fn readyz(State(state): State<AppState>) -> Response {
    match state.health.ready() {
        Ok(role) => role.into_response(),
        Err(why) => (StatusCode::SERVICE_UNAVAILABLE, why).into_response(),
    }
}
