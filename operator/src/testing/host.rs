//! A host that supports only uploads and events.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;
use seedbed_hypervisor::{HostEvent, HostRequest, HostResponse, Hypervisor, HypervisorError, Unavailable};
use tokio::sync::{Mutex, broadcast, mpsc};

/// A host whose uploads end when the test sends their result. All other calls fail.
pub struct TransferHost {
    unavailable: Unavailable,
    events: broadcast::Sender<HostEvent>,
    started: AtomicUsize,
    outcomes: Mutex<mpsc::UnboundedReceiver<Result<(), HypervisorError>>>,
}

impl TransferHost {
    pub fn new() -> (Arc<Self>, mpsc::UnboundedSender<Result<(), HypervisorError>>) {
        let (sender, outcomes) = mpsc::unbounded_channel();
        let host = Self {
            unavailable: Unavailable::new("this host supports only uploads"),
            events: broadcast::channel(2).0,
            started: AtomicUsize::new(0),
            outcomes: Mutex::new(outcomes),
        };
        (Arc::new(host), sender)
    }

    pub fn started_uploads(&self) -> usize {
        self.started.load(Ordering::SeqCst)
    }

    /// Sends an event to all subscribers.
    pub fn emit(&self, event: HostEvent) {
        self.events.send(event).unwrap();
    }
}

#[async_trait]
impl Hypervisor for TransferHost {
    async fn call(&self, request: HostRequest) -> Result<HostResponse, HypervisorError> {
        if !matches!(request, HostRequest::UploadVolume { .. }) {
            return self.unavailable.call(request).await;
        }
        self.started.fetch_add(1, Ordering::SeqCst);
        self.outcomes.lock().await.recv().await.unwrap().map(|()| HostResponse::Done)
    }

    fn events(&self) -> broadcast::Receiver<HostEvent> {
        self.events.subscribe()
    }
}
