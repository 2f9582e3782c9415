//! Code that all controllers share: the context, status writes, finalizers, and the handling of failures.

pub mod backoff;
pub mod context;
pub mod decision;
pub mod delete;
pub mod demand;
pub mod disks;
pub mod failure;
pub mod file_contents;
pub mod final_snapshots;
pub mod finalizer;
pub mod issuer_trust;
pub mod local_volumes;
pub mod power;
pub mod reservations;
pub mod runner;
pub mod saved_memory;
pub mod snapshots;
pub mod status_writer;
pub mod volume_capacity;
pub mod write_status;
pub mod write_tracker;

pub use context::{ControllerContext, Services};
