//! Renders and parses domains.

use std::str::FromStr;

use uuid::Uuid;

use super::attachments::Attachments;
use super::element::{Element, XmlError};
use super::memory::{SavedMemory, is_clock_behind};
use super::metadata::{listed_disks, metadata, owner_of};
use super::virtiofs;
use super::volume::format_name;
use crate::{
    AttachedDisk, AttachedVolume, Boot, DiskSpec, DomainSpec, DomainType, NicSpec, Owner, VolumeFormat,
};

/// Features of QEMU's emulated processor that slow a guest down: a fifth level of page tables, which every
/// miss of the emulated TLB has to walk; string instructions, which are emulated byte by byte but which
/// guests prefer if they are declared to be fast; and memory protection whose changes invalidate translated
/// code.
const DISABLED_EMULATED_FEATURES: [&str; 5] = ["la57", "erms", "fsrm", "smap", "pku"];

const APPARMOR: &str = "apparmor";

const SCSI_CONTROLLER: &str = "virtio-scsi";
const AGENT_CHANNEL: &str = "org.qemu.guest_agent.0";

/// The parsed XML of a domain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DomainXml {
    pub uuid: Uuid,
    pub owner: Option<Owner>,
    pub spec_hash: Option<String>,
    pub agent_connected: Option<bool>,
    pub memory_bytes: u64,
    pub cpus: u32,
    pub disks: Vec<DiskXml>,
    pub nics: Vec<NicXml>,
    /// File on the host with a container's root file system.
    pub root_file: Option<String>,
    /// Serial and volume of each disk that is attached to a running container machine.
    pub hotplugged_disks: Vec<(String, String)>,
    pub attachments: Attachments,
    pub saved_memory: Option<SavedMemory>,
    pub clock_is_behind: bool,
    pub has_scsi_controller: bool,
    /// Number of free PCI Express ports for hot-plugged disks.
    pub free_ports: usize,
    /// Whether the definition tells libvirt not to confine QEMU with AppArmor.
    pub without_apparmor: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DiskXml {
    /// Target device in the domain, such as `vda`.
    pub target: String,
    /// Volume, if the disk refers to one.
    pub volume: Option<String>,
    /// Path on the host, if the disk refers to a file.
    pub file: Option<String>,
    /// Serial; the root disk and the cloud-init volume have none.
    pub serial: Option<String>,
    /// Whether the guest can only read the disk.
    pub read_only: bool,
}

impl DiskXml {
    /// Returns true if Seedbed attached the disk to the running domain. Such disks are read-only, and extra disks of
    /// the definition are not.
    pub fn is_hotplugged(&self) -> bool {
        self.read_only && self.serial.is_some()
    }
}

/// A network card in the XML of a domain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NicXml {
    pub mac: String,
    /// Whether the host connects the card to its network.
    pub link_up: bool,
}

/// The libvirt driver of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Driver {
    /// Virtual machines of QEMU.
    Qemu,
    Lxc,
    /// libvirt's test driver, which keeps its domains in memory.
    Test,
}

/// Paths of kernel and initrd on the host, for a direct boot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct BootPaths {
    pub kernel: String,
    pub initrd: String,
}

/// The source of a domain's disks.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PoolVolumes<'a> {
    /// Name of the storage pool.
    pub pool: &'a str,
    /// Host paths of kernel and initrd, required for [`Boot::Direct`].
    pub boot: Option<&'a BootPaths>,
    pub memory: Option<&'a SavedMemory>,
    /// Whether QEMU can use the disks only without an AppArmor profile.
    pub without_apparmor: bool,
}

/// Renders the definition of a virtual machine. It refers to disks by pool and volume and contains no paths
/// of the operator's machine.
pub(crate) fn render_domain(
    spec: &DomainSpec,
    volumes: PoolVolumes<'_>,
    driver: Driver,
) -> Result<String, XmlError> {
    let domain_type = match (driver, spec.domain_type) {
        (Driver::Test, _) => "test",
        (_, DomainType::Kvm) => "kvm",
        (_, DomainType::Qemu) => "qemu",
        (_, DomainType::Lxc) => "lxc",
    };
    let mut domain = Element::new("domain")
        .attribute("type", domain_type)
        .child(Element::new("name").text(&spec.name))
        .child(Element::new("uuid").text(spec.uuid))
        .child(
            metadata(&spec.owner, Some(&spec.spec_hash))
                .children(volumes.memory.map(SavedMemory::with_namespace)),
        )
        .child(Element::new("memory").attribute("unit", "bytes").text(spec.memory_bytes))
        .child(Element::new("vcpu").text(spec.cpus))
        .child(os(&spec.boot, volumes.boot, driver))
        .child(Element::new("on_poweroff").text("destroy"))
        .child(Element::new("on_reboot").text("restart"))
        .child(Element::new("on_crash").text("restart"));
    if driver == Driver::Qemu {
        domain = domain
            .child(Element::new("features").child(Element::new("acpi")).child(Element::new("apic")))
            .child(cpu(spec))
            .children(virtiofs::memory(&spec.shares))
            .child(Element::new("clock").attribute("offset", "utc"));
    }
    let label = || Element::new("seclabel").attribute("type", "none").attribute("model", APPARMOR);
    domain.child(devices(spec, volumes.pool, driver)).children(volumes.without_apparmor.then(label)).render()
}

/// Renders the processor with a single socket. With several sockets, a Linux guest distrusts the time stamp
/// counters and uses the HPET instead, and every read of the HPET exits to the hypervisor.
fn cpu(spec: &DomainSpec) -> Element {
    let (mode, without) = match spec.domain_type {
        DomainType::Qemu => ("maximum", &DISABLED_EMULATED_FEATURES[..]),
        DomainType::Kvm | DomainType::Lxc => ("host-passthrough", &[][..]),
    };
    Element::new("cpu")
        .attribute("mode", mode)
        .child(
            Element::new("topology")
                .attribute("sockets", 1)
                .attribute("cores", spec.cpus)
                .attribute("threads", 1),
        )
        .children(
            without
                .iter()
                .map(|name| Element::new("feature").attribute("policy", "disable").attribute("name", name)),
        )
}

fn os(boot: &Boot, paths: Option<&BootPaths>, driver: Driver) -> Element {
    let kind = match driver {
        Driver::Qemu => Element::new("type").attribute("arch", "x86_64").attribute("machine", "q35"),
        Driver::Lxc | Driver::Test => Element::new("type"),
    };
    let os = Element::new("os").child(kind.text("hvm"));
    match (boot, paths) {
        (Boot::Direct { arguments, .. }, Some(paths)) => os
            .child(Element::new("kernel").text(&paths.kernel))
            .child(Element::new("initrd").text(&paths.initrd))
            .child(Element::new("cmdline").text(arguments)),
        _ => os.child(Element::new("boot").attribute("dev", "hd")),
    }
}

/// Renders the devices. libvirt adds the PCI controllers, with one port more than there are devices, which
/// allows one disk to be attached.
fn devices(spec: &DomainSpec, pool: &str, driver: Driver) -> Element {
    let devices = Element::new("devices")
        .children(
            spec.disks
                .iter()
                .zip(b'a'..=b'z')
                .map(|(item, letter)| disk(item, virtio(char::from(letter)), pool)),
        )
        .children(spec.nics.iter().map(nic));
    if driver == Driver::Test {
        return devices;
    }
    devices
        .child(
            Element::new("channel")
                .attribute("type", "unix")
                .child(Element::new("target").attribute("type", "virtio").attribute("name", AGENT_CHANNEL)),
        )
        .children(virtiofs::devices(&spec.shares))
        .child(Element::new("serial").attribute("type", "pty"))
        .child(
            Element::new("rng")
                .attribute("model", "virtio")
                .child(Element::new("backend").attribute("model", "builtin")),
        )
        .child(Element::new("controller").attribute("type", "usb").attribute("model", "none"))
        .child(Element::new("controller").attribute("type", "scsi").attribute("model", SCSI_CONTROLLER))
        .child(Element::new("memballoon").attribute("model", "none"))
        .child(Element::new("video").child(Element::new("model").attribute("type", "none")))
}

/// Renders a disk. With the cache mode `writeback`, flushed data is on the host's disk. `none` requires a
/// file system with `O_DIRECT`, and `unsafe` can damage a qcow2 file if QEMU is killed.
fn disk(disk: &DiskSpec, target: Element, pool: &str) -> Element {
    let mut driver = Element::new("driver")
        .attribute("name", "qemu")
        .attribute("type", format_name(disk.format))
        .attribute("cache", "writeback");
    if !disk.read_only {
        driver = driver.attribute("discard", "unmap");
    }
    Element::new("disk")
        .attribute("type", "volume")
        .attribute("device", "disk")
        .child(driver)
        .child(Element::new("source").attribute("pool", pool).attribute("volume", &disk.volume))
        .child(target)
        .children(disk.read_only.then(|| Element::new("readonly")))
        .children(disk.serial.as_ref().map(|serial| Element::new("serial").text(serial)))
}

/// Renders the read-only disk that is attached as `vd<letter>`. Detaching it needs the same XML.
pub(crate) fn render_hotplug_disk(
    attached: &AttachedDisk,
    letter: char,
    pool: &str,
) -> Result<String, XmlError> {
    let spec = DiskSpec {
        volume: attached.volume.clone(),
        format: attached.format,
        // QEMU's image lock allows several domains to share an image only if all of them are readers.
        read_only: true,
        serial: Some(attached.serial.clone()),
    };
    disk(&spec, virtio(letter), pool).render()
}

fn virtio(letter: char) -> Element {
    Element::new("target").attribute("dev", format!("vd{letter}")).attribute("bus", "virtio")
}

/// Renders the volume that is attached as `sd<letter>`. Without an address, libvirt would add a controller for every seven disks.
pub(crate) fn render_scsi_disk(
    attached: &AttachedVolume,
    letter: char,
    pool: &str,
) -> Result<String, XmlError> {
    let spec = DiskSpec {
        volume: attached.volume.clone(),
        format: VolumeFormat::Raw,
        read_only: false,
        serial: Some(attached.serial.clone()),
    };
    let target = Element::new("target").attribute("dev", format!("sd{letter}")).attribute("bus", "scsi");
    let address = Element::new("address")
        .attribute("type", "drive")
        .attribute("controller", 0)
        .attribute("target", ('a'..letter).count());
    disk(&spec, target, pool).child(address).render()
}

/// Returns a letter that no disk `vd<letter>` of the domain uses.
pub(crate) fn next_disk_letter(disks: &[DiskXml]) -> Option<char> {
    ('a'..='z').find(|letter| !disks.iter().any(|disk| disk.target == format!("vd{letter}")))
}

pub(super) fn nic(nic: &NicSpec) -> Element {
    Element::new("interface")
        .attribute("type", "network")
        .child(Element::new("mac").attribute("address", &nic.mac))
        .child(Element::new("source").attribute("network", &nic.network))
        .child(Element::new("model").attribute("type", "virtio"))
}

/// Renders a network card of a running domain, connected or not.
pub(crate) fn render_nic(spec: &NicSpec, connected: bool) -> Result<String, XmlError> {
    let state = if connected { "up" } else { "down" };
    nic(spec).child(Element::new("link").attribute("state", state)).render()
}

/// Parses the XML of any domain, including those that Seedbed did not define.
pub(crate) fn parse_domain(xml: &str) -> Result<DomainXml, XmlError> {
    let root = Element::parse(xml)?;
    let (owner, spec_hash) = owner_of(&root);
    Ok(DomainXml {
        uuid: parsed(&root, "uuid")?,
        owner,
        spec_hash,
        agent_connected: agent_connected(&root),
        memory_bytes: memory(&root)?,
        cpus: parsed(&root, "vcpu")?,
        disks: disks(&root),
        nics: nics(&root),
        root_file: root_file(&root),
        hotplugged_disks: listed_disks(&root),
        attachments: Attachments::of(&root),
        saved_memory: SavedMemory::of(&root),
        clock_is_behind: is_clock_behind(&root),
        has_scsi_controller: root
            .all("devices")
            .flat_map(|devices| devices.all("controller"))
            .any(|controller| controller.value("model") == Some(SCSI_CONTROLLER)),
        free_ports: free_ports(&root),
        without_apparmor: root.all("seclabel").any(|label| {
            label.value("type") == Some("none") && label.value("model").is_none_or(|model| model == APPARMOR)
        }),
    })
}

/// Returns true if a host with these capabilities confines its domains with AppArmor.
pub(crate) fn has_apparmor(capabilities: &str) -> bool {
    let root = Element::parse(capabilities).unwrap_or_default();
    let mut models =
        root.all("host").flat_map(|host| host.all("secmodel")).filter_map(|found| found.get("model"));
    models.any(|model| model.text.trim() == APPARMOR)
}

fn disks(root: &Element) -> Vec<DiskXml> {
    let disk = |disk: &Element| {
        let source = |of: &str| disk.get("source")?.value(of).map(str::to_owned);
        Some(DiskXml {
            target: disk.get("target")?.value("dev")?.to_owned(),
            volume: source("volume"),
            file: source("file"),
            serial: disk.get("serial").map(|serial| serial.text.trim().to_owned()),
            read_only: disk.get("readonly").is_some(),
        })
    };
    let devices = root.get("devices").into_iter();
    devices.flat_map(|devices| devices.all("disk")).filter_map(disk).collect()
}

fn nics(root: &Element) -> Vec<NicXml> {
    let nic = |nic: &Element| {
        let link = nic.get("link").and_then(|link| link.value("state"));
        Some(NicXml { mac: nic.get("mac")?.value("address")?.to_owned(), link_up: link != Some("down") })
    };
    let devices = root.get("devices").into_iter();
    devices.flat_map(|devices| devices.all("interface")).filter_map(nic).collect()
}

fn root_file(root: &Element) -> Option<String> {
    let is_root = |filesystem: &&Element| {
        let target = filesystem.get("target");
        target.and_then(|target| target.value("dir")) == Some("/")
    };
    let filesystem = root.get("devices")?.all("filesystem").find(is_root)?;
    filesystem.get("source")?.value("file").map(str::to_owned)
}

/// Counts the PCI Express ports without a device. Each port is a bus with a single device.
fn free_ports(root: &Element) -> usize {
    let Some(devices) = root.get("devices") else {
        return 0;
    };
    let bus = |device: &Element| {
        let address = device.get("address").filter(|a| a.value("type") == Some("pci"))?;
        u32::from_str_radix(address.value("bus")?.trim_start_matches("0x"), 16).ok()
    };
    let used: Vec<u32> = devices.children.iter().filter_map(bus).collect();
    devices
        .all("controller")
        .filter(|controller| controller.value("model") == Some("pcie-root-port"))
        .filter_map(|port| port.value("index")?.parse().ok())
        .filter(|index: &u32| !used.contains(index))
        .count()
}

fn parsed<T: FromStr>(root: &Element, name: &str) -> Result<T, XmlError> {
    let text = root.get(name).map(|element| element.text.trim());
    text.and_then(|text| text.parse().ok()).ok_or_else(|| XmlError::Content {
        found: format!("{text:?}"),
        expected: format!("a valid <{name}>"),
    })
}

fn memory(root: &Element) -> Result<u64, XmlError> {
    let amount: u64 = parsed(root, "memory")?;
    let unit = root.get("memory").and_then(|memory| memory.value("unit")).unwrap_or("KiB");
    let factor = match unit {
        "b" | "bytes" => Some(1),
        "k" | "KiB" => Some(1 << 10),
        "M" | "MiB" => Some(1 << 20),
        "G" | "GiB" => Some(1 << 30),
        "T" | "TiB" => Some(1 << 40),
        _ => None,
    };
    factor.and_then(|factor| amount.checked_mul(factor)).ok_or_else(|| XmlError::Content {
        found: format!("{amount} {unit}"),
        expected: "an amount of memory".to_owned(),
    })
}

/// Returns the state that QEMU reports for the agent's channel, or `None` if the domain has no such channel
/// or its state is not reported.
fn agent_connected(root: &Element) -> Option<bool> {
    root.get("devices")?
        .all("channel")
        .filter_map(|channel| channel.get("target"))
        .find(|target| target.value("name") == Some(AGENT_CHANNEL))?
        .value("state")
        .map(|state| state == "connected")
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    fn disk_spec(volume: &str, format: VolumeFormat, serial: Option<&str>) -> DiskSpec {
        DiskSpec { volume: volume.to_owned(), format, read_only: false, serial: serial.map(str::to_owned) }
    }

    pub fn disk_xml(target: &str) -> DiskXml {
        DiskXml { target: target.to_owned(), volume: None, file: None, serial: None, read_only: false }
    }

    fn spec() -> DomainSpec {
        DomainSpec {
            name: "default.demo-cp-0".to_owned(),
            uuid: Uuid::from_u128(7),
            owner: Owner {
                seed_uid: Some("s-1".to_owned()),
                namespace: "default".to_owned(),
                cluster: "demo".to_owned(),
                cluster_uid: "c-1".to_owned(),
                machine: Some("demo-cp-0".to_owned()),
                machine_uid: Some("m-1".to_owned()),
            },
            spec_hash: "abc".to_owned(),
            cpus: 2,
            memory_bytes: 3 << 30,
            domain_type: DomainType::Qemu,
            boot: Boot::Direct {
                kernel: "k".to_owned(),
                initrd: "i".to_owned(),
                arguments: "root=/dev/vda a='<b>'".to_owned(),
            },
            disks: vec![
                disk_spec("disk", VolumeFormat::Qcow2, None),
                DiskSpec { read_only: true, ..disk_spec("seed", VolumeFormat::Raw, None) },
                disk_spec("extra", VolumeFormat::Raw, Some("data")),
            ],
            nics: vec![NicSpec { network: "default.demo".to_owned(), mac: "52:54:00:00:00:01".to_owned() }],
            shares: Vec::new(),
            saved_memory: None,
        }
    }

    fn path<'a>(root: &'a Element, names: &[&str]) -> Option<&'a Element> {
        names.iter().try_fold(root, |element, name| element.get(name))
    }

    fn render(spec: &DomainSpec, driver: Driver) -> Element {
        let boot = BootPaths { kernel: "/pool/k".to_owned(), initrd: "/pool/i".to_owned() };
        let xml = render_domain(
            spec,
            PoolVolumes { memory: None, pool: "images", boot: Some(&boot), without_apparmor: false },
            driver,
        )
        .unwrap();
        Element::parse(&xml).unwrap()
    }

    #[test]
    fn rendered_domain_survives_parsing() {
        let boot = BootPaths { kernel: "/pool/k".to_owned(), initrd: "/pool/i".to_owned() };
        let volumes =
            PoolVolumes { memory: None, pool: "images", boot: Some(&boot), without_apparmor: false };
        let domain = parse_domain(&render_domain(&spec(), volumes, Driver::Qemu).unwrap()).unwrap();
        assert_eq!(
            domain,
            DomainXml {
                uuid: Uuid::from_u128(7),
                owner: Some(spec().owner),
                spec_hash: Some("abc".to_owned()),
                agent_connected: None,
                memory_bytes: 3 << 30,
                cpus: 2,
                disks: [("vda", "disk", None), ("vdb", "seed", None), ("vdc", "extra", Some("data"))]
                    .map(|(target, volume, serial)| DiskXml {
                        volume: Some(volume.to_owned()),
                        serial: serial.map(str::to_owned),
                        read_only: volume == "seed",
                        ..disk_xml(target)
                    })
                    .to_vec(),
                nics: vec![NicXml { mac: "52:54:00:00:00:01".to_owned(), link_up: true }],
                root_file: None,
                hotplugged_disks: Vec::new(),
                attachments: Attachments::default(),
                saved_memory: None,
                clock_is_behind: false,
                has_scsi_controller: true,
                free_ports: 0,
                without_apparmor: false,
            }
        );
    }

    #[test]
    fn domain_can_leave_apparmor_out() {
        let host = |model: &str| {
            format!("<capabilities><host><secmodel><model>{model}</model></secmodel></host></capabilities>")
        };
        assert!(has_apparmor(&host("apparmor")) && !has_apparmor(&host("selinux")));
        let volumes = PoolVolumes { memory: None, pool: "images", boot: None, without_apparmor: true };
        assert!(
            parse_domain(&render_domain(&spec(), volumes, Driver::Qemu).unwrap()).unwrap().without_apparmor
        );
    }

    #[test]
    fn direct_boot_uses_kernel_and_arguments() {
        let root = render(&spec(), Driver::Qemu);
        let text = |name| path(&root, &["os", name]).unwrap().text.clone();
        assert_eq!(text("kernel"), "/pool/k");
        assert_eq!(text("cmdline"), "root=/dev/vda a='<b>'");
        assert!(path(&root, &["os", "boot"]).is_none());
    }

    #[test]
    fn disk_boot_has_no_kernel() {
        let root = render(&DomainSpec { boot: Boot::Disk, ..spec() }, Driver::Qemu);
        assert_eq!(path(&root, &["os", "boot"]).unwrap().value("dev"), Some("hd"));
        assert!(path(&root, &["os", "kernel"]).is_none());
    }

    #[test]
    fn disks_refer_to_volumes_in_order() {
        let root = render(&spec(), Driver::Qemu);
        let disks: Vec<_> = root
            .get("devices")
            .unwrap()
            .all("disk")
            .map(|disk| {
                let source = disk.get("source").unwrap();
                let target = disk.get("target").unwrap().value("dev").unwrap();
                (
                    target,
                    source.value("pool").unwrap(),
                    source.value("volume").unwrap(),
                    disk.get("readonly").is_some(),
                )
            })
            .collect();
        let expected = [("vda", "disk", false), ("vdb", "seed", true), ("vdc", "extra", false)];
        assert_eq!(disks, expected.map(|(device, volume, ro)| (device, "images", volume, ro)));
    }

    #[test]
    fn hotplugged_disk_is_read_only_and_has_serial() {
        let disk = AttachedDisk {
            volume: "upgrade".to_owned(),
            format: VolumeFormat::Qcow2,
            serial: "a-serial".to_owned(),
        };
        let xml = render_hotplug_disk(&disk, 'c', "images").unwrap();
        assert!(Element::parse(&xml).unwrap().get("readonly").is_some());
        let domain = format!(
            "<domain><uuid>{}</uuid><memory>1</memory><vcpu>1</vcpu><devices>{xml}</devices></domain>",
            Uuid::nil()
        );
        let found = DiskXml {
            volume: Some("upgrade".to_owned()),
            serial: Some("a-serial".to_owned()),
            read_only: true,
            ..disk_xml("vdc")
        };
        assert!(found.is_hotplugged());
        assert_eq!(parse_domain(&domain).unwrap().disks, [found]);
    }

    #[test]
    fn extra_disk_is_not_hotplugged() {
        let xml = disk(&disk_spec("extra", VolumeFormat::Raw, Some("data")), virtio('c'), "images")
            .render()
            .unwrap();
        assert!(xml.contains("<serial>data</serial>") && !xml.contains("readonly"), "{xml}");
        let extra = DiskXml { serial: Some("data".to_owned()), ..disk_xml("vdc") };
        assert!(!extra.is_hotplugged());
    }

    #[test]
    fn link_state_is_parsed() {
        let found = |connected| {
            let xml = render_nic(&spec().nics[0], connected).unwrap();
            let domain = format!(
                "<domain><uuid>{}</uuid><memory>1</memory><vcpu>1</vcpu><devices>{xml}</devices></domain>",
                Uuid::nil()
            );
            parse_domain(&domain).unwrap().nics[0].link_up
        };
        assert!(found(true) && !found(false));
    }

    #[test]
    fn next_disk_letter_is_unused() {
        assert_eq!(next_disk_letter(&[disk_xml("vdb"), disk_xml("vda"), disk_xml("sdc")]), Some('c'));
        let all: Vec<_> = ('a'..='z').map(|letter| disk_xml(&format!("vd{letter}"))).collect();
        assert_eq!(next_disk_letter(&all), None);
    }

    #[test]
    fn ports_without_devices_are_free() {
        let port = |index: u32| {
            format!(
                "<controller type='pci' index='{index}' model='pcie-root-port'><address type='pci' bus='0x00'/></controller>"
            )
        };
        let device = "<disk><target dev='vda'/><address type='pci' bus='0x0a'/></disk>";
        let domain = |devices: &str| {
            let xml = format!(
                "<domain><uuid>{}</uuid><memory>1</memory><vcpu>1</vcpu><devices>{devices}</devices></domain>",
                Uuid::nil()
            );
            parse_domain(&xml).unwrap().free_ports
        };
        assert_eq!(domain(&format!("{}{}{device}", port(10), port(11))), 1);
        assert_eq!(domain(&format!("{}{device}", port(10))), 0);
    }

    #[test]
    fn processor_depends_on_domain_type() {
        let processor = |domain_type| {
            let root = render(&DomainSpec { domain_type, ..spec() }, Driver::Qemu);
            let cpu = root.get("cpu").unwrap();
            let without: Vec<_> = cpu
                .all("feature")
                .map(|feature| {
                    assert_eq!(feature.value("policy"), Some("disable"));
                    feature.value("name").unwrap().to_owned()
                })
                .collect();
            (cpu.value("mode").unwrap().to_owned(), without)
        };
        assert_eq!(processor(DomainType::Kvm), ("host-passthrough".to_owned(), Vec::new()));
        assert_eq!(
            processor(DomainType::Qemu),
            ("maximum".to_owned(), DISABLED_EMULATED_FEATURES.map(str::to_owned).to_vec())
        );
    }

    #[test]
    fn all_cpus_share_one_socket() {
        let root = render(&DomainSpec { cpus: 4, ..spec() }, Driver::Qemu);
        let topology = path(&root, &["cpu", "topology"]).unwrap();
        let of = |name| topology.value(name).unwrap();
        assert_eq!((of("sockets"), of("cores"), of("threads")), ("1", "4", "1"));
    }

    #[test]
    fn agent_state_is_parsed() {
        let channel = |state: &str| {
            format!(
                "<domain><uuid>{}</uuid><memory unit='MiB'>1</memory><vcpu>1</vcpu><devices><channel><target type='virtio' \
                 name='org.qemu.guest_agent.0'{state}/></channel></devices></domain>",
                Uuid::nil()
            )
        };
        let connected = |state| parse_domain(&channel(state)).unwrap().agent_connected;
        assert_eq!(connected(" state='connected'"), Some(true));
        assert_eq!(connected(" state='disconnected'"), Some(false));
        assert_eq!(connected(""), None);
    }

    #[test]
    fn foreign_or_incomplete_metadata_has_no_owner() {
        let owner = |metadata: &str| {
            parse_domain(&format!(
                "<domain><uuid>{}</uuid><metadata>{metadata}</metadata><memory>1</memory><vcpu>1</vcpu></domain>",
                Uuid::nil()
            ))
            .unwrap()
            .owner
        };
        let ours = "xmlns:s='https://seedbed.dev/libvirt/v1'";
        assert!(owner(&format!("<s:owner {ours} namespace='a' cluster='b' cluster-uid='c'/>")).is_some());
        assert_eq!(owner(&format!("<s:owner {ours} namespace='a' cluster='b'/>")), None);
        assert_eq!(owner("<s:owner xmlns:s='urn:x' namespace='a' cluster='b' cluster-uid='c'/>"), None);
    }
}
