//! Tells a problem that stays from one that the operator reports only for a moment.

use std::time::Duration;

use tokio::time::Instant;

pub(crate) struct GracePeriod {
    length: Duration,
    blocked_since: Option<Instant>,
}

impl GracePeriod {
    pub(crate) fn new(length: Duration) -> Self {
        Self { length, blocked_since: None }
    }

    /// The period begins with a problem, and begins again if the problem was gone in between.
    pub(crate) fn observe(&mut self, is_blocked: bool) {
        if is_blocked {
            self.blocked_since.get_or_insert_with(Instant::now);
        } else {
            self.blocked_since = None;
        }
    }

    pub(crate) fn is_over(&self) -> bool {
        self.blocked_since.is_some_and(|since| since.elapsed() > self.length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_an_uninterrupted_problem_ends_it() {
        let mut period = GracePeriod::new(Duration::from_secs(20));
        for is_blocked in [false, true, true, false, true, true] {
            period.observe(is_blocked);
            assert!(!period.is_over());
            tokio::time::advance(Duration::from_secs(15)).await;
        }
        period.observe(true);
        assert!(period.is_over());
    }
}
