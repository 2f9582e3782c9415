//! Writes the instance's kubeconfig, which has a context for the seed cluster and one for each child cluster. It belongs to the user.

use std::{fs, io, path::Path};

use serde_json::{Value, json};

use crate::{
    error::{Error, Result},
    instance::{
        Instance, Settings,
        credentials::{self, SEED_CONTEXT},
    },
    system::files,
};

/// The parts of a kubeconfig for one cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterAccess {
    /// The name of the context: `seed`, or that of a child cluster.
    pub context: String,
    /// The field `cluster`, with the server's address.
    pub cluster: Value,
    /// The field `user`, with the credentials.
    pub user: Value,
}

impl ClusterAccess {
    /// Returns the first cluster and user of a kubeconfig, or `None` if the text has no address, certificate and key.
    ///
    /// Takes nothing else. Whoever can write a Secret could otherwise run programs on this machine (`exec`), or have its files sent to a
    /// server (`tokenFile`).
    pub fn parse(context: &str, kubeconfig: &str) -> Option<Self> {
        // The parser's message could quote the text, which is secret.
        let parsed: Value = serde_saphyr::from_str(kubeconfig).ok()?;
        let (cluster, user) = (parsed.pointer("/clusters/0/cluster")?, parsed.pointer("/users/0/user")?);
        let texts = |from: &Value, fields: [&str; 2]| {
            fields
                .into_iter()
                .map(|field| Some((field.to_owned(), from[field].as_str()?.to_owned())))
                .collect::<Option<Value>>()
        };
        let mut access = Self {
            context: context.to_owned(),
            cluster: texts(cluster, ["server", "certificate-authority-data"])?,
            user: texts(user, ["client-certificate-data", "client-key-data"])?,
        };
        if let Some(name) = cluster["tls-server-name"].as_str() {
            access.cluster["tls-server-name"] = name.into();
        }
        Some(access)
    }
}

/// Which context becomes the current one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ContextSelection<'a> {
    /// Keep the current context if it still exists.
    Keep,
    /// Select this context.
    Set(&'a str),
}

/// Gives the user the seed's context, and keeps those of child clusters. Needs root.
pub(crate) fn write_seed(instance: &Instance, settings: &Settings) -> Result<()> {
    files::create_dir(&instance.user_dir())?;
    // To select a context, kubectl creates a lock file next to the kubeconfig.
    files::chown_to_sudo_user(&instance.user_dir())?;
    let seed = ClusterAccess::parse(SEED_CONTEXT, &credentials::admin_kubeconfig(instance, settings)?);
    let existing = existing(&instance.kubeconfig())?;
    let children = existing.iter().flat_map(accesses).filter(|access| access.context != SEED_CONTEXT);
    write(
        instance,
        &seed.into_iter().chain(children).collect::<Vec<_>>(),
        existing.as_ref(),
        ContextSelection::Keep,
    )?;
    // Former paths, which shells and scripts may still use.
    for name in ["kubeconfig", "kubeconfig.inside"] {
        files::link(&instance.kubeconfig(), &instance.path(name))?;
    }
    Ok(())
}

/// Returns the access to the seed, and the namespace that the user has selected for it.
pub fn read_seed(instance: &Instance) -> Result<(ClusterAccess, Option<String>)> {
    let path = instance.kubeconfig();
    let found = existing(&path)?.unwrap_or_default();
    let seed =
        accesses(&found).into_iter().find(|access| access.context == SEED_CONTEXT).ok_or_else(|| {
            Error::message(format!(
                "{} has no context \"seed\": run `kubectl seedbed up` to write it again",
                path.display()
            ))
        })?;
    let namespace = namespace_of(&found, &SEED_CONTEXT.into());
    Ok((seed, namespace.and_then(|namespace| namespace.as_str().map(str::to_owned))))
}

pub fn read_contexts(instance: &Instance) -> Result<Vec<String>> {
    Ok(names(&existing(&instance.kubeconfig())?.unwrap_or_default()["contexts"]))
}

/// Replaces the contexts of child clusters.
pub fn write_children(
    instance: &Instance,
    children: &[ClusterAccess],
    current: ContextSelection,
) -> Result<()> {
    let all = [&[read_seed(instance)?.0], children].concat();
    write(instance, &all, existing(&instance.kubeconfig())?.as_ref(), current)
}

fn write(
    instance: &Instance,
    all: &[ClusterAccess],
    existing: Option<&Value>,
    current: ContextSelection,
) -> Result<()> {
    let path = instance.kubeconfig();
    let text = serde_saphyr::to_string(&merge(all, existing, current))
        .map_err(|error| Error::message(format!("failed to write {} as YAML: {error}", path.display())))?;
    files::write_for_owner(&path, text.as_bytes(), files::SECRET).map(drop)
}

/// Reads the existing kubeconfig. Returns `None` if it does not exist or is invalid, since it can be created
/// again.
fn existing(path: &Path) -> Result<Option<Value>> {
    match fs::read_to_string(path) {
        Ok(text) => Ok(serde_saphyr::from_str(&text).ok()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Err(Error::message(format!(
            "the kubeconfig {} belongs to another user: run this command with sudo, or take over the instance with `kubectl seedbed up`",
            path.display()
        ))),
        Err(error) => Err(Error::file("read", path)(error)),
    }
}

/// Returns the clusters that a kubeconfig has contexts for.
fn accesses(kubeconfig: &Value) -> Vec<ClusterAccess> {
    let access = |context: Value| {
        let part = |list: &str, field: &str| {
            let found =
                items(&kubeconfig[list]).into_iter().find(|entry| entry["name"] == context["context"][field]);
            found.map(|entry| entry[field].clone())
        };
        let name = context["name"].as_str()?.to_owned();
        Some(ClusterAccess {
            context: name,
            cluster: part("clusters", "cluster")?,
            user: part("users", "user")?,
        })
    };
    items(&kubeconfig["contexts"]).into_iter().filter_map(access).collect()
}

/// Merges the kubeconfigs of all clusters. Keeps the context and the namespaces that the user selected.
fn merge(all: &[ClusterAccess], existing: Option<&Value>, current: ContextSelection) -> Value {
    let (mut clusters, mut users, mut contexts) = (Vec::new(), Vec::new(), Vec::new());
    for ClusterAccess { context: name, cluster, user } in all {
        let user_name = if name == SEED_CONTEXT { "seed-admin" } else { name };
        clusters.push(json!({"name": name, "cluster": cluster}));
        users.push(json!({"name": user_name, "user": user}));
        contexts.push(json!({"name": name, "context": {"cluster": name, "user": user_name}}));
    }
    for context in &mut contexts {
        if let Some(namespace) = existing.and_then(|existing| namespace_of(existing, &context["name"])) {
            context["context"]["namespace"] = namespace;
        }
    }
    let exists = |name: &&str| contexts.iter().any(|context| context["name"] == **name);
    let selected = match current {
        ContextSelection::Set(name) => Some(name),
        ContextSelection::Keep => existing.and_then(|existing| existing["current-context"].as_str()),
    };
    let current = selected.filter(exists).unwrap_or(SEED_CONTEXT).to_owned();
    json!({
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": clusters,
        "users": users,
        "contexts": contexts,
        "current-context": current,
    })
}

fn namespace_of(kubeconfig: &Value, context: &Value) -> Option<Value> {
    let contexts = kubeconfig["contexts"].as_array()?;
    let found = contexts.iter().find(|found| found["name"] == *context)?;
    found["context"].get("namespace").cloned()
}

fn items(list: &Value) -> Vec<Value> {
    list.as_array().cloned().unwrap_or_default()
}

fn names(list: &Value) -> Vec<String> {
    items(list).iter().filter_map(|entry| entry["name"].as_str().map(str::to_owned)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{instance::LibvirtMode, testing::temp_dir};

    fn seed() -> ClusterAccess {
        ClusterAccess {
            context: "seed".to_owned(),
            cluster: json!({"server": "https://127.0.0.1:1"}),
            user: json!({}),
        }
    }

    fn demo() -> ClusterAccess {
        let text = "clusters: [{name: x, cluster: {server: 'https://10.64.0.2:6443', certificate-authority-data: a, proxy-url: p}}]\nusers: [{name: y, user: {client-certificate-data: c, client-key-data: k, exec: {command: sh}, tokenFile: /f}}]";
        ClusterAccess::parse("default-demo", text).unwrap()
    }

    #[test]
    fn each_cluster_gets_a_context() {
        let merged = merge(&[seed(), demo()], None, ContextSelection::Set("default-demo"));
        assert_eq!(names(&merged["contexts"]), ["seed", "default-demo"]);
        assert_eq!(merged["current-context"], "default-demo");
        assert_eq!(merged["clusters"][1]["cluster"]["server"], "https://10.64.0.2:6443");
    }

    #[test]
    fn secret_contributes_only_address_certificates_and_key() {
        assert_eq!(demo().user, json!({"client-certificate-data": "c", "client-key-data": "k"}));
        assert_eq!(
            demo().cluster,
            json!({"server": "https://10.64.0.2:6443", "certificate-authority-data": "a"})
        );
    }

    #[test]
    fn users_kubeconfig_has_its_own_directory() {
        let root = temp_dir("users-kubeconfig");
        let instance = Instance::with_root(&root, "t").unwrap();
        credentials::ensure(&instance).unwrap();
        let former = instance.path("kubeconfig");
        fs::write(&former, "").unwrap();
        let settings = Settings { mode: LibvirtMode::Namespace, slot: 0, machines: None };
        write_seed(&instance, &settings).unwrap();
        write_children(&instance, &[demo()], ContextSelection::Keep).unwrap();
        write_seed(&instance, &settings).unwrap();
        assert_eq!(accesses(&existing(&former).unwrap().unwrap()), [read_seed(&instance).unwrap().0, demo()]);
        // The user owns the directory, so it must not contain files that root runs or reads.
        let found: Vec<_> = fs::read_dir(instance.user_dir()).unwrap().map(|e| e.unwrap().path()).collect();
        assert_eq!(found, [instance.kubeconfig()]);
        assert_eq!(fs::canonicalize(former).unwrap(), fs::canonicalize(instance.kubeconfig()).unwrap());
    }

    #[test]
    fn keeps_selected_context_while_it_exists() {
        let mut existing = merge(&[seed(), demo()], None, ContextSelection::Set("default-demo"));
        existing["contexts"][1]["context"]["namespace"] = json!("shop");
        let merged = merge(&[seed(), demo()], Some(&existing), ContextSelection::Keep);
        assert_eq!(merged["current-context"], "default-demo");
        assert_eq!(merged["contexts"][1]["context"]["namespace"], "shop");
        existing["current-context"] = json!("seed");
        let again = merge(&[seed(), demo()], Some(&existing), ContextSelection::Keep);
        assert_eq!(again["current-context"], "seed", "selected by the user");
        existing["current-context"] = json!("default-demo");
        let set = merge(&[seed(), demo()], Some(&existing), ContextSelection::Set("default-demo"));
        assert_eq!(set["current-context"], "default-demo");
        let without_child = merge(&[seed()], Some(&existing), ContextSelection::Keep);
        assert_eq!(without_child["current-context"], "seed");
    }
}
