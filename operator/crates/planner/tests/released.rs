//! Pins the hashes of all samples. If one changes, the next release replaces the workers or reinstalls the add-ons of every user.
//! Do not update the files in `tests/released`: keep the old hash as it is, and add a version (`docs/compatibility.md`).
#![allow(clippy::unwrap_used, reason = "tests may panic")]

use std::fs;
use std::path::{Path, PathBuf};

use seedbed_crds::{DevCluster, NodePool};
use seedbed_planner::machine_template::{FileContents, Template, control_plane_hash, worker_hash};
use seedbed_planner::upgrade::Version;
use seedbed_planner::{addons, names};
use serde::de::DeserializeOwned;
use serde_json::Value;

fn released(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/released").join(name)
}

fn samples<K: DeserializeOwned>(kind: &str) -> Vec<K> {
    let objects: Vec<Value> = serde_json::from_slice(&fs::read(released("samples.json")).unwrap()).unwrap();
    let of_kind = objects.into_iter().filter(|object| object["kind"] == kind);
    of_kind.map(|object| serde_json::from_value(object).unwrap()).collect()
}

/// Compares a file with the lines that `hashes` returns for each control plane and each pool.
fn assert_pinned(file: &str, hashes: impl Fn(Template) -> Vec<String>) {
    let contents = &FileContents::from([(("full-example".into(), "token".into()), b"example".to_vec())]);
    let pools: Vec<NodePool> = samples("NodePool");
    let mut found = Vec::new();
    for cluster in samples::<DevCluster>("DevCluster") {
        let pools =
            pools.iter().filter(|pool| cluster.metadata.name.as_ref() == Some(&pool.spec.cluster_ref.name));
        for pool in [None].into_iter().chain(pools.map(Some)) {
            let name = pool.map_or(&cluster.metadata, |pool| &pool.metadata).name.clone().unwrap();
            let template = Template { cluster: &cluster.spec, pool: pool.map(|pool| &pool.spec), contents };
            found.extend(hashes(template).iter().map(|hash| format!("{name} {hash}")));
        }
    }
    let found = found.join("\n");
    assert!(found == fs::read_to_string(released(file)).unwrap().trim(), "{file} differs from:\n{found}\n");
}

#[test]
fn hashes_of_version_1_are_those_of_the_first_release() {
    assert_pinned("hashes-v1.txt", |Template { cluster, pool, contents }| {
        if let Some(pool) = pool {
            return vec![format!("worker {}", worker_hash(cluster, pool, &cluster.version, contents))];
        }
        let addons =
            addons::desired(cluster, Version::parse(&cluster.version).unwrap(), "10.64.0.0/24".parse().ok());
        let revisions = addons.iter().map(|addon| format!("add-on {} {}", addon.name, addon.revision));
        [format!("control-plane {}", control_plane_hash(cluster, contents))]
            .into_iter()
            .chain(revisions)
            .collect()
    });
}

#[test]
fn hashes_of_version_2_stay_the_same() {
    assert_pinned("hashes-v2.txt", |template| {
        template.annotations().iter().map(|(name, hash)| format!("{name} {hash}")).collect()
    });
}

/// A volume with another name would count as lost, and its machine would be replaced.
#[test]
fn root_volumes_keep_their_names() {
    let domain = fs::read_to_string(released("domain.xml")).unwrap();
    let uid = domain.split("machine-uid=\"").nth(1).unwrap().split('"').next().unwrap();
    let name = |is_container| names::root_volume("default", "demo-workers-0", uid, is_container);
    assert!(domain.contains(&format!("/{}'", name(true))), "{}", name(true));
    assert_eq!(name(false), format!("default.demo-workers-0.{uid}.root.qcow2"));
}
