//! Builds the status of a `ClusterUpgrade`, without I/O.

pub mod planned;
pub mod started;
