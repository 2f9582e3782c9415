//! Renders domains for libvirt's LXC driver (<https://libvirt.org/drvlxc.html>).

use super::container_init::init_elements;
use super::domain::nic;
use super::element::{Element, XmlError};
use super::metadata::metadata;
use crate::DomainSpec;

/// Directory in a container machine with the host's raw images, read-only.
pub(crate) const IMAGES_DIR: &str = "/var/lib/seedbed/images";
/// Environment variable that passes the number of processors to process 1.
pub(super) const CPUS: &str = "SEEDBED_CPUS";
/// Period in microseconds in which the kernel enforces the processor quota: the kernel's default.
pub(super) const CPU_PERIOD: u32 = 100_000;

/// Paths on the host and other input for the definition of a container machine.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ContainerSources<'a> {
    /// File with the root file system.
    pub root: &'a str,
    /// Directory with the raw images.
    pub images: &'a str,
    /// Environment variables of process 1.
    pub environment: &'a [(String, String)],
    /// The extra disks.
    pub disks: &'a [ContainerDisk],
}

/// An extra disk of a container machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ContainerDisk {
    /// Raw file on the host.
    pub file: String,
    /// Device in the guest, such as `vdc`.
    pub device: String,
    /// Identifies the disk in the guest, as for a virtual machine.
    pub serial: String,
}

/// Renders a disk. libvirt creates a loop device at each start of the domain, and the kernel removes it when the
/// domain is off.
fn disk(disk: &ContainerDisk) -> Element {
    Element::new("disk")
        .attribute("type", "file")
        .attribute("device", "disk")
        .child(Element::new("driver").attribute("name", "loop").attribute("type", "raw"))
        .child(Element::new("source").attribute("file", &disk.file))
        .child(Element::new("target").attribute("dev", &disk.device).attribute("bus", "virtio"))
        .child(Element::new("serial").text(&disk.serial))
}

/// Renders a domain that exists only to make libvirt create a loop device for the disk. It ends by itself after a minute.
pub(crate) fn render_loop_helper(name: &str, source: &ContainerDisk) -> Result<String, XmlError> {
    let os = Element::new("os")
        .child(Element::new("type").text("exe"))
        .child(Element::new("init").text("/bin/sleep"))
        .child(Element::new("initarg").text(60));
    let features = Element::new("features")
        .child(Element::new("privnet"))
        .child(Element::new("capabilities").attribute("policy", "deny"));
    Element::new("domain")
        .attribute("type", "lxc")
        .child(Element::new("name").text(name))
        .child(Element::new("memory").attribute("unit", "MiB").text(64))
        .child(os)
        .child(features)
        .child(
            Element::new("devices")
                .child(disk(source))
                .child(Element::new("console").attribute("type", "pty")),
        )
        .render()
}

/// Renders the definition of a container machine.
pub(crate) fn render_container(spec: &DomainSpec, sources: ContainerSources<'_>) -> Result<String, XmlError> {
    let environment =
        |(name, value): &(String, String)| Element::new("initenv").attribute("name", name).text(value);
    let cpus = (CPUS.to_owned(), spec.cpus.to_string());
    let disks: Vec<_> = sources.disks.iter().map(|disk| format!("{}={}", disk.device, disk.serial)).collect();
    let os = Element::new("os")
        .child(Element::new("type").attribute("arch", "x86_64").text("exe"))
        .children(init_elements(&disks))
        .children(sources.environment.iter().chain([&cpus]).map(environment));
    let tuning = Element::new("cputune")
        .child(Element::new("period").text(CPU_PERIOD))
        .child(Element::new("quota").text(u64::from(CPU_PERIOD) * u64::from(spec.cpus)));
    // kubelet and containerd need all capabilities except for loading modules, which would affect the host.
    let capabilities = Element::new("capabilities")
        .attribute("policy", "allow")
        .child(Element::new("sys_module").attribute("state", "off"));
    let root = Element::new("filesystem")
        .attribute("type", "file")
        .child(Element::new("driver").attribute("type", "loop").attribute("format", "raw"))
        .child(Element::new("source").attribute("file", sources.root))
        .child(Element::new("target").attribute("dir", "/"));
    let images = Element::new("filesystem")
        .attribute("type", "mount")
        .child(Element::new("source").attribute("dir", sources.images))
        .child(Element::new("target").attribute("dir", IMAGES_DIR))
        .child(Element::new("readonly"));
    // The guest unmounts its root to grow it, and keeps only a few mounts, such as those below /dev.
    let shares = spec.shares.iter().enumerate().map(|(position, share)| {
        Element::new("filesystem")
            .attribute("type", "mount")
            .child(Element::new("source").attribute("dir", &share.path))
            .child(Element::new("target").attribute("dir", format!("/dev/seedbed-{position}")))
    });
    let console = |port: u8| {
        let target = Element::new("target").attribute("type", "lxc").attribute("port", port);
        Element::new("console").attribute("type", "pty").child(target)
    };
    let devices = Element::new("devices")
        .children([root, images])
        .children(shares)
        .children(sources.disks.iter().map(disk))
        .children(spec.nics.iter().map(nic))
        // The guest agent uses the second console.
        .children([console(0), console(1)]);
    Element::new("domain")
        .attribute("type", "lxc")
        .child(Element::new("name").text(&spec.name))
        .child(Element::new("uuid").text(spec.uuid))
        .child(metadata(&spec.owner, Some(&spec.spec_hash)))
        .child(Element::new("memory").attribute("unit", "bytes").text(spec.memory_bytes))
        .child(Element::new("vcpu").text(spec.cpus))
        .child(tuning)
        .child(os)
        .child(Element::new("features").child(capabilities))
        .child(Element::new("on_poweroff").text("destroy"))
        .child(Element::new("on_reboot").text("restart"))
        .child(Element::new("on_crash").text("restart"))
        .child(devices)
        .render()
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;
    use crate::libvirt::xml::{parse_domain, with_current_init};
    use crate::{Boot, DomainType, Owner};

    fn render(disks: &[ContainerDisk]) -> String {
        let owner = Owner {
            seed_uid: None,
            namespace: "default".to_owned(),
            cluster: "demo".to_owned(),
            cluster_uid: "c".to_owned(),
            machine: None,
            machine_uid: None,
        };
        let spec = DomainSpec {
            name: "default.demo-w-0".to_owned(),
            uuid: Uuid::from_u128(7),
            owner,
            spec_hash: "abc".to_owned(),
            cpus: 2,
            memory_bytes: 1 << 30,
            domain_type: DomainType::Lxc,
            boot: Boot::Disk,
            disks: Vec::new(),
            nics: Vec::new(),
            shares: Vec::new(),
            saved_memory: None,
        };
        let sources =
            ContainerSources { root: "/pool/root", images: "/pool/shared", environment: &[], disks };
        render_container(&spec, sources).unwrap()
    }

    #[test]
    fn extra_disks_are_loop_devices_with_links() {
        let disk = ContainerDisk {
            file: "/pool/extra".to_owned(),
            device: "vdc".to_owned(),
            serial: "data".to_owned(),
        };
        let xml = render(&[disk]);
        let root = Element::parse(&xml).unwrap();
        let os = root.get("os").unwrap();
        assert_eq!(os.get("init").unwrap().text, "/bin/sh");
        let arguments: Vec<_> = os.all("initarg").map(|argument| argument.text.as_str()).collect();
        assert!(matches!(arguments[..], ["-c", script, _, "vdc=data"] if script.contains("losetup")));
        let found = parse_domain(&xml).unwrap();
        assert_eq!(found.root_file.as_deref(), Some("/pool/root"));
        let disks: Vec<_> =
            found.disks.iter().map(|disk| (disk.target.as_str(), disk.file.as_deref())).collect();
        assert_eq!(disks, [("vdc", Some("/pool/extra"))]);
    }

    #[test]
    fn new_machine_is_not_defined_again_at_its_start() {
        assert_eq!(with_current_init(&render(&[])).unwrap(), None);
    }
}
