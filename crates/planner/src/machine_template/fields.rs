//! The fields of the specs that a machine is created from.

use std::collections::BTreeMap;

use seedbed_crds::{
    ApiServer, Cni, CniType, Containerd, ControlPlane, DevClusterSpec, KubeadmDocument, KubeadmPatch,
    KubeadmSettings, LocalReference, MachineResources, MachineRole, Network, NodeFile, NodePoolSpec,
    NodeTaint, Ssh,
};

/// The input of all hashes of a template. Each hash destructures it without `..`, so that none can forget a new field.
pub(super) struct Fields<'a> {
    pub role: MachineRole,
    pub version: &'a str,
    pub release_ref: &'a Option<LocalReference>,
    pub network: &'a Network,
    pub cni: CniType,
    pub feature_gates: &'a BTreeMap<String, bool>,
    pub api_server: &'a Option<ApiServer>,
    pub containerd: &'a Option<Containerd>,
    pub ssh: &'a Option<Ssh>,
    pub machine: &'a MachineResources,
    pub taints: Option<&'a Vec<NodeTaint>>,
    pub files: Vec<&'a NodeFile>,
    pub pre_commands: Vec<&'a String>,
    pub post_commands: Vec<&'a String>,
    /// The patches that affect machines with this role.
    pub patches: Vec<&'a KubeadmPatch>,
}

impl<'a> Fields<'a> {
    /// Returns the fields for the machines of the pool, or without one for those of the control plane.
    pub fn of(cluster: &'a DevClusterSpec, pool: Option<&'a NodePoolSpec>) -> Self {
        let mut fields = Self::of_control_plane(cluster);
        if let Some(pool) = pool {
            fields.use_pool(pool);
        }
        fields.files = cluster.files_of(pool).collect();
        fields.patches.retain(|patch| applies_to_role(patch.target, fields.role));
        fields
    }

    fn of_control_plane(cluster: &'a DevClusterSpec) -> Self {
        let DevClusterSpec {
            version,
            release_ref,
            control_plane,
            network,
            // Helm updates the pod network on running nodes.
            cni: Cni { type_: cni, values: _ },
            feature_gates,
            api_server,
            kubeadm,
            containerd,
            pre_kubeadm_commands,
            post_kubeadm_commands,
            ssh,
            // `files_of` adds the files of the role to these.
            files: _,
            // These say where the machines run, and where their disks come from.
            host_ref: _,
            host_selector: _,
            source: _,
            // It cannot change.
            control_plane_endpoint: _,
            // These take effect outside of the machines.
            ports: _,
            host_aliases: _,
            addons: _,
            // These say what the operator does with existing machines.
            machine_health_check: _,
            paused: _,
            power_state: _,
            hibernation: _,
            expire_after: _,
            deletion_policy: _,
            final_snapshot: _,
            upgrade: _,
            upgrade_history_limit: _,
        } = cluster;
        let ControlPlane {
            machine,
            node_taints,
            // `files_of` returns these.
            files: _,
            // The operator updates the labels of running nodes.
            node_labels: _,
            // A further zone must not replace the machines in the others.
            zones: _,
            // Existing nodes keep their names.
            node_names: _,
            // These say which machines exist.
            replicas: _,
            recover_from: _,
            local_volume_policy: _,
        } = control_plane;
        Self {
            role: MachineRole::ControlPlane,
            version,
            release_ref,
            network,
            cni: *cni,
            feature_gates,
            api_server,
            containerd,
            ssh,
            machine,
            taints: node_taints.as_ref(),
            files: Vec::new(),
            pre_commands: pre_kubeadm_commands.iter().collect(),
            post_commands: post_kubeadm_commands.iter().collect(),
            patches: kubeadm.iter().flat_map(|KubeadmSettings { patches }| patches).collect(),
        }
    }

    fn use_pool(&mut self, pool: &'a NodePoolSpec) {
        let NodePoolSpec {
            machine,
            node_taints,
            kubeadm,
            pre_kubeadm_commands,
            post_kubeadm_commands,
            // `files_of` returns these.
            files: _,
            // The operator updates the labels of running nodes.
            node_labels: _,
            // A further zone must not replace the machines in the others.
            zones: _,
            // Existing nodes keep their names.
            node_names: _,
            // These say which machines exist, and where their disks come from.
            cluster_ref: _,
            source: _,
            replicas: _,
            // These say when and how machines are upgraded or replaced.
            hold_version: _,
            upgrade_strategy: _,
            strategy: _,
            local_volume_policy: _,
            drain_timeout_seconds: _,
        } = pool;
        self.role = MachineRole::Worker;
        self.machine = machine;
        self.taints = Some(node_taints);
        self.pre_commands.extend(pre_kubeadm_commands);
        self.post_commands.extend(post_kubeadm_commands);
        self.patches.extend(kubeadm.iter().flat_map(|KubeadmSettings { patches }| patches));
    }
}

/// Returns true if a patch of that document affects machines with that role.
fn applies_to_role(target: KubeadmDocument, role: MachineRole) -> bool {
    match target {
        KubeadmDocument::JoinConfiguration => role == MachineRole::Worker,
        KubeadmDocument::InitConfiguration
        | KubeadmDocument::ClusterConfiguration
        | KubeadmDocument::KubeProxyConfiguration => role == MachineRole::ControlPlane,
        KubeadmDocument::KubeletConfiguration => true,
    }
}
