//! The settings of a control plane: those that the spec asks for, and those that it runs with.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use seedbed_crds::{ClusterSettings, ControlPlane, DevClusterSpec, MachineSize, NodeFile};
use serde_json::json;

use crate::machine_template::{FileContents, file_values};
use crate::names;

/// Returns the settings that the spec asks for. It says nothing about the age of the certificates.
pub fn desired(
    spec: &DevClusterSpec,
    contents: &FileContents,
    certificates_issued_at: &Time,
) -> ClusterSettings {
    let DevClusterSpec {
        feature_gates,
        api_server,
        kubeadm,
        control_plane,
        // `files_of` returns these.
        files: _,
        // An upgrade records its version and its release apart from the settings.
        version: _,
        release_ref: _,
        // No upgrade can apply these to a running control plane.
        host_ref: _,
        host_selector: _,
        source: _,
        control_plane_endpoint: _,
        network: _,
        pre_kubeadm_commands: _,
        post_kubeadm_commands: _,
        // Changes of these need no upgrade.
        ports: _,
        host_aliases: _,
        cni: _,
        containerd: _,
        addons: _,
        ssh: _,
        // These say what the operator does with the cluster.
        machine_health_check: _,
        paused: _,
        power_state: _,
        hibernation: _,
        expire_after: _,
        deletion_policy: _,
        final_snapshot: _,
        upgrade: _,
        upgrade_history_limit: _,
    } = spec;
    let ControlPlane {
        machine,
        node_taints,
        // `files_of` returns these.
        files: _,
        // Changes of these need no upgrade.
        node_labels: _,
        zones: _,
        node_names: _,
        replicas: _,
        recover_from: _,
        local_volume_policy: _,
    } = control_plane;
    let digest = |file: &NodeFile| {
        (file.path.clone(), names::digest(&[&file_values(file, contents).to_string()])[..16].to_owned())
    };
    ClusterSettings {
        feature_gates: feature_gates.clone(),
        api_server: api_server.clone(),
        kubeadm: kubeadm.clone(),
        node_taints: node_taints.clone(),
        size: MachineSize::from(machine),
        files: spec.files_of(None).map(digest).collect(),
        certificates_issued_at: certificates_issued_at.clone(),
    }
}

/// Puts the settings into a spec, except for the files, whose contents they lack.
pub fn overwrite(spec: &mut DevClusterSpec, settings: &ClusterSettings) {
    let ClusterSettings {
        feature_gates,
        api_server,
        kubeadm,
        node_taints,
        size,
        // The settings have only digests of the files.
        files: _,
        // A spec has no such field.
        certificates_issued_at: _,
    } = settings;
    spec.feature_gates.clone_from(feature_gates);
    spec.api_server.clone_from(api_server);
    spec.kubeadm.clone_from(kubeadm);
    spec.control_plane.node_taints.clone_from(node_taints);
    let machine = &mut spec.control_plane.machine;
    // The size is rounded, and the hashes of machines are not.
    if MachineSize::from(&*machine) != *size {
        machine.cpus = size.cpus.cast_signed();
        machine.memory = size.memory.clone();
    }
}

pub fn id(settings: &ClusterSettings) -> String {
    names::digest(&[&json!(settings).to_string()])[..16].to_owned()
}

/// Returns a hash of all that the spec asks upgrades for: the version, its release and the settings.
pub fn target_id(spec: &DevClusterSpec, contents: &FileContents) -> String {
    let settings = id(&desired(spec, contents, &Time(Timestamp::UNIX_EPOCH)));
    let release = spec.release_ref.as_ref().map_or("", |release| &release.name);
    names::digest(&[&spec.version, release, &settings])[..16].to_owned()
}

/// Returns how long the certificates are still valid at least.
pub fn certificates_left(
    settings: &ClusterSettings,
    validity: SignedDuration,
    now: Timestamp,
) -> SignedDuration {
    validity.saturating_sub(now.duration_since(settings.certificates_issued_at.0))
}

/// Returns the time until the certificates are renewed: when a third of their lifetime is left.
pub fn until_renewal(settings: &ClusterSettings, validity: SignedDuration, now: Timestamp) -> SignedDuration {
    certificates_left(settings, validity, now).saturating_sub(validity / 3)
}
