//! A cluster with its pools, before it becomes objects. It has only what the user has chosen, so the schema's defaults apply to the rest.

use std::path::Path;

use seedbed_crds::{GROUP, VERSION};
use serde_json::{Value, json};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Blueprint {
    pub(crate) name: Option<String>,
    pub(crate) version: Option<String>,
    /// The spec of the `DevCluster`, without its version.
    pub(crate) spec: Value,
    /// The specs of the pools, without their cluster.
    pub(crate) pools: Vec<Value>,
}

impl Blueprint {
    /// Returns the `DevCluster` and then its pools.
    pub(crate) fn objects(&self, namespace: Option<&str>, name: &str, version: &str) -> Vec<Value> {
        let object = |kind: &str, name: &str, spec: Value| {
            let mut metadata = json!({"name": name});
            if let Some(namespace) = namespace {
                metadata["namespace"] = namespace.into();
            }
            json!({"apiVersion": format!("{GROUP}/{VERSION}"), "kind": kind, "metadata": metadata, "spec": spec})
        };
        let mut spec = self.spec.clone();
        spec["version"] = version.into();
        if self.pools.is_empty() && spec["controlPlane"]["nodeTaints"].is_null() {
            spec["controlPlane"]["nodeTaints"] = json!([]);
        }
        let pools = self.pools.iter().zip(1..).map(|(pool, number)| {
            let mut pool = pool.clone();
            pool["clusterRef"] = json!({"name": name});
            let suffix = if number == 1 { String::new() } else { format!("-group{number}") };
            object("NodePool", &format!("{name}-workers{suffix}"), pool)
        });
        [object("DevCluster", name, spec)].into_iter().chain(pools).collect()
    }
}

/// Adds an entry to a list that may not exist yet, unless the list has it.
pub(crate) fn push(list: &mut Value, entry: Value) {
    match list.as_array_mut() {
        Some(entries) if entries.contains(&entry) => {}
        Some(entries) => entries.push(entry),
        None => *list = json!([entry]),
    }
}

/// Returns an entry of `machine.mounts`.
pub(crate) fn mount(directory: &Path, node_path: &str, is_read_only: bool) -> Value {
    let mut entry =
        json!({"hostPath": directory.display().to_string(), "nodePath": node_path.trim_end_matches('/')});
    if is_read_only {
        entry["readOnly"] = true.into();
    }
    entry
}

/// Parses `DIRECTORY:PATH[:ro]`, as Docker writes it, into an entry of `machine.mounts`.
pub(crate) fn parse_mount(text: &str) -> Result<Value, String> {
    let read_only = text.strip_suffix(":ro");
    let paths = read_only.or_else(|| text.strip_suffix(":rw")).unwrap_or(text).rsplit_once(':');
    let (source, path) = paths.filter(|(_, path)| path.starts_with('/')).ok_or(
        "expected a directory and an absolute path on the nodes, such as ./src:/src or ./src:/src:ro",
    )?;
    match Path::new(source).canonicalize() {
        Ok(directory) if directory.is_dir() => Ok(mount(&directory, path, read_only.is_some())),
        Ok(_) => Err(format!("{source} is no directory: mount the one that contains it")),
        Err(error) => Err(format!("cannot read {source}: {error}")),
    }
}

/// Parses `[ADDRESS:]HOST_PORT:PORT`, as Docker writes it, into an entry of `spec.ports`.
pub(crate) fn parse_port(text: &str) -> Result<Value, &'static str> {
    let parse = || {
        let mut parts = text.strip_suffix("/tcp").unwrap_or(text).rsplitn(3, ':');
        let mut number = || parts.next()?.parse::<std::num::NonZeroU16>().ok();
        let (port, host_port) = (number()?, number()?);
        let mut entry = json!({"hostPort": host_port, "port": port});
        if let Some(address) = parts.next() {
            entry["address"] = json!(address.trim_matches(['[', ']']).parse::<std::net::IpAddr>().ok()?);
        }
        Some(entry)
    };
    parse().ok_or("expected two TCP ports and perhaps an address, such as 8080:80 or 0.0.0.0:8080:80")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_plane_without_workers_runs_workloads() {
        let taints = |pools: Vec<Value>| {
            Blueprint { pools, ..Blueprint::default() }.objects(None, "a", "v1.35.4")[0]["spec"]["controlPlane"]["nodeTaints"].clone()
        };
        assert_eq!(taints(Vec::new()), json!([]));
        assert_eq!(taints(vec![json!({"replicas": 1})]), Value::Null);
    }

    #[test]
    fn ports_are_written_as_for_docker() {
        assert_eq!(parse_port("8080:80"), Ok(json!({"hostPort": 8080, "port": 80})));
        assert_eq!(parse_port("[::1]:1:2/tcp"), Ok(json!({"address": "::1", "hostPort": 1, "port": 2})));
        for wrong in ["80", "0:80", "70000:80", "53:53/udp", "localhost:1:2", "1-2:1-2", ""] {
            assert!(parse_port(wrong).is_err(), "{wrong}");
        }
    }
}
