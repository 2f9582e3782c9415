//! Receives Ctrl-C and SIGTERM, which from then on do not end the process.

use std::{pin::pin, time::Duration};

use futures::FutureExt as _;
use nix::sys::signal::Signal;
use tokio::signal::unix::{self, SignalKind};

use crate::error::Error;

const GRACE_PERIOD: Duration = Duration::from_secs(5);

pub(super) struct Signals {
    interrupt: unix::Signal,
    terminate: unix::Signal,
}

/// The exit code that a shell reports for the signal.
pub(super) struct Interrupted(pub(super) u8);

impl Signals {
    pub(super) fn listen() -> Result<Self, Error> {
        let listen = |kind| unix::signal(kind).map_err(Error::run("the signal handler"));
        Ok(Self { interrupt: listen(SignalKind::interrupt())?, terminate: listen(SignalKind::terminate())? })
    }

    pub(super) async fn next(&mut self) -> Signal {
        tokio::select! {
            biased;
            _ = self.interrupt.recv() => Signal::SIGINT,
            _ = self.terminate.recv() => Signal::SIGTERM,
        }
    }

    /// Forgets this signal if it has arrived again.
    pub(super) fn discard(&mut self, signal: Signal) {
        let queue = if signal == Signal::SIGINT { &mut self.interrupt } else { &mut self.terminate };
        queue.recv().now_or_never();
    }

    /// Abandons the work if a signal arrives.
    pub(super) async fn unless_interrupted<T>(
        &mut self,
        work: impl Future<Output = T>,
    ) -> Result<T, Interrupted> {
        tokio::select! {
            result = work => Ok(result),
            signal = self.next() => Err(Interrupted(128 + signal as u8)),
        }
    }

    /// Does the same, but first gives the work a few seconds to end.
    pub(super) async fn with_grace_period<T>(
        &mut self,
        work: impl Future<Output = T>,
    ) -> Result<T, Interrupted> {
        let mut work = pin!(work);
        let result = self.unless_interrupted(&mut work).await;
        if result.is_err() {
            let _ = tokio::time::timeout(GRACE_PERIOD, work).await;
        }
        result
    }
}
