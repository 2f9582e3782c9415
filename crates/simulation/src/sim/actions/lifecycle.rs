//! Performs the actions on whole clusters and their snapshots.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use seedbed_planner::names;
use seedbed_planner::snapshot::CONTENTS_KEY;
use seedbed_simulated_apiserver::Propagation;
use serde_json::{Value, json};

use crate::objects;
use crate::sim::SimulationRun;
use crate::sim::queries::{is_final_snapshot, name, path, uid};
use crate::sim::schedule::{CLONE, CLUSTERS, KINDS, LifecycleAction};

impl SimulationRun {
    /// Ignores errors, because the API server may reject an action. Users see the rejection.
    pub(crate) fn execute_lifecycle(&mut self, action: &LifecycleAction) {
        use LifecycleAction as A;
        let env = self.env.clone();
        let edit = |cluster: usize, spec: Value| drop(env.patch_spec("DevCluster", CLUSTERS[cluster], &spec));
        match *action {
            A::TakeSnapshot(cluster) => {
                let mut snapshot = objects::snapshot(&self.new_name(cluster), CLUSTERS[cluster]);
                let found = env.get("DevCluster", CLUSTERS[cluster]).unwrap_or_default();
                if found["spec"]["hibernation"]["keepMemory"] == true {
                    snapshot["spec"]["keepMemory"] = true.into();
                }
                let _ = env.create(snapshot);
            }
            A::Restore(cluster, which, skips_undo) => {
                if let Some(snapshot) = nth(self.of_cluster("ClusterSnapshot", cluster), which) {
                    self.restore(cluster, name(&snapshot), skips_undo);
                }
            }
            A::Undo(cluster) => {
                let last = self.of_cluster("ClusterRestore", cluster).pop().unwrap_or_default();
                if let Some(snapshot) = path(&last, &["status", "undoSnapshot"]) {
                    self.restore(cluster, snapshot, false);
                }
            }
            A::Clone(cluster, which) => {
                nth(self.of_cluster("ClusterSnapshot", cluster), which)
                    .and_then(|found| self.clone_from(&found));
            }
            A::SetHibernated(cluster, sleeps) => {
                edit(cluster, json!({"powerState": if sleeps { "Hibernated" } else { "Running" }}));
            }
            A::SetExpiry(cluster, minutes) => {
                edit(cluster, json!({"expireAfter": minutes.map(|minutes| format!("{minutes}m"))}));
            }
            A::SetFeatureGate(cluster, is_set) => {
                edit(cluster, json!({"featureGates": is_set.then(|| json!({"Example": true}))}));
            }
            A::KeepMemory(cluster) => edit(cluster, json!({"hibernation": {"keepMemory": true}})),
            A::SetKeepSnapshot(cluster) => edit(cluster, json!({"upgrade": {"keepSnapshot": true}})),
            A::LoseControlPlane(cluster, on_host) => {
                let machine = format!("{}-cp-0", CLUSTERS[cluster]);
                if on_host { self.lose_machine(&machine) } else { drop(env.delete("DevMachine", &machine)) }
            }
            A::Replace(kind, which) => {
                if let Some(object) = self.nth_file(kind, which) {
                    self.replaced.insert(uid(&object).to_owned());
                    let _ = env.patch(
                        kind,
                        name(&object),
                        &json!({"metadata": {"annotations": null, "finalizers": null}}),
                    );
                }
            }
            A::Delete(kind, which, propagation) => {
                // Users also delete what the operator has created.
                if let Some(object) = nth(env.list(kind), which) {
                    self.delete_as_user(kind, name(&object), propagation);
                }
            }
            A::Recreate(kind, which, propagation) => {
                if let Some(object) = self.nth_file(kind, which) {
                    self.delete_and_recreate(kind, &object, propagation);
                }
            }
            A::Protect(cluster) => edit(cluster, json!({"deletionPolicy": "Snapshot"})),
            A::Slip(cluster, kind, propagation) => {
                let own = env.get(kind, CLUSTERS[cluster]);
                for object in own.into_iter().chain(self.of_cluster(kind, cluster)) {
                    self.delete_and_recreate(kind, &object, propagation);
                }
            }
            A::BringBack(cluster, which) => {
                let mut snapshots = self.of_cluster("ClusterSnapshot", cluster);
                snapshots.retain(is_final_snapshot);
                if let Some(snapshot) = nth(snapshots, which) {
                    self.restore(cluster, name(&snapshot), false);
                }
            }
        }
    }

    fn delete_and_recreate(&mut self, kind: &str, object: &Value, propagation: Propagation) {
        self.delete_as_user(kind, name(object), propagation);
        self.recreations
            .push(json!({"kind": kind, "metadata": {"name": name(object)}, "spec": object["spec"]}));
    }

    /// Creates the objects again whose deletion has ended.
    pub(crate) fn recreate_deleted(&mut self) {
        let env = &self.env;
        let before = self.recreations.len();
        self.recreations.retain(|file| {
            if let Some(old) = env.get(file["kind"].as_str().unwrap_or_default(), name(file)) {
                return !old["metadata"]["deletionTimestamp"].is_null();
            }
            env.note(&format!("--- the user recreates {} {}", file["kind"], name(file)));
            // The namespace may be being deleted.
            let _ = env.create(file.clone());
            false
        });
        if self.recreations.len() < before {
            self.invariants.check_user_changes();
        }
    }

    /// Deletes an object, unless it lacks its finalizer since it was replaced. No operator could clean up after that.
    pub(crate) fn delete_as_user(&self, kind: &str, name: &str, propagation: Propagation) {
        if self.env.get(kind, name).is_some_and(|object| !self.is_unprotected(&object)) {
            self.env.note(&format!("    {kind} {name}"));
            let _ = self.env.cascade_delete(kind, name, propagation);
        }
    }

    pub(crate) fn has_unprotected(&self) -> bool {
        let mut objects = KINDS.iter().flat_map(|kind| self.env.list(kind));
        objects.any(|object| self.is_unprotected(&object))
    }

    pub(crate) fn is_unprotected(&self, object: &Value) -> bool {
        self.replaced.contains(uid(object))
            && object["metadata"]["finalizers"].as_array().is_none_or(Vec::is_empty)
    }

    fn restore(&mut self, cluster: usize, snapshot: &str, skips_undo: bool) {
        let mut restore = objects::restore(&self.new_name(cluster), CLUSTERS[cluster], snapshot);
        restore["spec"]["skipUndoSnapshot"] = skips_undo.into();
        // As `kubectl seedbed snapshot restore` does.
        restore["spec"]["replaceKeys"] = true.into();
        self.env.note(&format!("    ClusterRestore {} of {snapshot}", name(&restore)));
        let _ = self.env.create(restore);
    }

    /// Creates the objects that `kubectl seedbed cluster clone` creates.
    fn clone_from(&self, snapshot: &Value) -> Option<()> {
        let secret = self.env.get("Secret", &names::snapshot_secret(uid(snapshot)))?;
        let contents: Value =
            serde_json::from_slice(&STANDARD.decode(path(&secret, &["data", CONTENTS_KEY])?).ok()?).ok()?;
        let clone = CLUSTERS[CLONE];
        let mut spec = contents["cluster"].clone();
        let pools = self.of_cluster("NodePool", CLONE);
        if !pools.is_empty() || contents["machines"][0]["spec"]["role"] != "ControlPlane" {
            return None;
        }
        for field in ["powerState", "expireAfter", "releaseRef"] {
            spec.as_object_mut()?.remove(field);
        }
        spec["controlPlane"].as_object_mut()?.remove("recoverFrom");
        spec["paused"] = false.into();
        spec["deletionPolicy"] = "Delete".into();
        spec["version"] = contents["version"].clone();
        spec["source"] = json!({"snapshotRef": {"name": name(snapshot)}});
        self.env.create(json!({"kind": "DevCluster", "metadata": {"name": clone}, "spec": spec})).ok()?;
        for (old, spec) in contents["pools"].as_object()? {
            let suffix = old.split_once('-')?.1;
            let mut spec = spec.clone();
            spec["clusterRef"] = json!({"name": clone});
            spec["source"] = json!({"pool": old});
            let metadata = json!({"name": format!("{clone}-{suffix}")});
            self.env.create(json!({"kind": "NodePool", "metadata": metadata, "spec": spec})).ok()?;
        }
        Some(())
    }

    /// Names sort by age.
    fn new_name(&mut self, cluster: usize) -> String {
        self.names += 1;
        format!("{}-{:02}", CLUSTERS[cluster], self.names)
    }

    pub(super) fn of_cluster(&self, kind: &str, cluster: usize) -> Vec<Value> {
        let mut all = self.env.list(kind);
        all.retain(|object| object["spec"]["clusterRef"]["name"] == CLUSTERS[cluster]);
        all
    }

    /// Returns an object that a user has created, and has not deleted.
    fn nth_file(&self, kind: &str, which: u64) -> Option<Value> {
        let mut all = self.env.list(kind);
        all.retain(|object| {
            object["metadata"]["labels"].is_null() && object["metadata"]["deletionTimestamp"].is_null()
        });
        nth(all, which).inspect(|object| self.env.note(&format!("    {kind} {}", name(object))))
    }
}

pub(super) fn nth(mut all: Vec<Value>, which: u64) -> Option<Value> {
    let index = usize::try_from(which.checked_rem(all.len() as u64)?).ok()?;
    Some(all.swap_remove(index))
}
