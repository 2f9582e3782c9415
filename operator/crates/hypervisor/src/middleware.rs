//! Middleware for calls to a host, such as metrics and concurrency limits.

use std::borrow::Cow;
use std::future::Future;
use std::sync::Arc;

use async_trait::async_trait;
use tokio::sync::broadcast;

use crate::{HostEvent, HostRequest, HostResponse, Hypervisor, HypervisorError, Owner};

/// The call that a middleware handles.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Call<'a> {
    /// Name of the [`Hypervisor`] method.
    pub verb: &'static str,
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

fn read_call<'a>(verb: &'static str, object: &'a str) -> Call<'a> {
    Call { verb, object, owner: None, detail: Cow::Borrowed(""), changes: false }
}

fn write_call<'a>(verb: &'static str, object: &'a str, owner: Option<&'a Owner>) -> Call<'a> {
    Call { owner, changes: true, ..read_call(verb, object) }
}

impl<'a> From<&'a HostRequest> for Call<'a> {
    fn from(request: &'a HostRequest) -> Self {
        match request {
            HostRequest::Host => read_call("host", ""),
            HostRequest::Inventory => read_call("inventory", ""),
            HostRequest::Domain { name } => read_call("domain", name),
            HostRequest::Network { name } => read_call("network", name),
            HostRequest::Volume { name } => read_call("volume", name),
            HostRequest::EnsureNetwork { spec } => Call {
                detail: spec.cidr.to_string().into(),
                ..write_call("ensure_network", &spec.name, Some(&spec.owner))
            },
            HostRequest::ReserveAddress { network, owner, reservation } => Call {
                detail: reservation.ip.to_string().into(),
                ..write_call("reserve_address", network, Some(owner))
            },
            HostRequest::ReleaseAddress { network, owner, mac } => {
                Call { detail: mac.into(), ..write_call("release_address", network, Some(owner)) }
            }
            HostRequest::DeleteNetwork { name, owner } => write_call("delete_network", name, Some(owner)),
            HostRequest::CreateVolume { spec } => write_call("create_volume", &spec.name, None),
            HostRequest::UploadVolume { name, .. } => write_call("upload_volume", name, None),
            HostRequest::DeleteVolume { name } => write_call("delete_volume", name, None),
            HostRequest::DefineDomain { spec } => Call {
                detail: spec.uuid.to_string().into(),
                ..write_call("define_domain", &spec.name, Some(&spec.owner))
            },
            HostRequest::ResizeDomain { name, owner, .. } => write_call("resize_domain", name, Some(owner)),
            HostRequest::StartDomain { name, owner } => write_call("start_domain", name, Some(owner)),
            HostRequest::ShutdownDomain { name, owner } => write_call("shutdown_domain", name, Some(owner)),
            HostRequest::SuspendDomain { name, owner } => write_call("suspend_domain", name, Some(owner)),
            HostRequest::SetLink { domain, owner, connected, .. } => Call {
                detail: if *connected { "connected" } else { "disconnected" }.into(),
                ..write_call("set_link", domain, Some(owner))
            },
            HostRequest::DestroyDomain { name, owner } => write_call("destroy_domain", name, Some(owner)),
            HostRequest::UndefineDomain { name, owner } => write_call("undefine_domain", name, Some(owner)),
            HostRequest::DisownDomain { name, owner } => write_call("disown_domain", name, Some(owner)),
            HostRequest::DisownNetwork { name, owner } => write_call("disown_network", name, Some(owner)),
            HostRequest::CreateSnapshot { domain, owner } => {
                write_call("create_snapshot", domain, Some(owner))
            }
            HostRequest::CommitSnapshot { domain, owner } => {
                write_call("commit_snapshot", domain, Some(owner))
            }
            HostRequest::RevertToSnapshot { domain, owner } => {
                write_call("revert_to_snapshot", domain, Some(owner))
            }
            HostRequest::AttachDisk { domain, owner, disk } => {
                Call { detail: disk.serial.as_str().into(), ..write_call("attach_disk", domain, Some(owner)) }
            }
            HostRequest::DetachDisk { domain, owner, serial } => {
                Call { detail: serial.into(), ..write_call("detach_disk", domain, Some(owner)) }
            }
            HostRequest::AgentCommand { domain, owner, command, .. } => {
                Call { detail: command.into(), ..write_call("agent_command", domain, Some(owner)) }
            }
        }
    }
}

#[async_trait]
impl<A: Middleware> Hypervisor for WithMiddleware<A> {
    async fn call(&self, request: HostRequest) -> Result<HostResponse, HypervisorError> {
        // A copy, because the call may outlive its caller.
        let (inner, sent) = (self.inner.clone(), request.clone());
        self.middleware.handle(Call::from(&request), async move { inner.call(sent).await }).await
    }

    fn events(&self) -> broadcast::Receiver<HostEvent> {
        self.middleware.events(self.inner.as_ref())
    }
}
