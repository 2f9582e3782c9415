//! Freezes the file systems of guests, so that copies of their disks are from one moment.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use seedbed_agent_protocol::Process;
use uuid::Uuid;
use virt::domain::Domain;

use super::commands::COMMAND_TIMEOUT;
use super::locks::VolumeLock;
use super::session::Session;
use crate::HypervisorError;

/// Writes most of what a freeze would have to write, while the guest still works.
const FLUSH: &str = "timeout 15 sync --file-system / || true";
const WAIT_UNTIL_FROZEN: &str =
    r#"exec timeout 18 sh -c 'until [ -e "$0/frozen" ]; do sleep 0.01; done' "$1""#;
/// `mkdir -p` would wait for the frozen root file system.
const THAW: &str = r#"[ -d "$1" ] || mkdir "$1"; : >"$1/thaw""#;
const RENEW: &str = r#": >"$1/renewed""#;

/// How long a guest stays frozen without hearing from the operator.
const LEASE: Duration = Duration::from_mins(1);
const RENEWAL_INTERVAL: Duration = Duration::from_secs(10);

/// A guest to freeze.
pub(super) struct FrozenGuest<'a> {
    pub name: &'a str,
    pub domain: &'a Domain,
    /// The serial number of the one disk to freeze. Without it, all disks are frozen.
    pub only_disk: Option<&'a str>,
}

impl Session {
    /// Runs `work` while all guests are frozen. Fails if one of them has continued earlier, which it does after `limit`.
    pub(super) fn while_frozen(
        &self,
        guests: &[FrozenGuest<'_>],
        limit: Duration,
        work: impl FnOnce() -> Result<(), HypervisorError>,
    ) -> Result<(), HypervisorError> {
        let _locks =
            guests.iter().map(|guest| self.lock_freeze(guest.name)).collect::<Result<Vec<_>, _>>()?;
        self.for_all(guests, |guest| match guest.only_disk {
            Some(_) => Ok(()),
            None => self.run_in_guest(guest.name, guest.domain, FLUSH, &[]),
        })?;
        let folder = format!("/run/seedbed/freeze.{}", Uuid::new_v4());
        let seconds = limit.min(LEASE).as_secs().to_string();
        let began = Instant::now();
        let scripts = self.in_parallel(guests, |guest| {
            let arguments = [&folder, &seconds, guest.only_disk.unwrap_or_default()];
            self.start_in_guest(guest.name, guest.domain, include_str!("freeze.sh"), &arguments)
        });
        let started: Vec<(&str, &Domain, Process)> = guests
            .iter()
            .zip(&scripts)
            .filter_map(|(guest, pid)| Some((guest.name, guest.domain, *pid.as_ref().ok()?)))
            .collect();
        let done = scripts
            .iter()
            .try_for_each(|pid| pid.clone().map(drop))
            .and_then(|()| {
                self.for_all(guests, |guest| {
                    self.run_in_guest(guest.name, guest.domain, WAIT_UNTIL_FROZEN, &[&folder])
                })
            })
            .and_then(|()| self.while_renewing(guests, &folder, began + limit, work));
        let thawed = self.for_all(&started, |(name, domain, pid)| {
            self.run_in_guest(name, domain, THAW, &[&folder])?;
            self.wait_in_guest(name, domain, *pid, Instant::now() + COMMAND_TIMEOUT).map(drop)
        });
        tracing::info!(
            guests = guests.len(),
            seconds = began.elapsed().as_secs_f32(),
            "froze and thawed guests"
        );
        // The script knows best why a guest did not freeze.
        thawed.and(done)
    }

    /// A copy goes on after its call has timed out. Another freeze would end it, and two slow copies would end each other for ever.
    pub(super) fn lock_freeze(&self, name: &str) -> Result<VolumeLock, HypervisorError> {
        self.volume_locks.try_lock(&format!("{name}/freeze")).ok_or_else(|| HypervisorError::Busy {
            operation: self.operation.clone(),
            message: format!("another snapshot is still copying the disks or the memory of domain {name}"),
        })
    }

    /// Runs `work`, and keeps the guests frozen meanwhile, but not beyond the deadline.
    fn while_renewing(
        &self,
        guests: &[FrozenGuest<'_>],
        folder: &str,
        deadline: Instant,
        work: impl FnOnce() -> Result<(), HypervisorError>,
    ) -> Result<(), HypervisorError> {
        let (working, ended) = mpsc::channel::<()>();
        let renew = move || {
            while ended.recv_timeout(RENEWAL_INTERVAL) == Err(RecvTimeoutError::Timeout)
                && Instant::now() + LEASE < deadline
            {
                let result = self
                    .for_all(guests, |guest| self.run_in_guest(guest.name, guest.domain, RENEW, &[folder]));
                if let Err(error) = result {
                    tracing::warn!(%error, "failed to keep a guest frozen");
                }
            }
        };
        thread::scope(|scope| {
            thread::Builder::new()
                .spawn_scoped(scope, renew)
                .map_err(|error| self.operation_failed(error.to_string()))?;
            let result = work();
            drop(working);
            result
        })
    }

    /// Runs `work` for all items at the same time, and returns the first error after all have ended.
    pub(super) fn for_all<T: Sync>(
        &self,
        items: &[T],
        work: impl Fn(&T) -> Result<(), HypervisorError> + Sync,
    ) -> Result<(), HypervisorError> {
        self.in_parallel(items, work).into_iter().collect()
    }

    fn in_parallel<T: Sync, R: Send>(
        &self,
        items: &[T],
        work: impl Fn(&T) -> Result<R, HypervisorError> + Sync,
    ) -> Vec<Result<R, HypervisorError>> {
        thread::scope(|scope| {
            let threads: Vec<_> =
                items.iter().map(|item| thread::Builder::new().spawn_scoped(scope, || work(item))).collect();
            let results = threads.into_iter().map(|thread| thread.ok()?.join().ok());
            results
                .map(|result| {
                    result.unwrap_or_else(|| Err(self.operation_failed("a thread of the operator failed")))
                })
                .collect()
        })
    }
}
