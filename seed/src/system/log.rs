//! The supervisor's log.

/// Writes a line with a timestamp to the supervisor's log.
#[expect(clippy::print_stderr, reason = "the supervisor's standard error is its log")]
pub(crate) fn log_line(text: &str) {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    eprintln!("{}.{:03} {text}", now.as_secs(), now.subsec_millis());
}
