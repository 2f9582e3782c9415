//! Creates the sample cluster.

use std::path::Path;

use seedbed_seed::{
    LocalCluster, Outcome, ProgressReporter, dns,
    kubeconfig::{self, ContextSelection},
};

use crate::{
    console::Console,
    error::Error,
    progress::{self, Key, is_ready, key_of},
};

/// Creates the sample's missing objects and waits until all are ready. Returns true if anything changed.
pub(crate) fn ensure_ready(
    seed: &LocalCluster,
    file: &Path,
    minutes: u64,
    console: &mut Console,
) -> Result<bool, Error> {
    let kubectl = seed.kubectl();
    let shown = file.display().to_string();
    let count = count_objects(file)?;
    let created = kubectl.create_missing("apply the sample", file, count)?;
    console.finish("sample", &Outcome::new(created, shown.clone()));
    let found = kubectl.json("read the sample's objects", &["get", "-f", &shown])?;
    let objects = found["items"].as_array().cloned().unwrap_or_else(|| vec![found]);
    let keys: Vec<Key> = objects.iter().map(key_of).collect();
    let was_ready = objects.iter().all(is_ready);
    if !was_ready {
        progress::until_ready(seed, &keys, minutes, console)?;
    }
    let cluster = keys.iter().find(|key| key.kind == "DevCluster");
    let context = cluster.map(|key| format!("{}-{}", key.namespace, key.name));
    // Select a new cluster. If the cluster existed, the user may have selected another one since.
    let select = if was_ready { ContextSelection::SetIfNew } else { ContextSelection::Set };
    let current = context.as_deref().map_or(ContextSelection::Keep, select);
    kubeconfig::refresh(&seed.instance, &seed.settings, current)?;
    dns::publish_clusters(&seed.instance, &seed.settings)?;
    let names: Vec<_> = keys.iter().map(Key::for_kubectl).collect();
    console.finish("ready", &Outcome::new(!was_ready, names.join(", ")));
    Ok(created || !was_ready)
}

/// Returns the number of objects in a file.
fn count_objects(file: &Path) -> Result<usize, Error> {
    let text =
        std::fs::read_to_string(file).map_err(|source| Error::Read { path: file.to_owned(), source })?;
    Ok(text.lines().filter(|line| line.starts_with("kind:")).count())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_objects_of_the_sample() {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../config/samples/devcluster.yaml");
        assert_eq!(count_objects(&file).unwrap(), 2);
    }
}
