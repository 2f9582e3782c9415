//! All end-to-end cases. Each can run alone and in any order. The order here only saves time: cases that can share a sample follow each other.

use crate::harness::{Case, Feature, Installed, Leaves, Needs, Suite, Work};
use crate::{
    access, action, addons, charts, commands, control_plane_settings, creation, data_loss, deletion, disks,
    docs, gitops, high_availability, host_state, hypervisor, images, install, instances, manifests, memory,
    mishaps, network_policies, networks, outages, pod_networks, pools, remote, saved_memory, secrets,
    settings, snapshots, storage, takeover, unusual_hosts, upgrades, user_data, workers, workloads,
};

/// Each entry has its suites, its name, its features, what it needs, what it leaves, and its function.
macro_rules! functions {
    ($([$($suite:ident),+] $name:literal tests [$($feature:ident),*], $needs:ident, $leaves:ident => $body:path;)+) => {
        vec![$(Case {
            name: $name,
            suites: &[$(Suite::$suite),+],
            features: &[$(Feature::$feature),*],
            work: Work::Function { needs: Needs::$needs, leaves: Leaves::$leaves, body: |ctx| Box::pin($body(ctx)) },
        }),+]
    };
}

/// Each entry has its suites, its name, its features, what its computer has at the start, and its function.
macro_rules! alone {
    ($([$($suite:ident),+] $name:literal tests [$($feature:ident),*], $installed:ident => $body:path;)+) => {
        vec![$(Case {
            name: $name,
            suites: &[$(Suite::$suite),+],
            features: &[$(Feature::$feature),*],
            work: Work::Alone { installed: Installed::$installed, body: $body },
        }),+]
    };
}

macro_rules! scripts {
    ($([$($suite:ident),+] $name:literal tests [$($feature:ident),*] => $line:literal;)+) => {
        vec![$(Case {
            name: $name,
            suites: &[$(Suite::$suite),+],
            features: &[$(Feature::$feature),*],
            work: Work::Script($line),
        }),+]
    };
}

pub fn cases() -> Vec<Case> {
    [functions(), alone(), scripts()].concat()
}

fn functions() -> Vec<Case> {
    functions! {
        [Short, Containers, Emulated] "creation: continues after the operator is killed" tests [Creation], NewInstance, AsFound => creation::survives_killed_operator;
        [Short, Containers, Emulated] "creation: nodes are Ready and DNS is available" tests [Creation], Sample, AsFound => creation::nodes_and_dns_are_ready;
        [Containers, Emulated] "creation: guests accept the settings of users" tests [Creation], Sample, AsFound => creation::guests_accept_settings;
        [Short, Containers] "hosts: a container machine has its own swap and kernel parameters" tests [Instances], Sample, AsFound => host_state::machines_keep_to_themselves;
        [Containers, Emulated] "secrets: are in no volume, domain definition or log" tests [Creation], Sample, AsFound => secrets::are_not_exposed;
        [Containers, Emulated] "workloads: a Service is reachable from all nodes" tests [Bridge], Sample, AsFound => workloads::service_is_reachable;
        [Containers, Emulated] "workloads: the user's kubectl reaches the cluster directly" tests [Bridge], Sample, AsFound => workloads::users_kubectl_reaches_the_cluster;
        [Containers, Emulated] "workloads: pods reach all networks of your computer" tests [Bridge], Sample, AsFound => workloads::machines_networks_are_reachable;
        [Containers, Emulated] "workloads: an ineffective NetworkPolicy is reported" tests [Diagnosis], Sample, AsFound => workloads::ineffective_network_policy_is_reported;
        [Short, Containers, Emulated] "add-ons: a Service gets an address, a claim a volume, and an Ingress a certificate" tests [Ingresses, LocalVolumes], Addons, AsFound => addons::load_balancer_volume_and_ingress_work;
        [Containers, Emulated] "add-ons: a manifest is installed and removed" tests [OwnAddons], Addons, AsFound => addons::manifest_is_installed_and_removed;
        [Containers] "outages: an isolated node comes back" tests [NodeFailures], Addons, AsFound => outages::isolated_node_comes_back;
        [Short, Containers, Emulated] "images: pods run what was loaded" tests [Images], Sample, AsFound => images::pods_run_what_was_loaded;
        [Short, Containers, Emulated] "images: machines only read the registry" tests [Images], Sample, AsFound => images::machines_only_read_the_registry;
        [Short, Snapshots] "snapshots: a restore and a clone have the saved data" tests [Restores, Clones], Addons, AsFound => snapshots::restore_and_clone_have_the_data;
        [Short, Storage] "storage: a volume fills up and follows its pod" tests [CsiVolumes], Addons, AsFound => storage::volume_follows_its_pod;
        [Short, Containers] "data: a volume survives changes of its worker" tests [NodePools, LocalVolumes], Addons, ChangedClusters => user_data::volume_survives_changes_of_its_worker;
        [Containers] "images: a node that joins later gets them" tests [Images], Sample, AsFound => images::later_node_gets_them;
        [Containers] "instances: do not reach each other" tests [Instances], Sample, AsFound => instances::do_not_reach_each_other;
        [Containers] "settings: a kubelet's serving certificate is approved" tests [Settings], Sample, AsFound => settings::serving_certificate_is_approved;
        [Containers] "settings: the endpoint is one name, and etcd's port is followed" tests [Settings], Sample, AsFound => settings::endpoint_and_etcd_port_are_followed;
        [Containers] "conditions: name disk pressure" tests [Diagnosis], Sample, AsFound => settings::disk_pressure_is_reported;
        [Containers] "conditions: have the error of a crash-looping kubelet" tests [Diagnosis], Sample, AsFound => settings::ending_kubelet_gives_its_error;
        [Containers, Emulated] "workers: a pool scales up and down" tests [NodePools], Sample, AsFound => workers::pool_scales_up_and_down;
        [Containers, Emulated] "workers: a pod writes to an extra disk" tests [ExtraDisks], Sample, AsFound => disks::pod_writes_to_raw_disk;
        [Containers, Emulated] "outages: a halted and a killed node come back" tests [NodeFailures], Sample, AsFound => outages::stopped_node_comes_back;
        [Containers] "outages: the cluster comes back after a reboot of the host" tests [NodeFailures, Instances], Sample, AsFound => outages::cluster_survives_a_reboot_of_the_host;
        [Emulated] "idle: the operator writes nothing for two minutes" tests [OperatorLoad], Sample, AsFound => workers::idle_operator_writes_nothing;
        [Containers, Emulated] "deletion: leaves nothing on the host or in the seed cluster" tests [Deletion], Sample, ChangedClusters => deletion::leaves_nothing;
        [Emulated] "workers: a rollout survives a libvirtd outage" tests [NodePools], Sample, ChangedClusters => workers::rollout_survives_libvirtd_outage;
        [Containers] "conditions: have the reason of a pod that they wait for" tests [Diagnosis], Sample, ChangedClusters => settings::waiting_pod_gives_its_reason;
        [Containers, Emulated] "control plane: three machines respond while their leader has no power" tests [HighAvailability], Sample, ChangedClusters => high_availability::control_plane_survives_its_leader;
        [Containers, Emulated] "control plane: three machines survive the failure of one" tests [HighAvailability], Sample, ChangedClusters => high_availability::control_plane_survives_a_failure;
        [Containers] "control plane: etcd is rebuilt after it lost its quorum" tests [HighAvailability], Sample, ChangedClusters => high_availability::lost_quorum_is_recovered;
        [Upgrade] "upgrade: a cluster of the old version is Ready" tests [Upgrades], OldSample, AsFound => upgrades::old_cluster_is_ready;
        [Short, Upgrade] "upgrade: is rolled back if the version is reverted during the soak" tests [Rollbacks], OldSample, AsFound => upgrades::reverted_version_rolls_back;
        [Short] "upgrade: completes, and its cluster can be deleted" tests [Deletion, Upgrades], OldSample, ChangedClusters => upgrades::completes;
        [Upgrade] "upgrade: completes despite a killed operator and a power cut" tests [Upgrades], OldAddons, ChangedClusters => upgrades::completes_despite_failures;
        [Upgrade] "upgrade: can be canceled while the API server is down" tests [Rollbacks], OldAddons, AsFound => upgrades::can_be_cancelled_without_api_server;
        [Upgrade] "upgrade: a failure after the commit restores the etcd backup" tests [LateRollbacks], OldAddons, ChangedClusters => upgrades::late_failure_restores_snapshot;
        [Upgrade] "upgrade: a damaged etcd backup reverts the disk instead" tests [LateRollbacks], OldAddons, ChangedClusters => upgrades::damaged_snapshot_reverts_disk;
        [Upgrade] "upgrade: three control plane nodes respond while one is replaced" tests [HighAvailability, Upgrades], OldAddons, ChangedClusters => upgrades::three_control_planes_are_upgraded;
        [Upgrade] "upgrade: one edit upgrades two minor versions" tests [Upgrades], ThreeReleases, ChangedClusters => upgrades::one_edit_upgrades_two_minors;
        [Short] "data: `up` does not bring the deleted sample back" tests [Instances], Instance, AsFound => user_data::up_does_not_bring_the_sample_back;
        [Containers, Emulated] "hypervisor: passes the conformance suite" tests [Libvirt], Instance, AsFound => hypervisor::passes_conformance_suite;
        [Containers] "hypervisor: virtual machines pass the conformance suite" tests [Libvirt], Instance, AsFound => hypervisor::virtual_machines_pass_conformance_suite;
        [Containers, Emulated] "guest: runs jobs and survives a power cut" tests [Libvirt], Instance, AsFound => hypervisor::runs_guest_jobs;
        [Containers] "guest: runs jobs on an emulated virtual machine" tests [Libvirt], Instance, AsFound => hypervisor::runs_emulated_guest_jobs;
        [Containers] "guest: libvirt survives interrupted calls of the agent" tests [Libvirt], Instance, AsFound => hypervisor::survives_interrupted_agent_calls;
        [Containers] "conditions: have the error of a crash-looping API server" tests [Diagnosis], Instance, AsFound => settings::ending_api_server_gives_its_error;
        [Containers] "memory: does not depend on what a cluster stores" tests [OperatorLoad], Instance, AsFound => memory::large_objects_do_not_count;
        [Containers] "pod networks: Flannel connects the nodes, and its failure is reported" tests [Flannel], Instance, ChangedInstance => pod_networks::flannel_connects_nodes;
        [Containers, Emulated] "network policies: are enforced, or the cluster says why not" tests [NetworkPolicies], Instance, ChangedInstance => network_policies::are_enforced;
        [Containers] "data: `up` leaves the changed sample alone" tests [Instances], Sample, ChangedInstance => user_data::up_leaves_the_sample_alone;
        [Emulated] "deletion: a retained cluster keeps running" tests [Deletion], Instance, ChangedInstance => deletion::retained_cluster_keeps_running;
    }
}

fn alone() -> Vec<Case> {
    alone! {
        [Snapshots] "snapshots: an exported file becomes a cluster, and a restart loses nothing" tests [Exports], Instance => snapshots::exported_file_becomes_a_cluster;
        [Snapshots] "snapshots: work with three control plane nodes" tests [HighAvailability, Restores, Clones], Instance => snapshots::work_with_three_control_planes;
        [Emulated] "snapshots: work on virtual machines" tests [Restores, Clones, LocalVolumes], Instance => snapshots::work_on_virtual_machines;
        [Emulated] "saved memory: no container restarts in a restore or a wake-up" tests [SavedMemory, Hibernation, Restores, CsiVolumes], Instance => saved_memory::no_container_restarts;
        [Emulated] "saved memory: the disks are enough, also for an export and a pool" tests [SavedMemory, FinalSnapshots, Exports, Clones, ClusterPools], BareInstance => saved_memory::disks_are_enough;
        [Emulated] "benchmark: restore and wake with and without memory" tests [SavedMemory, Hibernation, Restores], Instance => saved_memory::benchmark;
        [Bench] "benchmark: create, restore, clone and wake" tests [], Instance => snapshots::benchmark;
        [Commands] "commands: create a cluster from a k3d config file" tests [ConfigFiles], Instance => commands::k3d_file_becomes_a_cluster;
        [Commands, Emulated] "commands: create a cluster, publish its ports, upgrade and delete it" tests [Creation, Deletion, Upgrades, Rollbacks, HostAccess], Instance => commands::cluster_is_created_upgraded_and_deleted;
        [Commands] "commands: load images, and look into a node" tests [Images], Instance => commands::images_and_nodes_are_managed;
        [Commands] "commands: use kind config files, also without an instance" tests [ConfigFiles], Instance => commands::kind_files_work;
        [Commands] "commands: the plugin replaces kind" tests [KindCommand, ConfigFiles, HostAccess], Instance => commands::kind_command::replaces_kind;
        [Commands] "commands: downloads survive interruptions" tests [Installation], Instance => commands::downloads_survive_interruptions;
        [Commands] "GitHub Action: jobs get a new, an imported and a claimed cluster" tests [Exports, GitHubAction], Nothing => action::jobs_get_clusters;
        [Commands] "GitHub Action: replaces that of kind" tests [KindCommand, GitHubAction], Nothing => action::replaces_the_action_of_kind;
        [Commands] "pools: claims and test runs get clones of a snapshot" tests [ClusterPools], BareInstance => pools::claims_and_runs_get_clones;
        [Commands] "pools: a killed run expires, and a claim wakes a member" tests [Hibernation, ClusterPools], Instance => pools::killed_run_expires_and_claim_wakes_a_member;
        [Bench] "benchmark: claims of real clusters" tests [], BareInstance => pools::benchmark;
        [Commands] "mishaps: everyday mistakes are explained" tests [Diagnosis], BareInstance => mishaps::are_explained;
        [Commands] "mishaps: a sealed Secret blocks encryption" tests [Diagnosis, Settings], BareInstance => mishaps::sealed_secret_blocks_encryption;
        [Commands] "access: pods reach mounts and host aliases" tests [HostAccess, Mounts], Instance => access::pods_reach_mounts_and_aliases;
        [Commands] "access: peers reach each other" tests [HostAccess], Instance => access::peers_reach_each_other;
        [Emulated] "access: virtual machines have mounts, NFS and AppArmor" tests [Mounts, NfsAndAppArmor], Instance => access::virtual_machines_have_mounts_nfs_and_apparmor;
        [Commands] "remote: another computer works through SSH" tests [Remote], Instance => remote::works_through_ssh;
        [Containers] "instances: `up` waits for the sample of a stopped instance" tests [Instances], Nothing => instances::up_waits_for_a_stopped_sample;
        [Containers] "hosts: `down` leaves the computer as `up` found it" tests [Instances], Nothing => host_state::is_the_same_after_down;
        [Containers] "hosts: an unusual computer runs a cluster" tests [Instances], Nothing => unusual_hosts::run_a_cluster;
        [Emulated] "Cilium: enforces policies on one node" tests [Cilium], Instance => networks::cilium::works_on_one_node;
        [Networks] "Cilium: replaces kube-proxy, through hibernation, a restore and a clone" tests [Hibernation, Cilium], Instance => networks::cilium::replaces_kube_proxy;
        [Networks] "Cilium: enforces policies through a rollback and an upgrade" tests [Cilium], Instance => networks::cilium::survives_upgrades;
        [Networks] "Cilium: survives the loss of the node with the API address" tests [HighAvailability, Cilium], Instance => networks::cilium::survives_a_control_plane_node;
        [Networks] "Cilium: your own installation works in a clone, and its failure is named" tests [Clones, Cilium], Instance => networks::own_plugin::is_cloned_and_reported;
        [Networks] "clones: stored API addresses lead to the clone, with Flannel" tests [Clones, Flannel], Instance => networks::former_endpoints::lead_to_the_clone;
        [Networks] "ACME: an Ingress gets its certificate, also in a clone and after an upgrade" tests [Acme], Instance => networks::acme::ingress_gets_its_certificate;
        [Storage] "storage: PostgreSQL keeps its rows when its nodes change" tests [CsiVolumes], Instance => storage::postgres::survives_its_nodes;
        [Storage] "storage: PostgreSQL keeps its rows in snapshots and clones" tests [Hibernation, Exports, CsiVolumes], Instance => storage::postgres::survives_snapshots;
        [Storage] "storage: zones, shared volumes and limits" tests [CsiVolumes, Zones], Instance => storage::limits::hold;
        [Storage] "storage: a node that is out of service loses its volume" tests [NodeFailures, CsiVolumes], Instance => storage::failures::node_is_fenced;
        [Storage] "storage: a node that loses its power while frozen leaves nothing behind" tests [NodeFailures, CsiVolumes], Instance => storage::failures::frozen_node_loses_power;
        [Storage] "storage: shared volumes work with the manifests of production" tests [CsiVolumes], Instance => storage::shared::work_as_in_production;
        [Storage] "storage: a slow copy freezes its volume once" tests [CsiVolumes], Instance => storage::slow_copy::freezes_once;
        [Storage] "storage: ten minutes of chaos lose no write" tests [NodeFailures, CsiVolumes], Instance => storage::chaos::loses_no_write;
        [Emulated] "storage: volumes work on virtual machines" tests [CsiVolumes], Instance => storage::work_on_virtual_machines;
        [Bench] "benchmark: volumes" tests [], Instance => storage::benchmark::compare_with_local_path;
        [Team] "charts: an operator in a cluster manages two remote hosts" tests [Charts], BareInstance => charts::operator_manages_two_remote_hosts;
        [Tutorial] "docs: the tutorial prints what its page shows" tests [Docs], Nothing => docs::tutorial::prints_what_its_page_shows;
        [Containers] "docs: the quick start works" tests [Docs], Nothing => docs::quick_start::works;
        [Takeover] "takeover: from 0.1.0" tests [Updates], Nothing => takeover::from_0_1_0;
        [Takeover] "takeover: from 0.2.0" tests [Updates], Nothing => takeover::from_0_2_0;
        [Takeover] "takeover: from 0.3.0" tests [Updates], Nothing => takeover::from_0_3_0;
        [Install] "install: the Debian package" tests [Installation], Nothing => install::debian_package;
        [Install] "install: the tarball" tests [Installation], Nothing => install::tarball;
        [Install] "install: cargo install" tests [Installation], Nothing => install::cargo_install;
        [Short] "manifests: work with your own Argo CD and Prometheus" tests [GitOps, Monitoring], Nothing => manifests::work_with_own_installations;
        [Team] "GitOps: Argo CD and Prometheus follow a cluster through its life" tests [GitOps, Monitoring], Nothing => gitops::cluster_is_followed_through_its_life;
        [Team] "GitOps: commits start, roll back and approve an upgrade" tests [GitOps], Nothing => gitops::commits_upgrade_a_cluster;
        [Team] "GitOps: mistakes in the repository delete nothing" tests [GitOps], Nothing => gitops::mistakes_delete_nothing;
        [Team] "GitOps: a cluster returns after each of four mistakes" tests [FinalSnapshots, GitOps], Nothing => gitops::cluster_returns_after_mistakes;
        [Snapshots] "data loss: mounted directories" tests [Mounts], Nothing => data_loss::mounts::directories_are_protected;
        [Snapshots] "data loss: a lost control plane node" tests [Restores], Nothing => data_loss::lost_node::restore_keeps_the_remaining_disks;
        [Snapshots] "data loss: stopped processes" tests [Instances], Nothing => data_loss::processes::stopped_ones_are_restarted;
        [Snapshots] "data loss: a full disk" tests [Restores], Nothing => data_loss::full_disk::loses_no_data;
        [Snapshots] "data loss: expired certificates" tests [Certificates], Nothing => data_loss::certificates::expired_ones_are_renewed;
        [Snapshots] "data loss: a committed upgrade" tests [LateRollbacks], Nothing => data_loss::upgrades::committed_one_is_undone;
        [Snapshots] "data loss: a deletion during an upgrade" tests [Upgrades, FinalSnapshots], Nothing => data_loss::upgrades::deleted_cluster_completes_its_upgrade;
        [Snapshots] "data loss: a storage pool without reflinks" tests [Restores], Nothing => data_loss::full_disk::interrupted_copy_is_completed;
        [Upgrade, Emulated] "settings: a change is applied, and a wrong one is rolled back" tests [Settings], BareInstance => control_plane_settings::change_is_applied_or_rolled_back;
        [Upgrade] "settings: three control plane nodes lose no write" tests [HighAvailability, Settings], BareInstance => control_plane_settings::three_nodes_lose_no_write;
        [Upgrade] "settings: each field has its effect" tests [Settings], BareInstance => control_plane_settings::fields::each_has_its_effect;
        [Upgrade] "settings: change together with the version" tests [Upgrades, Settings], BareInstance => control_plane_settings::change_together_with_the_version;
        [Upgrade] "settings: certificates are renewed" tests [Certificates], BareInstance => control_plane_settings::certificates_are_renewed;
    }
}

fn scripts() -> Vec<Case> {
    scripts! {
        [Fresh] "fresh Debian: a checkout" tests [Installation] => "fresh/run checkout";
        [Fresh] "fresh Debian: cargo install" tests [Installation] => "fresh/run cargo";
        [Fresh] "fresh Debian: the Debian package" tests [Installation] => "fresh/run package";
    }
}
