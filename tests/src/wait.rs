//! Polling for a condition, with timeouts that suit slow machines.

use std::time::{Duration, Instant};

/// The timeout for changes that need a few reconciles. The operator waits up to ten seconds between two of them, and
/// the machine may be busy with emulated guests.
pub const TIMEOUT: Duration = Duration::from_mins(2);

pub const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Calls `check` until it succeeds, and returns its result. Panics with the last error after [`TIMEOUT`].
///
/// `condition` completes the sentence "waiting until …" in the panic's message.
pub async fn eventually<T>(condition: &str, check: impl AsyncFnMut() -> Result<T, String>) -> T {
    eventually_within(TIMEOUT, condition, check).await
}

/// Like [`eventually`], with another timeout.
pub async fn eventually_within<T>(
    timeout: Duration,
    condition: &str,
    check: impl AsyncFnMut() -> Result<T, String>,
) -> T {
    match poll_until(timeout, check).await {
        Ok(result) => result,
        Err(error) => panic!("timed out after {} s waiting until {condition}: {error}", timeout.as_secs()),
    }
}

/// Calls `check` until it succeeds or the time is over, and returns its last result.
pub async fn poll_until<T>(
    timeout: Duration,
    check: impl AsyncFnMut() -> Result<T, String>,
) -> Result<T, String> {
    poll_every(POLL_INTERVAL, timeout, check).await
}

/// Like [`poll_until`], with another pause between the calls.
pub async fn poll_every<T>(
    pause: Duration,
    timeout: Duration,
    mut check: impl AsyncFnMut() -> Result<T, String>,
) -> Result<T, String> {
    let deadline = Instant::now() + timeout;
    loop {
        match check().await {
            Err(_) if Instant::now() < deadline => tokio::time::sleep(pause).await,
            result => return result,
        }
    }
}
