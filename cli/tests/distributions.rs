//! `hack/install` on other distributions, which a folder with their `os-release` and stand-ins for programs represents.
#![allow(clippy::unwrap_used, reason = "tests may panic")]

use std::{fs, os::unix::fs::symlink, path::Path, process::Command};

use tempfile::TempDir;

/// What every desktop has.
const BASE: &str = "curl tar zstd flock nsenter setpriv unshare ip mke2fs debugfs xz find";
/// What all machine types need besides, without libvirt's daemons.
const TOOLS: &str = "jq qemu-img dnsmasq iptables nft slirp4netns skopeo debootstrap mkfs.xfs virsh=10.0.0";

struct Host(TempDir);

impl Host {
    fn new(distribution: &str) -> Self {
        let host = Self(TempDir::new().unwrap());
        host.add_files(&[
            "etc/ssl/certs/ca-certificates.crt",
            "usr/share/keyrings/debian-archive-keyring.gpg",
        ]);
        let recorded = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/os-release").join(distribution);
        fs::copy(recorded, host.0.path().join("etc/os-release")).unwrap();
        fs::create_dir(host.0.path().join("bin")).unwrap();
        symlink("/usr/bin/sort", host.0.path().join("bin/sort")).unwrap();
        host.install(&format!("{BASE} uname=x86_64"));
        host
    }

    fn add_files(&self, paths: &[&str]) {
        for path in paths.iter().map(|path| self.0.path().join(path)) {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "").unwrap();
        }
    }

    /// Adds programs. `NAME=TEXT` prints the text. A shell writes them, because no thread of this process may have a program open.
    fn install(&self, programs: &str) {
        let script =
            r#"for p; do printf '#!/bin/sh\necho %s\n' "${p#*=}" >"${p%=*}"; chmod +x "${p%=*}"; done"#;
        let mut shell = Command::new("sh");
        shell.current_dir(self.0.path().join("bin")).args(["-c", script, "sh"]).args(programs.split(' '));
        assert!(shell.status().unwrap().success());
    }

    /// Returns the exit code and the last line.
    fn check(&self, machines: &str) -> (i32, String) {
        let mut install = Command::new("/bin/bash");
        install.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/../hack/install"));
        install.args(["--check", "--no-build", "--machines", machines]);
        let output = install
            .env("PATH", self.0.path().join("bin"))
            .env("SEEDBED_HOST_ROOT", self.0.path())
            .output()
            .unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        (output.status.code().unwrap(), text.lines().last().unwrap().to_owned())
    }
}

#[test]
fn one_command_installs_what_is_missing() {
    for (distribution, command) in [
        (
            "ubuntu",
            "sudo apt-get install --no-remove jq libvirt-clients libvirt-daemon-system qemu-utils dnsmasq-base iptables nftables \
             slirp4netns skopeo libvirt-daemon-driver-lxc xfsprogs mmdebstrap",
        ),
        (
            "fedora",
            "sudo dnf install jq libvirt-client libvirt-daemon-driver-network libvirt-daemon-driver-storage-core qemu-img dnsmasq \
             iptables-nft nftables slirp4netns skopeo libvirt-daemon-driver-lxc xfsprogs debootstrap",
        ),
        (
            "arch",
            "sudo pacman -S --needed jq libvirt qemu-img dnsmasq iptables nftables slirp4netns skopeo xfsprogs debootstrap",
        ),
    ] {
        assert_eq!(Host::new(distribution).check("container"), (1, command.to_owned()));
    }
}

#[test]
fn ubuntu_is_new_enough_except_for_emulation() {
    let host = Host::new("ubuntu");
    host.install(&format!("{TOOLS} libvirtd qemu-system-x86_64=8.2.2"));
    for driver in ["network", "storage", "qemu", "lxc"] {
        host.add_files(&[&format!(
            "usr/lib/x86_64-linux-gnu/libvirt/connection-driver/libvirt_driver_{driver}.so"
        )]);
    }
    assert_eq!([host.check("kvm").0, host.check("container").0], [0, 0]);
    let (code, message) = host.check("emulated");
    assert!(code == 1 && message.contains("QEMU 8.2.2, expected 10.0 or later"), "{message}");
}

#[test]
fn modular_daemons_suffice_and_only_kvm_needs_qemu() {
    let host = Host::new("fedora");
    host.install(&format!("{TOOLS} virtnetworkd virtstoraged virtlxcd"));
    assert_eq!(host.check("any").0, 0);
    host.add_files(&["dev/kvm"]);
    assert_eq!(host.check("any").1, "sudo dnf install libvirt-daemon-driver-qemu qemu-system-x86-core");
    host.install("virtqemud qemu-system-x86_64=9.2.4");
    assert_eq!(host.check("any").0, 0);
}

#[test]
fn debian_gets_its_packages_from_up() {
    let (code, message) = Host::new("debian").check("none");
    assert!(
        code == 3 && message.ends_with("`kubectl seedbed up` installs jq libvirt-clients mmdebstrap"),
        "{message}"
    );
}

#[test]
fn arm64_is_refused_at_once() {
    let host = Host::new("debian");
    host.install("uname=aarch64");
    assert!(host.check("any").1.contains("does not support aarch64"));
}
