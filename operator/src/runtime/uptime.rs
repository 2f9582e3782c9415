//! Notices that the operator's computer was suspended.

use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;

/// Smaller steps of the wall clock are corrections.
const MIN_GAP: SignedDuration = SignedDuration::from_secs(30);

/// Compares the wall clock with the monotonic clock, which stands still while the computer is suspended.
#[derive(Debug)]
pub struct Uptime(Mutex<Reading>);

#[derive(Debug)]
struct Reading {
    since: Timestamp,
    now: Timestamp,
    elapsed: std::time::Duration,
}

impl Uptime {
    pub fn new(now: Timestamp, elapsed: std::time::Duration) -> Self {
        Self(Mutex::new(Reading { since: now, now, elapsed }))
    }

    /// Returns the start of this process, or the first call after its last interruption.
    pub fn since(&self, now: Timestamp, elapsed: std::time::Duration) -> Timestamp {
        let mut last = self.0.lock();
        let awake =
            SignedDuration::try_from(elapsed.saturating_sub(last.elapsed)).unwrap_or(SignedDuration::MAX);
        let has_slept = now.duration_since(last.now).saturating_sub(awake) >= MIN_GAP;
        *last = Reading { since: if has_slept { now } else { last.since }, now, elapsed };
        last.since
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn uptime_starts_again_after_a_suspension() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let uptime = Uptime::new(at(1000), Duration::ZERO);
        assert_eq!(uptime.since(at(5005), Duration::from_secs(4000)), at(1000));
        assert_eq!(uptime.since(at(9000), Duration::from_secs(4010)), at(9000));
        assert_eq!(uptime.since(at(9100), Duration::from_secs(4110)), at(9000));
    }
}
