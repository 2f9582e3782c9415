//! End-to-end tests on real machines. `catalog` lists the cases, `harness` runs them, and the other modules contain their bodies.
//!
//! The tests wait for conditions, with timeouts that suit much slower computers. `tests/README.md` explains how to run and add cases.

#![allow(
    clippy::unwrap_used,
    clippy::panic,
    clippy::expect_used,
    clippy::print_stderr,
    clippy::print_stdout,
    reason = "panics fail the case, and the output shows its progress"
)]

mod access;
mod action;
mod addons;
mod background_writer;
mod catalog;
mod charts;
mod commands;
mod control_plane_settings;
mod creation;
mod dashboards;
mod data_loss;
mod deletion;
mod disks;
mod docs;
mod environment;
mod gitops;
mod harness;
mod high_availability;
mod host_state;
mod hypervisor;
mod images;
mod install;
mod instances;
mod manifests;
mod memory;
mod mishaps;
mod network_policies;
mod networks;
mod outages;
mod outside;
mod pod_networks;
mod pools;
mod remote;
mod saved_memory;
mod secrets;
mod settings;
mod snapshots;
mod storage;
mod takeover;
mod terminal;
mod unusual_hosts;
mod upgrades;
mod user_data;
mod versions;
mod workers;
mod workloads;
mod x509;

fn main() -> std::process::ExitCode {
    harness::run(catalog::cases())
}
