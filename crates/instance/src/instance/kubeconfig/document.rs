//! Reads, merges and removes the entries of a kubeconfig.

use serde_json::{Value, json};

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
        let cluster = parsed.pointer("/clusters/0/cluster")?;
        let user = parsed.pointer("/users/0/user")?;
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

/// The content of a kubeconfig file. It has no fixed type, so that fields of other programs survive a change.
#[derive(Clone, PartialEq, Eq)]
pub struct Document(pub(super) Value);

/// A context of a [`Document`], with the name of its entry in `clusters`.
#[derive(Clone, Copy, Debug)]
pub struct Context<'a> {
    pub name: &'a str,
    pub cluster: &'a str,
}

impl Default for Document {
    fn default() -> Self {
        Self(json!({"apiVersion": "v1", "kind": "Config"}))
    }
}

impl Document {
    /// Returns `None` unless the text is empty or a single YAML object. The parser's message could quote a secret.
    pub fn parse(text: &str) -> Option<Self> {
        match if text.trim().is_empty() { Value::Null } else { serde_saphyr::from_str(text).ok()? } {
            Value::Null => Some(Self::default()),
            content => content.is_object().then_some(Self(content)),
        }
    }

    pub fn to_yaml(&self) -> Result<String, impl std::error::Error + use<>> {
        serde_saphyr::to_string(&self.0)
    }

    pub fn current_context(&self) -> Option<&str> {
        self.0["current-context"].as_str().filter(|name| !name.is_empty())
    }

    pub fn contexts(&self) -> impl Iterator<Item = Context<'_>> {
        self.entries("contexts")
            .map(|entry| Context { name: text(&entry["name"]), cluster: text(&entry["context"]["cluster"]) })
    }

    /// Returns the name and the field `cluster` of each entry in `clusters`.
    pub fn clusters(&self) -> impl Iterator<Item = (&str, &Value)> {
        self.entries("clusters").map(|entry| (text(&entry["name"]), &entry["cluster"]))
    }

    /// Returns true if a cluster, a user or a context has this name.
    pub fn has_entry(&self, name: &str) -> bool {
        ["clusters", "users", "contexts"]
            .iter()
            .flat_map(|list| self.entries(list))
            .any(|entry| entry["name"] == name)
    }

    /// Returns the clusters that have a context.
    pub(super) fn accesses(&self) -> impl Iterator<Item = ClusterAccess> {
        self.entries("contexts").filter_map(|context| {
            let part = |list: &str, field: &str| {
                let found = self.entries(list).find(|entry| entry["name"] == context["context"][field]);
                found.map(|entry| entry[field].clone())
            };
            Some(ClusterAccess {
                context: context["name"].as_str()?.to_owned(),
                cluster: part("clusters", "cluster")?,
                user: part("users", "user")?,
            })
        })
    }

    pub(super) fn namespace_of(&self, context: &str) -> Option<&Value> {
        self.entries("contexts").find(|entry| entry["name"] == context)?["context"].get("namespace")
    }

    pub(super) fn set_namespace(&mut self, context: &str, namespace: &Value) {
        let mut contexts = self.list_mut("contexts").into_iter().flatten();
        if let Some(entry) = contexts.find(|entry| entry["name"] == context) {
            entry["context"]["namespace"] = namespace.clone();
        }
    }

    /// Adds or replaces the entries with the names `cluster` and `user`. Adds a context unless the cluster has one, which the user may
    /// have renamed.
    pub fn insert(&mut self, access: &ClusterAccess, cluster: &str, user: &str) {
        self.upsert("clusters", json!({"name": cluster, "cluster": access.cluster}));
        self.upsert("users", json!({"name": user, "user": access.user}));
        if self.contexts().all(|context| context.cluster != cluster) {
            self.upsert(
                "contexts",
                json!({"name": access.context, "context": {"cluster": cluster, "user": user}}),
            );
        }
    }

    /// Selects the context of this entry in `clusters`, if it has one.
    pub fn select_cluster(&mut self, cluster: &str) {
        let context = self.entries("contexts").find(|entry| entry["context"]["cluster"] == cluster);
        if let Some(name) = context.map(|entry| entry["name"].clone()) {
            self.0["current-context"] = name;
        }
    }

    /// Removes the clusters and users with stale names, and the contexts of those clusters.
    pub fn remove(&mut self, is_stale: impl Fn(&str) -> bool) {
        let is_current = |entry: &Value| entry["name"] == self.0["current-context"];
        // As kind does, select no other context instead of a deleted one: it could be that of production.
        if self
            .entries("contexts")
            .any(|entry| is_current(entry) && is_stale(text(&entry["context"]["cluster"])))
        {
            self.0["current-context"] = "".into();
        }
        for (list, name) in [("clusters", "/name"), ("users", "/name"), ("contexts", "/context/cluster")] {
            if let Some(entries) = self.list_mut(list) {
                entries.retain(|entry| !entry.pointer(name).map(text).is_some_and(&is_stale));
            }
        }
    }

    fn entries(&self, list: &str) -> std::slice::Iter<'_, Value> {
        self.0[list].as_array().map(Vec::as_slice).unwrap_or_default().iter()
    }

    fn list_mut(&mut self, list: &str) -> Option<&mut Vec<Value>> {
        self.0.get_mut(list)?.as_array_mut()
    }

    fn upsert(&mut self, list: &str, entry: Value) {
        let Some(entries) = self.list_mut(list) else {
            self.0[list] = vec![entry].into();
            return;
        };
        match entries.iter_mut().find(|found| found["name"] == entry["name"]) {
            Some(found) => *found = entry,
            None => entries.push(entry),
        }
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
