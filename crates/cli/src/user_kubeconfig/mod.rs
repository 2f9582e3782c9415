//! Adds contexts to the user's own kubeconfig, and removes them. All other entries stay as they are.
//!
//! The names of the clusters and users that belong to a seed cluster end with its address.

mod kind;
mod search;
mod writing;

use std::{fs, io, os::unix::fs::MetadataExt as _, path::Path, time::Duration};

use seedbed_instance::kubeconfig::{ClusterAccess, Document};

use self::writing::Lock;
pub(crate) use self::{kind::KindContexts, search::SearchPath};
use crate::error::Error;

/// Programs hold the lock for milliseconds. One that stays longer is from a program that was killed.
const LOCK_TIMEOUT: Duration = Duration::from_secs(10);

/// The contexts that a seed cluster should have in a kubeconfig.
pub(crate) struct Contexts<'a> {
    /// The host and port of the seed cluster.
    pub(crate) seed: &'a str,
    pub(crate) wanted: &'a [ClusterAccess],
    /// The context that becomes the current one.
    pub(crate) select: Option<&'a str>,
}

/// What the user has to know about an update of the file.
#[derive(Debug)]
pub(crate) struct Written {
    /// The wanted contexts whose names the user has given to others.
    pub(crate) taken: Vec<String>,
    /// Whether other users had access to the file, and have lost it.
    pub(crate) was_exposed: bool,
}

/// The permissions of the group and of others.
const NOT_OWNER: u32 = 0o077;

/// Returns the text of a kubeconfig and its content, which has no entries if the file is missing.
fn read(path: &Path) -> Result<(String, Document), Error> {
    let text = match fs::read_to_string(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        text => text.map_err(Error::file("read", path))?,
    };
    let config = Document::parse(&text).ok_or_else(|| invalid(path))?;
    Ok((text, config))
}

/// The parser's message could quote a secret.
fn invalid(path: &Path) -> Error {
    Error::message(format!(
        "{} is not a valid kubeconfig file, so it was not changed: expected a single YAML document",
        path.display()
    ))
}

/// Returns true if the file has contexts of the seed cluster at this address.
pub(crate) fn has_contexts(path: &Path, seed: &str) -> bool {
    path.is_file() && fs::read_to_string(path).is_ok_and(|text| text.contains(&suffix(seed)))
}

fn suffix(seed: &str) -> String {
    format!("@seedbed/{seed}")
}

impl Contexts<'_> {
    /// Updates the file. Only its owner has access to a file that gets keys: that of an instance is as good as root. `others` are the
    /// files that kubectl reads together with it.
    pub(crate) fn write(&self, path: &Path, others: &[&Path]) -> Result<Written, Error> {
        let foreign = self.foreign_names(others);
        // kubectl does not wait for a lock, so take it only for a change.
        if let Ok((None, written)) = self.plan(path, &foreign) {
            return Ok(written);
        }
        let _lock = Lock::acquire(path, LOCK_TIMEOUT).map_err(Error::file("change", path))?;
        let (text, written) = self.plan(path, &foreign)?;
        if let Some(text) = text {
            let removed = if written.taken.len() < self.wanted.len() { NOT_OWNER } else { 0 };
            writing::write(path, &text, removed).map_err(Error::file("change", path))?;
        }
        Ok(written)
    }

    /// Returns the names of other clusters' contexts. One of ours with such a name would hide them, or be hidden.
    fn foreign_names(&self, files: &[&Path]) -> Vec<String> {
        let suffix = suffix(self.seed);
        let configs: Vec<_> = files.iter().filter_map(|file| Some(read(file).ok()?.1)).collect();
        let contexts = configs.iter().flat_map(Document::contexts);
        contexts
            .filter(|found| !found.cluster.ends_with(&suffix))
            .map(|found| found.name.to_owned())
            .collect()
    }

    /// Returns the text that the file needs, unless it can stay as it is.
    fn plan(&self, path: &Path, foreign: &[String]) -> Result<(Option<String>, Written), Error> {
        let (text, old) = read(path)?;
        let mut new = old.clone();
        let taken = self.merge(&mut new, foreign);
        let has_keys = taken.len() < self.wanted.len();
        let was_exposed = has_keys && fs::metadata(path).is_ok_and(|found| found.mode() & NOT_OWNER != 0);
        let text = if new == old {
            was_exposed.then_some(text)
        } else {
            Some(new.to_yaml().map_err(|_| invalid(path))?)
        };
        Ok((text, Written { taken, was_exposed }))
    }

    /// Returns the wanted contexts whose names are taken.
    fn merge(&self, config: &mut Document, foreign: &[String]) -> Vec<String> {
        let suffix = suffix(self.seed);
        let entry_name = |access: &ClusterAccess| format!("{}{suffix}", access.context);
        config.remove(|name| {
            name.ends_with(&suffix) && self.wanted.iter().all(|access| entry_name(access) != name)
        });
        let mut taken = Vec::new();
        for access in self.wanted {
            let name = entry_name(access);
            // The user may have renamed the context.
            let is_new = config.contexts().all(|found| found.cluster != name);
            let is_in_use = foreign.contains(&access.context)
                || config.contexts().any(|found| found.name == access.context);
            if is_new && is_in_use {
                taken.push(access.context.clone());
                continue;
            }
            config.insert(access, &name, &name);
            if self.select == Some(&access.context) {
                config.select_cluster(&name);
            }
        }
        taken
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use serde_json::{Value, json};
    use tempfile::NamedTempFile;

    use super::*;

    const OWN: &str = "apiVersion: v1
kind: Config
current-context: production
clusters: [{name: production, cluster: {server: 'https://example.test', certificate-authority: ca.pem}}]
users: [{name: me, user: {exec: {command: login, args: ['007', 'no']}}}]
contexts: [{name: production, context: {cluster: production, user: me}}]
";

    fn access(context: &str) -> ClusterAccess {
        ClusterAccess {
            context: context.to_owned(),
            cluster: json!({"server": "https://10.64.0.2"}),
            user: json!({"token": "t"}),
        }
    }

    fn write(path: &Path, wanted: &[ClusterAccess], select: Option<&str>) -> (Vec<String>, Value) {
        let taken = Contexts { seed: "127.0.0.1:26400", wanted, select }.write(path, &[]).unwrap().taken;
        (taken, serde_saphyr::from_str(&fs::read_to_string(path).unwrap()).unwrap())
    }

    #[test]
    fn removal_leaves_what_the_user_had() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("dotfile");
        let link = dir.path().join("config");
        fs::write(&file, OWN).unwrap();
        std::os::unix::fs::symlink(&file, &link).unwrap();
        let wanted = ["seed", "default-demo", "production"].map(access);
        let (taken, added) = write(&link, &wanted, Some("default-demo"));
        assert_eq!(taken, ["production"]);
        assert_eq!(
            (added["contexts"].as_array().unwrap().len(), &added["current-context"]),
            (3, &json!("default-demo"))
        );
        let mut expected: Value = serde_saphyr::from_str(OWN).unwrap();
        expected["current-context"] = "".into();
        assert_eq!(write(&link, &[], None).1, expected);
        assert!(link.is_symlink());
    }

    #[test]
    fn renamed_context_keeps_its_name_and_namespace() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join(".kube/config");
        let (_, mut config) = write(&file, &[access("default-demo")], None);
        assert_eq!(fs::metadata(&file).unwrap().mode() & 0o777, 0o600);
        config["contexts"][0]["name"] = "mine".into();
        config["contexts"][0]["context"]["namespace"] = "shop".into();
        fs::write(&file, config.to_string()).unwrap();
        assert_eq!(write(&file, &[access("default-demo")], None).1, config);
        assert_eq!(fs::read_to_string(&file).unwrap(), config.to_string(), "nothing was written");
    }

    #[test]
    fn only_the_owner_can_read_a_file_with_keys() {
        let file = NamedTempFile::new().unwrap();
        fs::write(&file, OWN).unwrap();
        let update = |wanted: &[ClusterAccess]| {
            fs::set_permissions(&file, fs::Permissions::from_mode(0o644)).unwrap();
            let written = Contexts { seed: "a:1", wanted, select: None }.write(file.path(), &[]).unwrap();
            (written.was_exposed, fs::metadata(&file).unwrap().mode() & 0o777)
        };
        assert_eq!(update(&[access("seed")]), (true, 0o600));
        assert_eq!(update(&[access("seed")]), (true, 0o600), "a file that has the keys already");
        assert_eq!(update(&[]), (false, 0o644));
    }

    #[test]
    fn context_in_another_file_of_the_user_is_not_hidden() {
        let [first, second] = [(); 2].map(|()| NamedTempFile::new().unwrap());
        fs::write(&second, OWN).unwrap();
        let contexts = Contexts { seed: "a:1", wanted: &["production", "seed"].map(access), select: None };
        assert_eq!(contexts.write(first.path(), &[second.path()]).unwrap().taken, ["production"]);
        assert!(!fs::read_to_string(&first).unwrap().contains("production"));
    }

    #[test]
    fn writers_at_the_same_time_lose_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let file = &dir.path().join("new/folder/config");
        std::thread::scope(|scope| {
            for number in 0..8 {
                scope.spawn(move || {
                    let seed = format!("a:{number}");
                    let wanted = [access(&format!("seed-{number}"))];
                    Contexts { seed: &seed, wanted: &wanted, select: None }.write(file, &[]).unwrap();
                });
            }
        });
        assert_eq!(read(file).unwrap().1.contexts().count(), 8);
    }

    #[test]
    fn damaged_file_is_left_alone_and_not_quoted() {
        let file = NamedTempFile::new().unwrap();
        fs::write(&file, "{token: hunter2").unwrap();
        let contexts = Contexts { seed: "a:1", wanted: &[access("seed")], select: None };
        assert!(!contexts.write(file.path(), &[]).unwrap_err().to_string().contains("hunter2"));
        assert_eq!(fs::read_to_string(&file).unwrap(), "{token: hunter2");
    }
}
