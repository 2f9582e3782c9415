//! Reads certificates with `openssl`.

use k8s_openapi::jiff::Timestamp;

use crate::terminal::Terminal;

/// Returns when the first certificate in a text expires. Other lines can surround its PEM block.
pub fn expiry(t: &Terminal, text: &str) -> Timestamp {
    let line = t.command("openssl x509 -noout -enddate -dateopt iso_8601").input(format!("{text}\n")).text();
    line.trim_start_matches("notAfter=").parse().unwrap()
}
