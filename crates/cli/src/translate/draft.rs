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
    kubeadm::{self, Setting},
    place::Place,
    source::Item,
};
use crate::{
    blueprint::{Blueprint, push},
    releases::version_of_image,
};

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
    /// Entries of `spec.ports` that Docker would publish on all addresses.
    pub(super) ports_on_loopback: Vec<(Value, Item<'a>)>,
    /// Ports of the computer from which nodes pull images.
    pub(super) mirrors_on_computer: Vec<(u16, Item<'a>)>,
    /// Components of the control plane, with paths on the node that their arguments name.
    pub(super) paths_of_components: Vec<(String, Item<'a>)>,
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
            ports_on_loopback: Vec::new(),
            mirrors_on_computer: Vec::new(),
            paths_of_components: Vec::new(),
        }
    }

    pub(super) fn spec(&mut self) -> &mut Value {
        &mut self.blueprint.spec
    }

    pub(super) fn read_image(&mut self, image: &Item) {
        let Some(text) = image.text().filter(|text| !text.is_empty()) else { return };
        match (image.check(version_of_image(&text)), &self.blueprint.version) {
            (None, _) => {}
            (Some(None), _) => image.note("the cluster uses the newest version that the seed cluster has"),
            (Some(Some(version)), Some(other)) if version != other => {
                image.lose(format!("all nodes must start with the same version, {other}"));
            }
            (Some(Some(version)), _) => self.blueprint.version = Some(version.to_owned()),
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

    pub(super) fn add_mount(&mut self, entry: &Value, place: &Place) {
        self.add_at_path(&["machine", "mounts"], "nodePath", entry, place);
    }

    pub(super) fn add_file(&mut self, entry: &Value, place: &Place) {
        self.add_at_path(&["files"], "path", entry, place);
    }

    /// Adds an entry to a list of nodes, unless they have another with the same value in the field `key`.
    fn add_at_path(&mut self, list: &[&str], key: &str, entry: &Value, place: &Place) {
        let has_control_plane = place.nodes.iter().any(|index| self.nodes[*index].is_control_plane);
        for (index, node) in self.nodes.iter_mut().enumerate() {
            if !place.nodes.contains(&index) {
                if !(has_control_plane && node.is_control_plane) {
                    continue;
                }
                place
                    .origin
                    .note("all control plane nodes have the same settings, so this applies to all of them");
            }
            if is_hidden(entry, &node.spec) {
                place.origin.lose("a mounted directory would hide a file: put the file into that directory on your computer");
                continue;
            }
            let entries = super::field(&mut node.spec, list);
            if entries
                .as_array()
                .into_iter()
                .flatten()
                .any(|other| other[key] == entry[key] && other != entry)
            {
                place.origin.lose(format!(
                    "an earlier entry has {} for this node, or for another control plane node: keep one of them",
                    place.path.display()
                ));
            } else {
                push(entries, entry.clone());
            }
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
                .note(format!("ignored, because this node does not read a {}", setting.target.kind()));
        }
        if setting.is_temporary_etcd_directory() {
            return setting.item.note("ignored: etcd stays on the disk of the node, so that it survives restarts and is part of snapshots");
        }
        if setting.selects_external_cloud_provider() {
            self.blueprint.has_external_cloud_provider = true;
            setting.item.note("pods stay Pending until you install your cloud provider, so the command does not wait for the add-ons");
        }
        if self.set_field(&setting, &readers) {
            return;
        }
        match node.filter(|node| Some(*node) != first).and_then(|node| self.nodes.get_mut(node)) {
            None => self.settings.push(setting),
            Some(node) if node.is_control_plane => {
                setting.item.lose("only the first control plane node can have its own settings: set this for the whole cluster");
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
        let Self {
            mut blueprint, mut nodes, origin, settings, ports_on_loopback, mirrors_on_computer, ..
        } = self;
        for (port, endpoint) in mirrors_on_computer {
            open_mirror(port, &endpoint, &mut blueprint.spec);
        }
        for (port, item) in ports_on_loopback {
            if blueprint.spec["ports"].as_array().is_some_and(|ports| ports.contains(&port)) {
                item.note(
                    "only this computer can reach the port; to allow other computers, publish it on the address 0.0.0.0",
                );
            }
        }
        share_files(&mut nodes, &mut blueprint.spec);
        let (control_planes, workers): (Vec<_>, Vec<_>) =
            nodes.into_iter().partition(|node| node.is_control_plane);
        let mut control_plane = control_planes.first().map_or(json!({}), |first| first.spec.clone());
        if control_planes.iter().any(|node| node.spec != control_plane) {
            origin.note("all control plane nodes have the same settings, so they all get the labels and taints of the first one");
        }
        match control_planes.len() {
            1 => {}
            count @ (3 | 5) => control_plane["replicas"] = count.into(),
            count => origin.lose(format!("found {count} control plane nodes, expected 1, 3 or 5")),
        }
        let patches = kubeadm::for_cluster(&settings, control_plane["replicas"].is_null());
        set_patches(&mut blueprint.spec, &patches);
        if control_plane != json!({}) {
            blueprint.spec["controlPlane"] = control_plane;
        }
        let mut groups: Vec<(Value, u32)> = Vec::new();
        for Node { mut spec, settings, .. } in workers {
            set_patches(&mut spec, &kubeadm::for_pool(&settings, &patches));
            let position = groups.iter().position(|(other, _)| *other == spec).unwrap_or(groups.len());
            blueprint.pools_of_workers.push(position);
            match groups.get_mut(position) {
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

/// Returns true if, with this file or mount, the node has a file below a mount.
fn is_hidden(entry: &Value, node: &Value) -> bool {
    let hides = |mount: &Value, file: &Value| {
        let paths = mount["nodePath"].as_str().zip(file["path"].as_str());
        paths.is_some_and(|(directory, path)| Path::new(path).starts_with(directory))
    };
    let lists = [&node["files"], &node["machine"]["mounts"]];
    lists
        .into_iter()
        .filter_map(Value::as_array)
        .flatten()
        .any(|other| hides(entry, other) || hides(other, entry))
}

/// Moves the files that all nodes have to the cluster, so that later pools get them too.
fn share_files(nodes: &mut [Node], spec: &mut Value) {
    let files_of = |node: &Node| node.spec["files"].as_array().cloned().unwrap_or_default();
    let mut shared = nodes.first().map(files_of).unwrap_or_default();
    shared.retain(|file| nodes.iter().all(|node| files_of(node).contains(file)));
    for node in nodes {
        let own: Vec<Value> = files_of(node).into_iter().filter(|file| !shared.contains(file)).collect();
        node.spec.as_object_mut().and_then(|fields| fields.remove("files"));
        for file in own {
            push(&mut node.spec["files"], file);
        }
    }
    for file in shared {
        push(&mut spec["files"], file);
    }
}

fn set_patches(spec: &mut Value, patches: &[KubeadmPatch]) {
    for patch in patches {
        push(&mut spec["kubeadm"]["patches"], json!({"target": patch.target, "patch": patch.patch}));
    }
}

/// Lets nodes reach a mirror at this port of the computer, or says what that takes.
fn open_mirror(port: u16, endpoint: &Item, spec: &mut Value) {
    let ports = spec.get_mut("ports").and_then(Value::as_array_mut).into_iter().flatten();
    match ports.filter(|entry| entry["hostPort"] == port).collect::<Vec<_>>().as_mut_slice() {
        [] => endpoint.note(format!(
            "nodes reach port {port} of your computer only if the process behind it listens on all addresses"
        )),
        [entry] if entry["address"].is_null() => {
            entry["address"] = "0.0.0.0".into();
            endpoint.note(format!("port {port} is published on all addresses, as in Docker, so that nodes can reach it; other computers can reach it too"));
        }
        entries if entries.iter().any(|entry| entry["address"] == "0.0.0.0" || entry["address"] == "::") => {}
        _ => endpoint.lose(format!(
            "nodes cannot reach port {port} on the address on which it is published: use 0.0.0.0"
        )),
    }
}
