//! Reads the objects of Argo CD in the seed cluster.

use super::git;
use crate::terminal::{CommandLine, Terminal};

/// The commit, the sync status and the health of an application.
pub const STATE: &str = "{.status.sync.revision} {.status.sync.status} {.status.health.status}";

/// Returns a kubectl command for the namespace of Argo CD.
pub fn argocd(t: &Terminal, words: &str) -> CommandLine {
    t.seed("--namespace argocd").words(words)
}

/// Returns a command that prints a `JSONPath` of an application.
pub fn application(t: &Terminal, name: &str, path: &str) -> CommandLine {
    argocd(t, "get application").arg(name).field(path)
}

/// Succeeds if the application is Synced at the commit that is checked out, and has this health.
pub fn is_synced(t: &Terminal, name: &str, health: &str) -> Result<(), String> {
    application(t, name, STATE).prints(&format!("{} Synced {health}", git::hash(t, "HEAD")))
}

/// Succeeds if the application is Synced at a branch or at `HEAD`, whatever its health is.
pub fn follows(t: &Terminal, name: &str, revision: &str) -> Result<(), String> {
    application(t, name, STATE).prints(&format!("{} Synced *", git::hash(t, revision)))
}
