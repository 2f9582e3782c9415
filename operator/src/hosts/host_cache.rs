//! Caches one connection for each host, and forwards the events of all hosts.

use std::collections::HashMap;
use std::sync::Arc;

use futures::StreamExt;
use futures::future::{AbortHandle, abortable};
use futures::stream::BoxStream;
use kube::ResourceExt;
use parking_lot::Mutex;
use seedbed_crds::{HypervisorHost, LibvirtHost, SimulatedHost};
use seedbed_guest_agent::call_log;
use seedbed_hypervisor::{EventKind, HostEvent, Hypervisor};
use tokio::sync::broadcast::error::RecvError;
use tokio::sync::broadcast::{self};

use crate::hosts::{HostTrigger, Hosts};
use crate::runtime::Tasks;
use crate::runtime::broadcaster::Broadcaster;

type Connect = Box<dyn Fn(&HypervisorHost) -> Arc<dyn Hypervisor> + Send + Sync>;

/// One connection for each host, created on first use.
pub struct HostCache {
    connect: Connect,
    tasks: Arc<dyn Tasks>,
    connections: Mutex<HashMap<String, Connection>>,
    triggers: Broadcaster<HostTrigger>,
}

struct Connection {
    /// The part of the spec that the connection was created from.
    config: (Option<LibvirtHost>, Option<SimulatedHost>),
    hypervisor: Arc<dyn Hypervisor>,
    forwarder: AbortHandle,
}

impl Connection {
    fn matches(&self, host: &HypervisorHost) -> bool {
        (&self.config.0, &self.config.1) == (&host.spec.libvirt, &host.spec.simulated)
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.forwarder.abort();
    }
}

impl HostCache {
    /// Creates an empty cache.
    pub fn new(
        tasks: Arc<dyn Tasks>,
        connect: impl Fn(&HypervisorHost) -> Arc<dyn Hypervisor> + Send + Sync + 'static,
    ) -> Self {
        Self {
            connect: Box::new(connect),
            tasks,
            connections: Mutex::default(),
            triggers: Broadcaster::default(),
        }
    }

    fn connect(&self, host: &HypervisorHost) -> Connection {
        let hypervisor = call_log::with_call_log((self.connect)(host));
        let (forwarding, forwarder) =
            abortable(forward(host.name_any(), hypervisor.events(), self.triggers.clone()));
        self.tasks.spawn(
            "host-events",
            Box::pin(async move {
                // An error means that the task was aborted, because the host was disconnected.
                let _ = forwarding.await;
            }),
        );
        Connection { config: (host.spec.libvirt.clone(), host.spec.simulated.clone()), hypervisor, forwarder }
    }
}

impl Hosts for HostCache {
    fn hypervisor(&self, host: &HypervisorHost) -> Arc<dyn Hypervisor> {
        let mut connections = self.connections.lock();
        let name = host.name_any();
        match connections.get(&name) {
            Some(known) if known.matches(host) => known.hypervisor.clone(),
            _ => {
                let connection = self.connect(host);
                let hypervisor = connection.hypervisor.clone();
                connections.insert(name, connection);
                hypervisor
            }
        }
    }

    fn disconnect(&self, name: &str) {
        self.connections.lock().remove(name);
    }

    fn triggers(&self) -> BoxStream<'static, HostTrigger> {
        self.triggers.subscribe().boxed()
    }
}

/// Forwards the events of one host until its hypervisor is dropped. If events were lost, reports a change of
/// the whole host.
async fn forward(
    host: String,
    mut events: broadcast::Receiver<HostEvent>,
    triggers: Broadcaster<HostTrigger>,
) {
    loop {
        let event = match events.recv().await {
            Ok(event) => event,
            Err(RecvError::Lagged(_)) => HostEvent { domain: None, kind: EventKind::HostConnected },
            Err(RecvError::Closed) => return,
        };
        call_log::log_event(&event);
        triggers.send(HostTrigger { host: host.clone(), domain: event.domain, kind: event.kind });
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use serde_json::json;

    use super::*;
    use crate::runtime::TokioTasks;
    use crate::testing::TransferHost;

    fn host(uri: &str) -> HypervisorHost {
        serde_json::from_value(json!({
            "apiVersion": "seedbed.dev/v1alpha1", "kind": "HypervisorHost", "metadata": {"name": "local"},
            "spec": {
                "libvirt": {"uri": uri, "domainType": "qemu", "storagePool": "default"},
                "nodeAddressRange": "10.64.0.0/16",
            },
        }))
        .unwrap()
    }

    #[tokio::test]
    async fn changed_spec_creates_a_new_connection() {
        let count = Arc::new(AtomicUsize::new(0));
        let counter = count.clone();
        let cache = HostCache::new(Arc::new(TokioTasks), move |_| {
            counter.fetch_add(1, Ordering::SeqCst);
            TransferHost::new().0
        });
        let first = cache.hypervisor(&host("qemu:///system"));
        assert!(Arc::ptr_eq(&first, &cache.hypervisor(&host("qemu:///system"))));
        let other = cache.hypervisor(&host("qemu+tls://far/system"));
        assert!(!Arc::ptr_eq(&first, &other));
        assert_eq!(count.load(Ordering::SeqCst), 2);
    }

    #[tokio::test]
    async fn lost_event_triggers_for_the_whole_host() {
        let (hypervisor, _outcomes) = TransferHost::new();
        let shared = hypervisor.clone();
        let cache = HostCache::new(Arc::new(TokioTasks), move |_| shared.clone());
        let mut triggers = cache.triggers();
        cache.hypervisor(&host("qemu:///system"));
        let event = |name: &str| HostEvent { domain: Some(name.into()), kind: EventKind::DomainChanged };
        // The buffer holds two events, so that the first of three is lost.
        for name in ["default.a", "default.b", "default.c"] {
            hypervisor.emit(event(name));
        }
        let received: Vec<_> = triggers.by_ref().take(3).collect().await;
        assert!(received.iter().all(|trigger| trigger.host == "local"));
        assert_eq!((received[0].domain.clone(), received[0].kind), (None, EventKind::HostConnected));
        assert_eq!(received[1].domain.as_deref(), Some("default.b"));
        assert_eq!(received[2].domain.as_deref(), Some("default.c"));
    }
}
