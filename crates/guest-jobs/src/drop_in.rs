//! Drop-in files that apply a timing profile to containerd and the kubelet.
//!
//! containerd merges the files in `conf.d` into its configuration, key by key. systemd merges the files in
//! `<unit>.d` into a unit in the order of their names, so users can override the profile with a file whose name sorts
//! later.

use std::fmt::Write;

use seedbed_agent_protocol::GuestFile;
use seedbed_crds::TimingProfile;

use crate::timing::SettingTarget;

const CONTAINERD_CONFIG: &str = "/etc/containerd/conf.d/seedbed-timing.toml";

/// containerd plugins that the profile configures.
const PLUGINS: [(SettingTarget, &str); 2] = [
    (SettingTarget::ContainerdRuntime, "io.containerd.cri.v1.runtime"),
    (SettingTarget::ContainerdImages, "io.containerd.cri.v1.images"),
];

/// systemd services whose environment the profile changes.
const SERVICES: [(SettingTarget, &str); 2] =
    [(SettingTarget::ContainerdEnvironment, "containerd"), (SettingTarget::KubeletEnvironment, "kubelet")];

/// Returns the drop-in files of the profile. `Standard` has none.
pub(crate) fn files(timing: TimingProfile) -> Vec<GuestFile> {
    let services = SERVICES.iter().filter_map(|(target, service)| {
        let path = format!("/etc/systemd/system/{service}.service.d/50-seedbed-timing.conf");
        let variables = lines(timing, *target, |name, value| format!("Environment=\"{name}={value}\"\n"))?;
        let settings = lines(timing, SettingTarget::ServiceUnit, |name, value| format!("{name}={value}\n"))?;
        Some(GuestFile::public(path, format!("[Service]\n{variables}{settings}")))
    });
    containerd_config(timing).into_iter().chain(services).collect()
}

fn containerd_config(timing: TimingProfile) -> Option<GuestFile> {
    let mut content = String::new();
    for (target, plugin) in PLUGINS {
        // The runtime plugin expects durations as strings, the images plugin expects seconds as integers.
        let settings = lines(timing, target, |name, value| match value.parse::<u32>() {
            Ok(number) => format!("{name} = {number}\n"),
            Err(_) => format!("{name} = '{value}'\n"),
        });
        if let Some(settings) = settings {
            let _ = write!(content, "\n[plugins.'{plugin}']\n{settings}");
        }
    }
    (!content.is_empty()).then(|| GuestFile::public(CONTAINERD_CONFIG, format!("version = 3\n{content}")))
}

/// Formats each setting of the target. Returns `None` if the profile has none.
fn lines(
    timing: TimingProfile,
    target: SettingTarget,
    format: impl Fn(&str, &str) -> String,
) -> Option<String> {
    let text: String = target.settings(timing).map(|(name, value)| format(name, value)).collect();
    (!text.is_empty()).then_some(text)
}
