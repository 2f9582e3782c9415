//! Judges the facts about a machine. Each finding that is not `Ok` ends with its remedy.

use seedbed_seed::{LibvirtMode, MachineType};

use super::{
    addresses::addresses,
    facts::{Facts, Kvm},
    level::Level,
};

const GIB: u64 = 1 << 30;
/// The sample's machines, and what the host keeps for itself.
const MIN_MEMORY_GIB: u64 = 7;
/// A release with its images, or the disks of the sample.
const MIN_FREE_GIB: u64 = 12;
/// What an instance that has its disks needs to go on. Its pool leaves 1 GiB to the computer, and its host warns 3 GiB before that.
const MIN_RESERVE_GIB: u64 = 4;
/// What the guest image sets.
const GUEST_INOTIFY: (u64, u64) = (8192, 524_288);
/// The default of Linux. libvirt, its DNS servers and the seed each need instances.
const MIN_INOTIFY_INSTANCES: u64 = 128;

#[derive(Clone, Debug)]
pub(super) struct Finding {
    pub(super) level: Level,
    pub(super) topic: &'static str,
    pub(super) text: String,
}

pub(super) fn all(facts: &Facts) -> Vec<Finding> {
    let mut findings = vec![("disk", disk(facts))];
    // Simulated machines need nothing else.
    if facts.mode != LibvirtMode::None {
        findings.extend([("KVM", kvm(facts)), ("memory", memory(facts)), ("firewall", firewall(facts))]);
        findings.extend(
            addresses(facts.routes.as_deref(), facts.range).into_iter().map(|found| ("addresses", found)),
        );
        findings.extend([("inotify", inotify(facts)), ("resolver", resolver(facts))]);
    }
    findings.extend(facts.problems.iter().map(|text| ("instance", (Level::Warning, text.clone()))));
    findings.into_iter().map(|(topic, (level, text))| Finding { level, topic, text }).collect()
}

fn kvm(facts: &Facts) -> (Level, String) {
    let problem = match facts.kvm {
        Kvm::Present => {
            return (
                Level::Ok,
                "/dev/kvm exists; `up` boots a test virtual machine to check that it works".to_owned(),
            );
        }
        Kvm::NoDevice => {
            "/dev/kvm does not exist. To use virtual machines, run\nsudo modprobe kvm_intel || sudo modprobe kvm_amd"
        }
        Kvm::Unsupported => {
            "the CPU does not support virtualization. To use virtual machines, enable VT-x or AMD-V in the firmware, or nested virtualization in the hypervisor"
        }
    };
    match facts.machines {
        Some(MachineType::Kvm) => (Level::Error, problem.to_owned()),
        _ => {
            (Level::Note, format!("nodes will be containers or emulated virtual machines, because {problem}"))
        }
    }
}

fn memory(facts: &Facts) -> (Level, String) {
    match facts.memory_bytes.map(|bytes| bytes / GIB) {
        None => (Level::Note, "cannot read /proc/meminfo".to_owned()),
        Some(found) if found < MIN_MEMORY_GIB => (
            Level::Warning,
            format!(
                "{found} GiB, but the sample cluster needs {MIN_MEMORY_GIB} GiB. Use `up --no-sample`, and create a single-node cluster"
            ),
        ),
        Some(found) => (Level::Ok, format!("{found} GiB")),
    }
}

fn disk(facts: &Facts) -> (Level, String) {
    let Some((dir, free)) = facts.free_space.iter().min_by_key(|(_, free)| free) else {
        return (Level::Note, "cannot read the free space".to_owned());
    };
    let found = format!("{} GiB are free for {}", free / GIB, dir.display());
    let (needed, user) = if facts.range.is_some() {
        (MIN_RESERVE_GIB, "the instance")
    } else {
        (MIN_FREE_GIB, "the sample cluster")
    };
    if free / GIB >= needed {
        return (Level::Ok, found);
    }
    let remedy = "Free some space, or set SEEDBED_STATE and SEEDBED_CACHE to directories on another disk";
    (Level::Warning, format!("{found}, but {user} needs {needed} GiB. {remedy}"))
}

fn firewall(facts: &Facts) -> (Level, String) {
    let (runs, all) = (|name| facts.firewalls.contains(&name), facts.firewalls.join(" and "));
    if facts.firewalls.is_empty() {
        return (Level::Ok, "firewalld, ufw and Docker are not running".to_owned());
    }
    let to_computer = access_to_computer(facts);
    if facts.mode != LibvirtMode::System {
        let harmless = || format!("the rules of {all} do not affect the instance's network namespace");
        return to_computer.map_or_else(|| (Level::Ok, harmless()), |text| (Level::Note, text));
    }
    let mut remedies = Vec::new();
    if runs("ufw") {
        remedies
            .push("ufw blocks connections from nodes to the registry. Run\nsudo ufw allow to 198.18.1.0/24");
    }
    if runs("ufw") || runs("Docker") {
        remedies.push("the rules of ufw and Docker override libvirt's nftables rules. Set this in /etc/libvirt/network.conf:\nfirewall_backend = \"iptables\"");
    }
    let level = if remedies.is_empty() { Level::Note } else { Level::Warning };
    remedies.extend(to_computer.as_deref());
    (level, remedies.join("\n"))
}

/// Returns how to let pods through the firewalls that keep them from programs on this computer; none if no firewall does.
fn access_to_computer(facts: &Facts) -> Option<String> {
    // A `+` ends a prefix. The machine's own libvirt puts the bridges of clusters into its zone.
    let (interfaces, zone) = match facts.mode {
        LibvirtMode::System => ("sb+", "--zone=libvirt --add-port=PORT/tcp"),
        LibvirtMode::Namespace | LibvirtMode::None => {
            ("seedbed-+", "--zone=trusted --add-interface=seedbed-+")
        }
    };
    let remedies = facts.firewalls.iter().filter_map(|&name| {
        let command = match name {
            "ufw" => format!("ufw allow in on {interfaces} to any port PORT"),
            "firewalld" => format!("firewall-cmd {zone}"),
            _ => return None,
        };
        Some(format!(
            "{name} blocks connections from pods to this computer (host.seedbed.internal). To allow them, run\nsudo {command}"
        ))
    });
    remedies.reduce(|all, one| format!("{all}\n{one}"))
}

fn inotify(facts: &Facts) -> (Level, String) {
    let Some((instances, watches)) = facts.inotify else {
        return (Level::Note, "cannot read /proc/sys/fs/inotify".to_owned());
    };
    let found = format!("{instances} instances and {watches} watches");
    let (wanted_instances, wanted_watches) = GUEST_INOTIFY;
    let remedy = format!(
        "printf 'fs.inotify.max_user_instances = {wanted_instances}\\nfs.inotify.max_user_watches = {wanted_watches}\\n' | sudo tee /etc/sysctl.d/90-seedbed.conf && sudo sysctl --system"
    );
    let has_containers =
        facts.machines.map_or(facts.kvm != Kvm::Present, |type_| type_ == MachineType::Container);
    if instances < MIN_INOTIFY_INSTANCES {
        (Level::Warning, format!("{found} are too few. Run\n{remedy}"))
    } else if has_containers && (instances < wanted_instances || watches < wanted_watches) {
        (
            Level::Note,
            format!(
                "{found}. Container machines raise these limits until the next boot. To set them yourself, run\n{remedy}"
            ),
        )
    } else {
        (Level::Ok, found)
    }
}

fn resolver(facts: &Facts) -> (Level, String) {
    if let Some((file, how)) = &facts.protected_hosts_file {
        let remedy = "Make it writable, or choose another file with `up --hosts-file`";
        return (
            Level::Warning,
            format!(
                "{} is {how}, so Seedbed cannot add the DNS names of clusters to it. {remedy}",
                file.display()
            ),
        );
    }
    if facts.uses_resolved {
        return (Level::Ok, "systemd-resolved resolves all DNS names of clusters".to_owned());
    }
    let text = "the DNS names of nodes, Ingresses and HTTPRoutes are written to /etc/hosts. To resolve wildcard names too, use systemd-resolved";
    (Level::Note, text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn laptop() -> Facts {
        Facts {
            mode: LibvirtMode::Namespace,
            machines: None,
            range: None,
            kvm: Kvm::Present,
            memory_bytes: Some(16 * GIB),
            free_space: vec![("/var/lib/seedbed/default".into(), 100 * GIB)],
            firewalls: vec!["Docker"],
            routes: Some(Vec::new()),
            inotify: Some((128, 65_536)),
            uses_resolved: true,
            protected_hosts_file: None,
            problems: Vec::new(),
        }
    }

    #[test]
    fn existing_instance_needs_no_room_for_another_sample() {
        let facts = Facts { free_space: vec![("/var/lib/seedbed/default".into(), 5 * GIB)], ..laptop() };
        assert_eq!(disk(&facts).0, Level::Warning);
        assert_eq!(disk(&Facts { range: "10.64.0.0/16".parse().ok(), ..facts }).0, Level::Ok);
    }

    #[test]
    fn each_problem_has_one_finding_with_its_remedy() {
        assert!(all(&laptop()).iter().all(|finding| finding.level == Level::Ok));
        let with_firewall = |name, mode| Facts { firewalls: vec![name], mode, ..laptop() };
        for (facts, level, remedy) in [
            (
                Facts { kvm: Kvm::NoDevice, machines: Some(MachineType::Kvm), ..laptop() },
                Level::Error,
                "modprobe",
            ),
            (
                Facts { kvm: Kvm::Unsupported, inotify: Some(GUEST_INOTIFY), ..laptop() },
                Level::Note,
                "firmware",
            ),
            (Facts { memory_bytes: Some(4 * GIB), ..laptop() }, Level::Warning, "--no-sample"),
            (
                Facts { free_space: vec![("/home/me".into(), GIB)], ..laptop() },
                Level::Warning,
                "SEEDBED_CACHE",
            ),
            (Facts { mode: LibvirtMode::System, ..laptop() }, Level::Warning, "firewall_backend"),
            (with_firewall("ufw", LibvirtMode::System), Level::Warning, "sudo ufw allow to 198.18"),
            (with_firewall("ufw", LibvirtMode::System), Level::Warning, "sudo ufw allow in on sb+"),
            (with_firewall("ufw", LibvirtMode::Namespace), Level::Note, "sudo ufw allow in on seedbed-+"),
            (with_firewall("firewalld", LibvirtMode::System), Level::Note, "--zone=libvirt"),
            (with_firewall("firewalld", LibvirtMode::Namespace), Level::Note, "--add-interface=seedbed-+"),
            (Facts { routes: None, ..laptop() }, Level::Note, "`ip`"),
            (Facts { inotify: Some((16, 8192)), ..laptop() }, Level::Warning, "sysctl.d"),
            (
                Facts { protected_hosts_file: Some(("/etc/hosts".into(), "an immutable file")), ..laptop() },
                Level::Warning,
                "--hosts-file",
            ),
            (Facts { uses_resolved: false, ..laptop() }, Level::Note, "/etc/hosts"),
        ] {
            let found: Vec<_> =
                all(&facts).into_iter().filter(|finding| finding.level != Level::Ok).collect();
            assert!(
                matches!(&found[..], [one] if one.level == level && one.text.contains(remedy)),
                "{remedy}: {found:?}"
            );
        }
    }
}
