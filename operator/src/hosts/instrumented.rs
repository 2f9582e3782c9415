//! Records metrics of the calls to a host.

use std::future::Future;
use std::sync::Arc;

use seedbed_hypervisor::{Call, HostResponse, HypervisorError, Middleware};

use crate::metrics::Metrics;
use crate::runtime::Clock;

/// Records number, result and duration of the calls to a host.
pub struct Instrumented {
    metrics: Arc<Metrics>,
    clock: Arc<dyn Clock>,
}

impl Instrumented {
    /// Creates the middleware.
    pub fn new(metrics: Arc<Metrics>, clock: Arc<dyn Clock>) -> Self {
        Self { metrics, clock }
    }
}

impl Middleware for Instrumented {
    async fn handle(
        &self,
        call: Call<'_>,
        run: impl Future<Output = Result<HostResponse, HypervisorError>> + Send + 'static,
    ) -> Result<HostResponse, HypervisorError> {
        let start = self.clock.elapsed();
        let result = run.await;
        let label = result.as_ref().map_or_else(error_label, |_| "ok");
        self.metrics.record_host_call(call.verb.into(), label, self.clock.elapsed().saturating_sub(start));
        result
    }
}

fn error_label(error: &HypervisorError) -> &'static str {
    match error {
        HypervisorError::Unavailable { .. } => "unavailable",
        HypervisorError::TimedOut { .. } => "timed_out",
        HypervisorError::Busy { .. } => "busy",
        HypervisorError::NotFound { .. } => "not_found",
        HypervisorError::Conflict { .. } => "conflict",
        HypervisorError::Unsupported { .. } => "unsupported",
        HypervisorError::AgentUnresponsive { .. } => "agent_silent",
        HypervisorError::OperationFailed { .. } => "refused",
        HypervisorError::UploadSource { .. } => "source",
    }
}
