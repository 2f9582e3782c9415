//! Collects nodes and settings, as kind and k3d list them, and groups them into a control plane and pools.

use std::path::Path;

use seedbed_crds::{
    KubeadmDocument::{
        self, ClusterConfiguration, InitConfiguration, JoinConfiguration, KubeletConfiguration,
    },
    KubeadmPatch,
};
use serde_json::{Value, json};

use super::{
    Mounted, ReadMounted,
    kubeadm::{self, Setting},
    source::Item,
};
use crate::blueprint::{Blueprint, mount, push};

pub(super) struct Node<'a> {
    pub(super) is_control_plane: bool,
    /// Fields that a control plane and a pool have in common.
    pub(super) spec: Value,
    /// The patches of a worker.
    settings: Vec<Setting<'a>>,
}

pub(super) struct Draft<'a> {
    pub(super) blueprint: Blueprint,
    pub(super) nodes: Vec<Node<'a>>,
    /// Where the file lists the nodes.
    origin: Item<'a>,
    settings: Vec<Setting<'a>>,
}

impl<'a> Draft<'a> {
    /// Starts with nodes, for each of which `roles` says whether it is a control plane.
    pub(super) fn new(roles: impl IntoIterator<Item = bool>, origin: Item<'a>) -> Self {
        let node = |is_control_plane| Node { is_control_plane, spec: json!({}), settings: Vec::new() };
        Self {
            blueprint: Blueprint::default(),
            nodes: roles.into_iter().map(node).collect(),
            origin,
            settings: Vec::new(),
        }
    }

    pub(super) fn spec(&mut self) -> &mut Value {
        &mut self.blueprint.spec
    }

    /// Takes the version from an image such as `kindest/node:v1.35.4@sha256:…` or `rancher/k3s:v1.35.4-k3s1`.
    pub(super) fn read_image(&mut self, image: &Item, repository: &str) {
        let Some(text) = image.text() else { return };
        let tag =
            text.split_once(&format!("{repository}:")).and_then(|(_, tag)| tag.split(['@', '-', '+']).next());
        match (tag.filter(|tag| tag.starts_with("v1.")), &self.blueprint.version) {
            (None, _) => image.lose("nodes run Seedbed's guest image: choose Kubernetes with --version, and add to it with spec.files"),
            (Some(tag), Some(other)) if tag != other => image.lose(format!("all nodes start with one version, {other}")),
            (Some(tag), _) => self.blueprint.version = Some(tag.to_owned()),
        }
    }

    /// Sets `podCIDR` or `serviceCIDR` to the IPv4 range in the item.
    pub(super) fn set_range(&mut self, field: &str, item: &Item) {
        for range in item.text().iter().flat_map(|text| text.split(',')).map(str::trim) {
            if range.contains(':') {
                item.lose(format!("clusters have only IPv4 addresses: remove {range}"));
            } else if !range.is_empty() {
                self.spec()["network"][field] = range.into();
            }
        }
    }

    /// Returns true if a patch of the cluster has an argument with this name.
    pub(super) fn has_argument(&self, target: KubeadmDocument, name: &str) -> bool {
        self.settings.iter().any(|setting| setting.target == target && setting.item.value["name"] == name)
    }

    /// Adds a setting of the cluster that its patches override.
    pub(super) fn add_default(&mut self, setting: Setting<'a>) {
        self.settings.insert(0, setting);
    }

    pub(super) fn add_name_of_api_server(&mut self, name: &str) {
        push(&mut self.spec()["apiServer"]["extraSANs"], name.into());
    }

    pub(super) fn add_port(&mut self, port: Value, origin: &Item) {
        let mut existing = self.blueprint.spec["ports"].as_array().into_iter().flatten();
        if existing.any(|other| other["hostPort"] == port["hostPort"] && *other != port) {
            return origin
                .lose(format!("port {} of the computer can be published only once", port["hostPort"]));
        }
        push(&mut self.spec()["ports"], port);
    }

    pub(super) fn publish_api_server(&mut self, address: &Item, port: &Item) {
        let address_text = address.text().filter(|text| !["", "127.0.0.1"].contains(&text.as_str()));
        let Some(number) = port.number().filter(|number| *number != 0) else {
            if address_text.is_some() {
                address
                    .lose("the API server has an address of its own: to publish it here too, set its port");
            }
            return;
        };
        let mut entry = json!({"hostPort": number, "port": 6443});
        for name in ["localhost", "127.0.0.1"] {
            self.add_name_of_api_server(name);
        }
        if let Some(text) = address_text {
            self.add_name_of_api_server(&text);
            entry["address"] = text.into();
        }
        self.add_port(entry, port);
    }

    /// Mounts a directory of the computer on these nodes, or copies a file to all.
    pub(super) fn add_mount(
        &mut self,
        (source, path): (&str, &str),
        is_read_only: bool,
        nodes: &[usize],
        origin: &Item,
        read: ReadMounted,
    ) {
        match read(Path::new(source)) {
            Mounted::Text(text) if ["PRIVATE KEY", "EncryptionConfiguration", "\"auths\""].iter().any(|mark| text.contains(mark)) => {
                origin.lose(format!("{source} contains a key: put it into a Secret, and name that in contentFrom of spec.files"));
            }
            Mounted::Text(text) => {
                origin.note(format!("all nodes get a copy of {source}, and do not see later edits"));
                push(&mut self.spec()["files"], json!({"path": path, "content": text}));
            }
            Mounted::Directory(directory) => {
                let is_configuration = path.starts_with("/etc/");
                if is_configuration && !is_read_only {
                    origin.note("mounts below /etc are read-only");
                }
                for index in nodes {
                    let entry = mount(&directory, path, is_read_only || is_configuration);
                    push(&mut self.nodes[*index].spec["machine"]["mounts"], entry);
                }
            }
            Mounted::Other(what) => origin.lose(format!(
                "{source} is {what}, and nodes get only directories, and text files up to 64 KiB: name one that exists"
            )),
        }
    }

    /// Adds a setting of one node, or of all.
    pub(super) fn add(&mut self, setting: Setting<'a>, node: Option<usize>) {
        let first = self.nodes.iter().position(|node| node.is_control_plane);
        let reads = |index: &usize| match setting.target {
            JoinConfiguration => Some(*index) != first,
            KubeletConfiguration => true,
            _ => Some(*index) == first,
        };
        let readers: Vec<usize> = (0..self.nodes.len())
            .filter(|index| node.is_none_or(|node| node == *index))
            .filter(reads)
            .collect();
        if node.is_some() && readers.is_empty() {
            return setting
                .item
                .note(format!("left out, because this node does not read a {}", setting.target.kind()));
        }
        if self.set_field(&setting, &readers) {
            return;
        }
        match node.filter(|node| Some(*node) != first).and_then(|node| self.nodes.get_mut(node)) {
            None => self.settings.push(setting),
            Some(node) if node.is_control_plane => {
                setting.item.lose("only the first control plane can have settings of its own: set this for the whole cluster");
            }
            Some(worker) => worker.settings.push(setting),
        }
    }

    /// Returns true if the setting is one for which Seedbed's objects have a field.
    fn set_field(&mut self, setting: &Setting, nodes: &[usize]) -> bool {
        let item = &setting.item;
        match (setting.target, setting.parts().as_slice()) {
            (ClusterConfiguration, ["apiServer", "certSANs"]) => {
                setting
                    .list()
                    .iter()
                    .filter_map(Item::text)
                    .for_each(|name| self.add_name_of_api_server(&name));
            }
            (ClusterConfiguration, ["networking", "podSubnet"]) => self.set_range("podCIDR", item),
            (ClusterConfiguration, ["networking", "serviceSubnet"]) => self.set_range("serviceCIDR", item),
            (ClusterConfiguration, ["networking", "dnsDomain"]) => {
                self.spec()["network"]["dnsDomain"] = item.value.clone();
            }
            (InitConfiguration | JoinConfiguration, ["nodeRegistration", "taints"]) => {
                let taints: Value = setting.list().into_iter().map(|taint| taint.value).collect();
                for index in nodes {
                    self.nodes[*index].spec["nodeTaints"] = taints.clone();
                }
            }
            (_, ["nodeRegistration", "kubeletExtraArgs"]) if item.value["name"] == "node-labels" => {
                for label in item.value["value"].as_str().unwrap_or_default().split(',') {
                    self.add_label(label, nodes);
                }
            }
            _ => return false,
        }
        true
    }

    /// Adds a label that is written as `KEY=VALUE`.
    pub(super) fn add_label(&mut self, label: &str, nodes: &[usize]) {
        let (key, value) = label.split_once('=').unwrap_or((label, ""));
        for index in nodes.iter().filter(|_| !key.trim().is_empty()) {
            self.nodes[*index].spec["nodeLabels"][key.trim()] = value.trim().into();
        }
    }

    pub(super) fn finish(self) -> Blueprint {
        let Self { mut blueprint, nodes, origin, settings } = self;
        let (control_planes, workers): (Vec<_>, Vec<_>) =
            nodes.into_iter().partition(|node| node.is_control_plane);
        let mut control_plane = control_planes.first().map_or(json!({}), |first| first.spec.clone());
        if control_planes.iter().any(|node| node.spec != control_plane) {
            origin.note("control planes are equal, so all get the labels, taints and mounts of the first");
        }
        match control_planes.len() {
            1 => {}
            count @ (3 | 5) => control_plane["replicas"] = count.into(),
            count => origin.lose(format!("found {count} control planes, expected 1, 3 or 5")),
        }
        let patches = kubeadm::for_cluster(&settings, control_plane["replicas"].is_null());
        set_patches(&mut blueprint.spec, &patches);
        if control_plane != json!({}) {
            blueprint.spec["controlPlane"] = control_plane;
        }
        let mut groups: Vec<(Value, u32)> = Vec::new();
        for Node { mut spec, settings, .. } in workers {
            set_patches(&mut spec, &kubeadm::for_pool(&settings, &patches));
            match groups.iter_mut().find(|(other, _)| *other == spec) {
                Some((_, count)) => *count += 1,
                None => groups.push((spec, 1)),
            }
        }
        for (mut spec, count) in groups {
            spec["replicas"] = count.into();
            blueprint.pools.push(spec);
        }
        blueprint
    }
}

fn set_patches(spec: &mut Value, patches: &[KubeadmPatch]) {
    for patch in patches {
        push(&mut spec["kubeadm"]["patches"], json!({"target": patch.target, "patch": patch.patch}));
    }
}
