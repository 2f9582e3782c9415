//! Names, identities and tokens. Each is derived from the object that it belongs to, so that it is the same
//! after a restart.

use seedbed_crds::MachineRole;
use sha2::{Digest, Sha256};
use uuid::Uuid;

pub const CLUSTER_LABEL: &str = "seedbed.dev/cluster";
/// Label with the UID of the cluster, on objects that belong to it. The garbage collector removes owner references when a
/// cluster is deleted with `--cascade=orphan`.
pub const CLUSTER_UID_LABEL: &str = "seedbed.dev/cluster-uid";
pub const POOL_LABEL: &str = "seedbed.dev/pool";
/// Label with the name of the `ClusterPool`, on its members. They keep it when they are claimed.
pub const CLUSTER_POOL_LABEL: &str = "seedbed.dev/cluster-pool";
/// Label with the name of the `ClusterClaim`, on its cluster.
pub const CLAIM_LABEL: &str = "seedbed.dev/claim";
/// Label of the cluster or the claim that `cluster run` has created.
pub const RUN_LABEL: &str = "seedbed.dev/run";
pub const ROLE_LABEL: &str = "seedbed.dev/role";
/// Label with the name of the host, on allocations.
pub const HOST_LABEL: &str = "seedbed.dev/host";
/// Label with the UID of the upgrade, on the Jobs of its checks.
pub const UPGRADE_LABEL: &str = "seedbed.dev/upgrade";
pub const CHECK_LABEL: &str = "seedbed.dev/check";
/// Label with the name of the add-on, on the Jobs that install or remove it.
pub const ADDON_LABEL: &str = "seedbed.dev/addon";
/// Label with the revision of the add-on's settings, on the same Jobs.
pub const ADDON_REVISION_LABEL: &str = "seedbed.dev/addon-revision";
/// Label with the namespace of the add-on's Helm release, on the same Jobs.
pub const ADDON_NAMESPACE_LABEL: &str = "seedbed.dev/addon-namespace";
/// The label of an add-on's Job with a number that is higher than those of all earlier Jobs.
pub const ADDON_SEQUENCE_LABEL: &str = "seedbed.dev/addon-sequence";
/// Annotation with the generation of the cluster's spec, on upgrades that the cluster created.
pub const GENERATION_ANNOTATION: &str = "seedbed.dev/for-generation";
/// Annotation of those among them that keep the version, with the ID of the settings that they are for.
pub const FOR_SETTINGS_ANNOTATION: &str = "seedbed.dev/for-settings";
/// Annotation of a control plane with the hash of its commands. Upgrades bring it the rest of its template.
pub const COMMANDS_ANNOTATION: &str = "seedbed.dev/commands-hash";
/// Annotation that requests a restart of a machine. The operator removes it when the machine is off.
pub const RESTART_ANNOTATION: &str = "seedbed.dev/restart";
/// Value of that annotation that cuts the power. With any other value, the guest shuts down first.
pub const POWER_CUT: &str = "PowerCut";
/// Annotation of a machine with the hash of the settings that only a new machine can get.
pub const TEMPLATE_ANNOTATION: &str = "seedbed.dev/template-hash";
/// Annotation of a machine with the hash of the SSH keys and the settings of containerd with which it was created.
pub const SETTINGS_ANNOTATION: &str = "seedbed.dev/initial-settings-hash";
/// Annotation with which a pool gives a machine other processors or memory than it was created with.
pub const SIZE_ANNOTATION: &str = "seedbed.dev/size";
/// The time at which a user woke a cluster. Earlier starts of its schedules have no effect.
pub const WOKEN_ANNOTATION: &str = "seedbed.dev/woken-at";
/// Annotation of a snapshot with the UID of the upgrade or the restore that takes it under its own lock.
pub const OPERATION_ANNOTATION: &str = "seedbed.dev/for-operation";
/// Annotation of a snapshot with the time at which it was complete. Unlike a status, it survives every backup, so that the snapshot is
/// never taken again.
pub const TAKEN_ANNOTATION: &str = "seedbed.dev/taken-at";
/// Annotation of a final snapshot with the UIDs of what waits for it, separated by commas: the cluster, or the workers of deleted pools.
pub const FINAL_FOR_ANNOTATION: &str = "seedbed.dev/final-snapshot-for";
/// Annotation of a restore that has ended, for the same reason: [`SUCCEEDED`], or why it failed.
pub const RESULT_ANNOTATION: &str = "seedbed.dev/result";
pub const SUCCEEDED: &str = "Succeeded";
/// Annotation of a machine with the generation of the cluster's spec at which a restore created it.
pub const RESTORED_ANNOTATION: &str = "seedbed.dev/restored-at-generation";
/// Annotation of a control plane with the UID of the restore that has powered it off, a slash, and the last revision of its etcd.
pub const LAST_REVISION_ANNOTATION: &str = "seedbed.dev/last-etcd-revision";
/// Annotation of a pool's member that identifies the template or the snapshot from which it was created.
pub const REVISION_ANNOTATION: &str = "seedbed.dev/pool-revision";
/// Annotation of a member with its number among all members that the pool has created.
pub const SEQUENCE_ANNOTATION: &str = "seedbed.dev/pool-sequence";
/// Annotation of a member with the time at which it was first Ready with its workers and add-ons.
pub const PREPARED_ANNOTATION: &str = "seedbed.dev/prepared-at";
/// Annotation of a member with the time at which it was bound to its claim.
pub const CLAIMED_ANNOTATION: &str = "seedbed.dev/claimed-at";
/// The reason of the events that say why an operation does without the memory of machines.
pub const MEMORY_NOT_KEPT_EVENT: &str = "MemoryNotKept";
/// Finalizer of every object whose deletion requires a clean-up on a host.
pub const FINALIZER: &str = "seedbed.dev/cleanup";

/// Namespace of the UUIDs that are derived from names (RFC 9562, version 5).
const UUID_NAMESPACE: Uuid = Uuid::from_u128(0x5eed_bed0_0000_5000_8000_7365_6564_6265);

pub fn control_plane(cluster: &str, index: u32) -> String {
    format!("{cluster}-cp-{index}")
}

pub fn worker(pool: &str, index: u32) -> String {
    format!("{pool}-{index}")
}

/// Returns the index in a machine's name. `prefix` is the name of its pool, or `<cluster>-cp` for a control
/// plane.
pub fn machine_index(machine: &str, prefix: &str) -> Option<u32> {
    machine.strip_prefix(prefix)?.strip_prefix('-')?.parse().ok()
}

/// Returns the prefix of the control plane machines' names, which no pool can have as its name.
pub fn control_plane_prefix(cluster: &str) -> String {
    format!("{cluster}-cp")
}

pub fn domain(namespace: &str, machine: &str) -> String {
    format!("{namespace}.{machine}")
}

/// Returns namespace and name of the machine that a domain of that name belongs to, or `None` if the name has
/// another form. Neither part contains dots.
pub fn machine_of_domain(domain: &str) -> Option<(&str, &str)> {
    domain.split_once('.')
}

pub fn network(namespace: &str, cluster: &str) -> String {
    format!("{namespace}.{cluster}")
}

/// Returns the name of a cluster's bridge on its host. It is derived from the cluster's UID, because the
/// kernel allows only 15 characters.
pub fn bridge(cluster_uid: &str) -> String {
    format!("sb{}", &digest(&[cluster_uid])[..10])
}

/// Returns the DNS zone of a cluster's network.
pub fn dns_zone(namespace: &str, cluster: &str) -> String {
    format!("{cluster}.{namespace}.seedbed")
}

/// The DNS domain of all ingresses. No domain on the internet ends with `test`; see RFC 6761.
pub const INGRESS_ZONE: &str = "seedbed.test";

/// Returns the DNS domain in which every name has the address of the cluster's ingress.
pub fn ingress_domain(namespace: &str, cluster: &str) -> String {
    format!("{cluster}.{namespace}.{INGRESS_ZONE}")
}

/// Returns a name that only the certificate of this member's API server has. No DNS server knows it.
pub fn member_server_name(cluster_uid: &str) -> String {
    format!("{cluster_uid}.member.seedbed.invalid")
}

pub fn domain_uuid(machine_uid: &str) -> Uuid {
    Uuid::new_v5(&UUID_NAMESPACE, machine_uid.as_bytes())
}

/// Returns the MAC address for the host index `number`, in the range that QEMU uses. It belongs to the
/// address and not to the machine: dnsmasq keeps the lease of a MAC address, and would refuse a reused IP
/// address to a new machine until the lease of the old one expires.
pub fn mac(cluster_uid: &str, number: u32) -> String {
    let d = digest(&["mac", cluster_uid, &number.to_string()]);
    format!("52:54:00:{}:{}:{}", &d[0..2], &d[2..4], &d[4..6])
}

/// Returns `spec.providerID` of a machine's node.
pub fn provider_id(host: &str, domain_uuid: &Uuid) -> String {
    format!("seedbed://{host}/{domain_uuid}")
}

/// Returns true if a node with that `spec.providerID` belongs to a machine on that host.
pub fn is_on_host(provider_id: &str, host: &str) -> bool {
    let rest = provider_id.strip_prefix("seedbed://");
    let of = rest.and_then(|rest| rest.split_once('/'));
    of.is_some_and(|(found, uuid)| found == host && uuid.parse::<Uuid>().is_ok())
}

/// Returns true if a node with that `spec.providerID` belongs to a machine on any host.
pub fn is_machine(provider_id: &str) -> bool {
    provider_id.starts_with("seedbed://")
}

/// Suffix of a virtual machine's root volume.
const ROOT_SUFFIX: &str = ".root.qcow2";
/// Suffix of a container machine's root volume.
const CONTAINER_ROOT_SUFFIX: &str = ".root.raw";
/// Suffix of the cloud-init volume.
const CIDATA_SUFFIX: &str = ".cidata.img";
/// Suffix of the volumes of extra disks, after the name of the disk's device.
const EXTRA_SUFFIX: &str = ".raw";
/// Devices of extra disks. The first two disks are the root disk and the cloud-init volume.
const EXTRA_DEVICES: [&str; 8] = ["vdc", "vdd", "vde", "vdf", "vdg", "vdh", "vdi", "vdj"];

/// Returns the name of a machine's root volume. It contains the machine's UID, which proves whose volume it
/// is.
pub fn root_volume(namespace: &str, machine: &str, machine_uid: &str, is_short: bool) -> String {
    if is_short {
        container_root_volume(machine_uid)
    } else {
        format!("{namespace}.{machine}.{machine_uid}{ROOT_SUFFIX}")
    }
}

/// Returns the name of a container machine's root volume. It is short, because Linux stores only 63 bytes of
/// the path of a loop device's file, and libvirt refuses longer ones.
pub fn container_root_volume(machine_uid: &str) -> String {
    format!("{}{CONTAINER_ROOT_SUFFIX}", container_id(machine_uid))
}

/// Returns the part of a container machine's short volume names that identifies the machine.
pub fn container_id(machine_uid: &str) -> String {
    digest(&[machine_uid])[..16].to_owned()
}

/// Returns the name of the cloud-init volume.
pub fn cidata_volume(namespace: &str, machine: &str, machine_uid: &str) -> String {
    format!("{namespace}.{machine}.{machine_uid}{CIDATA_SUFFIX}")
}

/// Returns the names of the volumes of a machine's extra disks, in the order of its spec.
pub fn extra_volumes(
    namespace: &str,
    machine: &str,
    machine_uid: &str,
    is_short: bool,
    count: usize,
) -> Vec<String> {
    let machine =
        if is_short { container_id(machine_uid) } else { format!("{namespace}.{machine}.{machine_uid}") };
    EXTRA_DEVICES.iter().take(count).map(|device| format!("{machine}.{device}{EXTRA_SUFFIX}")).collect()
}

/// Returns the part of an extra disk's volume name that identifies the machine.
fn machine_of_extra_volume(volume: &str) -> Option<&str> {
    let (machine, device) = volume.strip_suffix(EXTRA_SUFFIX)?.rsplit_once('.')?;
    EXTRA_DEVICES.contains(&device).then_some(machine)
}

/// Returns the domain and the machine's UID in a volume's name. Returns `None` for other volumes, and for those
/// volumes of container machines whose names are too short to contain them.
pub fn machine_of_volume(volume: &str) -> Option<(&str, &str)> {
    let machine = volume
        .strip_suffix(ROOT_SUFFIX)
        .or_else(|| volume.strip_suffix(CIDATA_SUFFIX))
        .or_else(|| machine_of_extra_volume(volume))?;
    let (domain, uid) = machine.rsplit_once('.')?;
    Uuid::try_parse(uid).ok()?;
    Some((domain, uid))
}

/// Returns the [`container_id`] in a short volume name.
pub fn container_of_volume(volume: &str) -> Option<&str> {
    volume.strip_suffix(CONTAINER_ROOT_SUFFIX).or_else(|| machine_of_extra_volume(volume))
}

/// Returns true if the volume belongs to the machine with that UID, according to its name.
pub fn is_volume_of(volume: &str, machine_uid: &str) -> bool {
    machine_of_volume(volume).is_some_and(|(_, uid)| uid == machine_uid)
        || container_of_volume(volume).is_some_and(|id| id == container_id(machine_uid))
}

/// Returns the beginning of the names of a snapshot's volumes, which proves whose they are.
pub fn snapshot_volume_prefix(snapshot_uid: &str) -> String {
    format!("snapshot-{}.", &digest(&[snapshot_uid])[..24])
}

/// Returns the name of a snapshot's volume for a disk of a machine. The root disk has the position 0.
pub fn snapshot_volume(snapshot_uid: &str, machine_uid: &str, position: usize) -> String {
    format!("{}{}.{position}.snapshot", snapshot_volume_prefix(snapshot_uid), container_id(machine_uid))
}

/// Returns the name of the Secret with a snapshot's keys and specs.
pub fn snapshot_secret(snapshot_uid: &str) -> String {
    format!("snapshot-{snapshot_uid}")
}

/// Returns the name of the snapshot that an upgrade or a restore takes first. An earlier operation can have had the same name.
pub fn snapshot_before(operation: &str, operation_uid: &str) -> String {
    let name: String = operation.chars().take(200).collect();
    format!("before-{}-{}", name.trim_end_matches(['.', '-']), &digest(&[operation_uid])[..5])
}

/// Returns the name of the final snapshot for which the cluster or the machine with this UID is the first to wait.
pub fn final_snapshot(cluster: &str, uid: &str) -> String {
    format!("{cluster}-final-{}", &digest(&[uid])[..8])
}

/// Returns the name of the member with this number. A pool that is created again with its name gives its members other names.
pub fn pool_member(pool: &str, pool_uid: &str, sequence: i64) -> String {
    format!("{pool}-{}", &digest(&[pool_uid, &sequence.to_string()])[..5])
}

/// Returns the name of the Secret with the kubeconfig of a claim.
pub fn claim_secret(claim: &str) -> String {
    format!("{claim}-claim-kubeconfig")
}

/// Returns the command that restores a snapshot.
pub fn restore_command(namespace: &str, snapshot: &str) -> String {
    let flag = if namespace == "default" { String::new() } else { format!(" --namespace {namespace}") };
    format!("kubectl seedbed snapshot restore {snapshot}{flag}")
}

/// Returns the name of a release's file on a host. It contains the file's digest, so that releases share
/// identical files.
pub fn artifact_volume(sha256: &str, extension: &str) -> String {
    format!("seedbed-base-{sha256}.{extension}")
}

/// The name of the job that runs kubeadm, for [`job_token`].
pub const BOOTSTRAP_JOB: &str = "bootstrap";

/// Returns the name of a job in a guest. The same step, machine and attempt always give the same name, so
/// that no job runs twice.
pub fn job_token(cluster_uid: &str, machine_uid: &str, step: &str, attempt: i32) -> String {
    digest(&[cluster_uid, machine_uid, step, &attempt.to_string()])[..20].to_owned()
}

/// Returns the name of a check's Job. Each upgrade has its own.
pub fn check_job(upgrade_uid: &str, check: &str) -> String {
    format!("seedbed-{check}-{}", &digest(&[upgrade_uid, check])[..8])
}

/// Returns the name of the Job that installs an add-on with these settings, or removes it.
pub fn addon_job(addon: &str, revision: &str) -> String {
    format!("addon-{addon}-{revision}")
}

/// Returns the revision of an add-on. It starts with a digest of the settings and ends with the minor version of Kubernetes,
/// because a chart can give other objects for another version.
pub fn addon_revision(settings: &str, kubernetes_minor: u32) -> String {
    format!("{}-{kubernetes_minor}", &digest(&[settings])[..8])
}

pub fn role_label(role: MachineRole) -> &'static str {
    match role {
        MachineRole::ControlPlane => "control-plane",
        MachineRole::Worker => "worker",
    }
}

/// Returns the SHA-256 digest of the parts and their lengths, in lower-case hex.
pub(crate) fn digest(parts: &[&str]) -> String {
    use std::fmt::Write as _;
    let mut hash = Sha256::new();
    for part in parts {
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part.as_bytes());
    }
    hash.finalize().iter().fold(String::with_capacity(64), |mut hex, byte| {
        let _ = write!(hex, "{byte:02x}");
        hex
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_volume_names_with_a_uid_identify_a_machine() {
        let uid = "0f9c0a5e-0000-4000-8000-000000000001";
        let mut volumes = extra_volumes("default", "demo-w-0", uid, false, 2);
        volumes.push(root_volume("default", "demo-w-0", uid, false));
        volumes.push(cidata_volume("default", "demo-w-0", uid));
        for volume in volumes {
            assert_eq!(machine_of_volume(&volume), Some(("default.demo-w-0", uid)));
        }
        for other in [
            &container_root_volume(uid),
            &extra_volumes("default", "demo-w-0", uid, true, 1)[0],
            "seedbed-base-0f9c.qcow2",
            "default.demo-w-0.root.qcow2",
            "somebody-elses.img",
        ] {
            assert_eq!(machine_of_volume(other), None, "{other}");
        }
    }

    #[test]
    fn every_volume_belongs_to_its_machine_only() {
        let uid = "0f9c0a5e-0000-4000-8000-000000000001";
        for is_short in [false, true] {
            let mut volumes = extra_volumes("default", "demo-w-0", uid, is_short, 8);
            volumes.push(root_volume("default", "demo-w-0", uid, is_short));
            volumes.push(cidata_volume("default", "demo-w-0", uid));
            assert_eq!(volumes.len(), 10);
            for volume in volumes {
                assert!(is_volume_of(&volume, uid), "{volume}");
                assert!(!is_volume_of(&volume, "0f9c0a5e-0000-4000-8000-000000000002"), "{volume}");
            }
        }
        assert!(!is_volume_of("somebody-elses.vdc.raw", uid));
    }

    /// The path of a container machine's disk can have 63 bytes, and `make up` accepts pools that leave 25 for the name.
    #[test]
    fn names_of_container_disks_are_short() {
        let uid = "0f9c0a5e-0000-4000-8000-000000000001";
        assert_eq!(container_root_volume(uid).len(), 25);
        assert!(extra_volumes("default", "demo-w-0", uid, true, 8).iter().all(|volume| volume.len() <= 25));
    }

    #[test]
    fn provider_id_identifies_the_host_of_a_node() {
        let ours = provider_id("local", &domain_uuid("uid"));
        assert!(is_on_host(&ours, "local"));
        for other in ["", "local", "seedbed://local", "seedbed://local/uid", "kind://docker/kind/local"] {
            assert!(!is_on_host(other, "local"), "{other}");
        }
        assert!(!is_on_host(&ours, "loc") && !is_on_host(&ours, "other"));
    }

    #[test]
    fn recreated_machine_has_another_identity() {
        assert_ne!(domain_uuid("uid-1"), domain_uuid("uid-2"));
        assert_ne!(job_token("c", "uid-1", "init", 1), job_token("c", "uid-2", "init", 1));
        assert_ne!(job_token("c", "m", "init", 1), job_token("c", "m", "init", 2));
    }

    #[test]
    fn mac_address_depends_on_cluster_and_host_index() {
        assert_eq!(mac("cluster", 10), mac("cluster", 10));
        assert_ne!(mac("cluster", 10), mac("cluster", 11));
        assert_ne!(mac("cluster", 10), mac("other", 10));
    }

    #[test]
    fn bridge_name_has_at_most_15_characters() {
        assert!(bridge("3fa85f64-5717-4562-b3fc-2c963f66afa6").len() <= 15);
    }

    #[test]
    fn digest_depends_on_part_boundaries() {
        assert_ne!(digest(&["ab", "c"]), digest(&["a", "bc"]));
    }

    #[test]
    fn machine_index_is_read_from_machine_name() {
        assert_eq!(machine_index(&worker("w", 7), "w"), Some(7));
        assert_eq!(machine_index("w-x-1", "w"), None);
        assert_eq!(machine_index("other-1", "w"), None);
    }
}
