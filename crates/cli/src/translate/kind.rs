//! Reads a configuration of kind (<https://kind.sigs.k8s.io/docs/user/configuration/>).

use std::collections::BTreeMap;

use seedbed_crds::{
    BuiltInAddon,
    KubeadmDocument::{
        ClusterConfiguration, InitConfiguration, KubeProxyConfiguration, KubeletConfiguration,
    },
};
use serde_json::json;

use super::{
    computer::Computer,
    containerd,
    draft::Draft,
    kubeadm::{self, Setting},
    mounts,
    place::Place,
    ports,
    source::{Fields, Item},
};
use crate::notation::{node_path, port_entry};

pub(super) fn read<'a>(mut file: Fields<'a>, computer: &Computer) -> Draft<'a> {
    let list = file.take("nodes");
    let mut nodes: Vec<Fields> = list.list().iter().map(Item::fields).collect();
    let roles: Vec<bool> = nodes.iter_mut().map(is_control_plane).collect();
    let mut draft = Draft::new(if roles.is_empty() { vec![true] } else { roles }, list);
    draft.blueprint.name =
        file.take("name").text().filter(|name| !name.is_empty()).or_else(|| Some("kind".to_owned()));
    draft.spec()["addons"] = json!([{"name": BuiltInAddon::LocalPathProvisioner.name()}]);
    draft.blueprint.expects_defaults_of_kind = true;
    networking(file.take("networking").fields(), &mut draft);
    if let Some(apis) = joined(&file.take("runtimeConfig")) {
        draft.add(
            Setting::argument(ClusterConfiguration, &["apiServer", "extraArgs"], "runtime-config", &apis),
            None,
        );
    }
    patches(&mut file, None, &mut draft);
    containerd::read_patches(
        &file.take("containerdConfigPatches"),
        &file.take("containerdConfigPatchesJSON6902"),
        &mut draft,
    );
    let mut first_nodes = BTreeMap::new();
    for (index, mut node) in nodes.into_iter().enumerate() {
        draft.read_image(&node.take("image"));
        for (key, value) in node.take("labels").entries() {
            draft.add_label(&format!("{key}={}", value.text().unwrap_or_default()), &[index]);
        }
        patches(&mut node, Some(index), &mut draft);
        for item in node.take("extraPortMappings").list() {
            if port(&item, &mut draft).is_some_and(|port| *first_nodes.entry(port).or_insert(index) != index)
            {
                item.note("another node has this containerPort too, and both ports are forwarded to the first node that accepts it");
            }
        }
        for item in node.take("extraMounts").list() {
            mount(&item, index, computer, &mut draft);
        }
    }
    feature_gates(&file.take("featureGates"), &mut draft);
    draft
}

fn mount(item: &Item, node: usize, computer: &Computer, draft: &mut Draft) {
    let mut fields = item.fields();
    fields.note("selinuxRelabel", "ignored, because nodes do not use SELinux");
    let propagation = fields.take("propagation");
    if propagation.text().is_some_and(|mode| !["", "None"].contains(&mode.as_str())) {
        propagation.lose("mount propagation between your computer and the nodes is not supported: remove it");
    }
    let is_read_only = fields.take("readOnly").flag() == Some(true);
    let source = fields.take("hostPath").text().filter(|source| !source.is_empty());
    let Some((source, path)) = source.zip(fields.take("containerPath").text().as_deref().and_then(node_path))
    else {
        return item.lose("expected hostPath, and an absolute containerPath");
    };
    if let Some(source) = mounts::locate(&source, computer, item) {
        mounts::add(&source, &Place { path, nodes: vec![node], is_read_only, origin: item.clone() }, draft);
    }
}

fn is_control_plane(node: &mut Fields) -> bool {
    let role = node.take("role");
    match role.text().as_deref() {
        None | Some("" | "control-plane") => true,
        Some("worker") => false,
        Some(other) => {
            role.lose(format!("unknown role \"{other}\": expected control-plane or worker"));
            false
        }
    }
}

fn networking<'a>(mut fields: Fields<'a>, draft: &mut Draft<'a>) {
    let family = fields.take("ipFamily");
    if family.text().is_some_and(|family| !["", "ipv4"].contains(&family.as_str())) {
        family.lose("clusters have only IPv4 addresses: remove it");
    }
    ports::publish_api_server(&fields.take("apiServerAddress"), &fields.take("apiServerPort"), draft);
    draft.set_range("podCIDR", &fields.take("podSubnet"));
    draft.set_range("serviceCIDR", &fields.take("serviceSubnet"));
    if fields.take("disableDefaultCNI").flag() == Some(true) {
        draft.spec()["cni"]["type"] = "None".into();
    }
    let mode = fields.take("kubeProxyMode");
    match mode.text().as_deref() {
        None | Some("") => {}
        Some("none") => draft.add(
            Setting::entry(InitConfiguration, &["skipPhases"], mode.with("addon/kube-proxy".into())),
            None,
        ),
        Some(_) => draft.add(Setting::new(KubeProxyConfiguration, &["mode"], mode), None),
    }
    match fields.take("dnsSearch") {
        search if search.is_set() => {
            search.lose("nodes search only the domain of their cluster: set dnsConfig.searches of your pods");
        }
        search if search.value.is_array() => {
            search.note("nodes search the domain of their cluster, not the search domains of your computer");
        }
        _ => {}
    }
}

/// Returns a map as the value of an argument, such as `A=true,B=false`.
fn joined<'a>(map: &Item<'a>) -> Option<Item<'a>> {
    let pairs: Vec<String> =
        map.entries().iter().filter_map(|(name, value)| Some(format!("{name}={}", value.text()?))).collect();
    (!pairs.is_empty()).then(|| map.with(pairs.join(",").into()))
}

fn feature_gates<'a>(gates: &Item<'a>, draft: &mut Draft<'a>) {
    let Some(argument) = joined(gates) else { return };
    gates.note(
        "the cluster does not start if one of these feature gates was removed from its Kubernetes version",
    );
    if !draft.has_argument(ClusterConfiguration, "feature-gates") {
        for (name, value) in gates.entries() {
            value.flag().inspect(|is_on| draft.spec()["featureGates"][name] = json!(is_on));
        }
        return;
    }
    // A patch gives one component other gates, which the operator refuses beside the field.
    for component in ["apiServer", "controllerManager", "scheduler"] {
        draft.add_default(Setting::argument(
            ClusterConfiguration,
            &[component, "extraArgs"],
            "feature-gates",
            &argument,
        ));
    }
    for (name, value) in gates.entries() {
        for target in [KubeletConfiguration, KubeProxyConfiguration] {
            draft.add_default(Setting::new(target, &["featureGates", &name], value.clone()));
        }
    }
}

fn patches<'a>(fields: &mut Fields<'a>, node: Option<usize>, draft: &mut Draft<'a>) {
    let merges = fields.take("kubeadmConfigPatches").list();
    let operations = fields.take("kubeadmConfigPatchesJSON6902").list();
    for setting in merges
        .iter()
        .flat_map(kubeadm::of_merge_patch)
        .chain(operations.iter().flat_map(kubeadm::of_json_patch))
    {
        draft.add(setting, node);
    }
}

/// Returns the port on the node.
fn port<'a>(item: &Item<'a>, draft: &mut Draft<'a>) -> Option<u16> {
    let mut fields = item.fields();
    let host_port = ports::host_port(&fields.take("hostPort"));
    let port = fields.take("containerPort").number().filter(|number| *number != 0);
    let [address, protocol] =
        ["listenAddress", "protocol"].map(|name| fields.take(name).text().filter(|text| !text.is_empty()));
    let port = item.check(port.ok_or("expected a containerPort"))?;
    let mut entry = item.check(port_entry(host_port?, port, protocol.as_deref().unwrap_or("TCP")))?;
    match address {
        Some(address) => entry["address"] = address.into(),
        None => draft.ports_on_loopback.push((entry.clone(), item.clone())),
    }
    ports::add(entry, item, draft);
    Some(port)
}
