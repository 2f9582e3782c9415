//! Snapshots of whole clusters: what one contains, how it is taken, and how a cluster returns to one.
//!
//! A restore and a clone work alike. Both create a machine for each one in the snapshot, which starts with its disks and keeps its
//! node.

pub mod clone;
mod contents;
pub mod memory;
pub mod restore;
pub mod space;
pub mod take;
#[cfg(test)]
mod tests;

pub use contents::{CONTENTS_KEY, Contents, Member, RescuedDisk};
