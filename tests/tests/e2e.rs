//! End-to-end tests: one cluster from the sample in `config/samples`, on real machines.
//!
//! `SEEDBED_REAL` selects the cases. They run one after another and share the cluster:
//!
//! - `short` (`make test`): container machines, with an upgrade that is rolled back and repeated, and one emulated
//!   virtual machine;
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

#[path = "e2e/addons.rs"]
mod addons;
#[path = "e2e/background_writer.rs"]
mod background_writer;
#[path = "e2e/creation.rs"]
mod creation;
#[path = "e2e/deletion.rs"]
mod deletion;
#[path = "e2e/disks.rs"]
mod disks;
#[path = "e2e/environment.rs"]
mod environment;
#[path = "e2e/high_availability.rs"]
mod high_availability;
#[path = "e2e/hypervisor.rs"]
mod hypervisor;
#[path = "e2e/network_policies.rs"]
mod network_policies;
#[path = "e2e/outages.rs"]
mod outages;
#[path = "e2e/outside.rs"]
mod outside;
#[path = "e2e/pod_networks.rs"]
mod pod_networks;
#[path = "e2e/secrets.rs"]
mod secrets;
#[path = "e2e/upgrades.rs"]
mod upgrades;
#[path = "e2e/workers.rs"]
mod workers;
#[path = "e2e/workloads.rs"]
mod workloads;

use std::process::ExitCode;

use seedbed_seed::MachineType;
use seedbed_tests::{Case, EnvironmentOptions, Suite};

#[allow(clippy::too_many_lines, reason = "one entry for each case")]
fn main() -> ExitCode {
    let mode = std::env::var("SEEDBED_REAL").unwrap_or_default();
    let (short, long, upgrade) = (mode == "short", mode == "long", mode == "upgrade");
    let machines = if long { MachineType::Emulated } else { MachineType::Container };
    if !(short || long || upgrade) {
        println!("SKIPPED: SEEDBED_REAL is not set to `short`, `long` or `upgrade`");
    }
    let cases = vec![
        Case::new("hypervisor: passes the conformance suite", hypervisor::passes_conformance_suite)
            .only_if(short || long),
        Case::new("guest: runs jobs and survives a power cut", hypervisor::runs_guest_jobs)
            .only_if(short || long),
        Case::new("guest: the same on an emulated virtual machine", hypervisor::runs_emulated_guest_jobs)
            .only_if(short),
        Case::new("creation: continues after the operator is killed", creation::survives_killed_operator)
            .only_if(short || long),
        Case::new("creation: nodes are Ready and DNS is available", creation::nodes_and_dns_are_ready)
            .only_if(short || long),
        Case::new("creation: guests accept the settings of users", creation::guests_accept_settings)
            .only_if(short || long),
        Case::new("secrets: are in no volume, domain definition or log", secrets::are_not_exposed)
            .only_if(short || long),
        Case::new("workloads: a Service is reachable from all nodes", workloads::service_is_reachable)
            .only_if(short || long),
        Case::new(
            "workloads: the user's kubectl reaches the cluster directly",
            workloads::users_kubectl_reaches_the_cluster,
        )
        .only_if(short || long),
        Case::new(
            "workloads: pods reach all networks of the machine",
            workloads::machines_networks_are_reachable,
        )
        .only_if(short || long),
        Case::new(
            "addons: a Service gets an address, a claim a volume, and an Ingress a certificate",
            addons::load_balancer_volume_and_ingress_work,
        )
        .only_if(short),
        Case::new("addons: a manifest is installed and removed", addons::manifest_is_installed_and_removed)
            .only_if(short),
        Case::new(
            "workloads: an image that is loaded once runs on all nodes",
            workloads::loaded_images_run_on_all_nodes,
        )
        .only_if(short || long),
        Case::new(
            "workloads: an ineffective NetworkPolicy is reported",
            workloads::ineffective_network_policy_is_reported,
        )
        .only_if(short || long),
        Case::new("workers: a pool scales up and down", workers::pool_scales_up_and_down)
            .only_if(short || long),
        Case::new("workers: a pod writes to an extra disk", disks::pod_writes_to_raw_disk)
            .only_if(short || long),
        Case::new(
            "control plane: three machines survive the failure of one",
            high_availability::control_plane_survives_a_failure,
        )
        .only_if(short),
        Case::new(
            "control plane: etcd is rebuilt after it lost its quorum",
            high_availability::lost_quorum_is_recovered,
        )
        .only_if(short),
        Case::new(
            "outages: the cluster comes back after a reboot of the host",
            outages::cluster_survives_a_reboot_of_the_host,
        )
        .only_if(short),
        Case::new("outages: an isolated and a halted node come back", outages::nodes_come_back)
            .only_if(short),
        Case::new("idle: the operator writes nothing for two minutes", workers::idle_operator_writes_nothing)
            .only_if(long),
        Case::new("workers: a rollout survives a libvirtd outage", workers::rollout_survives_libvirtd_outage)
            .only_if(long),
        Case::new("upgrade: a cluster of the old version is Ready", upgrades::old_cluster_is_ready)
            .only_if(upgrade),
        Case::new(
            "upgrade: is rolled back if the version is reverted during the soak",
            upgrades::reverted_version_rolls_back,
        )
        .only_if(short || upgrade),
        Case::new(
            "upgrade: can be cancelled while the API server is down",
            upgrades::can_be_cancelled_without_api_server,
        )
        .only_if(upgrade),
        Case::new(
            "upgrade: a failure after the commit restores the snapshot",
            upgrades::late_failure_restores_snapshot,
        )
        .only_if(upgrade),
        Case::new(
            "upgrade: a damaged snapshot reverts the disk instead",
            upgrades::damaged_snapshot_reverts_disk,
        )
        .only_if(upgrade),
        Case::new(
            "upgrade: completes despite a killed operator and a power cut",
            upgrades::completes_despite_failures,
        )
        .only_if(short || upgrade),
        Case::new("deletion: leaves nothing on the host or in the seed cluster", deletion::leaves_nothing)
            .only_if(short || long || upgrade),
        Case::new(
            "pod networks: Flannel connects the nodes, and its failure is reported",
            pod_networks::flannel_connects_nodes,
        )
        .only_if(short),
        Case::new(
            "network policies: are enforced, or the cluster says why not",
            network_policies::are_enforced,
        )
        .only_if(short || long),
        Case::new(
            "upgrade: three control planes answer while one is replaced",
            upgrades::three_control_planes_are_upgraded,
        )
        .only_if(upgrade),
        Case::new("deletion: leaves nothing of three control planes", deletion::leaves_nothing)
            .only_if(upgrade),
        Case::new("upgrade: one edit upgrades two minor versions", upgrades::one_edit_upgrades_two_minors)
            .only_if(upgrade),
        Case::new("deletion: leaves nothing of that cluster either", deletion::leaves_nothing)
            .only_if(upgrade),
        Case::new("deletion: a retained cluster keeps running", deletion::retained_cluster_keeps_running)
            .only_if(long),
    ];
    Suite {
        name: "e2e",
        options: EnvironmentOptions { machines: Some(machines), upgrades: short || upgrade },
        threads: 1,
        cases,
    }
    .run()
}
