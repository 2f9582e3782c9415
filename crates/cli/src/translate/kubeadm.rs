//! Takes kubeadm patches apart into single settings of `v1beta4`, and joins those that Seedbed accepts.

use seedbed_crds::{KubeadmDocument, KubeadmPatch, KubeadmPatchType, TimingProfile};
use seedbed_guest_jobs::config::{self, ClusterInput, ConfigError, Endpoint};
use serde_json::{Value, json};
use std::{collections::BTreeMap, path::Path};

use super::source::Item;
use crate::blueprint::push;

const DOCUMENTS: [KubeadmDocument; 5] = [
    KubeadmDocument::InitConfiguration,
    KubeadmDocument::JoinConfiguration,
    KubeadmDocument::ClusterConfiguration,
    KubeadmDocument::KubeletConfiguration,
    KubeadmDocument::KubeProxyConfiguration,
];

/// One field of a document, or one entry of a list in it.
#[derive(Clone)]
pub(super) struct Setting<'a> {
    pub(super) target: KubeadmDocument,
    pub(super) path: Vec<String>,
    pub(super) item: Item<'a>,
    /// Whether the value is added to the list at the path.
    pub(super) is_entry: bool,
}

impl<'a> Setting<'a> {
    pub(super) fn new(target: KubeadmDocument, path: &[&str], item: Item<'a>) -> Self {
        Self { target, path: path.iter().map(|&part| part.to_owned()).collect(), item, is_entry: false }
    }

    pub(super) fn entry(target: KubeadmDocument, path: &[&str], item: Item<'a>) -> Self {
        Self { is_entry: true, ..Self::new(target, path, item) }
    }

    pub(super) fn argument(target: KubeadmDocument, path: &[&str], name: &str, item: &Item<'a>) -> Self {
        Self::entry(target, path, item.with(json!({"name": name, "value": item.text().unwrap_or_default()})))
    }

    pub(super) fn parts(&self) -> Vec<&str> {
        self.path.iter().map(String::as_str).collect()
    }

    /// Returns true if the setting only makes etcd faster, by moving its data to a directory that nodes of kind have in memory.
    pub(super) fn is_temporary_etcd_directory(&self) -> bool {
        let directory = Path::new(self.item.value.as_str().unwrap_or_default());
        self.parts() == ["etcd", "local", "dataDir"]
            && ["/tmp", "/run", "/dev/shm"].iter().any(|parent| directory.starts_with(parent))
    }

    pub(super) fn selects_external_cloud_provider(&self) -> bool {
        self.parts() == ["nodeRegistration", "kubeletExtraArgs"]
            && self.item.value == json!({"name": "cloud-provider", "value": "external"})
    }

    /// Returns the setting's value as a list: its one entry, or all of them.
    pub(super) fn list(&self) -> Vec<Item<'a>> {
        if self.is_entry { vec![self.item.clone()] } else { self.item.list() }
    }
}

/// Returns the settings of a merge patch.
pub(super) fn of_merge_patch<'a>(patch: &Item<'a>) -> Vec<Setting<'a>> {
    let mut settings = Vec::new();
    for document in patch.documents() {
        let Some(target) = target(&document.child("kind", document.value["kind"].clone())) else { continue };
        document.value["apiVersion"].as_str().inspect(|version| note_version(target, version, patch));
        for (name, item) in document.entries() {
            // kind selects the document with these.
            if !["kind", "apiVersion", "metadata"].contains(&name.as_str()) {
                split(target, &[&name], item, &mut settings);
            }
        }
    }
    settings
}

/// Returns the settings of an entry of `kubeadmConfigPatchesJSON6902`.
pub(super) fn of_json_patch<'a>(entry: &Item<'a>) -> Vec<Setting<'a>> {
    let mut fields = entry.fields();
    let mut settings = Vec::new();
    fields.note("name", "ignored, because a node has only one document of each kind");
    let group = fields.take("group").text();
    let version = fields.take("version").text();
    let target = target(&fields.take("kind"));
    let operations = fields.take("patch").documents();
    let Some(target) = target else { return settings };
    if let Some(version) = version {
        note_version(target, &format!("{}/{version}", group.unwrap_or_default()), entry);
    }
    for operation in operations.iter().flat_map(Item::list) {
        let Some((names, value, is_entry)) = operation.assignment() else {
            operation.lose(
                "only add and replace operations without an index can be translated: use a merge patch",
            );
            continue;
        };
        let path: Vec<&str> = names.iter().map(String::as_str).collect();
        if is_entry {
            settings.push(Setting::entry(target, &path, value));
        } else {
            split(target, &path, value, &mut settings);
        }
    }
    settings
}

/// kind skips a patch for another version than that of its documents.
fn note_version(target: KubeadmDocument, version: &str, patch: &Item) {
    let own = match target {
        KubeadmDocument::KubeletConfiguration => "kubelet.config.k8s.io/v1beta1",
        KubeadmDocument::KubeProxyConfiguration => "kubeproxy.config.k8s.io/v1alpha1",
        _ => "kubeadm.k8s.io/v1beta4",
    };
    if version != own {
        patch.note(format!("the patch is for {version}, and is applied to {own}"));
    }
}

fn target(kind: &Item) -> Option<KubeadmDocument> {
    let found = DOCUMENTS.into_iter().find(|document| kind.value == document.kind());
    if found.is_none() {
        kind.lose(format!("expected one of {}", DOCUMENTS.map(KubeadmDocument::kind).join(", ")));
    }
    found
}

fn split<'a>(target: KubeadmDocument, path: &[&str], item: Item<'a>, settings: &mut Vec<Setting<'a>>) {
    let is_arguments = |name: &str| name == "extraArgs" || name == "kubeletExtraArgs";
    match path {
        // Before v1beta4, arguments were a map.
        [.., list, name] if is_arguments(list) => {
            if item.value.is_null() {
                return item.lose("arguments that Seedbed sets cannot be removed: give this one a value");
            }
            settings.push(Setting::argument(target, &path[..path.len() - 1], name, &item));
        }
        [.., list] if is_arguments(list) && item.value.is_array() => {
            settings.extend(item.list().into_iter().map(|entry| Setting::entry(target, path, entry)));
        }
        _ if item.value.is_object() => {
            for (name, item) in item.entries() {
                split(target, &[path, &[&name]].concat(), item, settings);
            }
        }
        _ => settings.push(Setting::new(target, path, item)),
    }
}

/// Returns one patch for each document. Of two values for a field or an argument, the later one counts.
fn patches(settings: &[Setting]) -> Vec<KubeadmPatch> {
    let patch = |target: KubeadmDocument| {
        let mut document = Value::Null;
        for setting in settings.iter().filter(|setting| setting.target == target) {
            let field = super::field(&mut document, &setting.parts());
            let value = setting.item.value.clone();
            if !setting.is_entry {
                *field = value;
                continue;
            }
            if let (Some(entries), Some(name)) = (field.as_array_mut(), value.get("name")) {
                entries.retain(|entry| {
                    if entry["name"] == *name && *entry != value {
                        setting.item.note(format!("it replaces an earlier value of {name}"));
                    }
                    entry["name"] != *name
                });
            }
            push(field, value);
        }
        let patch = serde_saphyr::to_string(document.as_object()?).ok()?;
        Some(KubeadmPatch { target, type_: KubeadmPatchType::StrategicMerge, patch })
    };
    DOCUMENTS.into_iter().filter_map(patch).collect()
}

/// Returns the patches of a cluster, and reports each setting that the operator would refuse.
pub(super) fn for_cluster(settings: &[Setting], has_one_control_plane: bool) -> Vec<KubeadmPatch> {
    // The operator does not let patches change any of this, so the values do not matter.
    let cluster = ClusterInput {
        name: "cluster".to_owned(),
        kubernetes_version: crate::bundled::default_version().to_owned(),
        endpoint: Endpoint { host: "192.0.2.2".to_owned(), port: 6443 },
        pod_cidr: "10.244.0.0/16".parse().unwrap_or_default(),
        service_cidr: "10.96.0.0/16".parse().unwrap_or_default(),
        dns_domain: "cluster.local".to_owned(),
        cert_sans: Vec::new(),
        allocate_node_cidrs: false,
        shares_kernel: false,
        api_server: seedbed_crds::ApiServer::default(),
        feature_gates: BTreeMap::new(),
    };
    accepted(settings, &|patches| {
        let conflicts = config::check_patches(&cluster, TimingProfile::Standard, patches).map_err(reason)?;
        let conflict =
            conflicts.iter().find(|found| !(found.needs_single_control_plane && has_one_control_plane));
        conflict.map_or(Ok(()), |found| Err(found.to_string().replace("spec.kubeadm.patches: ", "")))
    })
}

pub(super) fn for_pool(settings: &[Setting], of_cluster: &[KubeadmPatch]) -> Vec<KubeadmPatch> {
    accepted(settings, &|patches| {
        config::check_pool_patches(TimingProfile::Standard, of_cluster, patches).map_err(reason)
    })
}

fn reason(error: ConfigError) -> String {
    match error {
        ConfigError::Patch(error) | ConfigError::PoolPatch(error) => error.problem.to_string(),
        ConfigError::Render(error) => error.to_string(),
    }
}

fn accepted(all: &[Setting], check: &dyn Fn(&[KubeadmPatch]) -> Result<(), String>) -> Vec<KubeadmPatch> {
    if check(&patches(all)).is_ok() {
        return patches(all);
    }
    let mut chosen = vec![false; all.len()];
    let with = |chosen: &[bool], other: Option<usize>| {
        let settings = all
            .iter()
            .zip(chosen)
            .enumerate()
            .filter(|(index, (_, chosen))| **chosen || Some(*index) == other);
        patches(&settings.map(|(_, (setting, _))| setting.clone()).collect::<Vec<_>>())
    };
    // A setting can need a later one, as an audit policy needs its volume.
    for is_last_round in [false, true] {
        for (index, setting) in all.iter().enumerate() {
            match check(&with(&chosen, Some(index))) {
                Ok(()) => chosen[index] = true,
                Err(reason) if is_last_round => setting.item.lose(reason),
                Err(_) => {}
            }
        }
    }
    with(&chosen, None)
}
