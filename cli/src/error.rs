//! Errors of commands.

use std::{io, path::PathBuf};

/// An error with its cause and what to do.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error(transparent)]
    Seed(#[from] seedbed_seed::Error),
    #[error(
        "found no checkout of Seedbed (images/versions.env) above {} or the working directory: run this command in a checkout",
        program.display()
    )]
    NoCheckout { program: PathBuf },
    #[error("{}: found no line `{key}=…`", file.display())]
    NotPinned { file: PathBuf, key: &'static str },
    #[error("failed to run {program}: {source}")]
    Run {
        program: String,
        #[source]
        source: io::Error,
    },
    #[error("{what} failed ({status}): fix the cause shown above, then run `make up` again to continue")]
    Step { what: String, status: String },
    #[error("{what}: found {found}, expected {expected}")]
    Unexpected { what: String, found: String, expected: String },
    #[error("failed to read {}: {source}", path.display())]
    Read {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error(
        "{object} is stalled: {reason}: {message}\nFix the object (kubectl --context seed edit {object}), or fix the cause and run `make up` again"
    )]
    Stalled { object: String, reason: String, message: String },
    #[error("ClusterUpgrade {upgrade} was not approved: {reason}")]
    NotApproved { upgrade: String, reason: String },
    #[error("found no node {node}, expected {expected}")]
    UnknownNode { node: String, expected: String },
    #[error(
        "node {node} is {state}: start it first with `kubectl seedbed node start {name} --namespace {namespace}`"
    )]
    NodeIsDown { node: String, name: String, namespace: String, state: String },
    #[error("the cluster was not ready within {minutes} min:\n{last}\nRun `make up` again to continue waiting, or see the operator's log {}", log.display())]
    NotReady { minutes: u64, last: String, log: PathBuf },
}
