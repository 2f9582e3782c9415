//! Errors of reconciles.

use std::error::Error;
use std::io;

use seedbed_guest_agent::GuestError;
use seedbed_hypervisor::HypervisorError;
use seedbed_planner::format::NewerFormat;

use crate::child::ChildClusterError;
use crate::kube_ext::response::{api_message, is_rejection, status_code};

/// Why a reconcile failed. The object is requeued with a growing delay.
#[derive(Debug, thiserror::Error)]
pub enum ReconcileError {
    /// A request to the API server failed.
    #[error("{operation}: {}", api_message(source))]
    Api {
        /// The object and the attempted operation.
        operation: String,
        /// The error of the API server or of the connection.
        #[source]
        source: kube::Error,
    },
    /// The object was changed after it was read. Nothing was written; the next reconcile reads it again.
    #[error(
        "{object} was modified by another client; nothing was written, and the operator retries with the latest version"
    )]
    Conflict { object: String },
    /// The object no longer exists.
    #[error("{object}: deleted in the meantime; nothing was written")]
    Gone { object: String },
    /// A call to a host failed.
    #[error(transparent)]
    Host(#[from] HypervisorError),
    /// An operation in a guest failed.
    #[error(transparent)]
    Guest(#[from] GuestError),
    /// A request to a child cluster failed.
    #[error(transparent)]
    Child(ChildClusterError),
    /// A later version of the operator stored something of the cluster. Nothing of the cluster may be changed.
    #[error(transparent)]
    NewerFormat(#[from] NewerFormat),
    /// The operating system returned no random bytes.
    #[error("{operation}: the operating system returned no random bytes: {source}")]
    Random {
        /// What the bytes were needed for.
        operation: String,
        /// The error of the operating system.
        #[source]
        source: io::Error,
    },
    /// A step of the operator itself failed.
    #[error("{source}")]
    Step {
        /// The kind of step, which determines the reason of the condition.
        kind: StepKind,
        /// The error: found, expected, what to do.
        #[source]
        source: Box<dyn Error + Send + Sync>,
    },
}

/// Kinds of steps that fail with [`ReconcileError::Step`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StepKind {
    /// Choosing a node CIDR or an address: none is free.
    AddressesExhausted,
    /// Reading or writing the allocations of a cluster.
    Allocations,
    /// Waiting until the object caches are filled.
    Cache,
    /// Creating the Job of an upgrade check: the API server rejected it.
    Check,
    /// Connecting to a child cluster: its address is unknown.
    ChildCluster,
    /// Changing the `ClusterConfiguration` of kubeadm.
    Configuration,
    /// Reading or writing the journal of an upgrade.
    Journal,
    /// Creating an object whose name is taken.
    NameConflict,
    /// Generating, reading or writing the keys of a cluster.
    Pki,
    /// Finding a release or its upgrade disk.
    Release,
    /// Rendering the documents of a machine or cluster from their spec.
    Render,
    /// Reading or writing the description of a snapshot.
    Snapshot,
    /// Generating a join token.
    Token,
}

impl StepKind {
    /// Returns the error category in metrics. Dashboards and alerts can depend on it.
    fn category(self) -> &'static str {
        match self {
            Self::AddressesExhausted | Self::Allocations => "allocation",
            Self::Cache => "cache",
            Self::Check => "check",
            Self::ChildCluster => "child_cluster",
            Self::Configuration => "configuration",
            Self::Journal => "journal",
            Self::NameConflict => "name",
            Self::Pki => "keys",
            Self::Release => "release",
            Self::Render => "render",
            Self::Snapshot => "snapshot",
            Self::Token => "token",
        }
    }
}

impl ReconcileError {
    /// Creates the error of a request to the API server. `operation` contains the object and the attempted
    /// operation.
    pub fn api(operation: impl Into<String>, source: kube::Error) -> Self {
        let operation = operation.into();
        match status_code(&source) {
            Some(409) => Self::Conflict { object: operation },
            _ => Self::Api { operation, source },
        }
    }

    pub fn step(kind: StepKind, source: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self::Step { kind, source: source.into() }
    }

    /// Returns the error category for metrics.
    pub fn category(&self) -> &'static str {
        match self {
            Self::Api { .. } => "api",
            Self::Conflict { .. } => "conflict",
            Self::Gone { .. } => "gone",
            Self::Host(_) => "host",
            Self::Guest(_) => "guest",
            Self::Child(_) => "child_cluster",
            Self::NewerFormat(_) => "format",
            Self::Random { .. } => "random",
            Self::Step { kind, .. } => kind.category(),
        }
    }

    /// Returns true if the next attempts fail, too, until somebody changes something: a request is rejected, or
    /// something that the operator stored is unusable.
    pub fn is_permanent(&self) -> bool {
        match self {
            Self::Api { source, .. } => is_rejection(source),
            Self::Child(error) => !matches!(error, ChildClusterError::Unreachable { .. }),
            Self::Step { .. } | Self::NewerFormat(_) => true,
            _ => false,
        }
    }

    /// Returns true if only a later version of the operator may change the cluster.
    pub fn is_newer_format(&self) -> bool {
        matches!(self, Self::NewerFormat(_))
    }

    /// Returns true if the object only has to be read again. This is no failure.
    pub fn is_conflict(&self) -> bool {
        matches!(self, Self::Conflict { .. } | Self::Gone { .. })
    }
}

impl From<ChildClusterError> for ReconcileError {
    fn from(error: ChildClusterError) -> Self {
        match error {
            ChildClusterError::Conflict { cluster, operation } => {
                Self::Conflict { object: format!("cluster {cluster}: {operation}") }
            }
            other => Self::Child(other),
        }
    }
}

#[cfg(test)]
mod tests {
    use kube::core::Status;

    use super::*;

    #[test]
    fn conflict_is_no_failure() {
        let error = ReconcileError::api(
            "DevCluster default/demo: write status",
            kube::Error::Api(
                Status::failure("the object has been modified", "Conflict").with_code(409).boxed(),
            ),
        );
        assert_eq!(error.category(), "conflict");
        assert!(error.is_conflict());
    }

    #[test]
    fn message_contains_the_api_servers_message_once() {
        let error = ReconcileError::api(
            "DevCluster default/demo: write status",
            kube::Error::Api(Status::failure("devclusters is forbidden", "Forbidden").with_code(403).boxed()),
        );
        assert_eq!(
            error.to_string(),
            "DevCluster default/demo: write status: the API server responded with 403: devclusters is forbidden"
        );
    }
}
