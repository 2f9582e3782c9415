//! The systemd unit that gives each pod its own grace period when the node shuts down.
//!
//! Without it, systemd waits 90 seconds for every container that ignores SIGTERM, as any process 1 without a handler does. The
//! kubelet's graceful node shutdown is no alternative: it marks the pods as failed, so they would not start again with the node.

use seedbed_agent_protocol::GuestFile;

use crate::shell;

/// The name of [`install_script`] in the guest, passed as `$0`.
pub const INSTALL_NAME: &str = "seedbed-install-stop-pods";

const UNIT: &str = "seedbed-stop-pods.service";
const SCRIPT: &str = "/etc/seedbed/stop-pods";

/// The file gets a new inode, because a shutdown that has already begun can still be reading the old script.
const WRITE_IF_CHANGED: &str = r#"if ! printf %s "$text" | cmp -s - "$path"; then
  mkdir -p "${path%/*}"
  printf %s "$text" >"$path.new"
  mv "$path.new" "$path"
fi
"#;

pub(crate) fn files() -> Vec<GuestFile> {
    // systemd stops units in the reverse order of their start: the kubelet, the pods, and then what the pods need.
    let unit = format!(
        "[Unit]
Description=Stop the pods at shutdown
After=containerd.service network.target remote-fs.target iscsid.service
Before=kubelet.service

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStop=/bin/bash {SCRIPT}
TimeoutStopSec=110

[Install]
WantedBy=multi-user.target
"
    );
    vec![
        GuestFile::public(SCRIPT, include_str!("stop-pods.sh")),
        GuestFile::public(format!("/etc/systemd/system/{UNIT}"), unit),
        // With cgroup v2, each container is a scope, which systemd would stop at once.
        GuestFile::public(
            "/etc/systemd/system/cri-containerd-.scope.d/50-seedbed.conf",
            format!("[Unit]\nBefore={UNIT}\n"),
        ),
    ]
}

/// Returns the arguments of `systemctl` that activate the unit.
pub(crate) fn activation() -> String {
    format!("--quiet enable --now {UNIT}")
}

/// Returns the bash script that adds the unit to a running node of an earlier release, or updates its files.
pub fn install_script() -> String {
    let writes = files().into_iter().map(|file| {
        shell::variables(&[("path", &file.path), ("text", &String::from_utf8_lossy(&file.content))])
            + WRITE_IF_CHANGED
    });
    let writes: String = writes.collect();
    format!("set -eu\numask 022\n{writes}systemctl --quiet is-active {UNIT} || systemctl {}\n", activation())
}
