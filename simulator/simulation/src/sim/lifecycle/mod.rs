//! Snapshots, restores, clones, hibernation, expiry and settings in random runs, and what users and Argo CD do to objects.

mod actions;
mod schedule;
mod user;

pub(super) use actions::Recreation;
pub(super) use schedule::{LifecycleAction, draw};
