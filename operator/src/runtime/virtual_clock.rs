//! A clock that follows tokio's time, which tests and simulations pause.

use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use jiff::{SignedDuration, Timestamp};
use seedbed_guest_agent::Sleep;
use tokio::time::{Instant, sleep};

use crate::runtime::Clock;

/// Wall clock time at the start: 2026-01-01T00:00:00Z, in seconds since 1970.
const START_TIME: i64 = 1_767_225_600;

/// A clock that starts at 2026-01-01 and follows tokio's time.
#[derive(Debug)]
pub struct VirtualClock {
    started: Instant,
    /// Offset of the wall clock in milliseconds.
    offset: AtomicI64,
}

impl VirtualClock {
    /// Creates a clock that starts now.
    pub fn new() -> Self {
        Self::starting_at(Instant::now())
    }

    pub fn starting_at(started: Instant) -> Self {
        Self { started, offset: AtomicI64::new(0) }
    }

    /// Changes the wall clock by an offset. The monotonic time stays the same.
    pub fn set_offset(&self, offset: SignedDuration) {
        let offset = i64::try_from(offset.as_millis()).unwrap_or_default();
        self.offset.store(offset, Ordering::SeqCst);
    }
}

impl Default for VirtualClock {
    fn default() -> Self {
        Self::new()
    }
}

#[async_trait]
impl Sleep for VirtualClock {
    async fn sleep(&self, time: Duration) {
        sleep(time).await;
    }
}

#[async_trait]
impl Clock for VirtualClock {
    fn now(&self) -> Timestamp {
        let offset = SignedDuration::from_millis(self.offset.load(Ordering::SeqCst));
        let start = Timestamp::from_second(START_TIME).unwrap_or_default();
        start + self.started.elapsed() + offset
    }

    fn elapsed(&self) -> Duration {
        self.started.elapsed()
    }
}
