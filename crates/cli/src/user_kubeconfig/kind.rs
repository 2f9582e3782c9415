//! Entries with the names that kind gives them. Scripts rely on the names of the cluster and the user too, so an extension marks them as
//! ours.

use std::path::Path;

use seedbed_instance::kubeconfig::{ClusterAccess, Document};
use serde_json::{Value, json};

use super::{
    LOCK_TIMEOUT, NOT_OWNER, invalid, read,
    writing::{self, Lock},
};
use crate::error::Error;

/// The entries of one seed cluster in one file.
pub(crate) struct KindContexts<'a> {
    /// The host and port of the seed cluster.
    pub(crate) seed: &'a str,
    pub(crate) file: &'a Path,
}

impl KindContexts<'_> {
    /// Returns a kubeconfig with only this cluster.
    pub(crate) fn render(seed: &str, access: &ClusterAccess) -> Result<String, Error> {
        let mut config = Document::default();
        insert(&mut config, seed, access);
        config.to_yaml().map_err(|error| Error::api("write YAML", &error))
    }

    /// Fails if the name belongs to another cluster, such as one of the real kind.
    pub(crate) fn check_name(&self, name: &str) -> Result<(), Error> {
        self.check_name_in(&read(self.file)?.1, name)
    }

    /// Adds or updates the context, and selects it.
    pub(crate) fn add(&self, access: &ClusterAccess) -> Result<(), Error> {
        self.change(NOT_OWNER, |config| {
            self.check_name_in(config, &access.context)?;
            insert(config, self.seed, access);
            Ok(())
        })
    }

    /// Removes our contexts, except for those with these names.
    pub(crate) fn retain(&self, names: &[String]) -> Result<(), Error> {
        self.change(0, |config| {
            let mut stale = self.own_names(config);
            stale.retain(|name| !names.contains(name));
            config.remove(|name| stale.iter().any(|stale| stale == name));
            Ok(())
        })
    }

    fn check_name_in(&self, config: &Document, name: &str) -> Result<(), Error> {
        if !config.has_entry(name) || self.own_names(config).iter().any(|own| own == name) {
            return Ok(());
        }
        Err(Error::message(format!(
            "{} already has {name}, which belongs to another cluster: choose another --name or --kubeconfig, or delete that cluster with the tool that created it",
            self.file.display()
        )))
    }

    fn own_names(&self, config: &Document) -> Vec<String> {
        let is_marked = |cluster: &Value| {
            cluster["extensions"].as_array().is_some_and(|all| all.contains(&mark(self.seed)))
        };
        config.clusters().filter(|(_, cluster)| is_marked(cluster)).map(|(name, _)| name.to_owned()).collect()
    }

    fn change(
        &self,
        removed_permissions: u32,
        change: impl Fn(&mut Document) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let plan = || -> Result<Option<Document>, Error> {
            let (_, old) = read(self.file)?;
            let mut new = old.clone();
            change(&mut new)?;
            Ok((new != old).then_some(new))
        };
        // kubectl does not wait for a lock, so take it only for a change.
        if matches!(plan(), Ok(None)) {
            return Ok(());
        }
        let _lock = Lock::acquire(self.file, LOCK_TIMEOUT).map_err(Error::file("change", self.file))?;
        let Some(config) = plan()? else { return Ok(()) };
        let text = config.to_yaml().map_err(|_| invalid(self.file))?;
        writing::write(self.file, &text, removed_permissions).map_err(Error::file("change", self.file))
    }
}

fn mark(seed: &str) -> Value {
    json!({"name": seedbed_crds::GROUP, "extension": {"seed": seed}})
}

fn insert(config: &mut Document, seed: &str, access: &ClusterAccess) {
    let mut marked = access.clone();
    marked.cluster["extensions"] = json!([mark(seed)]);
    config.insert(&marked, &access.context, &access.context);
    config.select_cluster(&access.context);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_of_the_real_kind_are_neither_replaced_nor_removed() {
        let dir = tempfile::tempdir().unwrap();
        let file = &dir.path().join("config");
        std::fs::write(file, "clusters: [{name: kind-real, cluster: {server: a}}]").unwrap();
        let access =
            |name: &str| ClusterAccess { context: name.to_owned(), cluster: json!({}), user: json!({}) };
        let config = || read(file).unwrap().1;
        let contexts = KindContexts { seed: "127.0.0.1:1", file };
        assert!(contexts.add(&access("kind-real")).unwrap_err().to_string().contains("another cluster"));
        contexts.add(&access("kind-ours")).unwrap();
        KindContexts { seed: "127.0.0.1:2", file }.retain(&[]).unwrap();
        assert_eq!(config().current_context(), Some("kind-ours"));
        contexts.retain(&[]).unwrap();
        assert!(config().has_entry("kind-real") && !config().has_entry("kind-ours"));
        assert_eq!(config().current_context(), None);
    }
}
