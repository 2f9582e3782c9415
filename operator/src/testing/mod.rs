//! Test doubles: a virtual clock, fixed randomness, a host for uploads, and a client with custom
//! responses. Also objects of the API, and the rules by which kstatus reads them.

mod empty_host;
mod host;
pub mod kstatus;
pub mod objects;

use std::future::Future;
use std::io;
use std::sync::Arc;

use http::{Request, Response, StatusCode};
use kube::Client;
use kube::client::Body;
use serde_json::{Value, json};
use tower::BoxError;

use crate::runtime::{Clock, Randomness, VirtualClock};
pub use crate::testing::empty_host::empty_host;
pub use crate::testing::host::TransferHost;

/// Returns a clock that follows tokio's. The test has to pause tokio's time.
pub fn virtual_clock() -> Arc<dyn Clock> {
    Arc::new(VirtualClock::new())
}

/// Randomness that always returns the same bytes, so that jitter hardly changes a duration.
#[derive(Debug)]
pub struct FixedRandomness;

impl Randomness for FixedRandomness {
    fn fill(&self, bytes: &mut [u8]) -> io::Result<()> {
        bytes.fill(0x7f);
        Ok(())
    }
}

/// A request that the client sent.
#[derive(Debug, Clone)]
pub struct ReceivedRequest {
    pub method: String,
    pub path: String,
    pub query: String,
    pub body: Value,
}

/// Returns a client whose responses come from a function.
pub fn client<F, A>(respond: F) -> Client
where
    F: Fn(ReceivedRequest) -> A + Send + Sync + 'static,
    A: Future<Output = (u16, Value)> + Send + 'static,
{
    let respond = Arc::new(respond);
    let service = tower::service_fn(move |request: Request<Body>| {
        let respond = respond.clone();
        async move {
            let (head, body) = request.into_parts();
            let bytes = body.collect_bytes().await?;
            let request = ReceivedRequest {
                method: head.method.to_string(),
                path: head.uri.path().to_owned(),
                query: head.uri.query().unwrap_or_default().to_owned(),
                body: serde_json::from_slice(&bytes).unwrap_or_default(),
            };
            let (code, value) = respond(request).await;
            let body = Body::from(serde_json::to_vec(&value)?);
            Ok::<_, BoxError>(Response::builder().status(StatusCode::from_u16(code)?).body(body)?)
        }
    });
    Client::new(service, "default")
}

pub fn error_response(code: u16, reason: &str, message: &str) -> (u16, Value) {
    let status = json!({
        "kind": "Status", "apiVersion": "v1", "status": "Failure",
        "code": code, "reason": reason, "message": message,
    });
    (code, status)
}
