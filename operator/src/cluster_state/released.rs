//! What the releases stored opens whole: reading it and writing it again loses no value.

use std::fs;
use std::path::Path;

use jiff::SignedDuration;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use seedbed_crds::{ClusterSnapshot, ClusterUpgrade, DevCluster, DevMachine, HypervisorHost, NodePool};
use seedbed_planner::allocation::Allocations;
use seedbed_planner::snapshot::CONTENTS_KEY;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::json_config_map::Document;
use super::snapshot_secret;
use crate::resources::upgrade::JournalEntry;

const RELEASES: [&str; 2] = ["0.1.0", "0.2.0"];

fn objects(release: &str, file: &str) -> Vec<Value> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/released").join(release).join(file);
    json(fs::read(path).unwrap())
}

fn json<T: DeserializeOwned>(text: impl AsRef<[u8]>) -> T {
    serde_json::from_slice(text.as_ref()).unwrap()
}

fn duration(value: &Value) -> Option<SignedDuration> {
    value.as_str()?.parse().ok()
}

/// Fails unless every old value is still there. An empty or false one may be left out, and a duration may have another unit.
fn assert_kept(path: &str, old: &Value, new: &Value) {
    match old {
        Value::Object(fields) => {
            for (name, field) in fields {
                assert_kept(&format!("{path}.{name}"), field, &new[name]);
            }
        }
        Value::Array(entries) => {
            for (index, entry) in entries.iter().enumerate() {
                assert_kept(&format!("{path}[{index}]"), entry, &new[index]);
            }
        }
        Value::Bool(false) if new.is_null() => {}
        _ if duration(old).is_some() => assert_eq!(duration(old), duration(new), "{path}"),
        _ => assert_eq!(old, new, "{path}"),
    }
}

fn rewritten<K: DeserializeOwned + Serialize>(object: &Value) -> Value {
    serde_json::to_value(K::deserialize(object).unwrap()).unwrap()
}

#[test]
fn samples_and_stored_objects_keep_their_fields() {
    let files =
        RELEASES.map(|release| ["samples.json", "ready.json", "upgrading.json"].map(|file| (release, file)));
    for (release, file) in files.into_iter().flatten().chain([("0.2.0", "snapshot.json")]) {
        for old in objects(release, file) {
            let kind = old["kind"].as_str().unwrap();
            let new = match kind {
                "ClusterSnapshot" => rewritten::<ClusterSnapshot>(&old),
                "ClusterUpgrade" => rewritten::<ClusterUpgrade>(&old),
                "DevCluster" => rewritten::<DevCluster>(&old),
                "DevMachine" => rewritten::<DevMachine>(&old),
                "HypervisorHost" => rewritten::<HypervisorHost>(&old),
                "NodePool" => rewritten::<NodePool>(&old),
                "ConfigMap" | "Secret" => continue,
                _ => panic!("unknown kind: {kind}"),
            };
            assert_kept(&format!("{release}/{file}: {kind}"), &old, &new);
        }
    }
}

fn assert_document_is_kept<D: Document>(release: &str) {
    let objects = objects(release, "upgrading.json");
    let object = objects.iter().find(|object| object["data"][D::KEY].is_string()).unwrap();
    let document = D::parse(&serde_json::from_value::<ConfigMap>(object.clone()).unwrap()).unwrap();
    let (old, new) = (object["data"][D::KEY].as_str().unwrap(), D::FORMAT.to_json(&document).unwrap());
    assert_kept(&format!("{release}: {}", D::KEY), &json(old), &json(new));
}

#[test]
fn allocations_and_journals_keep_their_fields() {
    for release in RELEASES {
        assert_document_is_kept::<Allocations>(release);
        assert_document_is_kept::<JournalEntry>(release);
    }
}

#[test]
fn snapshot_keeps_its_keys_its_fields_and_the_names_of_its_volumes() {
    let [snapshot, secret] = objects("0.2.0", "snapshot.json").try_into().unwrap();
    let snapshot: ClusterSnapshot = serde_json::from_value(snapshot).unwrap();
    let secret: Secret = serde_json::from_value(secret).unwrap();
    assert_eq!(secret.metadata.name, Some(snapshot_secret::name(&snapshot)));
    let old = json(&secret.data.as_ref().unwrap()[CONTENTS_KEY].0);
    let (contents, _keys) = snapshot_secret::parse(secret).unwrap().unwrap();
    assert_kept(CONTENTS_KEY, &old, &json(contents.to_json().unwrap()));
    assert_eq!(
        contents.machines[1].volumes(&snapshot.metadata.uid.unwrap()),
        ["snapshot-d72e57264f835cd007d830cc.831434234ef74942.0.snapshot"]
    );
}
