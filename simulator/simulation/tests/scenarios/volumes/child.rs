//! What users and Kubernetes' own controllers do with the storage objects of the cluster `demo`.

use seedbed_planner::volumes::Handle;
use seedbed_planner::volumes::driver::DRIVER;
use seedbed_simulated_apiserver::{Preconditions, Subresource};
use seedbed_simulation::Environment;
use seedbed_simulation::harness::{child_api, create_cluster, create_in_child, list_in_child};
use serde_json::{Value, json};

pub const CLAIMS: &str = "persistentvolumeclaims";
pub const VOLUMES: &str = "persistentvolumes";
pub const ATTACHMENTS: &str = "volumeattachments";
pub const CONTENTS: &str = "volumesnapshotcontents";

pub fn create_with_addon(env: &Environment, workers: u64) {
    create_cluster(env, workers);
    env.patch_spec("DevCluster", "demo", &json!({"addons": [{"name": "seedbed-csi"}]})).unwrap();
}

pub fn name(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap()
}

/// Returns a claim of the class `plain` or `shared`.
pub fn claim(name: &str, class: &str) -> Value {
    let mode = if class == "shared" { "ReadWriteMany" } else { "ReadWriteOnce" };
    json!({
        "metadata": {"name": name, "annotations": {"volume.kubernetes.io/storage-provisioner": DRIVER}},
        "spec": {"storageClassName": class, "accessModes": [mode], "resources": {"requests": {"storage": "1Gi"}}},
    })
}

pub fn create_claim(env: &Environment, claim: Value) {
    let class = &claim["spec"]["storageClassName"];
    let class = json!({"metadata": {"name": class}, "provisioner": DRIVER, "parameters": {"shared": (class == "shared").to_string()}});
    create_in_child(env, "storageclasses", "", class);
    create_in_child(env, CLAIMS, "default", claim);
}

pub fn attach(env: &Environment, volume: &Value, node: &str) {
    let spec =
        json!({"attacher": DRIVER, "nodeName": node, "source": {"persistentVolumeName": name(volume)}});
    create_in_child(
        env,
        ATTACHMENTS,
        "",
        json!({"metadata": {"name": format!("{node}-{}", name(volume))}, "spec": spec}),
    );
}

pub fn take_snapshot(env: &Environment, name: &str, volume: &Value) {
    create_in_child(
        env,
        CONTENTS,
        "",
        json!({
            "metadata": {"name": name, "finalizers": ["snapshot.storage.kubernetes.io/volumesnapshotcontent-bound-protection"]},
            "spec": {"driver": DRIVER, "deletionPolicy": "Delete", "source": {"volumeHandle": volume["spec"]["csi"]["volumeHandle"]}},
        }),
    );
}

pub fn expand(env: &Environment, claim: &Value) {
    change(env, CLAIMS, claim, Some(&json!({"spec": {"resources": {"requests": {"storage": "2Gi"}}}})));
}

/// Patches the object, or deletes it. Does nothing while the API server is down.
pub fn change(env: &Environment, plural: &str, object: &Value, patch: Option<&Value>) {
    let (Some(api), now) = (child_api(env), env.now()) else { return };
    api.with(|store| {
        let (kind, namespace) = (
            store.kinds().by_plural(plural).cloned().unwrap(),
            object["metadata"]["namespace"].as_str().unwrap_or_default(),
        );
        let result = match patch {
            Some(patch) if patch["status"].is_null() => {
                store.merge(&kind, namespace, name(object), patch, Subresource::Main)
            }
            Some(patch) => store.merge(&kind, namespace, name(object), patch, Subresource::Status),
            None => store.delete(&kind, namespace, name(object), &Preconditions::default(), now),
        };
        result.unwrap();
    });
}

pub fn delete_all(env: &Environment, plural: &str) {
    for object in list_in_child(env, plural) {
        change(env, plural, &object, None);
    }
}

/// Binds volumes to their claims, and releases those whose claims are gone, as kube-controller-manager does.
pub fn bind(env: &Environment) {
    let claims = list_in_child(env, CLAIMS);
    for volume in list_in_child(env, VOLUMES) {
        let claim = claims.iter().find(|claim| claim["metadata"]["uid"] == volume["spec"]["claimRef"]["uid"]);
        if let Some(claim) = claim.filter(|claim| claim["spec"]["volumeName"].is_null()) {
            change(env, CLAIMS, claim, Some(&json!({"spec": {"volumeName": name(&volume)}})));
            change(env, CLAIMS, claim, Some(&json!({"status": {"phase": "Bound"}})));
        }
        let phase = if claim.is_some() { "Bound" } else { "Released" };
        if volume["status"]["phase"] != phase {
            change(env, VOLUMES, &volume, Some(&json!({"status": {"phase": phase}})));
        }
    }
}

/// Returns the handles of the volumes and volume snapshots that the host has, of any cluster.
pub fn on_host(env: &Environment) -> Vec<String> {
    let volumes = env.host().simulated.inventory_snapshot().volumes;
    let mut handles: Vec<_> =
        volumes.iter().filter_map(|volume| Some(Handle::of_volume(&volume.name)?.to_string())).collect();
    handles.sort();
    handles
}
