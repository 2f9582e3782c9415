//! The settings of a control plane: those that the spec asks for, and those that it runs with.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use seedbed_crds::{ClusterSettings, DevClusterSpec, MachineSize, NodeFile};
use serde_json::json;

use crate::machine_template::{FileContents, file_values};
use crate::names;

/// Returns the settings that the spec asks for. It says nothing about the age of the certificates.
pub fn desired(
    spec: &DevClusterSpec,
    contents: &FileContents,
    certificates_issued_at: &Time,
) -> ClusterSettings {
    let digest = |file: &NodeFile| {
        (file.path.clone(), names::digest(&[&file_values(file, contents).to_string()])[..16].to_owned())
    };
    ClusterSettings {
        feature_gates: spec.feature_gates.clone(),
        api_server: spec.api_server.clone(),
        kubeadm: spec.kubeadm.clone(),
        node_taints: spec.control_plane.node_taints.clone(),
        size: MachineSize::from(&spec.control_plane.machine),
        files: spec.files_of(None).map(digest).collect(),
        certificates_issued_at: certificates_issued_at.clone(),
    }
}

/// Puts the settings into a spec, except for the files, whose contents they lack.
pub fn overwrite(spec: &mut DevClusterSpec, settings: &ClusterSettings) {
    spec.feature_gates.clone_from(&settings.feature_gates);
    spec.api_server.clone_from(&settings.api_server);
    spec.kubeadm.clone_from(&settings.kubeadm);
    spec.control_plane.node_taints.clone_from(&settings.node_taints);
    let machine = &mut spec.control_plane.machine;
    // The size is rounded, and the hashes of machines are not.
    if MachineSize::from(&*machine) != settings.size {
        (machine.cpus, machine.memory) = (settings.size.cpus.cast_signed(), settings.size.memory.clone());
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
