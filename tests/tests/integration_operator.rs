//! Tests the operator as a process with a real kube-apiserver: its API requests, and outages of the operator, the API
//! server and libvirtd. The cases run one after another, because each of them stops processes that the others need.

#![allow(clippy::unwrap_used, clippy::panic, clippy::expect_used, reason = "panics fail the case")]

#[path = "operator/api_requests.rs"]
mod api_requests;
#[path = "operator/child_cluster.rs"]
mod child_cluster;
#[path = "operator/cluster_pools.rs"]
mod cluster_pools;
#[path = "operator/command_line.rs"]
mod command_line;
#[path = "operator/down.rs"]
mod down;
#[path = "operator/garbage_collection.rs"]
mod garbage_collection;
#[path = "operator/leader_election.rs"]
mod leader_election;
#[path = "operator/releases.rs"]
mod releases;
#[path = "operator/restarts.rs"]
mod restarts;
#[path = "operator/retain_policy.rs"]
mod retain_policy;

use std::process::ExitCode;

use seedbed_tests::{EnvironmentOptions, Suite};

fn main() -> ExitCode {
    let mut cases = releases::cases();
    cases.push(restarts::operator_case());
    cases.extend(retain_policy::cases());
    cases.push(cluster_pools::case());
    cases.push(api_requests::identity_case());
    // The API server forbids new objects, such as events, in a namespace that is being deleted.
    cases.extend(garbage_collection::cases());
    cases.extend(restarts::cases());
    cases.push(api_requests::idle_case());
    cases.extend(leader_election::cases());
    cases.extend(child_cluster::cases());
    cases.push(command_line::case());
    cases.push(down::case());
    Suite { name: "operator", options: EnvironmentOptions::default(), threads: 1, cases }.run()
}
