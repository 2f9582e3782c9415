//! Helpers for `kube`: clients with timeouts, error messages, metadata, deletion and events.

pub mod client;
pub mod delete;
pub mod events;
pub mod list;
pub mod metadata;
pub mod response;

/// Name of the operator as a field manager and in events.
pub const FIELD_MANAGER: &str = "seedbed-operator";
