//! Serves CSI and the kubelet's plugin registration over gRPC, on one Unix socket.

use std::convert::Infallible;
use std::fs;
use std::path::{Path, PathBuf};

use http::{Request, Response};
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost::Message;
use tokio::net::UnixListener;
use tonic::Status;
use tonic::body::Body;
use tonic::server::Grpc;
use tonic_prost::ProstCodec;

use crate::messages::{
    Capabilities, Capability, NodeInfo, PluginInfo, Registration, RegistrationStatus, Rpc,
};
use crate::node;

const DRIVER: &str = "csi.seedbed.dev";
/// The scheduler puts no more volumes on a node. A virtual machine has room for 26.
const MAX_VOLUMES: u64 = 24;
/// The kubelet sends the percent-encoded path of the socket as the authority of its requests. The HTTP library accepts percent signs only
/// in the user name of an authority, which the `@` makes of the directories.
const SOCKET: &str = "plugins_registry/seedbed@csi.sock";

/// Removes the socket, so that the kubelet deregisters the plugin.
struct Socket(PathBuf);

impl Drop for Socket {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}

pub async fn serve(node: &str, kubelet: &Path) -> Result<(), Status> {
    // A plugin that was killed has left its socket.
    drop(Socket(kubelet.join(SOCKET)));
    let socket = Socket(kubelet.join(SOCKET));
    let listener = UnixListener::bind(&socket.0)
        .map_err(|error| Status::internal(format!("cannot listen on {}: {error}", socket.0.display())))?;
    loop {
        let ((stream, _), node) = (listener.accept().await?, node.to_owned());
        let service = hyper::service::service_fn(move |request| route(request, node.clone()));
        tokio::spawn(
            http2::Builder::new(TokioExecutor::new()).serve_connection(TokioIo::new(stream), service),
        );
    }
}

async fn route(request: Request<Incoming>, node_id: String) -> Result<Response<Body>, Infallible> {
    Ok(match request.uri().path() {
        "/pluginregistration.Registration/GetInfo" => {
            let supported_versions = vec!["1.0.0".to_owned()];
            reply(
                request,
                Registration { kind: "CSIPlugin".to_owned(), name: DRIVER.to_owned(), supported_versions },
            )
            .await
        }
        "/pluginregistration.Registration/NotifyRegistrationStatus" => {
            call(request, |status: &RegistrationStatus| {
                // The kubelet tries again by itself.
                tracing::info!(
                    registered = status.registered,
                    error = status.error,
                    "the kubelet has responded"
                );
                Ok(())
            })
            .await
        }
        "/csi.v1.Identity/GetPluginInfo" => {
            reply(
                request,
                PluginInfo { name: DRIVER.to_owned(), version: env!("CARGO_PKG_VERSION").to_owned() },
            )
            .await
        }
        "/csi.v1.Identity/GetPluginCapabilities" | "/csi.v1.Identity/Probe" => reply(request, ()).await,
        "/csi.v1.Node/NodeGetInfo" => reply(request, NodeInfo { node_id, max_volumes: MAX_VOLUMES }).await,
        "/csi.v1.Node/NodeGetCapabilities" => {
            let kinds = [
                Rpc::STAGE_UNSTAGE_VOLUME,
                Rpc::GET_VOLUME_STATS,
                Rpc::EXPAND_VOLUME,
                Rpc::SINGLE_NODE_MULTI_WRITER,
            ];
            reply(
                request,
                Capabilities {
                    capabilities: kinds.map(|kind| Capability { rpc: Some(Rpc { kind }) }).into(),
                },
            )
            .await
        }
        "/csi.v1.Node/NodeStageVolume" => call(request, node::stage).await,
        "/csi.v1.Node/NodeUnstageVolume" => call(request, node::unstage).await,
        "/csi.v1.Node/NodePublishVolume" => call(request, node::publish).await,
        "/csi.v1.Node/NodeUnpublishVolume" => call(request, node::unpublish).await,
        "/csi.v1.Node/NodeExpandVolume" => call(request, node::expand).await,
        "/csi.v1.Node/NodeGetVolumeStats" => call(request, node::stats).await,
        other => Status::unimplemented(other).into_http(),
    })
}

async fn reply(request: Request<Incoming>, response: impl Message + Clone + 'static) -> Response<Body> {
    call(request, move |(): &()| Ok(response.clone())).await
}

/// Runs the handler on a thread of its own, where it finishes even if the kubelet hangs up.
async fn call<I: Message + Default + 'static, O: Message + 'static>(
    request: Request<Incoming>,
    handler: impl Fn(&I) -> Result<O, Status> + Clone + Send + 'static,
) -> Response<Body> {
    let method = request.uri().path().to_owned();
    let service = tower::service_fn(move |request: tonic::Request<I>| {
        let (handler, method) = (handler.clone(), method.clone());
        async move {
            let result = tokio::task::spawn_blocking(move || handler(request.get_ref())).await;
            let result = result.unwrap_or_else(|error| Err(Status::internal(error.to_string())));
            result.map(tonic::Response::new).inspect_err(|error| {
                tracing::warn!(method, error = error.message(), "failed to handle a call");
            })
        }
    });
    Grpc::new(ProstCodec::<O, I>::default()).unary(service, request).await
}
