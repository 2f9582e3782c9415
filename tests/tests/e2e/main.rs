//! End-to-end tests: one cluster from the sample in `config/samples`, on real machines.
//!
//! `SEEDBED_E2E_SUITE` selects the cases. They run one after another and share the cluster:
//!
//! - `short` (`make test`): one run of each main path, on container machines;
//! - `containers` (`make e2e`): all cases for container machines except upgrades, and one emulated virtual machine;
//! - `long` (`make e2e`): emulated virtual machines;
//! - `upgrade` (`make e2e-upgrade`): container machines, with all outcomes of an upgrade.
//!
//! The tests wait for conditions, with timeouts that suit much slower machines. After a timeout, they print the
//! conditions of all objects and the end of each guest's log.

#![allow(
    clippy::unwrap_used,
    clippy::panic,
    clippy::expect_used,
    clippy::print_stdout,
    reason = "panics fail the case, and the output shows its progress"
)]

mod addons;
mod background_writer;
mod creation;
mod deletion;
mod disks;
mod environment;
mod high_availability;
mod hypervisor;
mod images;
mod instances;
mod memory;
mod network_policies;
mod outages;
mod outside;
mod pod_networks;
mod secrets;
mod settings;
mod upgrades;
mod user_data;
mod workers;
mod workloads;

use std::process::ExitCode;

use seedbed_seed::MachineType;
use seedbed_tests::{Case, EnvironmentOptions, Suite};

const SHORT: &str = "short";
const CONTAINERS: &str = "containers";
const LONG: &str = "long";
const UPGRADE: &str = "upgrade";

/// Lists cases with the modes in which they run.
macro_rules! cases {
    ($mode:expr; $([$($modes:ident),+] $name:literal => $body:path,)+) => {
        vec![$(Case::new($name, $body).only_if([$($modes),+].contains(&$mode))),+]
    };
}

fn main() -> ExitCode {
    let mode = std::env::var("SEEDBED_E2E_SUITE").unwrap_or_default();
    let mode = mode.as_str();
    if ![SHORT, CONTAINERS, LONG, UPGRADE].contains(&mode) {
        println!("SKIPPED: SEEDBED_E2E_SUITE is not set to `short`, `containers`, `long` or `upgrade`");
    }
    let cases = cases! { mode;
        [SHORT, CONTAINERS, LONG] "hypervisor: passes the conformance suite" => hypervisor::passes_conformance_suite,
        [CONTAINERS] "hypervisor: the same with virtual machines" => hypervisor::virtual_machines_pass_conformance_suite,
        [CONTAINERS, LONG] "guest: runs jobs and survives a power cut" => hypervisor::runs_guest_jobs,
        [CONTAINERS] "guest: the same on an emulated virtual machine" => hypervisor::runs_emulated_guest_jobs,
        [CONTAINERS] "guest: libvirt survives interrupted calls of the agent" => hypervisor::survives_interrupted_agent_calls,
        [SHORT, CONTAINERS, LONG] "creation: continues after the operator is killed" => creation::survives_killed_operator,
        [SHORT, CONTAINERS, LONG] "creation: nodes are Ready and DNS is available" => creation::nodes_and_dns_are_ready,
        [CONTAINERS, LONG] "creation: guests accept the settings of users" => creation::guests_accept_settings,
        [CONTAINERS, LONG] "secrets: are in no volume, domain definition or log" => secrets::are_not_exposed,
        [CONTAINERS, LONG] "workloads: a Service is reachable from all nodes" => workloads::service_is_reachable,
        [CONTAINERS, LONG] "workloads: the user's kubectl reaches the cluster directly" => workloads::users_kubectl_reaches_the_cluster,
        [CONTAINERS, LONG] "workloads: pods reach all networks of the machine" => workloads::machines_networks_are_reachable,
        [SHORT, CONTAINERS] "addons: a Service gets an address, a claim a volume, and an Ingress a certificate" => addons::load_balancer_volume_and_ingress_work,
        [CONTAINERS] "addons: a manifest is installed and removed" => addons::manifest_is_installed_and_removed,
        [SHORT, CONTAINERS, LONG] "images: pods run what was loaded" => images::pods_run_what_was_loaded,
        [CONTAINERS] "images: a node that joins later gets them" => images::later_node_gets_them,
        [SHORT, CONTAINERS, LONG] "images: machines only read the registry" => images::machines_only_read_the_registry,
        [CONTAINERS] "instances: do not reach each other" => instances::do_not_reach_each_other,
        [CONTAINERS] "settings: a kubelet's serving certificate is approved" => settings::serving_certificate_is_approved,
        [CONTAINERS] "settings: the endpoint is one name, and etcd's port is followed" => settings::endpoint_and_etcd_port_are_followed,
        [CONTAINERS] "conditions: name disk pressure" => settings::disk_pressure_is_reported,
        [CONTAINERS] "conditions: have the error of an API server that keeps ending" => settings::ending_api_server_gives_its_error,
        [CONTAINERS] "conditions: have the error of a kubelet that keeps ending" => settings::ending_kubelet_gives_its_error,
        [CONTAINERS] "conditions: have the reason of a pod that they wait for" => settings::waiting_pod_gives_its_reason,
        [CONTAINERS] "memory: does not depend on what a cluster stores" => memory::large_objects_do_not_count,
        [CONTAINERS, LONG] "workloads: an ineffective NetworkPolicy is reported" => workloads::ineffective_network_policy_is_reported,
        [CONTAINERS, LONG] "workers: a pool scales up and down" => workers::pool_scales_up_and_down,
        [CONTAINERS, LONG] "workers: a pod writes to an extra disk" => disks::pod_writes_to_raw_disk,
        [SHORT, CONTAINERS] "data: a volume survives changes of its worker" => user_data::volume_survives_changes_of_its_worker,
        [CONTAINERS] "control plane: three machines survive the failure of one" => high_availability::control_plane_survives_a_failure,
        [CONTAINERS] "control plane: etcd is rebuilt after it lost its quorum" => high_availability::lost_quorum_is_recovered,
        [CONTAINERS] "outages: the cluster comes back after a reboot of the host" => outages::cluster_survives_a_reboot_of_the_host,
        [CONTAINERS] "outages: an isolated node comes back" => outages::isolated_node_comes_back,
        [CONTAINERS] "outages: a halted and a killed node come back" => outages::stopped_node_comes_back,
        [LONG] "idle: the operator writes nothing for two minutes" => workers::idle_operator_writes_nothing,
        [LONG] "workers: a rollout survives a libvirtd outage" => workers::rollout_survives_libvirtd_outage,
        [UPGRADE] "upgrade: a cluster of the old version is Ready" => upgrades::old_cluster_is_ready,
        [SHORT, UPGRADE] "upgrade: is rolled back if the version is reverted during the soak" => upgrades::reverted_version_rolls_back,
        [UPGRADE] "upgrade: can be cancelled while the API server is down" => upgrades::can_be_cancelled_without_api_server,
        [UPGRADE] "upgrade: a failure after the commit restores the snapshot" => upgrades::late_failure_restores_snapshot,
        [UPGRADE] "upgrade: a damaged snapshot reverts the disk instead" => upgrades::damaged_snapshot_reverts_disk,
        [SHORT, UPGRADE] "upgrade: completes despite a killed operator and a power cut" => upgrades::completes_despite_failures,
        [UPGRADE] "control plane: three machines answer while their leader has no power" => high_availability::control_plane_survives_its_leader,
        [UPGRADE] "data: `up` leaves the changed sample alone" => user_data::up_leaves_the_sample_alone,
        [SHORT, CONTAINERS, LONG, UPGRADE] "deletion: leaves nothing on the host or in the seed cluster" => deletion::leaves_nothing,
        [SHORT] "data: `up` does not bring the deleted sample back" => user_data::up_does_not_bring_the_sample_back,
        [CONTAINERS] "pod networks: Flannel connects the nodes, and its failure is reported" => pod_networks::flannel_connects_nodes,
        [CONTAINERS, LONG] "network policies: are enforced, or the cluster says why not" => network_policies::are_enforced,
        [UPGRADE] "upgrade: three control planes answer while one is replaced" => upgrades::three_control_planes_are_upgraded,
        [UPGRADE] "deletion: leaves nothing of three control planes" => deletion::leaves_nothing,
        [UPGRADE] "upgrade: one edit upgrades two minor versions" => upgrades::one_edit_upgrades_two_minors,
        [UPGRADE] "deletion: leaves nothing of that cluster either" => deletion::leaves_nothing,
        [LONG] "deletion: a retained cluster keeps running" => deletion::retained_cluster_keeps_running,
    };
    let machines = if mode == LONG { MachineType::Emulated } else { MachineType::Container };
    let options = EnvironmentOptions {
        machines: Some(machines),
        upgrades: [SHORT, UPGRADE].contains(&mode),
        simulated: false,
    };
    Suite { name: "e2e", options, threads: 1, cases }.run()
}
