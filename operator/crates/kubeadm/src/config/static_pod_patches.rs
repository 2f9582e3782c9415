//! Patches that kubeadm applies to the pods that it creates: the control plane's static pods, and CoreDNS.
//!
//! The name of a patch file selects its target:
//! <https://kubernetes.io/docs/setup/production-environment/tools/kubeadm/control-plane-flags/#patches>. kubeadm supports
//! the target `corednsdeployment` since version 1.32.

use seedbed_crds::TimingProfile;
use seedbed_guest_agent::GuestFile;
use seedbed_pki::yaml::{self, RenderError};
use serde_json::{Map, Value, json};

use super::KUBEADM_PATCHES_DIR;
use crate::timing::SettingTarget;

const PROBES: &[&str] = &["livenessProbe", "readinessProbe", "startupProbe"];

/// The components that kubeadm runs as static pods, with the probes that kubeadm defines for them.
///
/// Patches must not set a period for any other probe: the result would be a probe without a handler, and the kubelet
/// rejects such a pod.
const COMPONENTS: [(&str, &[&str]); 4] = [
    ("etcd", PROBES),
    ("kube-apiserver", PROBES),
    ("kube-controller-manager", &["livenessProbe", "startupProbe"]),
    ("kube-scheduler", PROBES),
];

pub(super) fn has_patches(timing: TimingProfile) -> bool {
    [SettingTarget::StaticPodProbe, SettingTarget::CoreDnsProbe]
        .into_iter()
        .any(|target| target.settings(timing).next().is_some())
}

/// Renders a strategic merge patch for each pod. Returns no patches if the profile changes no probes.
pub(super) fn patches(timing: TimingProfile) -> Result<Vec<GuestFile>, RenderError> {
    if !has_patches(timing) {
        return Ok(Vec::new());
    }
    let static_pod_probes = probes(timing, SettingTarget::StaticPodProbe);
    let mut files = COMPONENTS
        .iter()
        .map(|(component, supported)| {
            let mut probes = static_pod_probes.clone();
            probes.retain(|probe, _| supported.contains(&probe.as_str()));
            file(component, &pod_spec(component, probes))
        })
        .collect::<Result<Vec<_>, _>>()?;
    let dns = pod_spec("coredns", probes(timing, SettingTarget::CoreDnsProbe));
    files.push(file("corednsdeployment", &json!({"spec": {"template": dns}}))?);
    Ok(files)
}

/// Returns the fields that the profile sets, grouped by probe.
fn probes(timing: TimingProfile, target: SettingTarget) -> Map<String, Value> {
    let mut probes = Map::new();
    for (name, value) in target.settings(timing) {
        if let (Some((probe, field)), Ok(value)) = (name.split_once('.'), value.parse::<u32>()) {
            let fields = probes.entry(probe).or_insert_with(|| json!({}));
            fields[field] = value.into();
        }
    }
    probes
}

fn pod_spec(container: &str, mut probes: Map<String, Value>) -> Value {
    probes.insert("name".into(), container.into());
    json!({"spec": {"containers": [probes]}})
}

fn file(target: &str, patch: &Value) -> Result<GuestFile, RenderError> {
    let content = yaml::value_to_yaml("pod patch", patch)?;
    Ok(GuestFile::public(format!("{KUBEADM_PATCHES_DIR}/{target}0+strategic.yaml"), content))
}
