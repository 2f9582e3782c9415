//! Settings from the command line.

use std::time::Duration;

/// Settings that controllers use.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    pub namespace: String,
    /// The namespace of Argo CD, if clusters are registered with it.
    pub argocd_namespace: Option<String>,
    /// Number of concurrent reconciles for each kind.
    pub concurrency: u16,
    pub child_request_timeout: Duration,
    /// Timeout of the upload of one file to a host.
    pub upload_timeout: Duration,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            namespace: "seedbed-system".to_owned(),
            argocd_namespace: None,
            concurrency: 16,
            child_request_timeout: Duration::from_secs(10),
            upload_timeout: Duration::from_hours(1),
        }
    }
}
