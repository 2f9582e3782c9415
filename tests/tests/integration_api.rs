//! Tests the API from a user's view, with a real kube-apiserver and the operator under its own identity: validation
//! errors, conditions and how to resolve them, defaults, and the output of kubectl. No virtual machine starts, because
//! the hosts reserve all their memory.

#![allow(clippy::unwrap_used, clippy::panic, clippy::expect_used, reason = "panics fail the case")]

#[path = "api/addon_script.rs"]
mod addon_script;
#[path = "api/apiserver_conformance.rs"]
mod apiserver_conformance;
#[path = "api/cluster_pool_rules.rs"]
mod cluster_pool_rules;
#[path = "api/cluster_pools.rs"]
mod cluster_pools;
#[path = "api/defaults.rs"]
mod defaults;
#[path = "api/documentation.rs"]
mod documentation;
#[path = "api/kubectl_output.rs"]
mod kubectl_output;
#[path = "api/recoverable_errors.rs"]
mod recoverable_errors;
#[path = "api/refusals.rs"]
mod refusals;
#[path = "api/validation.rs"]
mod validation;

use std::process::ExitCode;

use seedbed_tests::{EnvironmentOptions, Suite};

fn main() -> ExitCode {
    let mut cases = validation::cases();
    cases.extend(defaults::cases());
    cases.extend(documentation::cases());
    cases.extend(kubectl_output::cases());
    cases.extend(recoverable_errors::cases());
    cases.extend(refusals::cases());
    cases.extend(cluster_pool_rules::cases());
    cases.extend(cluster_pools::cases());
    cases.extend(apiserver_conformance::cases());
    cases.extend(addon_script::cases());
    Suite { name: "api", options: EnvironmentOptions::default(), threads: 4, cases }.run()
}
