//! Version 1 of the hash of a machine's template, in `spec.templateHash`: everything that the machine is created with.
//!
//! It is the digest of JSON, so the names, the order and the serialization of all fields here and in the API's types are part of
//! it. Machines that have no other hash are replaced if it changes; `tests/released.rs` pins it.

use std::collections::BTreeMap;

use seedbed_crds::{DevClusterSpec, DevMachineSpec, ExtraDisk, MachineResources, MachineRole, NodePoolSpec};
use serde::Serialize;
use sha2::{Digest, Sha256};

use super::FileContents;
use super::fields::Fields;
use crate::names;

/// Returns the hash of the control plane's template. `contents` contains those of all its files.
pub fn control_plane_hash(cluster: &DevClusterSpec, contents: &FileContents) -> String {
    hash(&Template::new(cluster, None, contents))
}

/// Returns true if a control plane machine has the cluster's current settings. Version and release do not count, because upgrades
/// change them in place.
pub(super) fn has_current_settings(
    machine: &DevMachineSpec,
    cluster: &DevClusterSpec,
    contents: &FileContents,
) -> bool {
    // The machine references its release even if the cluster did not.
    [&machine.release_ref, &None].into_iter().any(|release| {
        let mut template = Template::new(cluster, None, contents);
        template.version = &machine.version;
        template.control_plane = Some((ranges(&cluster.network), &cluster.api_server, release));
        hash(&template) == machine.template_hash
    })
}

/// Returns the hash of the pool's template with that version. `contents` contains those of all files of the cluster and the pool.
pub fn worker_hash(
    cluster: &DevClusterSpec,
    pool: &NodePoolSpec,
    version: &str,
    contents: &FileContents,
) -> String {
    let mut template = Template::new(cluster, Some(pool), contents);
    template.version = version;
    hash(&template)
}

#[derive(Serialize)]
struct Template<'a> {
    role: MachineRole,
    version: &'a str,
    cpus: i32,
    /// In bytes, because the same size can be written in different ways.
    memory: Option<u64>,
    disk: Option<u64>,
    /// Names and sizes. Without any, the field is omitted, so that the hashes of machines from earlier versions stay
    /// valid.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    extra_disks: BTreeMap<&'a str, Option<u64>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    mounts: &'a Vec<seedbed_crds::Mount>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    feature_gates: &'a BTreeMap<String, bool>,
    cni: seedbed_crds::Cni,
    containerd: &'a Option<seedbed_crds::Containerd>,
    ssh: &'a Option<seedbed_crds::Ssh>,
    files: Vec<&'a seedbed_crds::NodeFile>,
    /// Digests of the contents that come from Secrets. Without any, the field is omitted, so that the hashes of
    /// machines from earlier versions stay valid.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    secrets: Vec<Vec<u8>>,
    pre: Vec<&'a String>,
    post: Vec<&'a String>,
    patches: Vec<&'a seedbed_crds::KubeadmPatch>,
    taints: Option<&'a Vec<seedbed_crds::NodeTaint>>,
    /// The fields that only affect control planes, and the reference to the release, which existing workers do not
    /// follow.
    control_plane: Option<ControlPlaneFields<'a>>,
}

type ControlPlaneFields<'a> =
    (seedbed_crds::Network, &'a Option<seedbed_crds::ApiServer>, &'a Option<seedbed_crds::LocalReference>);

impl<'a> Template<'a> {
    fn new(cluster: &'a DevClusterSpec, pool: Option<&'a NodePoolSpec>, contents: &FileContents) -> Self {
        let Fields {
            role,
            version,
            release_ref,
            network,
            cni,
            feature_gates,
            api_server,
            containerd,
            ssh,
            machine,
            taints,
            files,
            pre_commands,
            post_commands,
            patches,
        } = Fields::of(cluster, pool);
        let MachineResources { cpus, memory, disk, extra_disks, mounts } = machine;
        let secrets = files.iter().filter_map(|file| {
            let from = file.content_from.as_ref()?;
            contents.get(&(from.name.clone(), from.key.clone()))
        });
        Self {
            role,
            version,
            cpus: *cpus,
            memory: memory.bytes(),
            disk: disk.bytes(),
            extra_disks: extra_disks
                .iter()
                .map(|ExtraDisk { name, size }| (name.as_str(), size.bytes()))
                .collect(),
            mounts,
            feature_gates,
            cni: seedbed_crds::Cni { type_: cni, ..seedbed_crds::Cni::default() },
            containerd,
            ssh,
            secrets: secrets.map(|content| Sha256::digest(content).to_vec()).collect(),
            files,
            pre: pre_commands,
            post: post_commands,
            patches,
            taints,
            control_plane: (role == MachineRole::ControlPlane).then_some((
                ranges(network),
                api_server,
                release_ref,
            )),
        }
    }
}

/// Returns the network without its peers, which no machine knows.
fn ranges(network: &seedbed_crds::Network) -> seedbed_crds::Network {
    seedbed_crds::Network { peers: Vec::new(), peer_group: None, ..network.clone() }
}

fn hash(template: &Template<'_>) -> String {
    // A template is plain data and always serializes. If it ever did not, the hash would be constant.
    let json = serde_json::to_string(template).unwrap_or_default();
    names::digest(&[&json])[..16].to_owned()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn cluster(memory: &Value) -> DevClusterSpec {
        let machine = json!({"cpus": 2, "memory": memory, "disk": "20Gi"});
        let spec =
            json!({"version": "v1.35.4", "hostRef": {"name": "a"}, "controlPlane": {"machine": machine}});
        serde_json::from_value(spec).unwrap()
    }

    fn pool(disk: &Value) -> NodePoolSpec {
        let machine = json!({"cpus": 2, "memory": "2Gi", "disk": disk});
        serde_json::from_value(json!({"clusterRef": {"name": "a"}, "machine": machine})).unwrap()
    }

    #[test]
    fn hash_depends_on_sizes_but_not_on_their_spelling() {
        let none = FileContents::new();
        let control_plane = |memory: Value| control_plane_hash(&cluster(&memory), &none);
        assert_eq!(control_plane(json!("3Gi")), control_plane(json!("3072Mi")));
        assert_eq!(control_plane(json!("3Gi")), control_plane(json!(3_221_225_472_u64)));
        assert_ne!(control_plane(json!("3Gi")), control_plane(json!("3G")));
        let worker = |disk: Value| worker_hash(&cluster(&json!("3Gi")), &pool(&disk), "v1.35.4", &none);
        assert_eq!(worker(json!("20Gi")), worker(json!("20480Mi")));
        assert_ne!(worker(json!("20Gi")), worker(json!("21Gi")));
    }

    #[test]
    fn hash_depends_on_extra_disks_but_not_on_their_order() {
        let hash = |disks: Value| {
            let mut pool = pool(&json!("20Gi"));
            pool.machine.extra_disks = serde_json::from_value(disks).unwrap();
            worker_hash(&cluster(&json!("3Gi")), &pool, "v1.35.4", &FileContents::new())
        };
        let a = json!({"name": "a", "size": "1Gi"});
        let b = json!({"name": "b", "size": "1024Mi"});
        assert_eq!(hash(json!([a, b])), hash(json!([b, a])));
        assert_ne!(hash(json!([a])), hash(json!([b])));
        assert_ne!(hash(json!([a])), hash(json!([{"name": "a", "size": "2Gi"}])));
        assert_ne!(hash(json!([a])), hash(json!([])));
    }

    #[test]
    fn hash_does_not_depend_on_values_of_the_pod_network() {
        let hash = |cni: Value| {
            let mut cluster = cluster(&json!("3Gi"));
            cluster.cni = serde_json::from_value(cni).unwrap();
            control_plane_hash(&cluster, &FileContents::new())
        };
        let changed = json!({"type": "Flannel", "values": {"flannel": {"backend": "host-gw"}}});
        assert_eq!(hash(json!({"type": "Flannel"})), hash(changed));
        assert_ne!(hash(json!({"type": "Flannel"})), hash(json!({"type": "Bridge"})));
    }

    #[test]
    fn hash_depends_on_contents_of_secrets() {
        let cluster = cluster(&json!("3Gi"));
        let mut pool = pool(&json!("20Gi"));
        let file = json!({"path": "/etc/token", "contentFrom": {"name": "example", "key": "token"}});
        pool.files = vec![serde_json::from_value(file).unwrap()];
        let hash = |name: &str, content: &str| {
            let contents = FileContents::from([((name.into(), "token".into()), content.into())]);
            worker_hash(&cluster, &pool, "v1.35.4", &contents)
        };
        assert_ne!(hash("example", "old"), hash("example", "new"));
        assert_eq!(hash("other", "old"), hash("other", "new"));
    }

    /// The schema has no defaults in lists, so users can add and remove these values.
    #[test]
    fn hash_does_not_depend_on_written_defaults() {
        let with_file = |file: Value| {
            let mut cluster = cluster(&json!("3Gi"));
            cluster.files = serde_json::from_value(json!([file])).unwrap();
            control_plane_hash(&cluster, &FileContents::new())
        };
        let written = json!({"path": "/a", "content": "x", "permissions": "0644"});
        assert_eq!(with_file(json!({"path": "/a", "content": "x"})), with_file(written));
    }
}
