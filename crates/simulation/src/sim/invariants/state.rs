//! What the invariants remember of the past.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use seedbed_simulated_apiserver::is_ready;
use serde_json::Value;

use super::GRACE_PERIOD;
use super::claims::Claims;
use super::data::Data;
use super::final_snapshots::FinalSnapshots;
use super::members::Members;
use super::saved_memory::SavedMemory;
use super::secrets::Secrets;
use super::volume_history::VolumeHistory;
use crate::sim::queries::{Objects, name, owner, path, uid};

#[derive(Default)]
pub struct State {
    /// The resourceVersion up to which changes were checked.
    pub revision: u64,
    /// UIDs of clusters that were reported as initialized, even if their status was lost.
    pub initialized: BTreeSet<String>,
    /// When a user last changed the spec of an object or deleted it, by UID.
    pub changed: BTreeMap<String, Duration>,
    /// Earlier values of `spec.controlPlane.replicas` and until when they applied, by UID.
    pub earlier_replicas: BTreeMap<String, Vec<(u64, Duration)>>,
    /// UID of the cluster for each machine that ever existed, by the machine's UID.
    pub machines: BTreeMap<String, String>,
    /// The last allocation of each machine, by the machine's UID.
    pub allocations: BTreeMap<String, Value>,
    /// When a cluster last had `deletionPolicy: Retain`, by UID.
    pub retain_policy_seen: BTreeMap<String, Duration>,
    /// UIDs of clusters and machines that were deleted without their resources on the host.
    pub retained: BTreeSet<String>,
    pub uuids: BTreeMap<String, String>,
    /// When a late call last created something with this name on a host.
    pub created_late: BTreeMap<String, Duration>,
    pub secrets: Secrets,
    pub data: Data,
    pub final_snapshots: FinalSnapshots,
    pub volumes: VolumeHistory,
    pub saved_memory: SavedMemory,
    pub members: Members,
    pub claims: Claims,
    /// By the UID of a cluster that hibernates, or of a restore that has started: the cluster's name, and when that has ended.
    pub rests: BTreeMap<String, (String, Option<Duration>)>,
    /// Tokens of the jobs that were checked.
    pub jobs: BTreeSet<String>,
    /// The identity of machines that have a domain, by UID: MAC address, name of the domain, provider ID.
    pub identities: BTreeMap<String, [Value; 3]>,
    /// Until when the operator may not know the allocations of clusters.
    pub allocations_hidden_until: Duration,
    /// The last token in each machine's status, by the machine's UID.
    pub machine_tokens: BTreeMap<String, String>,
    /// Tokens of jobs in the status of upgrades, and of recoveries of etcd.
    pub recorded_tokens: BTreeSet<String>,
    /// Domains whose disks an upgrade has recorded to be reverted.
    pub reverted_domains: BTreeSet<String>,
    /// When a user last ended an outage or changed the restart of a machine, by its UID.
    pub ended_outages: BTreeMap<String, Duration>,
    /// UIDs of machines whose disk a fault deleted.
    pub lost: BTreeSet<String>,
    /// UIDs of machines without which a user had etcd rebuilt.
    pub fenced: BTreeSet<String>,
    /// When the status of a machine last was not Ready, by its UID.
    pub not_ready: BTreeMap<String, Duration>,
    /// The violation if the current call succeeds.
    pub violation_if_ok: Option<String>,
    /// True if the clock of an operator instance was changed, so that its timeouts cannot be checked.
    pub clocks_differ: bool,
    /// When the condition `Ready` was last checked.
    pub last_ready_check: Duration,
    /// Since when objects are wrongly `Ready`, by UID.
    pub false_claims: BTreeMap<String, Duration>,
    pub violation: Option<String>,
}

impl State {
    /// Returns true if the operator may stop the machine, or delete its node without a drain, because a user wants an
    /// outage or did so recently.
    pub fn may_be_down(&self, machine: &Value, now: Duration) -> bool {
        let ended = self.ended_outages.get(uid(machine));
        let rests = |(cluster, ended): &(String, Option<Duration>)| {
            machine["spec"]["clusterRef"]["name"] == *cluster
                && ended.is_none_or(|at| now.saturating_sub(at) < GRACE_PERIOD)
        };
        self.is_given_up(machine)
            || self.rests.values().any(rests)
            || has_outage(machine)
            || ended.is_some_and(|at| now.saturating_sub(*at) < GRACE_PERIOD)
    }

    /// Remembers whether the object keeps the machines of a cluster off.
    pub fn remember_rest(&mut self, object: &Value, exists: bool, now: Duration) {
        let spec = &object["spec"];
        let status = &object["status"];
        let is_stopping = status["hibernation"]["stage"].as_str().is_some_and(|stage| stage != "Waking");
        let is_restoring = ["Stopping", "Replacing"].iter().any(|stage| status["stage"] == *stage);
        if exists && (is_stopping || is_restoring) {
            let cluster = path(spec, &["clusterRef", "name"]).unwrap_or(name(object));
            self.rests.insert(uid(object).to_owned(), (cluster.to_owned(), None));
        } else if let Some((_, ended)) = self.rests.get_mut(uid(object)) {
            ended.get_or_insert(now);
        }
    }

    /// Returns true if the machine is lost or fenced.
    pub fn is_given_up(&self, machine: &Value) -> bool {
        self.lost.contains(uid(machine)) || self.fenced.contains(uid(machine))
    }

    /// Returns true if a late call created something with this name so recently that the operator may not know it.
    pub fn is_unnoticed(&self, name: &str, now: Duration) -> bool {
        self.created_late.get(name).is_some_and(|at| now.saturating_sub(*at) < GRACE_PERIOD)
    }

    /// Returns true if the cluster retains its resources. The policy may have changed shortly before.
    pub fn retains(&self, cluster: &str, objects: &Objects<'_>, now: Duration) -> bool {
        let seen = self.retain_policy_seen.get(cluster);
        objects.retains(cluster) || seen.is_some_and(|at| now.saturating_sub(*at) < GRACE_PERIOD)
    }

    /// Remembers properties that must still be known after the object is changed or deleted.
    pub fn remember(&mut self, kind: &str, object: &Value, before: Option<&Value>, now: Duration) {
        let id = uid(object).to_owned();
        match kind {
            "DevCluster" => {
                let replicas = before.and_then(control_plane_replicas);
                if let Some(replicas) = replicas.filter(|n| Some(*n) != control_plane_replicas(object)) {
                    self.earlier_replicas.entry(id.clone()).or_default().push((replicas, now));
                }
                if is_initialized(object) {
                    self.initialized.insert(id.clone());
                }
                let retained = |before| path(before, &["spec", "deletionPolicy"]) == Some("Retain");
                if before.is_some_and(retained) {
                    self.retain_policy_seen.insert(id, now);
                }
            }
            "DevMachine" => {
                let cluster = owner(object, "DevCluster").unwrap_or_default();
                if let Some(token) = path(object, &["status", "bootstrap", "token"]) {
                    self.machine_tokens.insert(id.clone(), token.to_owned());
                }
                self.recorded_tokens
                    .extend(path(object, &["status", "settings", "token"]).map(str::to_owned));
                if before.is_some_and(|before| !is_ready(before)) {
                    self.not_ready.insert(id.clone(), now);
                }
                if before.is_some_and(has_outage) {
                    self.ended_outages.insert(id.clone(), now);
                }
                // A deletion with `--cascade=orphan` removes the reference to the owner.
                self.machines.entry(id).or_insert(cluster);
            }
            _ => {}
        }
    }
}

/// Returns true if a user halted, suspended, isolated or restarts the machine, or if it shuts down to get another size.
fn has_outage(machine: &Value) -> bool {
    let spec = &machine["spec"];
    let is_resized = !machine["metadata"]["annotations"]["seedbed.dev/size"].is_null();
    ["Halted", "Suspended"].iter().any(|state| spec["powerState"] == *state)
        || spec["network"] == "Isolated"
        || is_resized && !machine["status"]["shutdownStartedAt"].is_null()
        || !machine["metadata"]["annotations"]["seedbed.dev/restart"].is_null()
}

pub fn is_initialized(cluster: &Value) -> bool {
    cluster["status"]["initialized"] == Value::Bool(true)
}

pub fn control_plane_replicas(cluster: &Value) -> Option<u64> {
    cluster["spec"]["controlPlane"]["replicas"].as_u64()
}
