//! Tests the kubectl plugin with a real seed cluster and a simulated host: what its commands do to the user's files, and when they are
//! interrupted, repeated, or run twice at once.

#![allow(clippy::unwrap_used, clippy::panic, clippy::expect_used, reason = "panics fail the case")]

#[path = "commands/instance.rs"]
mod instance;
#[path = "commands/interruptions.rs"]
mod interruptions;
#[path = "commands/kubeconfig.rs"]
mod kubeconfig;
#[path = "commands/pools/mod.rs"]
mod pools;
#[path = "commands/relay.rs"]
mod relay;
#[path = "commands/simulated.rs"]
mod simulated;

use std::process::ExitCode;

use seedbed_tests::{EnvironmentOptions, Suite};

fn is_slow_suite() -> bool {
    std::env::var_os("SEEDBED_E2E_SUITE").is_some()
}

fn main() -> ExitCode {
    let mut cases = interruptions::cases();
    cases.extend(kubeconfig::cases());
    cases.extend(pools::cases());
    cases.extend(instance::cases());
    let options = EnvironmentOptions { simulated: true, ..EnvironmentOptions::default() };
    // The cases mostly wait for simulated machines, each in a namespace of its own.
    Suite { name: "commands", options, threads: 8, cases }.run()
}
