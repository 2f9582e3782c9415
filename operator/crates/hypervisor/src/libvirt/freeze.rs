//! Freezes the file systems of guests, so that copies of their disks are from one moment.

use std::thread;
use std::time::{Duration, Instant};

use seedbed_agent_protocol::Process;
use uuid::Uuid;
use virt::domain::Domain;

use super::commands::COMMAND_TIMEOUT;
use super::session::Session;
use crate::HypervisorError;

/// Writes most of what a freeze would have to write, while the guest still works.
const FLUSH: &str = "timeout 15 sync --file-system / || true";
const WAIT_UNTIL_FROZEN: &str =
    r#"exec timeout 18 sh -c 'until [ -e "$0/frozen" ]; do sleep 0.01; done' "$1""#;
/// `mkdir -p` would wait for the frozen root file system.
const THAW: &str = r#"[ -d "$1" ] || mkdir "$1"; : >"$1/thaw""#;

impl Session {
    /// Runs `work` while all guests are frozen. Fails if one of them has continued earlier, which it does after `limit`.
    pub(super) fn while_frozen(
        &self,
        guests: &[(&str, &Domain)],
        limit: Duration,
        work: impl FnOnce() -> Result<(), HypervisorError>,
    ) -> Result<(), HypervisorError> {
        self.for_all(guests, |(name, domain)| self.run_in_guest(name, domain, FLUSH, &[]))?;
        let (folder, seconds) =
            (format!("/run/seedbed/freeze.{}", Uuid::new_v4()), limit.as_secs().to_string());
        let began = Instant::now();
        let scripts = self.in_parallel(guests, |(name, domain)| {
            self.start_in_guest(name, domain, include_str!("freeze.sh"), &[&folder, &seconds])
        });
        let started: Vec<(&str, &Domain, Process)> = guests
            .iter()
            .zip(&scripts)
            .filter_map(|((name, domain), pid)| Some((*name, *domain, *pid.as_ref().ok()?)))
            .collect();
        let done = scripts
            .iter()
            .try_for_each(|pid| pid.clone().map(drop))
            .and_then(|()| {
                self.for_all(guests, |(name, domain)| {
                    self.run_in_guest(name, domain, WAIT_UNTIL_FROZEN, &[&folder])
                })
            })
            .and_then(|()| work());
        let thawed = self.for_all(&started, |(name, domain, pid)| {
            self.run_in_guest(name, domain, THAW, &[&folder])?;
            self.wait_in_guest(name, domain, *pid, Instant::now() + COMMAND_TIMEOUT)
        });
        tracing::info!(
            guests = guests.len(),
            seconds = began.elapsed().as_secs_f32(),
            "froze and thawed guests"
        );
        // The script knows best why a guest did not freeze.
        thawed.and(done)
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
