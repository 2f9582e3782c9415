//! Injects faults into each phase of an upgrade: the upgrade always completes, all nodes end up with the same version,
//! and no user has to edit an object.

// Test helpers panic to fail the test that calls them.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic)]

#[path = "upgrade_matrix/addons.rs"]
mod addons;
#[path = "upgrade_matrix/faults.rs"]
mod faults;
#[path = "upgrade_matrix/regressions.rs"]
mod regressions;
#[path = "upgrade_matrix/restores.rs"]
mod restores;
#[path = "upgrade_matrix/run.rs"]
mod run;
#[path = "upgrade_matrix/version_changes.rs"]
mod version_changes;
