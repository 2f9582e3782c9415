//! Reads a configuration of k3d (<https://k3d.io/stable/usage/configfile/>).

use std::iter::repeat_n;

use serde_json::{Map, Value, json};

use super::{
    NodeCounts,
    computer::{Computer, Text, read_text},
    containerd::{self, OWN_REGISTRY},
    draft::Draft,
    k3s::{self, COMPONENTS},
    k3s_files, mounts,
    place::Place,
    ports,
    source::{Fields, Item},
};
use crate::{
    blueprint::push,
    notation::{NodeFilter, docker_size, is_read_only, parse_ports},
};

const COMPUTER: &str = "host.k3d.internal";

pub(super) fn read<'a>(mut file: Fields<'a>, computer: &Computer, counts: NodeCounts) -> Draft<'a> {
    let servers = file.take("servers");
    let agents = file.take("agents");
    let count =
        |item: &Item| item.check(u8::try_from(item.number()?).map_err(|_| "expected at most 255 nodes"));
    let roles = repeat_n(true, counts.control_planes.or_else(|| count(&servers)).unwrap_or(1).into())
        .chain(repeat_n(false, counts.workers.or_else(|| count(&agents)).unwrap_or(0).into()));
    let mut draft = Draft::new(roles, servers);
    for server in draft.nodes.iter_mut().filter(|node| node.is_control_plane) {
        server.spec["nodeTaints"] = json!([]);
    }
    let name = file.take("metadata").fields().take("name").text().filter(|name| !name.is_empty());
    draft.blueprint.name = name.or_else(|| Some("k3s-default".to_owned()));
    draft.spec()["addons"] = COMPONENTS.iter().map(|(_, addon)| json!({"name": addon})).collect();
    draft.read_image(&file.take("image"));
    let mut api = file.take("kubeAPI").fields();
    ports::publish_api_server(&api.take("hostIP"), &api.take("hostPort"), &mut draft);
    api.take("host")
        .text()
        .filter(|name| !name.is_empty())
        .inspect(|name| draft.add_name_of_api_server(name));
    for item in file.take("ports").list() {
        port(&item, &mut draft);
    }
    for item in file.take("volumes").list() {
        volume(&item, computer, &mut draft);
    }
    for item in file.take("files").list() {
        copied_file(&item, computer, &mut draft);
    }
    let proxy: Map<_, _> = file.take("env").list().iter().filter_map(|item| variable(item, &draft)).collect();
    if proxy.contains_key("http") || proxy.contains_key("https") {
        draft.spec()["containerd"]["proxy"] = proxy.into();
    }
    registries(file.take("registries").fields(), computer, &mut draft);
    options(file.take("options").fields(), &mut draft);
    host_aliases(&file.take("hostAliases"), &mut draft);
    k3s::add_volumes(&mut draft);
    network(&file.take("network"), &mut draft);
    match file.take("subnet") {
        subnet if subnet.value == "auto" => {
            subnet.note("every cluster gets a free range, and its nodes keep their addresses");
        }
        subnet if subnet.is_set() => {
            subnet.lose("set spec.network.nodeCIDR to a range in nodeAddressRange of the host");
        }
        _ => {}
    }
    file.note("token", "ignored, because nodes join with tokens that the operator creates");
    draft
}

fn network(item: &Item, draft: &mut Draft) {
    match item.text().as_deref() {
        None | Some("") => {}
        Some("host") => item.lose("nodes cannot share the network of your computer: publish ports instead"),
        Some(name) => {
            draft.spec()["network"]["peerGroup"] = name.into();
            item.note("the cluster reaches the other clusters that name this network, but not the Docker containers in it");
        }
    }
}

fn port<'a>(item: &Item<'a>, draft: &mut Draft<'a>) {
    let mut fields = item.fields();
    let filters = fields.take("nodeFilters");
    let parsed = node_filters(&filters);
    let is_for_some = !parsed.is_empty() && !parsed.contains(&NodeFilter::LoadBalancer);
    if is_for_some && matching(&parsed, draft).len() < draft.nodes.len() {
        filters.note("the port is forwarded to a load balancer that has this port, or otherwise to any node that accepts it");
    }
    let Some(entries) = item.check(parse_ports(&fields.take("port").text().unwrap_or_default())) else {
        return;
    };
    for entry in entries.0 {
        if entry["address"].is_null() {
            draft.ports_on_loopback.push((entry.clone(), item.clone()));
        }
        ports::add(entry, item, draft);
    }
}

fn volume<'a>(item: &Item<'a>, computer: &Computer, draft: &mut Draft<'a>) -> Option<()> {
    let mut fields = item.fields();
    let nodes = selected(&fields.take("nodeFilters"), draft);
    let text = fields.take("volume").text().unwrap_or_default();
    let mut parts = text.splitn(3, ':');
    let paths =
        parts.next().filter(|source| !source.is_empty()).zip(parts.next().and_then(k3s_files::destination));
    let (source, path) =
        item.check(paths.ok_or("expected a directory and an absolute path, such as ./data:/data"))?;
    let is_read_only = item.check(is_read_only(parts.next().unwrap_or_default()))?;
    let located = mounts::locate(source, computer, item)?;
    if !source.contains('/') && !source.starts_with(['.', '~']) {
        if !located.exists() {
            item.lose(format!(
                "{source} is a Docker volume, which nodes cannot mount: for a new directory, write ./{source}"
            ));
            return None;
        }
        item.note(format!("nodes mount {}, not the Docker volume {source}", located.display()));
    }
    (!nodes.is_empty()).then(|| {
        k3s_files::add_mount(&located, &Place { path, nodes, is_read_only, origin: item.clone() }, draft);
    })
}

fn copied_file<'a>(item: &Item<'a>, computer: &Computer, draft: &mut Draft<'a>) -> Option<()> {
    let mut fields = item.fields();
    // A comment, which k3d only logs.
    fields.ignore(&["description"]);
    let nodes = selected(&fields.take("nodeFilters"), draft);
    let path = fields.take("destination").text().and_then(|text| k3s_files::destination(&text));
    let paths = fields.take("source").text().zip(path);
    let (source, path) = item.check(paths.ok_or("expected a source, and an absolute path as destination"))?;
    let content = if source.contains('\n') {
        source
    } else {
        item.check(read_text(&computer.of_file.join(source)))?.content
    };
    let place = Place { path, nodes, is_read_only: false, origin: item.clone() };
    (!place.nodes.is_empty()).then(|| k3s_files::add_file(&Text::from(content), &place, draft))
}

/// Returns the field of `containerd.proxy` that an entry of `env` sets.
fn variable(item: &Item, draft: &Draft) -> Option<(String, Value)> {
    let mut fields = item.fields();
    let nodes = selected(&fields.take("nodeFilters"), draft);
    let text = fields.take("envVar").text().unwrap_or_default();
    let (name, value) = text.split_once('=').unwrap_or((&text, ""));
    let (field, value) = item.check(match name.to_ascii_uppercase().trim_start_matches("CONTAINERD_") {
        _ if nodes.is_empty() => return None,
        _ if value.is_empty() => {
            item.note("ignored, because it has no value");
            return None;
        }
        "K3S_DEBUG" => {
            item.note("ignored, because nodes do not run k3s");
            return None;
        }
        "HTTP_PROXY" | "HTTPS_PROXY" if value.contains('@') => {
            Err("a password does not belong in a DevCluster: add a drop-in for containerd.service to spec.files, with contentFrom")
        }
        "HTTP_PROXY" => Ok(("http", proxy_url(value).into())),
        "HTTPS_PROXY" => Ok(("https", proxy_url(value).into())),
        "NO_PROXY" => Ok(("noProxy", value.split([',', ' ']).filter(|host| !host.is_empty()).collect())),
        _ => Err("nodes do not run k3s: to set a variable for the kubelet or containerd, add a systemd drop-in to spec.files"),
    })?;
    item.note("proxy variables apply only to image pulls, on all nodes, and only if HTTP_PROXY or HTTPS_PROXY is set");
    Some((field.to_owned(), value))
}

fn proxy_url(text: &str) -> String {
    if text.contains("://") { text.to_owned() } else { format!("http://{text}") }
}

fn host_aliases(aliases: &Item, draft: &mut Draft) {
    let mut has_computer = false;
    for item in aliases.list() {
        let mut alias = item.fields();
        let names: Vec<String> = alias.take("hostnames").list().iter().filter_map(Item::text).collect();
        has_computer |= names.iter().any(|name| name == COMPUTER);
        match alias.take("ip").text().filter(|_| !names.is_empty()) {
            Some(ip) => push(&mut draft.spec()["hostAliases"], json!({"ip": ip, "hostnames": names})),
            None => item.lose("expected ip and hostnames"),
        }
    }
    if !has_computer {
        push(&mut draft.spec()["hostAliases"], json!({"hostnames": [COMPUTER]}));
    }
}

fn registries<'a>(mut fields: Fields<'a>, computer: &Computer, draft: &mut Draft<'a>) {
    let create = fields.take("create");
    if create.value["volumes"].as_array().is_some_and(|volumes| !volumes.is_empty()) {
        create.note(format!("ignored, and nothing is stored in its volumes, because {OWN_REGISTRY}"));
    } else if create.is_set() {
        create.note(format!("ignored, because {OWN_REGISTRY}"));
    }
    fields.lose("use", &format!("nodes cannot reach Docker containers by name: {OWN_REGISTRY}"));
    let config = fields.take("config");
    let text = match config.text().filter(|text| !text.is_empty()) {
        Some(path) if !path.contains('\n') && !path.starts_with('{') => {
            config.check(computer.locate(&path).and_then(|path| read_text(&path))).map(|text| text.content)
        }
        text => text,
    };
    text.inspect(|text| containerd::read_registries(text, &config, draft));
}

fn options<'a>(mut fields: Fields<'a>, draft: &mut Draft<'a>) {
    fields.note("k3d", "ignored, because these options apply to the k3d command and its containers; --timeout sets how long this command waits");
    fields.note("kubeconfig", "ignored: this command always adds the context of the cluster, and selects it");
    let mut k3s = fields.take("k3s").fields();
    for (list, name) in [("nodeLabels", "label"), ("extraArgs", "arg")] {
        for item in k3s.take(list).list() {
            let mut entry = item.fields();
            let text = entry.take(name).text().unwrap_or_default();
            let nodes = selected(&entry.take("nodeFilters"), draft);
            let (flag, value) = if name == "label" {
                ("node-label", text.as_str())
            } else {
                text.split_once(['=', ' ']).unwrap_or((&text, ""))
            };
            k3s::argument(flag.trim_start_matches('-'), value, &nodes, &item, draft);
        }
    }
    let mut runtime = fields.take("runtime").fields();
    for (name, is_control_plane) in [("serversMemory", true), ("agentsMemory", false)] {
        let item = runtime.take(name);
        let Some(text) = item.text().filter(|size| !size.is_empty()) else { continue };
        let Some(size) = item.check(docker_size(&text).ok_or("expected a size such as 4g")) else { continue };
        if !draft.nodes.iter().any(|node| node.is_control_plane == is_control_plane) {
            item.note("ignored, because the cluster has no such nodes");
        }
        for node in draft.nodes.iter_mut().filter(|node| node.is_control_plane == is_control_plane) {
            node.spec["machine"]["memory"] = size.as_str().into();
        }
    }
    runtime.note("labels", "ignored, because nodes are not Docker containers");
    runtime.lose("gpuRequest", "nodes cannot use your computer's devices: remove it");
    runtime.lose("hostPidMode", "nodes cannot see your computer's processes: remove it");
    runtime.lose(
        "ulimits",
        "set limits such as LimitNOFILE in a drop-in for containerd.service, with spec.files",
    );
}

fn node_filters(filters: &Item) -> Vec<NodeFilter> {
    filters.list().iter().filter_map(|filter| filter.check(filter.text()?.parse::<NodeFilter>())).collect()
}

fn matching(filters: &[NodeFilter], draft: &Draft) -> Vec<usize> {
    let servers = draft.nodes.iter().filter(|node| node.is_control_plane).count();
    let is_selected = |index: &usize| {
        let number = index.checked_sub(servers).unwrap_or(*index);
        filters.iter().any(|filter| filter.selects(*index < servers, number))
    };
    (0..draft.nodes.len()).filter(is_selected).collect()
}

/// Returns the nodes that the filters select. Without any, returns all.
fn selected(filters: &Item, draft: &Draft) -> Vec<usize> {
    let parsed = if filters.is_set() { node_filters(filters) } else { vec![NodeFilter::All] };
    let nodes = matching(&parsed, draft);
    if nodes.is_empty() && !parsed.is_empty() {
        filters.note("the entry is ignored, because the cluster has no such node");
    }
    nodes
}
