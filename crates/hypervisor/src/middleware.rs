//! Middleware for calls to a host, such as metrics and concurrency limits.

use std::borrow::Cow;
use std::future::Future;
use std::sync::Arc;

use async_trait::async_trait;
use tokio::sync::broadcast;

use crate::{HostEvent, HostRequest, HostResponse, Hypervisor, HypervisorError, Owner, Verb};

/// The call that a middleware handles.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Call<'a> {
    pub verb: Verb,
    /// Name of the domain, network or volume; empty if the call concerns the whole host.
    pub object: &'a str,
    /// Owner that the call was made for, if the method has one.
    pub owner: Option<&'a Owner>,
    /// Distinguishes calls with the same verb and object: an address, or a guest agent command, which may
    /// contain secrets.
    pub detail: Cow<'a, str>,
    /// Whether the call can change anything.
    pub changes: bool,
}

/// Wraps every call to a host.
pub trait Middleware: Send + Sync + 'static {
    /// Executes the call by awaiting `run`, or returns another result instead. `run` borrows nothing, so that
    /// it can continue after the caller has received its result.
    fn handle(
        &self,
        call: Call<'_>,
        run: impl Future<Output = Result<HostResponse, HypervisorError>> + Send + 'static,
    ) -> impl Future<Output = Result<HostResponse, HypervisorError>> + Send;

    /// Subscribes to the host's events.
    fn events(&self, inner: &dyn Hypervisor) -> broadcast::Receiver<HostEvent> {
        inner.events()
    }
}

/// A host whose calls pass through a middleware.
pub struct WithMiddleware<A> {
    inner: Arc<dyn Hypervisor>,
    middleware: A,
}

impl<A: Middleware> WithMiddleware<A> {
    /// Wraps a host.
    pub fn new(inner: Arc<dyn Hypervisor>, middleware: A) -> Self {
        Self { inner, middleware }
    }
}

impl<'a> From<&'a HostRequest> for Call<'a> {
    fn from(request: &'a HostRequest) -> Self {
        use HostRequest as R;
        let read =
            |object| Call { verb: request.into(), object, owner: None, detail: "".into(), changes: false };
        let write = |object, owner, detail| Call { owner, detail, changes: true, ..read(object) };
        match request {
            R::Host | R::Inventory | R::FreeSpace => read(""),
            R::HasDirectory { path } => read(path),
            R::Domain { name } | R::Network { name } | R::Volume { name } | R::Volumes { prefix: name } => {
                read(name)
            }
            R::EnsureNetwork { spec } => write(&spec.name, Some(&spec.owner), spec.cidr.to_string().into()),
            R::DefineDomain { spec } => write(&spec.name, Some(&spec.owner), spec.uuid.to_string().into()),
            R::CreateVolume { spec } => write(&spec.name, None, "".into()),
            R::UploadVolume { name, .. } | R::DeleteVolume { name } | R::GrowVolume { name, .. } => {
                write(name, None, "".into())
            }
            R::ReserveAddress { network, owner, reservation } => {
                write(network, Some(owner), reservation.ip.to_string().into())
            }
            R::SetLink { domain, owner, connected, .. } => {
                write(domain, Some(owner), if *connected { "connected" } else { "disconnected" }.into())
            }
            R::CopyDisks { machines } => {
                let first = machines.first();
                write(
                    first.map_or("", |machine| &machine.domain),
                    first.map(|machine| &machine.owner),
                    "".into(),
                )
            }
            R::SaveMemory { machines } => match machines.first() {
                Some(first) => write(&first.name, Some(&first.owner), "".into()),
                None => read(""),
            },
            R::AttachDisk { domain, owner, disk } => write(domain, Some(owner), disk.serial.as_str().into()),
            R::AttachVolume { domain, owner, volume } | R::DetachVolume { domain, owner, volume } => {
                write(domain, Some(owner), volume.volume.as_str().into())
            }
            R::ReleaseAddress { network: name, owner, mac: detail }
            | R::DetachDisk { domain: name, owner, serial: detail }
            | R::AgentCommand { domain: name, owner, command: detail, .. } => {
                write(name, Some(owner), detail.into())
            }
            R::DeleteNetwork { name, owner }
            | R::ResizeDomain { name, owner, .. }
            | R::StartDomain { name, owner }
            | R::LoadMemory { name, owner }
            | R::SetClock { name, owner }
            | R::ShutdownDomain { name, owner }
            | R::SuspendDomain { name, owner }
            | R::DestroyDomain { name, owner }
            | R::UndefineDomain { name, owner }
            | R::DisownDomain { name, owner }
            | R::DisownNetwork { name, owner }
            | R::CreateSnapshot { domain: name, owner }
            | R::CommitSnapshot { domain: name, owner }
            | R::RevertToSnapshot { domain: name, owner } => write(name, Some(owner), "".into()),
        }
    }
}

#[async_trait]
impl<A: Middleware> Hypervisor for WithMiddleware<A> {
    async fn call(&self, request: HostRequest) -> Result<HostResponse, HypervisorError> {
        // A copy, because the call may outlive its caller.
        let inner = self.inner.clone();
        let sent = request.clone();
        self.middleware.handle(Call::from(&request), async move { inner.call(sent).await }).await
    }

    fn events(&self) -> broadcast::Receiver<HostEvent> {
        self.middleware.events(self.inner.as_ref())
    }
}
