//! Translates settings of containerd: the patches of kind, and the mirrors in `registries.yaml` of k3s.

use std::{net::IpAddr, path::Path};

use serde_json::{Value, json};

use super::{draft::Draft, parse_yaml, source::Item};
use crate::{blueprint::push, local_registry};

pub(super) const OWN_REGISTRY: &str =
    "each instance has its own registry, to which you add images with `kubectl seedbed image load`";
pub(super) const CREDENTIALS: &str =
    "put CA certificates into spec.containerd.trustedCAs, and passwords into imagePullSecrets";
const HOSTS_DIRECTORY: &str = "/etc/containerd/certs.d";
/// containerd reads the files in the order of their names, so this one overrides those of Seedbed.
const DROP_IN: &str = "/etc/containerd/conf.d/user-patches.toml";
const COMPUTER: &str = "host.seedbed.internal";

/// Reads `containerdConfigPatches` and `containerdConfigPatchesJSON6902`.
pub(super) fn read_patches<'a>(merges: &Item<'a>, operations: &Item<'a>, draft: &mut Draft<'a>) {
    let mut settings = Value::Null;
    for patch in merges.list() {
        match toml::from_str::<Value>(&patch.text().unwrap_or_default()) {
            Ok(table) => read_table(&[], &patch.with(table), &mut settings, draft),
            Err(error) => patch.lose(format!("invalid TOML: {}", error.message())),
        }
    }
    for operation in operations.list().iter().flat_map(Item::documents).flat_map(|list| list.list()) {
        match operation.assignment() {
            Some((names, value, false)) => {
                read_table(
                    &names.iter().map(String::as_str).collect::<Vec<_>>(),
                    &value,
                    &mut settings,
                    draft,
                );
            }
            _ => operation
                .lose("only add and replace operations without an index can be translated: use containerdConfigPatches"),
        }
    }
    if settings.is_null() {
        return;
    }
    // The version of kind's own file. containerd migrates it, and keeps the names of later versions as they are.
    settings["version"] = 2.into();
    if let Some(content) =
        merges.check(toml::to_string(&settings).map_err(|error| format!("invalid TOML: {error}")))
    {
        push(&mut draft.spec()["files"], json!({"path": DROP_IN, "content": content}));
    }
}

fn read_table<'a>(path: &[&str], item: &Item<'a>, settings: &mut Value, draft: &mut Draft<'a>) {
    let value = &item.value;
    match path {
        ["version"] => {}
        // Its name in the first version of the format.
        ["plugins", "cri", rest @ ..] => {
            read_table(&[&["plugins", "io.containerd.grpc.v1.cri"], rest].concat(), item, settings, draft);
        }
        ["plugins", name, ..] if name.split('.').count() < 4 => {
            item.lose("expected the full name of a plugin, such as io.containerd.grpc.v1.cri");
        }
        ["plugins", _, "registry", "mirrors", registry, "endpoint"] => add_mirror(registry, item, draft),
        ["plugins", _, "registry", "configs" | "auths", ..] => item.lose(CREDENTIALS),
        _ if value.is_object() => {
            for (name, item) in item.entries() {
                read_table(&[path, &[&name]].concat(), &item, settings, draft);
            }
        }
        ["plugins", _, "registry", "config_path"] => {
            if value.as_str().is_some_and(|text| Path::new(text) == HOSTS_DIRECTORY) {
                item.note("nodes read that directory anyway; spec.containerd.registryMirrors writes to it");
            } else {
                item.lose(format!(
                    "nodes pull add-on images through {HOSTS_DIRECTORY}: put your files there"
                ));
            }
        }
        ["plugins", _, "registry", ..] => {
            item.lose(format!("put it into a hosts.toml below {HOSTS_DIRECTORY}"));
        }
        [.., "base_runtime_spec"] if value == "/etc/containerd/cri-base.json" => {
            item.note("ignored, because only kind nodes have and need that file");
        }
        ["root" | "state" | "imports"] | ["grpc", "address"] => {
            item.lose("Seedbed relies on containerd's default paths: remove it");
        }
        ["plugins", _, "snapshotter"] | ["plugins", _, "containerd", "snapshotter"]
            if value != "overlayfs" =>
        {
            item.lose("nodes always use the overlayfs snapshotter: remove it");
        }
        [.., "runc", "options", "SystemdCgroup"] => {
            item.note("ignored, because each node chooses the cgroup driver that works on its machine");
        }
        [] => item.lose("expected a table"),
        _ => {
            let is_other_shim = path.ends_with(&["runtime_type"]) && value != "io.containerd.runc.v2";
            if is_other_shim || path.ends_with(&["BinaryName"]) {
                item.note(
                    "nodes have only runc: install other runtimes with a mount or spec.preKubeadmCommands",
                );
            }
            *super::field(settings, path) = value.clone();
        }
    }
}

/// Fails if nodes could no longer run pods or pull images with this file.
pub(super) fn check_file(path: &Path, content: &str) -> Result<(), String> {
    if path == "/etc/containerd/config.toml" {
        return Err(
            "nodes need their own config.toml: put your changes into a file in /etc/containerd/conf.d"
                .to_owned(),
        );
    }
    if !path.starts_with(HOSTS_DIRECTORY) || !path.ends_with("hosts.toml") {
        return Ok(());
    }
    if path.ends_with("_default/hosts.toml") {
        return Err("nodes pull add-on images through _default/hosts.toml: put your mirrors into spec.containerd.registryMirrors".to_owned());
    }
    let hosts = toml::from_str::<Value>(content)
        .map_err(|error| format!("{} is invalid TOML: {}", path.display(), error.message()))?;
    let mut urls = hosts["host"].as_object().into_iter().flatten();
    urls.try_for_each(|(url, _)| check_name(&parse_url(url)?))
}

/// Reads the text of a `registries.yaml`.
pub(super) fn read_registries<'a>(text: &str, origin: &Item<'a>, draft: &mut Draft<'a>) {
    let Some(documents) = origin.check(parse_yaml(text).map_err(|error| format!("invalid YAML: {error}")))
    else {
        return;
    };
    for document in documents {
        let mut config = origin.with(document).fields();
        for (registry, mirror) in config.take("mirrors").entries() {
            let mut fields = mirror.fields();
            add_mirror(&registry, &fields.take("endpoint"), draft);
            fields.lose(
                "rewrite",
                "containerd cannot rewrite image names: to add a prefix, end the endpoint with /v2/PREFIX",
            );
        }
        config.lose("configs", CREDENTIALS);
        config.lose("auths", CREDENTIALS);
    }
}

fn add_mirror<'a>(registry: &str, endpoints: &Item<'a>, draft: &mut Draft<'a>) {
    let mut urls = Vec::new();
    for endpoint in endpoints.list() {
        let Some(text) = endpoint.text() else { continue };
        let text = text.replace("host.k3d.internal", COMPUTER).replace("host.docker.internal", COMPUTER);
        let Some(url) = endpoint.check(parse_url(&text)) else { continue };
        // Users push to the published port of the container, so that port is in the names of the images.
        if let Some(port) = local_registry::port_of(registry).filter(|_| is_of_docker(&url)) {
            endpoint.note(format!("nodes pull these images from port {port} of your computer"));
            urls.push(local_registry::endpoint(port));
            continue;
        }
        if endpoint.check(check_name(&url)).is_none() {
            continue;
        }
        let is_local = is_loopback(&url);
        urls.push(match url.scheme() {
            Some(_) => text,
            None => format!("{}://{text}", if is_local { "http" } else { "https" }),
        });
        if is_local {
            endpoint.note(format!(
                "this address is the node itself, and NodePorts do not listen on loopback; to reach your computer, use {COMPUTER}"
            ));
        } else if url.host() == Some(COMPUTER) {
            let port = url.port_u16().unwrap_or(if url.scheme_str() == Some("http") { 80 } else { 443 });
            draft.mirrors_on_computer.push((port, endpoint));
        }
    }
    if !urls.is_empty() {
        let registry = if registry == "*" { "_default" } else { registry };
        let mirrors = &mut draft.spec()["containerd"]["registryMirrors"];
        if let Some(earlier) = mirrors.as_array_mut() {
            earlier.retain(|mirror| mirror["registry"] != registry);
        }
        push(mirrors, json!({"registry": registry, "endpoints": urls}));
    }
}

fn parse_url(text: &str) -> Result<http::Uri, String> {
    let url = text.parse::<http::Uri>().ok().filter(|url| url.host().is_some());
    let url = url.ok_or("expected a URL such as https://mirror.example")?;
    if text.contains('@') { Err(CREDENTIALS.to_owned()) } else { Ok(url) }
}

fn is_loopback(url: &http::Uri) -> bool {
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback())
}

fn is_of_docker(url: &http::Uri) -> bool {
    let host = url.host().unwrap_or_default();
    let is_container = !host.contains(['.', ':']) || host.ends_with(".localhost");
    is_container && !is_loopback(url) || host == "host.docker.internal"
}

fn check_name(url: &http::Uri) -> Result<(), String> {
    let host = url.host().unwrap_or_default();
    if is_of_docker(url) {
        return Err(format!(
            "{host} resolves only in Docker's network: use the mirror's address instead. Also, {OWN_REGISTRY}"
        ));
    }
    Ok(())
}
