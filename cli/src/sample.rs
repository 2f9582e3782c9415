//! Creates the sample cluster once. After that it is the user's, and `up` neither changes it nor brings it back.

use std::{fs, path::Path};

use seedbed_seed::{
    LocalCluster, Outcome, ProgressReporter, dns,
    kubeconfig::{self, ContextSelection},
};
use serde_json::Value;

use crate::{
    console::Console,
    error::Error,
    progress::{self, Key, condition, is_ready, key_of},
};

/// Reasons of the condition `Ready` that last until the user ends them.
const CAUSED_BY_USER: [&str; 4] = ["Halted", "Suspended", "Isolated", "Paused"];

/// What `up` found of the sample.
#[derive(Default)]
pub(crate) struct Sample {
    /// The sample's cluster, if it is ready now.
    pub(crate) cluster: Option<Key>,
    /// True if the sample was created or became ready.
    pub(crate) changed: bool,
}

/// Creates the sample with this version of Kubernetes if the instance has never had it, and waits until what exists of it is ready.
pub(crate) fn ensure_ready(
    seed: &LocalCluster,
    file: &Path,
    version: &str,
    minutes: u64,
    console: &mut Console,
) -> Result<Sample, Error> {
    let created = create_once(seed, file, version)?;
    let mut objects = seed.kubectl().find("read the sample's objects", file)?;
    objects.retain(|object| object["metadata"]["deletionTimestamp"].is_null());
    let shown = file.display();
    let Some(cluster) = objects.iter().find(|object| object["kind"] == "DevCluster") else {
        let what = format!("it does not exist; `kubectl --context seed apply -f {shown}` creates it");
        console.finish("sample", &Outcome::Unchanged(what));
        return Ok(Sample::default());
    };
    if let Some(why) = objects.iter().find_map(held_by_user) {
        console.finish("sample", &Outcome::Unchanged(why));
        return Ok(Sample::default());
    }
    console.finish("sample", &Outcome::new(created, shown.to_string()));
    let keys: Vec<Key> = objects.iter().map(key_of).collect();
    let was_ready = objects.iter().all(is_ready);
    if !was_ready {
        progress::until_ready(seed, &keys, minutes, console)?;
    }
    let key = key_of(cluster);
    let context = format!("{}-{}", key.namespace, key.name);
    // Select a new cluster. If the cluster existed, the user may have selected another one since.
    let is_new = cluster["status"]["initialized"] != true;
    let select = if is_new { ContextSelection::Set } else { ContextSelection::SetIfNew };
    kubeconfig::refresh(&seed.instance, &seed.settings, select(&context))?;
    dns::publish_clusters(&seed.instance, &seed.settings)?;
    let names: Vec<_> = keys.iter().map(Key::for_kubectl).collect();
    console.finish("ready", &Outcome::new(!was_ready, names.join(", ")));
    Ok(Sample { cluster: Some(key), changed: created || !was_ready })
}

/// Returns true if it created the sample.
fn create_once(seed: &LocalCluster, file: &Path, version: &str) -> Result<bool, Error> {
    if !seed.instance.is_sample_pending() {
        return Ok(false);
    }
    let kubectl = seed.kubectl();
    // After `up --no-sample`, the user may have created objects with these names.
    let is_absent = kubectl.find("read the sample's objects", file)?.is_empty();
    if is_absent {
        let text =
            fs::read_to_string(file).map_err(|source| Error::Read { path: file.to_owned(), source })?;
        kubectl.apply_as_user("apply the sample", &with_version(&text, version))?;
    }
    seed.instance.record_sample()?;
    Ok(is_absent)
}

fn with_version(sample: &str, version: &str) -> String {
    let replaced = format!("  version: {}", Value::from(version));
    let lines = sample.lines().map(|line| if line.starts_with("  version: ") { &replaced } else { line });
    lines.collect::<Vec<&str>>().join("\n")
}

/// Says why an object does not become ready, if the user wants it so.
fn held_by_user(object: &Value) -> Option<String> {
    let ready = condition(object, "Ready").filter(|_| !is_ready(object))?;
    let name = key_of(object).for_kubectl();
    CAUSED_BY_USER
        .contains(&ready.reason)
        .then(|| format!("{name} is not ready, and stays as it is: {}", ready.message))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn sample_gets_the_version_of_the_first_release() {
        let sample = include_str!("../../config/samples/devcluster.yaml");
        let changed = with_version(sample, "v1.34.3");
        let differing: Vec<_> = changed.lines().filter(|line| !sample.contains(line)).collect();
        assert_eq!(differing, [r#"  version: "v1.34.3""#]);
        assert_eq!(changed.lines().count(), sample.lines().count());
    }

    #[test]
    fn up_waits_for_a_boot_but_not_for_a_halted_node() {
        let cluster = |reason: &str| {
            let ready =
                json!({"type": "Ready", "status": "False", "reason": reason, "message": "demo-cp-0 is off"});
            json!({"kind": "DevCluster", "metadata": {"name": "demo"}, "status": {"conditions": [ready]}})
        };
        assert_eq!(held_by_user(&cluster("Booting")), None);
        assert!(held_by_user(&cluster("Halted")).unwrap().contains("demo-cp-0 is off"));
    }
}
