//! What a snapshot contains besides disks and keys, and whether a cluster can use it.

use std::collections::{BTreeMap, BTreeSet};

use ipnet::Ipv4Net;
use seedbed_crds::{
    Cni, ControlPlane, DevClusterSpec, DevMachineSpec, KubeadmDocument, LocalReference, MachineResources,
    MachineRole, MachineSize, MachineSource, Mount, Network, NodePoolSpec,
};
use serde::{Deserialize, Serialize};

use super::memory::SavedMemory;
use crate::machine_template::{FileContents, Template};
use crate::volumes::{Handle, Stored};
use crate::{format, former_endpoints, ipam, names};

/// The key of [`Contents`] in the snapshot's Secret.
pub const CONTENTS_KEY: &str = "snapshot.json";

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Contents {
    pub host: String,
    /// Whether the machines are containers. Their disks do not boot as virtual machines, nor the other way around.
    pub shares_kernel: bool,
    pub namespace: String,
    pub name: String,
    pub cluster: DevClusterSpec,
    pub pools: BTreeMap<String, NodePoolSpec>,
    /// The version that the cluster ran.
    pub version: String,
    /// The settings that the control plane ran with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settings: Option<Box<seedbed_crds::ClusterSettings>>,
    #[serde(rename = "nodeCIDR")]
    pub node_cidr: Ipv4Net,
    /// The addresses and names of the API servers of the cluster's ancestors.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub former_endpoints: BTreeSet<String>,
    /// The machines that were nodes. The first is the control plane from whose data etcd is rebuilt.
    pub machines: Vec<Member>,
    /// The disks that were left of machines which had lost another one. Only the snapshot before a restore has such.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rescued: Vec<RescuedDisk>,
    /// The volumes and volume snapshots of the add-on `seedbed-csi`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub storage: BTreeMap<Handle, Stored>,
    /// Set if the memory of all machines was saved. An earlier operator ignores it, and boots them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory: Option<SavedMemory>,
}

/// A disk from which no machine can start. A user can export it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RescuedDisk {
    #[serde(rename = "machineUID")]
    pub machine_uid: String,
    pub node_name: String,
    /// 0 for the root disk, and from 1 for the extra disks.
    pub position: usize,
}

impl RescuedDisk {
    pub fn volume(&self, snapshot_uid: &str) -> String {
        names::snapshot_volume(snapshot_uid, &self.machine_uid, self.position)
    }
}

/// A machine of a snapshot.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Member {
    pub uid: String,
    /// The index in its name.
    pub index: u32,
    pub address_index: u32,
    pub node_name: String,
    #[serde(rename = "providerID")]
    pub provider_id: String,
    pub spec: DevMachineSpec,
    /// The annotations that describe its disks and its size.
    pub annotations: BTreeMap<String, String>,
}

impl Member {
    pub fn pool(&self) -> Option<&str> {
        self.spec.pool_ref.as_ref().map(|pool| pool.name.as_str())
    }

    /// Returns the CPUs and the memory that it had, which a pool can have changed since its creation.
    pub fn size(&self) -> MachineSize {
        let resized =
            self.annotations.get(names::SIZE_ANNOTATION).and_then(|text| serde_json::from_str(text).ok());
        resized.unwrap_or_else(|| MachineSize::from(&self.spec.machine))
    }

    /// Returns the names of its volumes in the snapshot, the root disk first.
    pub fn volumes(&self, snapshot_uid: &str) -> Vec<String> {
        let positions = 0..=self.spec.machine.extra_disks.len();
        positions.map(|position| names::snapshot_volume(snapshot_uid, &self.uid, position)).collect()
    }
}

impl Contents {
    pub fn to_json(&self) -> serde_json::Result<String> {
        let is_plain =
            self.storage.is_empty() && self.machines.iter().all(|member| member.spec.zone.is_none());
        if is_plain { format::PLAIN_SNAPSHOT } else { format::SNAPSHOT }.to_json(self)
    }

    /// Returns what its volumes count for in a cluster that starts from it.
    pub fn storage_bytes(&self) -> u64 {
        self.storage.iter().map(|(handle, stored)| stored.cost(handle)).fold(0, u64::saturating_add)
    }

    pub fn volumes(&self, snapshot_uid: &str) -> Vec<String> {
        let rescued = self.rescued.iter().map(|disk| disk.volume(snapshot_uid));
        let storage = self.storage.keys().map(|handle| handle.copy(snapshot_uid));
        self.machines
            .iter()
            .flat_map(|member| member.volumes(snapshot_uid))
            .chain(rescued)
            .chain(storage)
            .collect()
    }

    /// Returns true if no cluster can start from the snapshot, because the control plane was lost before it was taken.
    pub fn is_partial(&self) -> bool {
        self.control_planes().next().is_none()
    }

    pub fn control_planes(&self) -> impl Iterator<Item = &Member> {
        self.machines.iter().filter(|member| member.spec.role == MachineRole::ControlPlane)
    }

    /// Returns the former endpoints of a cluster that starts with the snapshot's disks.
    pub fn former_endpoints_of(&self, cluster: &DevClusterSpec, node_cidr: Ipv4Net) -> BTreeSet<String> {
        former_endpoints::inherit(
            &self.former_endpoints,
            (&self.cluster, self.node_cidr),
            (cluster, node_cidr),
        )
    }

    /// Returns `spec.source` of a machine that starts with the member's disks.
    pub fn source(&self, member: &Member, snapshot: &str, snapshot_uid: &str) -> MachineSource {
        let endpoint = self.cluster.control_plane_endpoint.clone();
        MachineSource {
            snapshot_ref: LocalReference { name: snapshot.to_owned() },
            snapshot_uid: snapshot_uid.to_owned(),
            machine_uid: member.uid.clone(),
            restore_uid: None,
            memory: None,
            node_name: member.node_name.clone(),
            provider_id: member.provider_id.clone(),
            address_index: member.address_index,
            etcd_address_index: self.machines.first().unwrap_or(member).address_index,
            control_plane_count: u32::try_from(self.control_planes().count()).unwrap_or(u32::MAX),
            node_cidr: self.node_cidr.to_string(),
            endpoint: endpoint.unwrap_or_else(|| ipam::api_server_address(&self.node_cidr).to_string()),
            ingress_domain: names::ingress_domain(&self.namespace, &self.name),
        }
    }

    /// Returns the member with other mounts, which the job that resumes it applies. If it matched its template, it still does, so
    /// that its pool does not replace it. `files` has the contents of that template's files.
    pub fn with_mounts(&self, member: &Member, mounts: &[Mount], files: &FileContents) -> Member {
        let hash = |mounts: &[Mount]| {
            let mut cluster = self.cluster.clone();
            let mut pool = member.pool().and_then(|name| self.pools.get(name)).cloned();
            pool.as_mut().map_or(&mut cluster.control_plane.machine, |pool| &mut pool.machine).mounts =
                mounts.to_vec();
            Template { cluster: &cluster, pool: pool.as_ref(), contents: files }.hash()
        };
        let mut changed = member.clone();
        changed.spec.machine.mounts = mounts.to_vec();
        if let Some(found) = changed.annotations.get_mut(names::TEMPLATE_ANNOTATION)
            && *found == hash(&member.spec.machine.mounts)
        {
            *found = hash(mounts);
        }
        changed
    }

    /// Returns why a cluster with this spec on this host cannot run the snapshot's disks.
    pub fn mismatch(&self, spec: &DevClusterSpec, host: &str) -> Option<String> {
        if self.is_partial() {
            return Some(
                "it contains no control plane node, because that node was lost before the snapshot was taken: to recover the files on the other disks, use kubectl seedbed snapshot export".to_owned(),
            );
        }
        if host != self.host {
            return Some(format!(
                "the snapshot is on host {}, but the cluster is on {host}: use a cluster on that host, or move the snapshot with kubectl seedbed snapshot export and import",
                self.host
            ));
        }
        if let Some(field) = self.differing_field(spec) {
            return Some(format!(
                "spec.{field} differs from the value in the snapshot, and cannot be changed for its nodes: use the same value, as kubectl seedbed cluster clone does"
            ));
        }
        let requested = spec.network.node_cidr.as_ref().and_then(|cidr| cidr.parse::<Ipv4Net>().ok());
        let found = requested.map_or(ipam::NODE_PREFIX_LEN, |cidr| cidr.prefix_len());
        let expected = self.node_cidr.prefix_len();
        (found != expected).then(|| format!("spec.network.nodeCIDR: the range is a /{found}, but must be a free /{expected}, the same size as in the snapshot"))
    }

    /// Returns the first field that the snapshot's disks depend on and that has another value in this spec.
    fn differing_field(&self, spec: &DevClusterSpec) -> Option<&'static str> {
        let DevClusterSpec {
            // `mismatch` checks the size of the node CIDR, and no machine knows the peers.
            network: Network { pod_cidr, service_cidr, dns_domain, node_cidr: _, peers: _, peer_group: _ },
            // Helm updates the values on running nodes.
            cni: Cni { type_: cni, values: _ },
            kubeadm,
            control_plane,
            // `mismatch` compares the host itself.
            host_ref: _,
            host_selector: _,
            // The job that resumes a machine replaces the endpoint.
            control_plane_endpoint: _,
            // An upgrade applies these afterwards.
            version: _,
            release_ref: _,
            feature_gates: _,
            api_server: _,
            files: _,
            // Running machines get these.
            containerd: _,
            ssh: _,
            // These can differ between the machines of any cluster.
            pre_kubeadm_commands: _,
            post_kubeadm_commands: _,
            // These take effect outside of the machines.
            ports: _,
            host_aliases: _,
            addons: _,
            // These say what the operator does with the cluster.
            source: _,
            machine_health_check: _,
            paused: _,
            power_state: _,
            hibernation: _,
            expire_after: _,
            deletion_policy: _,
            final_snapshot: _,
            upgrade: _,
            upgrade_history_limit: _,
        } = &self.cluster;
        let ControlPlane {
            // An upgrade changes the size, and the job that resumes a machine applies the mounts.
            machine: MachineResources { disk, extra_disks, cpus: _, memory: _, mounts: _ },
            // The operator applies these afterwards.
            replicas: _,
            node_labels: _,
            zones: _,
            node_names: _,
            node_taints: _,
            files: _,
            // These say what the operator does with the machines.
            recover_from: _,
            local_volume_policy: _,
        } = control_plane;
        let machine = &spec.control_plane.machine;
        // An upgrade applies the patches of the other documents afterwards.
        let [old_patches, new_patches] = [kubeadm, &spec.kubeadm].map(|kubeadm| {
            let patches = kubeadm.iter().flat_map(|kubeadm| &kubeadm.patches);
            patches.filter(|patch| {
                matches!(
                    patch.target,
                    KubeadmDocument::InitConfiguration | KubeadmDocument::JoinConfiguration
                )
            })
        });
        let fields = [
            ("network.podCIDR", *pod_cidr == spec.network.pod_cidr),
            ("network.serviceCIDR", *service_cidr == spec.network.service_cidr),
            ("network.dnsDomain", *dns_domain == spec.network.dns_domain),
            ("cni.type", *cni == spec.cni.type_),
            ("kubeadm", old_patches.eq(new_patches)),
            (
                "controlPlane.machine",
                (disk.bytes(), extra_disks) == (machine.disk.bytes(), &machine.extra_disks),
            ),
        ];
        fields.into_iter().find(|(_, is_same)| !is_same).map(|(field, _)| field)
    }
}
