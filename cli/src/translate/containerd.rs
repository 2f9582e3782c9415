//! Translates registry mirrors: from the patches of containerd's configuration in kind, and from `registries.yaml` in k3d.

use serde_json::{Value, json};

use super::source::Item;
use crate::blueprint::push;

pub(super) const OWN_REGISTRY: &str =
    "each instance has a registry, which `kubectl seedbed image load` fills";

pub(super) fn read_patch(patch: &Item, spec: &mut Value) {
    match toml::from_str::<Value>(&patch.text().unwrap_or_default()) {
        Ok(table) => read_table(&[], &patch.with(table), spec),
        Err(error) => patch.lose(format!("invalid TOML: {}", error.message())),
    }
}

fn read_table(path: &[&str], item: &Item, spec: &mut Value) {
    match path {
        ["plugins", _, "registry", "mirrors", registry, "endpoint"] => add_mirror(registry, item, spec),
        ["plugins", _, "registry", "config_path"] => {
            item.note("Seedbed writes that directory: put your mirrors into spec.containerd.registryMirrors");
        }
        ["version"] => {}
        _ if item.value.is_object() => {
            for (name, item) in item.entries() {
                read_table(&[path, &[&name]].concat(), &item, spec);
            }
        }
        _ => item.lose("of containerd's settings, only mirrors are translated: write the others to a file with spec.files"),
    }
}

pub(super) fn add_mirror(registry: &str, endpoints: &Item, spec: &mut Value) {
    let reachable = |endpoint: Item| {
        let url = endpoint.text()?.replace("host.k3d.internal", "host.seedbed.internal");
        let parsed = url.parse::<http::Uri>().ok();
        if parsed.as_ref().and_then(http::Uri::host).is_some_and(|host| !host.contains(['.', ':'])) {
            endpoint.lose(format!(
                "only Docker's network knows this name: {OWN_REGISTRY}, or use the mirror's address"
            ));
            return None;
        }
        Some(url)
    };
    let endpoints: Vec<String> = endpoints.list().into_iter().filter_map(reachable).collect();
    if !endpoints.is_empty() {
        let registry = if registry == "*" { "_default" } else { registry };
        push(
            &mut spec["containerd"]["registryMirrors"],
            json!({"registry": registry, "endpoints": endpoints}),
        );
    }
}
