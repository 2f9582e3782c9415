//! Adds contexts to the user's own kubeconfig, and removes them. All other entries stay as they are.
//!
//! The names of the clusters and users that belong to a seed cluster end with its address.

use std::{
    env,
    fs::{self, File},
    io::{self, Write as _},
    os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown, fchown},
    path::{Path, PathBuf},
};

use nix::unistd::geteuid;
use seedbed_seed::{Instance, kubeconfig::ClusterAccess};
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use crate::{error::Error, privileges::invoking_user};

/// Returns the named file, or else the one that kubectl would change. Returns `None` if the user has selected only kubeconfigs of
/// instances.
pub(crate) fn path(named: Option<&Path>) -> Option<PathBuf> {
    named.map(Path::to_owned).or_else(default_path).filter(|file| Instance::of_kubeconfig(file).is_none())
}

fn default_path() -> Option<PathBuf> {
    match env::var_os("KUBECONFIG").filter(|paths| !paths.is_empty()) {
        Some(paths) => env::split_paths(&paths)
            .find(|path| path != Path::new("") && Instance::of_kubeconfig(path).is_none()),
        None => Some(env::home_dir()?.join(".kube/config")),
    }
}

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

impl Contexts<'_> {
    /// Updates the file. Only its owner has access to a file that gets keys: that of an instance is as good as root.
    pub(crate) fn write(&self, path: &Path) -> Result<Written, Error> {
        let text = match fs::read_to_string(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
            text => text.map_err(Error::file("read", path))?,
        };
        // The parser's message could quote a secret.
        let invalid = || {
            Error::unexpected(
                path.display().to_string(),
                "no kubeconfig, and left it alone",
                "one YAML document",
            )
        };
        let old: Value = if text.trim().is_empty() {
            Value::Null
        } else {
            serde_saphyr::from_str(&text).map_err(|_| invalid())?
        };
        let mut new = if old.is_null() { json!({"apiVersion": "v1", "kind": "Config"}) } else { old.clone() };
        if !new.is_object() {
            return Err(invalid());
        }
        let taken = self.merge(&mut new);
        let has_keys = taken.len() < self.wanted.len();
        let was_exposed = has_keys && fs::metadata(path).is_ok_and(|found| found.mode() & NOT_OWNER != 0);
        let is_changed = new != old && !(old.is_null() && self.wanted.is_empty());
        if is_changed || was_exposed {
            let changed =
                if is_changed { serde_saphyr::to_string(&new).map_err(|_| invalid())? } else { text.clone() };
            replace(path, &text, &changed, if has_keys { NOT_OWNER } else { 0 })
                .map_err(Error::file("write", path))?;
        }
        Ok(Written { taken, was_exposed })
    }

    fn merge(&self, config: &mut Value) -> Vec<String> {
        let suffix = format!("@seedbed/{}", self.seed);
        let entry_name = |access: &ClusterAccess| Value::from(format!("{}{suffix}", access.context));
        let is_ours = |name: &Value| name.as_str().is_some_and(|name| name.ends_with(&suffix));
        let is_stale =
            |name: &Value| is_ours(name) && !self.wanted.iter().any(|access| entry_name(access) == *name);
        let [mut clusters, mut users, mut contexts] = ["clusters", "users", "contexts"]
            .map(|list| config[list].as_array().cloned().unwrap_or_default());
        // As kind does, select no other context instead of a deleted one: it could be that of production.
        if contexts
            .iter()
            .any(|found| found["name"] == config["current-context"] && is_stale(&found["context"]["cluster"]))
        {
            config["current-context"] = "".into();
        }
        clusters.retain(|found| !is_stale(&found["name"]));
        users.retain(|found| !is_stale(&found["name"]));
        contexts.retain(|found| !is_stale(&found["context"]["cluster"]));
        let mut taken = Vec::new();
        for access in self.wanted {
            let name = entry_name(access);
            // The user may have renamed the context.
            let mut context = contexts
                .iter()
                .find(|found| found["context"]["cluster"] == name)
                .map(|found| found["name"].clone());
            if context.is_none() && contexts.iter().any(|found| found["name"] == access.context) {
                taken.push(access.context.clone());
                continue;
            }
            let context = context.take().unwrap_or_else(|| {
                contexts.push(json!({"name": access.context, "context": {"cluster": name, "user": name}}));
                access.context.clone().into()
            });
            upsert(&mut clusters, json!({"name": name, "cluster": access.cluster}));
            upsert(&mut users, json!({"name": name, "user": access.user}));
            if self.select == Some(&access.context) {
                config["current-context"] = context;
            }
        }
        for (list, entries) in [("clusters", clusters), ("users", users), ("contexts", contexts)] {
            if !entries.is_empty() || config[list].is_array() {
                config[list] = entries.into();
            }
        }
        taken
    }
}

fn upsert(entries: &mut Vec<Value>, entry: Value) {
    match entries.iter_mut().find(|found| found["name"] == entry["name"]) {
        Some(found) => *found = entry,
        None => entries.push(entry),
    }
}

/// Replaces the file at once, unless its content is no longer `old`. It keeps its owner, and its mode except for the bits in
/// `removed`. A link to it stays a link.
fn replace(path: &Path, old: &str, new: &str, removed: u32) -> io::Result<()> {
    let target = path.canonicalize().or_else(|_| std::path::absolute(path))?;
    let dir = target.parent().unwrap_or(&target);
    let existing = fs::metadata(&target).ok();
    let owner = existing.as_ref().map(|found| (found.uid(), found.gid())).or_else(invoking_user);
    let (user, group) = owner.filter(|_| geteuid().is_root()).unzip();
    if !dir.exists() {
        fs::create_dir(dir)?;
        chown(dir, user, group)?;
    }
    let mut file = NamedTempFile::new_in(dir)?;
    file.write_all(new.as_bytes())?;
    fchown(&file, user, group)?;
    if let Some(existing) = existing {
        file.as_file().set_permissions(fs::Permissions::from_mode(existing.mode() & !removed))?;
    }
    file.as_file().sync_all()?;
    // kubectl holds this lock while it writes.
    let lock = path.with_added_extension("lock");
    let busy = || {
        io::Error::other(format!("another program is changing it; try again, or remove {}", lock.display()))
    };
    File::create_new(&lock)
        .map_err(|error| if error.kind() == io::ErrorKind::AlreadyExists { busy() } else { error })?;
    let is_unchanged = fs::read_to_string(&target).unwrap_or_default() == old;
    let result = if is_unchanged { file.persist(&target).map(drop).map_err(Into::into) } else { Err(busy()) };
    fs::remove_file(&lock).and(result)
}

#[cfg(test)]
mod tests {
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
        let taken = Contexts { seed: "127.0.0.1:26400", wanted, select }.write(path).unwrap().taken;
        (taken, serde_saphyr::from_str(&fs::read_to_string(path).unwrap()).unwrap())
    }

    #[test]
    fn removal_leaves_what_the_user_had() {
        let dir = tempfile::tempdir().unwrap();
        let (file, link) = (dir.path().join("dotfile"), dir.path().join("config"));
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
            let written = Contexts { seed: "a:1", wanted, select: None }.write(file.path()).unwrap();
            (written.was_exposed, fs::metadata(&file).unwrap().mode() & 0o777)
        };
        assert_eq!(update(&[access("seed")]), (true, 0o600));
        assert_eq!(update(&[access("seed")]), (true, 0o600), "a file that has the keys already");
        assert_eq!(update(&[]), (false, 0o644));
    }

    #[test]
    fn damaged_file_is_left_alone_and_not_quoted() {
        let file = NamedTempFile::new().unwrap();
        fs::write(&file, "{token: hunter2").unwrap();
        let contexts = Contexts { seed: "a:1", wanted: &[access("seed")], select: None };
        assert!(!contexts.write(file.path()).unwrap_err().to_string().contains("hunter2"));
        assert_eq!(fs::read_to_string(&file).unwrap(), "{token: hunter2");
    }
}
