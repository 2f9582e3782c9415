//! Shared parts of the tests that run real processes: a test environment for each test program, and helpers.
//!
//! A test program starts its environment (etcd, kube-apiserver, the operator, and libvirtd in its own namespaces) when
//! its first case begins, runs its cases, and then deletes the environment. The instance is in `/var/tmp/seedbed`, and
//! its name contains the ID of the test process. So tests never touch a user's seed cluster or the machine's libvirt.
//! The next test program deletes what a killed one left behind.

// A failed helper fails the test that calls it.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::missing_panics_doc,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "everything here runs in tests only"
)]

pub mod audit;
mod case;
pub mod claims;
mod environment;
pub mod fixtures;
pub mod idle;
pub mod instances;
pub mod objects;
pub mod results;
mod suite;
mod wait;

pub use self::{
    case::{Case, TestContext},
    environment::{
        EnvironmentOptions, OPERATOR_LOG_FILTER, Programs, TestEnvironment, client, machine_command,
        pinned_version, run_command, target_dir,
    },
    objects::{Condition, Objects},
    suite::{Suite, panic_message, repository_root},
    wait::{POLL_INTERVAL, TIMEOUT, eventually, eventually_within, poll_every, poll_until},
};
