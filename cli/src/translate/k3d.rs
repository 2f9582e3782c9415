//! Reads a configuration of k3d (<https://k3d.io/stable/usage/configfile/>).

use std::iter::repeat_n;

use seedbed_crds::KubeadmDocument::{ClusterConfiguration, InitConfiguration, JoinConfiguration};
use serde_json::json;

use super::{
    ReadMounted,
    containerd::{self, OWN_REGISTRY},
    draft::Draft,
    kubeadm::Setting,
    parse_yaml,
    source::{Fields, Item},
};
use crate::blueprint::{parse_port, push};

/// What k3s brings along, and the add-ons that take its place.
const COMPONENTS: [(&str, &str); 4] = [
    ("servicelb", "metallb"),
    ("local-storage", "local-path-provisioner"),
    ("metrics-server", "metrics-server"),
    ("traefik", "traefik"),
];

pub(super) fn read<'a>(mut file: Fields<'a>, read: ReadMounted) -> Draft<'a> {
    let (servers, agents) = (file.take("servers"), file.take("agents").number().unwrap_or(0));
    let roles = repeat_n(true, servers.number().unwrap_or(1).into()).chain(repeat_n(false, agents.into()));
    let mut draft = Draft::new(roles, servers);
    for server in draft.nodes.iter_mut().filter(|node| node.is_control_plane) {
        server.spec["nodeTaints"] = json!([]);
    }
    draft.blueprint.name =
        file.take("metadata").fields().take("name").text().or_else(|| Some("k3s-default".to_owned()));
    draft.spec()["addons"] = COMPONENTS.iter().map(|(_, addon)| json!({"name": addon})).collect();
    draft.read_image(&file.take("image"), "rancher/k3s");
    let mut api = file.take("kubeAPI").fields();
    draft.publish_api_server(&api.take("hostIP"), &api.take("hostPort"));
    api.take("host").text().inspect(|name| draft.add_name_of_api_server(name));
    for item in file.take("ports").list() {
        let mut fields = item.fields();
        // A port leads to whichever load balancer or node has it.
        fields.ignore(&["nodeFilters"]);
        match parse_port(&fields.take("port").text().unwrap_or_default()) {
            Ok(port) => draft.add_port(port, &item),
            Err(expected) => item.lose(expected),
        }
    }
    for item in file.take("volumes").list() {
        let mut fields = item.fields();
        let nodes = selected(&fields.take("nodeFilters"), &draft);
        match fields.take("volume").text().unwrap_or_default().split(':').collect::<Vec<_>>().as_slice() {
            [source, path, mode @ ..] => draft.add_mount((source, path), mode == ["ro"], &nodes, &item, read),
            _ => item.lose("expected SOURCE:PATH"),
        }
    }
    registries(file.take("registries").fields(), &mut draft);
    options(file.take("options").fields(), &mut draft);
    file.lose("network", "each cluster has a network of its own, without Docker's containers: remove it");
    file.lose("subnet", "set spec.network.nodeCIDR to a range in nodeAddressRange of the host");
    file.lose("env", "for a proxy, set spec.containerd.proxy; for other variables, write a drop-in of systemd with spec.files");
    file.lose("files", "put them into spec.files, and manifests into spec.addons");
    for item in file.take("hostAliases").list() {
        let mut alias = item.fields();
        let entry = json!({"ip": alias.take("ip").value, "hostnames": alias.take("hostnames").value});
        push(&mut draft.spec()["hostAliases"], entry);
    }
    file.note("token", "left out, because nodes join with tokens that the operator creates");
    draft
}

fn registries(mut fields: Fields, draft: &mut Draft) {
    fields.note("create", &format!("left out, because {OWN_REGISTRY}"));
    fields.lose("use", &format!("nodes do not reach Docker's containers by name: {OWN_REGISTRY}"));
    let config = fields.take("config");
    let Some(text) = config.text() else { return };
    let parsed =
        parse_yaml(&text).ok().and_then(|mut documents| documents.pop()).filter(serde_json::Value::is_object);
    let Some(parsed) = parsed else {
        return config.lose("expected the content of a registries.yaml, not its path");
    };
    let mut config = config.with(parsed).fields();
    for (registry, mirror) in config.take("mirrors").entries() {
        containerd::add_mirror(&registry, &mirror.fields().take("endpoint"), draft.spec());
    }
    config.lose(
        "configs",
        "put authorities into spec.containerd.trustedCAs, and passwords into imagePullSecrets",
    );
}

fn options<'a>(mut fields: Fields<'a>, draft: &mut Draft<'a>) {
    for name in ["k3d", "kubeconfig"] {
        fields.note(name, "left out, because these options are about the command k3d");
    }
    let mut k3s = fields.take("k3s").fields();
    for (list, name) in [("nodeLabels", "label"), ("extraArgs", "arg")] {
        for item in k3s.take(list).list() {
            let mut entry = item.fields();
            let (text, nodes) =
                (entry.take(name).text().unwrap_or_default(), selected(&entry.take("nodeFilters"), draft));
            let (flag, value) = if name == "label" {
                ("--node-label", text.as_str())
            } else {
                text.split_once(['=', ' ']).unwrap_or((&text, ""))
            };
            argument(flag, value, &nodes, &item.with(value.into()), draft);
        }
    }
    let mut runtime = fields.take("runtime").fields();
    for (name, is_control_plane) in [("serversMemory", true), ("agentsMemory", false)] {
        let Some(size) = runtime.take(name).text().filter(|size| !size.is_empty()) else { continue };
        // Docker's units are powers of 1024.
        let size = size.to_uppercase().trim_end_matches(['B', 'I']).to_owned();
        let size = if size.ends_with(['K', 'M', 'G']) { format!("{size}i") } else { size };
        for node in draft.nodes.iter_mut().filter(|node| node.is_control_plane == is_control_plane) {
            node.spec["machine"]["memory"] = size.as_str().into();
        }
    }
    runtime.note("labels", "left out, because nodes are no containers of Docker");
}

/// Returns the nodes that filters such as `server:0`, `agent:1-2,4` and `all` select. Without any, returns all.
fn selected(filters: &Item, draft: &Draft) -> Vec<usize> {
    let filters: Vec<String> = filters.list().iter().filter_map(Item::text).collect();
    let servers = draft.nodes.iter().filter(|node| node.is_control_plane).count();
    let matches = |filter: &str, index: usize| {
        let (role, number) = if index < servers { ("server", index) } else { ("agent", index - servers) };
        let mut parts = filter.split(':');
        let contains = |range: &str| {
            let (first, last) = range.split_once('-').unwrap_or((range, range));
            (first.parse().unwrap_or(0)..=last.parse().unwrap_or(usize::MAX)).contains(&number)
        };
        parts.next().is_some_and(|group| group == "all" || group.trim_end_matches('s') == role)
            && parts.next().is_none_or(|ranges| ranges.split(',').any(contains))
    };
    (0..draft.nodes.len())
        .filter(|index| filters.is_empty() || filters.iter().any(|filter| matches(filter, *index)))
        .collect()
}

/// Translates a flag of k3s.
fn argument<'a>(flag: &str, value: &str, nodes: &[usize], item: &Item<'a>, draft: &mut Draft<'a>) {
    let (name, inner) = value.trim_start_matches('-').split_once('=').unwrap_or((value, "true"));
    let inner = item.with(inner.into());
    let of_component =
        |component| Setting::argument(ClusterConfiguration, &[component, "extraArgs"], name, &inner);
    let of_kubelet =
        |target| Setting::argument(target, &["nodeRegistration", "kubeletExtraArgs"], name, &inner);
    match (flag, value) {
        ("--disable", _) => {
            for name in value.split(',') {
                match (COMPONENTS.iter().find(|(own, _)| *own == name), draft.spec()["addons"].as_array_mut())
                {
                    (Some((_, addon)), Some(addons)) => addons.retain(|found| found["name"] != *addon),
                    _ => item.lose(format!("{name} cannot be disabled this way: see skipPhases of kubeadm")),
                }
            }
        }
        ("--tls-san", _) => value.split(',').for_each(|name| draft.add_name_of_api_server(name)),
        ("--cluster-cidr", _) => draft.set_range("podCIDR", item),
        ("--service-cidr", _) => draft.set_range("serviceCIDR", item),
        ("--cluster-domain", _) => draft.spec()["network"]["dnsDomain"] = value.into(),
        ("--flannel-backend", "none") => draft.spec()["cni"]["type"] = "None".into(),
        // No cluster enforces them without an add-on.
        ("--disable-network-policy", _) => {}
        ("--disable-kube-proxy", _) => {
            draft.add(
                Setting::entry(InitConfiguration, &["skipPhases"], item.with("addon/kube-proxy".into())),
                None,
            );
        }
        ("--node-label", _) => draft.add_label(value, nodes),
        ("--kube-apiserver-arg", _) => draft.add(of_component("apiServer"), None),
        ("--kube-controller-manager-arg", _) => draft.add(of_component("controllerManager"), None),
        ("--kube-scheduler-arg", _) => draft.add(of_component("scheduler"), None),
        ("--kubelet-arg", _) if nodes.len() == draft.nodes.len() => {
            draft.add(of_kubelet(InitConfiguration), None);
            draft.add(of_kubelet(JoinConfiguration), None);
        }
        ("--kubelet-arg", _) => {
            for node in nodes {
                draft.add(
                    of_kubelet(if *node == 0 { InitConfiguration } else { JoinConfiguration }),
                    Some(*node),
                );
            }
        }
        _ => item.lose(format!("kubeadm has nothing like {flag} of k3s: see the fields of DevCluster")),
    }
}
