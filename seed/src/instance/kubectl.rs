//! Runs kubectl as the seed's administrator, inside the instance's namespaces if it has any.
//!
//! `up` and `down` use it, because they have to reach the seed also while nothing forwards its port to the machine.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::{Duration, Instant},
};

use serde_json::Value;

use crate::{
    error::{Error, Result},
    instance::{Instance, Settings},
    system::command,
};

/// The field manager of objects that `up` applies.
pub(crate) const FIELD_MANAGER: &str = "seedbed-up";

/// The resource of clusters, which is also the name of its definition.
pub(crate) const CLUSTERS: &str = "devclusters.seedbed.dev";

#[derive(Clone, Debug)]
pub struct Kubectl {
    instance: Instance,
    settings: Settings,
    program: PathBuf,
}

impl Kubectl {
    pub fn new(instance: &Instance, settings: &Settings) -> Self {
        Self {
            instance: instance.clone(),
            settings: settings.clone(),
            program: instance.bin_dir().join("kubectl"),
        }
    }

    /// Returns a command without arguments.
    pub fn command(&self) -> Command {
        let mut command = self.instance.command(&self.settings, &self.program);
        command.env("KUBECONFIG", self.instance.admin_kubeconfig());
        command.env("KUBECACHEDIR", self.instance.path("kubectl-cache"));
        command
    }

    /// Runs kubectl and returns its output.
    pub fn run(&self, purpose: &str, arguments: &[&str]) -> Result<String> {
        command::run(purpose, self.command().args(arguments))
    }

    /// Runs kubectl with `-o json` and returns its output.
    pub fn json(&self, purpose: &str, arguments: &[&str]) -> Result<Value> {
        let text = command::run(purpose, self.command().args(arguments).args(["-o", "json"]))?;
        parse(purpose, &text)
    }

    pub(crate) fn clusters(&self, purpose: &str) -> Result<Vec<Value>> {
        self.list(purpose, CLUSTERS)
    }

    pub(crate) fn snapshots(&self) -> Result<Vec<Value>> {
        self.list("list the snapshots", "clustersnapshots.seedbed.dev")
    }

    fn list(&self, purpose: &str, resource: &str) -> Result<Vec<Value>> {
        let timeout = "--request-timeout=10s";
        let list = self.json(purpose, &["get", resource, "--all-namespaces", timeout]);
        // An API server that has just started may not serve custom resources yet. Only a missing definition
        // proves that there are no objects.
        if list.is_err() {
            let definition = ["get", "crd", resource, "--ignore-not-found", "-o", "name", timeout];
            if self.run(purpose, &definition)?.trim().is_empty() {
                return Ok(Vec::new());
            }
        }
        Ok(list?["items"].as_array().cloned().unwrap_or_default())
    }

    /// Waits until the API server serves the CRDs in a directory, and returns their number.
    pub(crate) fn wait_for_crds(&self, dir: &Path) -> Result<usize> {
        let arguments =
            ["wait", "--for=condition=Established", "--timeout=60s", "-f", &dir.display().to_string()];
        let deadline = Instant::now() + Duration::from_mins(1);
        loop {
            match self.run("wait for the CRDs", &arguments) {
                // kubectl fails at once for a CRD that has no conditions yet.
                Err(Error::Command { .. }) if Instant::now() < deadline => {
                    thread::sleep(Duration::from_millis(200));
                }
                result => return Ok(result?.lines().count()),
            }
        }
    }

    /// Returns an object with the managers of its fields, or `None` if it does not exist.
    pub(crate) fn find_with_managers(&self, kind: &str, name: &str) -> Result<Option<Value>> {
        let purpose = format!("read the {kind} {name}");
        let get = ["get", kind, name, "--ignore-not-found", "--show-managed-fields", "-o", "json"];
        Ok(parse_objects(&purpose, &self.run(&purpose, &get)?)?.pop())
    }

    /// Applies a manifest with server-side apply. Returns the changed objects as `Kind/name`.
    pub fn apply(&self, purpose: &str, manifest: &Manifest) -> Result<Vec<String>> {
        let before = self.object_versions(purpose, &["get", "--ignore-not-found"], manifest)?;
        let manager = format!("--field-manager={FIELD_MANAGER}");
        let after = self.object_versions(
            purpose,
            &["apply", "--server-side", "--force-conflicts", &manager],
            manifest,
        )?;
        Ok(after
            .into_iter()
            .filter(|(name, version)| before.get(name) != Some(version))
            .map(|(name, _)| name)
            .collect())
    }

    /// Runs a command on a manifest. Returns the names of the objects in its output, with a version that
    /// changes with the object.
    fn object_versions(
        &self,
        purpose: &str,
        arguments: &[&str],
        manifest: &Manifest,
    ) -> Result<BTreeMap<String, String>> {
        let mut command = self.command();
        command.args(arguments).args(["-o", "json"]);
        let text = match manifest {
            Manifest::Path(path) => command::run(purpose, command.arg("-f").arg(path))?,
            Manifest::Kustomization(path) => command::run(purpose, command.arg("-k").arg(path))?,
            Manifest::Text(text) => command::run_with_input(purpose, command.args(["-f", "-"]), text)?,
        };
        Ok(parse_objects(purpose, &text)?.iter().map(object_version).collect())
    }
}

/// Objects to apply.
#[derive(Clone, Debug)]
pub enum Manifest {
    /// A file, or a directory of files.
    Path(PathBuf),
    /// A directory with a `kustomization.yaml`.
    Kustomization(PathBuf),
    /// YAML or JSON.
    Text(String),
}

/// Returns `NAMESPACE/NAME` of an object.
pub(crate) fn qualified_name(object: &Value) -> String {
    let part = |key: &str| object["metadata"][key].as_str().unwrap_or_default();
    format!("{}/{}", part("namespace"), part("name"))
}

/// Returns an object's name, and a version that changes with the object's desired state. That is the
/// generation, which status updates do not change, or the resource version for kinds without a generation.
fn object_version(object: &Value) -> (String, String) {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    let metadata = &object["metadata"];
    let name = format!("{}/{}", text(&object["kind"]), text(&metadata["name"]));
    let version = metadata["generation"].as_i64().map(|generation| format!("generation {generation}"));
    let uid = text(&metadata["uid"]);
    (name, format!("{uid} {}", version.unwrap_or_else(|| text(&metadata["resourceVersion"]))))
}

/// Parses kubectl's output, which is empty, one object, or a list of objects.
fn parse_objects(purpose: &str, text: &str) -> Result<Vec<Value>> {
    if text.trim().is_empty() {
        return Ok(Vec::new());
    }
    let found = parse(purpose, text)?;
    Ok(found["items"].as_array().cloned().unwrap_or_else(|| vec![found]))
}

fn parse(purpose: &str, text: &str) -> Result<Value> {
    serde_json::from_str(text).map_err(|error| {
        Error::message(format!("failed to {purpose}: kubectl printed invalid JSON: {error}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_update_does_not_change_object_version() {
        let object = |version: &str, generation: Option<i64>| {
            let metadata = serde_json::json!({
                "name": "a", "uid": "u", "resourceVersion": version, "generation": generation,
            });
            object_version(&serde_json::json!({"kind": "Namespace", "metadata": metadata}))
        };
        assert_eq!(object("7", Some(1)), object("8", Some(1)));
        assert_ne!(object("7", Some(1)), object("8", Some(2)));
        assert_ne!(object("7", None), object("8", None));
        assert_eq!(object("7", None).0, "Namespace/a");
    }
}
