//! Limits how many calls wait for one host.
//!
//! A call to a host that hangs blocks its caller until the call times out. Without a limit, the objects of
//! such a host would occupy all workers of a controller, and the objects of all other hosts would wait.

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{Either, select};
use parking_lot::{Mutex, MutexGuard};
use seedbed_hypervisor::{BUSY_MESSAGE, Call, HostResponse, HypervisorError, Middleware, Verb};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::runtime::Clock;

/// Maximum number of concurrent calls to a host. A few are enough, because a responsive host answers each
/// within milliseconds.
const MAX_CALLS: usize = 4;
/// Maximum number of additional calls that wait for a guest: for its agent, or until it releases a disk. A
/// guest can hang although the host is responsive.
const MAX_GUEST_CALLS: usize = 8;
/// Maximum time that a call waits for a permit. A call does not wait at all if every running call has already
/// taken as long, or if the last completed call got no response.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(2);

/// Limits the number of concurrent calls to a host. Further calls fail with [`HypervisorError::Busy`] instead
/// of waiting for a host that does not respond. File uploads are not limited, because no reconcile waits for
/// them.
pub struct ConcurrencyLimit {
    clock: Arc<dyn Clock>,
    calls: Limiter,
    guest_calls: Limiter,
}

impl ConcurrencyLimit {
    pub fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, calls: Limiter::new(MAX_CALLS), guest_calls: Limiter::new(MAX_GUEST_CALLS) }
    }

    /// Returns a permit for the call; none if calls of this kind are not limited.
    async fn acquire(&self, call: &Call<'_>) -> Result<Option<Permit>, HypervisorError> {
        let limiter = match call.verb {
            Verb::UploadVolume => return Ok(None),
            Verb::AgentCommand
            | Verb::DetachDisk
            | Verb::AttachVolume
            | Verb::DetachVolume
            | Verb::SaveMemory
            | Verb::LoadMemory
            | Verb::SetClock => &self.guest_calls,
            _ => &self.calls,
        };
        limiter.acquire(&*self.clock).await.map(Some).map_err(|message| HypervisorError::Busy {
            operation: format!("{} {}", call.verb, call.object).trim_end().to_owned(),
            message,
        })
    }
}

impl Middleware for ConcurrencyLimit {
    async fn handle(
        &self,
        call: Call<'_>,
        run: impl Future<Output = Result<HostResponse, HypervisorError>> + Send + 'static,
    ) -> Result<HostResponse, HypervisorError> {
        let permit = self.acquire(&call).await?;
        let result = run.await;
        if let Some(permit) = permit {
            permit.complete(result.as_ref().err().and_then(HypervisorError::host_message));
        }
        result
    }
}

/// Limits the number of concurrent calls of one kind.
struct Limiter {
    size: usize,
    permits: Arc<Semaphore>,
    calls: Arc<Mutex<Calls>>,
}

/// The running calls, and the result of the last completed one.
#[derive(Default)]
struct Calls {
    /// Start times, by an increasing number.
    started: BTreeMap<u64, Duration>,
    /// The error of the last completed call if the host did not respond to it.
    unresponsive: Option<String>,
}

/// Permission for one call, until it is dropped.
struct Permit {
    number: u64,
    calls: Arc<Mutex<Calls>>,
    /// The error to record if the host did not respond. A call whose caller was dropped counts as unanswered.
    unresponsive: Option<String>,
    _slot: OwnedSemaphorePermit,
}

impl Permit {
    /// Records the result: none if the host responded in any way, otherwise the error.
    fn complete(mut self, unresponsive: Option<String>) {
        self.unresponsive = unresponsive;
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut calls = lock(&self.calls);
        calls.started.remove(&self.number);
        calls.unresponsive = self.unresponsive.take();
    }
}

impl Limiter {
    fn new(size: usize) -> Self {
        Self { size, permits: Arc::new(Semaphore::new(size)), calls: Arc::default() }
    }

    /// Waits for a permit. Returns the reason if none is available in time.
    async fn acquire(&self, clock: &dyn Clock) -> Result<Permit, String> {
        if let Ok(permit) = self.permits.clone().try_acquire_owned() {
            return Ok(self.start(permit, clock));
        }
        if let Some(error) = self.unresponsive(clock.elapsed()) {
            return Err(error);
        }
        let permit = pin!(self.permits.clone().acquire_owned());
        let Either::Left((Ok(permit), _)) = select(permit, clock.sleep(QUEUE_TIMEOUT)).await else {
            return Err(BUSY_MESSAGE.to_owned());
        };
        Ok(self.start(permit, clock))
    }

    fn start(&self, permit: OwnedSemaphorePermit, clock: &dyn Clock) -> Permit {
        let mut calls = lock(&self.calls);
        let number = calls.started.last_key_value().map_or(0, |(last, _)| last + 1);
        calls.started.insert(number, clock.elapsed());
        Permit {
            number,
            calls: self.calls.clone(),
            unresponsive: Some(BUSY_MESSAGE.to_owned()),
            _slot: permit,
        }
    }

    /// Returns an error if the host does not respond. This is the error of the last completed call, so that
    /// all objects of the host show the same message, no matter which of them got a permit.
    fn unresponsive(&self, now: Duration) -> Option<String> {
        let calls = lock(&self.calls);
        let is_overdue = |start: &Duration| now.saturating_sub(*start) >= QUEUE_TIMEOUT;
        let all_overdue = calls.started.len() == self.size && calls.started.values().all(is_overdue);
        calls.unresponsive.clone().or(all_overdue.then(|| BUSY_MESSAGE.to_owned()))
    }
}

fn lock(calls: &Mutex<Calls>) -> MutexGuard<'_, Calls> {
    calls.lock()
}

#[cfg(test)]
mod tests {
    use std::borrow::Cow;

    use futures::FutureExt;
    use tokio::sync::watch;
    use tokio::time::Instant;

    use super::*;
    use crate::testing::virtual_clock;

    fn call(verb: Verb) -> Call<'static> {
        Call { verb, object: "default.demo-cp-0", owner: None, detail: Cow::Borrowed(""), changes: false }
    }

    /// Starts calls that hang until the sender sends `true`.
    fn hanging(limit: &Arc<ConcurrencyLimit>, verb: Verb, count: usize) -> watch::Sender<bool> {
        let (sender, responds) = watch::channel(false);
        for _ in 0..count {
            let limit = limit.clone();
            let mut responds = responds.clone();
            tokio::spawn(async move {
                let response = async move {
                    responds.wait_for(|it| *it).await.map(|_| HostResponse::Done).map_err(|_| agent_error())
                };
                limit.handle(call(verb), response).await
            });
        }
        sender
    }

    fn agent_error() -> HypervisorError {
        HypervisorError::AgentUnresponsive {
            operation: String::new(),
            domain: String::new(),
            message: String::new(),
        }
    }

    async fn send(limit: &ConcurrencyLimit, verb: Verb) -> Result<HostResponse, HypervisorError> {
        limit.handle(call(verb), async { Ok(HostResponse::Done) }).await
    }

    #[tokio::test(start_paused = true)]
    async fn hanging_host_blocks_only_a_few_calls() {
        let limit = Arc::new(ConcurrencyLimit::new(virtual_clock()));
        let sender = hanging(&limit, Verb::Domain, MAX_CALLS);
        tokio::task::yield_now().await;
        let start = Instant::now();
        let busy = Err(HypervisorError::Busy {
            operation: "domain default.demo-cp-0".to_owned(),
            message: BUSY_MESSAGE.to_owned(),
        });
        assert_eq!(send(&limit, Verb::Domain).await, busy);
        assert_eq!(start.elapsed().as_secs(), QUEUE_TIMEOUT.as_secs());
        assert_eq!(send(&limit, Verb::Domain).now_or_never(), Some(busy));
        // Calls to guests have their own limit, and uploads have none.
        assert_eq!(send(&limit, Verb::AgentCommand).now_or_never(), Some(Ok(HostResponse::Done)));
        assert_eq!(send(&limit, Verb::DetachDisk).now_or_never(), Some(Ok(HostResponse::Done)));
        assert_eq!(send(&limit, Verb::UploadVolume).now_or_never(), Some(Ok(HostResponse::Done)));
        sender.send_replace(true);
        tokio::task::yield_now().await;
        assert_eq!(send(&limit, Verb::Domain).now_or_never(), Some(Ok(HostResponse::Done)));
    }

    #[tokio::test(start_paused = true)]
    async fn waiting_call_starts_when_another_completes() {
        let limit = Arc::new(ConcurrencyLimit::new(virtual_clock()));
        let sender = hanging(&limit, Verb::Domain, MAX_CALLS);
        tokio::task::yield_now().await;
        let start = Instant::now();
        let waiting = send(&limit, Verb::Domain);
        let respond = async {
            tokio::time::sleep(Duration::from_secs(1)).await;
            sender.send_replace(true);
        };
        assert_eq!(futures::join!(waiting, respond).0, Ok(HostResponse::Done));
        assert_eq!(start.elapsed().as_secs(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn calls_do_not_wait_after_a_timeout() {
        let limit = Arc::new(ConcurrencyLimit::new(virtual_clock()));
        let timed_out = async {
            Err::<HostResponse, _>(HypervisorError::TimedOut {
                operation: String::new(),
                timeout: Duration::from_secs(10),
            })
        };
        assert!(limit.handle(call(Verb::Domain), timed_out).await.is_err());
        let sender = hanging(&limit, Verb::Domain, MAX_CALLS);
        tokio::task::yield_now().await;
        // None of the running calls is overdue.
        let rejected = send(&limit, Verb::Domain).now_or_never();
        let message = rejected.unwrap().unwrap_err().to_string();
        assert_eq!(message, "domain default.demo-cp-0: timed out after 10 s");
        sender.send_replace(true);
        tokio::task::yield_now().await;
        let _sender = hanging(&limit, Verb::Domain, MAX_CALLS);
        tokio::task::yield_now().await;
        assert_eq!(send(&limit, Verb::Domain).now_or_never(), None, "the host has responded since");
    }

    #[tokio::test(start_paused = true)]
    async fn dropped_call_returns_its_permit() {
        let limit = Arc::new(ConcurrencyLimit::new(virtual_clock()));
        for _ in 0..=MAX_CALLS {
            let hanging = limit.handle(call(Verb::Domain), futures::future::pending());
            assert!(tokio::time::timeout(QUEUE_TIMEOUT * 2, hanging).await.is_err());
        }
    }
}
