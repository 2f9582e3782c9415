//! Checks invariants before and after each call.

mod allocations;
mod drain;
mod etcd;
mod leftovers;
mod ordering;
mod secrets;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use seedbed_hypervisor::{Inventory, Owner};
use seedbed_simulated_apiserver::{Change, Event, Store, is_ready};
use serde_json::Value;

use super::queries::{Objects, owner, path, uid};
use crate::call::{Boundary, Call};
use crate::{Environment, NAMESPACE};
use secrets::Secrets;

/// How long after a change by a user or a late call the operator may act on the state that it read before.
const GRACE_PERIOD: Duration = Duration::from_secs(150);

/// Interval between checks of the condition `Ready`.
const READY_CHECK_INTERVAL: Duration = Duration::from_secs(10);
/// How long an object may wrongly be `Ready`: longer than any fault that hides the actual state from the operator.
const MAX_FALSE_CLAIM: Duration = Duration::from_mins(8);

/// Checks invariants and remembers the first violation.
pub(crate) struct InvariantChecker {
    env: Environment,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The resourceVersion up to which changes were checked.
    revision: u64,
    /// UIDs of clusters that were reported as initialized, even if their status was lost.
    initialized: BTreeSet<String>,
    /// When a user last changed the spec of an object or deleted it, by UID.
    changed: BTreeMap<String, Duration>,
    /// Earlier values of `spec.controlPlane.replicas` and until when they applied, by UID.
    earlier_replicas: BTreeMap<String, Vec<(u64, Duration)>>,
    /// UID of the cluster for each machine that ever existed, by the machine's UID.
    machines: BTreeMap<String, String>,
    /// The last allocation of each machine, by the machine's UID.
    allocations: BTreeMap<String, Value>,
    /// When a cluster last had `deletionPolicy: Retain`, by UID.
    retain_policy_seen: BTreeMap<String, Duration>,
    /// UIDs of clusters and machines that were deleted without their resources on the host.
    retained: BTreeSet<String>,
    /// UUID of the domain of each machine.
    uuids: BTreeMap<String, String>,
    /// When a late call last created something with this name on a host.
    created_late: BTreeMap<String, Duration>,
    secrets: Secrets,
    /// Tokens of the jobs that were checked.
    jobs: BTreeSet<String>,
    /// The identity of machines that have a domain, by UID: MAC address, name of the domain, provider ID.
    identities: BTreeMap<String, [Value; 3]>,
    /// Until when the operator may not know the allocations of clusters.
    allocations_hidden_until: Duration,
    /// The last token in each machine's status, by the machine's UID.
    machine_tokens: BTreeMap<String, String>,
    /// Tokens of jobs in the status of upgrades, and of recoveries of etcd.
    recorded_tokens: BTreeSet<String>,
    /// Domains whose disks an upgrade has recorded to be reverted.
    reverted_domains: BTreeSet<String>,
    /// When a user last ended an outage or changed the restart of a machine, by its UID.
    ended_outages: BTreeMap<String, Duration>,
    /// UIDs of machines whose disk a fault deleted.
    lost: BTreeSet<String>,
    /// UIDs of machines without which a user had etcd rebuilt.
    fenced: BTreeSet<String>,
    /// When the status of a machine last was not Ready, by its UID.
    not_ready: BTreeMap<String, Duration>,
    /// The violation if the current call succeeds.
    violation_if_ok: Option<String>,
    /// True if the clock of an operator instance was changed, so that its timeouts cannot be checked.
    clocks_differ: bool,
    /// When the condition `Ready` was last checked.
    last_ready_check: Duration,
    /// Since when objects are wrongly `Ready`, by UID.
    false_claims: BTreeMap<String, Duration>,
    violation: Option<String>,
}

impl InvariantChecker {
    pub(crate) fn new(env: &Environment) -> Arc<Self> {
        Arc::new(Self { env: env.clone(), state: Mutex::default() })
    }

    /// The operator cannot read allocations for that time.
    pub(crate) fn hide_allocations(&self, time: Duration) {
        self.lock().allocations_hidden_until = self.env.elapsed() + time + GRACE_PERIOD;
    }

    /// Returns the first violation.
    pub(crate) fn violation(&self) -> Option<String> {
        self.lock().violation.clone()
    }

    /// Logs a violation and remembers the first one.
    pub(crate) fn report_violation(&self, what: &str) {
        let mut state = self.lock();
        if state.violation.is_none() {
            self.env.note(&format!("VIOLATION {what}"));
            state.violation = Some(what.to_owned());
        }
    }

    /// Returns true if the name or UID belongs to a cluster or machine whose resources were retained.
    pub(crate) fn is_retained(&self, name_or_uid: &str) -> bool {
        let state = self.lock();
        let of_machine = state.machines.iter().any(|(machine, cluster)| {
            name_or_uid.contains(machine.as_str()) && state.retained.contains(cluster)
        });
        of_machine || state.retained.iter().any(|uid| name_or_uid.contains(uid.as_str()))
    }

    /// Returns the beginning of a secret that the text contains, if any.
    pub(crate) fn secret_in(&self, text: &str) -> Option<String> {
        self.lock().secrets.found_in(text)
    }

    /// Checks changes by users and by the garbage collector.
    pub(crate) fn check_user_changes(&self) {
        self.check_changes(None);
    }

    /// Checks from time to time that objects with `Ready` are actually ready.
    pub(crate) fn check_ready_conditions(&self) {
        let now = self.env.elapsed();
        if now.saturating_sub(self.lock().last_ready_check) < READY_CHECK_INTERVAL {
            return;
        }
        let false_claims = self.false_ready_conditions();
        let mut state = self.lock();
        state.last_ready_check = now;
        state.false_claims.retain(|uid, _| false_claims.contains_key(uid));
        let mut lasting = None;
        for (uid, what) in false_claims {
            let since = *state.false_claims.entry(uid).or_insert(now);
            if now.saturating_sub(since) > MAX_FALSE_CLAIM {
                lasting = Some(what);
            }
        }
        drop(state);
        if let Some(what) = lasting {
            self.report_violation(&format!(
                "condition is wrong for more than {} min: {what}",
                MAX_FALSE_CLAIM.as_secs() / 60
            ));
        }
    }

    /// Returns the inventory of each host.
    fn inventories(&self) -> Vec<Inventory> {
        let hosts = self.env.hosts().values();
        hosts.map(|host| host.simulated.inventory_snapshot()).collect()
    }

    /// Returns the objects that are wrongly `Ready`, by UID.
    fn false_ready_conditions(&self) -> BTreeMap<String, String> {
        let hosts = self.inventories();
        self.env.api().with(|store| {
            let objects = Objects(store);
            let machines = objects
                .all("DevMachine")
                .filter(|object| is_ready(object) && ordering::running_domain(&hosts, uid(object)).is_none())
                .map(|object| (object, "its domain does not run"));
            let clusters = objects
                .all("DevCluster")
                .filter(|object| is_ready(object) && super::child_api(&self.env, object).is_none())
                .map(|object| (object, "its API server does not answer"));
            machines
                .chain(clusters)
                .map(|(object, why)| {
                    let name = path(object, &["metadata", "name"]).unwrap_or_default();
                    (uid(object).to_owned(), format!("{name} is Ready, but {why}"))
                })
                .collect()
        })
    }

    /// Records that the clock of an operator instance was changed.
    pub(crate) fn set_clocks_differ(&self) {
        self.lock().clocks_differ = true;
    }

    /// Checks a call before it is executed.
    pub(crate) fn before_call(&self, call: &Call) {
        if !call.changes {
            return;
        }
        let host = match &call.boundary {
            Boundary::SeedApi => return,
            Boundary::Host(host) => host,
            Boundary::ChildApi(address) => {
                let problem = self.before_child_change(call, address);
                if let Some(problem) = problem {
                    self.report_violation(&format!("{problem}: {call}"));
                }
                return;
            }
        };
        let contents = self.env.hosts().get(host).map(|host| host.simulated.inventory_snapshot());
        let contents = contents.unwrap_or_default();
        let problem = self.env.api().with(|store| {
            let objects = Objects(store);
            let mut state = self.lock();
            if call.is_late && leftovers::CREATIONS.contains(&call.verb.as_str()) {
                state.created_late.insert(call.object.clone(), self.env.elapsed());
            }
            state.violation_if_ok = ordering::foreign_object(call, &contents)
                .or_else(|| leftovers::creation_without_machine(call, &objects, &state));
            ordering::order_violation(call, &contents)
                .or_else(|| self.before_host_change(call, &objects, &contents, &mut state))
        });
        if let Some(problem) = problem {
            self.report_violation(&format!("{problem}: {call}"));
        }
    }

    /// Checks the result of a call.
    pub(crate) fn after_call(&self, call: &Call, answer: &str) {
        if !call.changes {
            return;
        }
        let changed = self.lock().violation_if_ok.take().filter(|_| answer == "ok");
        if let Some(what) = changed {
            self.report_violation(&format!("{what}: {call}"));
        }
        if let Boundary::Host(host) = &call.boundary
            && call.verb == "agent_command"
            && let Some(host) = self.env.hosts().get(host)
        {
            let started = host.machines.started_jobs();
            let problem = self.env.api().with(|store| {
                let mut state = self.lock();
                let state = &mut *state;
                ordering::unrecorded_job(
                    &Objects(store),
                    NAMESPACE,
                    &started,
                    &mut state.jobs,
                    (&state.machine_tokens, &state.recorded_tokens),
                )
            });
            if let Some(problem) = problem {
                self.report_violation(&problem);
            }
        }
        match &call.boundary {
            Boundary::SeedApi => self.check_changes(Some(call)),
            Boundary::Host(host) if call.verb != "agent_command" => {
                if let Some(host) = self.env.hosts().get(host) {
                    let contents = host.simulated.inventory_snapshot();
                    let problem = after_host_change(&contents, &mut self.lock());
                    if let Some(problem) = problem {
                        self.report_violation(&format!("{problem}: {call}"));
                    }
                }
            }
            Boundary::ChildApi(address) if call.object.contains("/secrets") => self.add_tokens(address),
            Boundary::Host(_) | Boundary::ChildApi(_) => {}
        }
    }

    fn before_child_change(&self, call: &Call, address: &str) -> Option<String> {
        let api = super::api_at(&self.env, address.parse().ok()?)?;
        let now = self.env.now();
        self.env.api().with(|seed| {
            let seed = Objects(seed);
            let elapsed = self.env.elapsed();
            let limit = |machine: &Value| {
                let state = self.lock();
                let is_known = !state.clocks_differ && !state.may_be_down(machine, elapsed);
                is_known.then(|| drain::timeout(&seed, machine))
            };
            api.with(|child| drain::drain_violation(call, &seed, &Objects(child), now, limit))
        })
    }

    fn add_tokens(&self, address: &str) {
        let Some(api) = address.parse().ok().and_then(|address| super::api_at(&self.env, address)) else {
            return;
        };
        api.with(|store| {
            let mut state = self.lock();
            for secret in Objects(store).by_plural("secrets") {
                state.secrets.add_token(secret);
            }
        });
    }

    /// Checks all changes in the seed cluster since the last check. `author` is the call that made them, or None for a
    /// user.
    fn check_changes(&self, author: Option<&Call>) {
        let hosts = self.inventories();
        let now = self.env.elapsed();
        let problem = self.env.api().with(|store| {
            let mut state = self.lock();
            let from = state.revision;
            state.revision = store.revision();
            let events = store.after(from).ok()?;
            let mut first = None;
            for event in events {
                if event.kind.kind == "ClusterUpgrade" {
                    state.recorded_tokens.extend(ordering::job_tokens(&event.object));
                    state.reverted_domains.extend(ordering::reverted_domains(&event.object));
                }
                let problem = check_event(event, author, store, &hosts, now, &mut state);
                first = first.or(problem);
            }
            first
        });
        if let Some(problem) = problem {
            let author = author.map_or_else(|| "a user".to_owned(), ToString::to_string);
            self.report_violation(&format!("{problem}: {author}"));
        }
    }

    fn before_host_change(
        &self,
        call: &Call,
        objects: &Objects<'_>,
        contents: &Inventory,
        state: &mut State,
    ) -> Option<String> {
        let now = self.env.elapsed();
        let recently =
            |uid: &str| state.changed.get(uid).is_some_and(|at| now.saturating_sub(*at) < GRACE_PERIOD);
        let machine = call.owner.as_ref().and_then(|o| o.machine_uid.as_deref()).unwrap_or_default();
        let cluster = call.owner.as_ref().map(|o| o.cluster_uid.as_str()).unwrap_or_default();
        let stays =
            |kind: &str, uid: &str| objects.by_uid(kind, uid).is_some_and(|found| !is_being_deleted(found));
        let reverts = state.reverted_domains.contains(&call.object);
        if let Some(owner) =
            call.owner.as_ref().filter(|owner| !state.changed.contains_key(&owner.cluster_uid))
        {
            return Some(format!("changes a resource of another seed cluster: its owner is {owner}"));
        }
        match call.verb.as_str() {
            "revert_to_snapshot" => {
                (!reverts).then(|| "reverts a disk without a recorded decision".to_owned())
            }
            // The domain is stopped before its disk is reverted.
            "destroy_domain" if reverts => None,
            "destroy_domain"
                if objects.by_uid("DevMachine", machine).is_some_and(|m| state.may_be_down(m, now)) =>
            {
                None
            }
            "destroy_domain" | "undefine_domain" => {
                if stays("DevMachine", machine) {
                    return Some("removes the domain of a machine that is not being deleted".to_owned());
                }
                let found = objects.by_uid("DevCluster", cluster).zip(state.allocations.get(machine));
                // The address of a machine that no longer exists may belong to a member by now.
                if !call.is_late
                    && objects.by_uid("DevMachine", machine).is_some()
                    && found.is_some_and(|(cluster, allocation)| self.is_voter(objects, cluster, allocation))
                {
                    return Some("removes the domain of a member of etcd".to_owned());
                }
                (!state.machines.contains_key(machine))
                    .then(|| "removes a domain that belongs to no machine".to_owned())
            }
            "delete_volume" => {
                let of = state.machines.keys().find(|uid| call.object.contains(uid.as_str()));
                match of {
                    None => Some("deletes a volume that belongs to no machine".to_owned()),
                    Some(uid) if stays("DevMachine", uid) => {
                        Some("deletes a volume of a machine that is not being deleted".to_owned())
                    }
                    Some(_) => None,
                }
            }
            "delete_network" => {
                if stays("DevCluster", cluster) {
                    return Some("deletes the network of a cluster that is not being deleted".to_owned());
                }
                // A late call can create a domain after its machine was deleted. Other domains without a machine are
                // violations themselves.
                let is_used = |owner: &Owner| {
                    let machine = owner.machine_uid.as_deref().unwrap_or_default();
                    owner.cluster_uid == cluster && objects.by_uid("DevMachine", machine).is_some()
                };
                contents
                    .domains
                    .iter()
                    .find(|d| d.owner.as_ref().is_some_and(is_used))
                    .map(|d| format!("deletes a network while domain {} of its cluster exists", d.name))
            }
            "disown_domain" | "disown_network" => {
                let found = objects.by_uid("DevCluster", cluster)?;
                let retains = path(found, &["spec", "deletionPolicy"]) == Some("Retain");
                (!(recently(cluster) || is_being_deleted(found) && retains))
                    .then(|| "disowns a resource although its cluster does not retain it".to_owned())
            }
            "start_domain" | "define_domain" | "create_volume" | "reserve_address" => {
                let found = objects.by_uid("DevMachine", machine)?;
                // etcd can need a control plane until its deletion.
                let is_needed =
                    call.verb == "start_domain" && path(found, &["spec", "role"]) == Some("ControlPlane");
                (is_being_deleted(found) && !is_needed && !recently(machine))
                    .then(|| "creates a resource for a machine that is being deleted".to_owned())
            }
            _ => None,
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn is_being_deleted(object: &Value) -> bool {
    path(object, &["metadata", "deletionTimestamp"]).is_some()
}

fn is_initialized(cluster: &Value) -> bool {
    cluster["status"]["initialized"] == Value::Bool(true)
}

impl State {
    /// Returns true if the operator may stop the machine, or delete its node without a drain, because a user wants an
    /// outage or did so recently.
    fn may_be_down(&self, machine: &Value, now: Duration) -> bool {
        let ended = self.ended_outages.get(uid(machine));
        self.is_given_up(machine)
            || has_outage(machine)
            || ended.is_some_and(|at| now.saturating_sub(*at) < GRACE_PERIOD)
    }

    /// Returns true if the machine is lost or fenced.
    fn is_given_up(&self, machine: &Value) -> bool {
        self.lost.contains(uid(machine)) || self.fenced.contains(uid(machine))
    }

    /// Returns true if a late call created something with this name so recently that the operator may not know it.
    fn is_unnoticed(&self, name: &str, now: Duration) -> bool {
        self.created_late.get(name).is_some_and(|at| now.saturating_sub(*at) < GRACE_PERIOD)
    }

    /// Returns true if the cluster retains its resources. The policy may have changed shortly before.
    fn retains(&self, cluster: &str, objects: &Objects<'_>, now: Duration) -> bool {
        let seen = self.retain_policy_seen.get(cluster);
        objects.retains(cluster) || seen.is_some_and(|at| now.saturating_sub(*at) < GRACE_PERIOD)
    }

    /// Remembers properties that must still be known after the object is changed or deleted.
    fn remember(&mut self, kind: &str, object: &Value, before: Option<&Value>, now: Duration) {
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

fn check_event(
    event: &Event,
    author: Option<&Call>,
    store: &Store,
    hosts: &[Inventory],
    now: Duration,
    state: &mut State,
) -> Option<String> {
    let kind = event.kind.kind;
    let object = &event.object;
    let before = event.before.as_ref();
    let id = uid(object);
    if kind == "Secret" {
        state.secrets.add_secret(object);
        return author.and_then(|author| {
            leftovers::ownerless_secret(event, author.is_late, &Objects(store), now, state)
        });
    }
    let name = path(object, &["metadata", "name"]).unwrap_or_default();
    if let Some(found) = state.secrets.found_in(&object.to_string()) {
        return Some(format!("{kind} {name} contains a secret: {found}"));
    }
    if kind == "ConfigMap" {
        if let Some((token, fenced)) = allocations::recovery(object) {
            state.recorded_tokens.insert(token);
            state.fenced.extend(fenced);
        }
        return allocations::violation(store, object, before, hosts, &mut state.allocations);
    }
    if event.kind.group != "seedbed.dev" {
        return None;
    }
    let spec_changed = before.is_some_and(|before| before["spec"] != object["spec"]);
    let deleted = is_being_deleted(object) && before.is_some_and(|before| !is_being_deleted(before));
    if author.is_none() && spec_changed || deleted || before.is_none() {
        state.changed.insert(id.to_owned(), now);
    }
    state.remember(kind, object, before, now);
    let is_lost = author.is_none() && before.is_some_and(is_initialized) && !is_initialized(object);
    let was_lost = before.is_some_and(|before| before["status"].is_null()) && !is_initialized(object);
    if kind == "DevCluster" && (is_lost || was_lost) && !allocations::is_initialized_recorded(store, name) {
        // Without status and allocations, whichever was lost first, no object says that the cluster was initialized.
        state.initialized.remove(id);
    }
    if author.is_some() && spec_changed {
        return Some(format!("operator changes the spec of {kind} {name}"));
    }
    if author.is_some()
        && let Some(before) = before
        && kind != "DevMachine"
        && ["labels", "annotations", "ownerReferences"]
            .iter()
            .any(|field| before["metadata"][field] != object["metadata"][field])
    {
        return Some(format!("operator changes the metadata of {kind} {name}, which a user created"));
    }
    if let Some(problem) = author.and_then(|author| status_violation(event, author, hosts, now, state)) {
        return Some(format!("{kind} {name}: {problem}"));
    }
    if kind == "DevMachine"
        && author.is_some()
        && let Some(problem) = ordering::surplus_worker(event.change, object, &Objects(store))
        && owner(object, "NodePool")
            .and_then(|pool| state.changed.get(&pool).copied())
            .is_none_or(|at| now.saturating_sub(at) >= GRACE_PERIOD)
    {
        return Some(problem);
    }
    match (kind, event.change) {
        ("DevMachine", Change::Modified) => {
            author?;
            if let Some(problem) = identity_violation(before, object, hosts, state) {
                return Some(format!("DevMachine {name}: {problem}"));
            }
            deleted.then(|| deletion_violation(object, &Objects(store), now, state)).flatten()
        }
        ("DevMachine", Change::Deleted) => {
            let cluster = state.machines.get(id).cloned().unwrap_or_default();
            if state.retained.contains(&cluster) || state.retains(&cluster, &Objects(store), now) {
                state.retained.insert(id.to_owned());
                return None;
            }
            leftovers::machine_leftover(id, hosts, |name| state.is_unnoticed(name, now))
                .map(|left| format!("DevMachine {name} is deleted, but {left} still exists"))
        }
        ("DevCluster", Change::Deleted) => {
            if path(object, &["spec", "deletionPolicy"]) == Some("Retain") {
                state.retained.insert(id.to_owned());
                return None;
            }
            let network = hosts.iter().flat_map(|host| &host.networks).find(|n| {
                n.owner.as_ref().is_some_and(|o| o.cluster_uid == id) && !state.is_unnoticed(&n.name, now)
            });
            network.map(|n| format!("DevCluster {name} is deleted, but network {} still exists", n.name))
        }
        _ => None,
    }
}

/// Returns the contradiction in a status, if any.
fn status_violation(
    event: &Event,
    author: &Call,
    hosts: &[Inventory],
    now: Duration,
    state: &State,
) -> Option<String> {
    let (before, object) = (event.before.as_ref(), &event.object);
    // Without status and allocations, nobody can know that the cluster was initialized.
    let is_known = now >= state.allocations_hidden_until;
    let was_initialized = is_known && state.initialized.contains(uid(object)) && !is_being_deleted(object);
    if was_initialized && !object["status"].is_null() && !is_initialized(object) {
        return Some("cluster is no longer initialized".to_owned());
    }
    let status_regression =
        before.and_then(|before| ordering::status_regression(event.kind.kind, before, object));
    if status_regression.is_some() || !author.object.ends_with("/status") {
        return status_regression;
    }
    let is_unnoticed = |name: &str| state.is_unnoticed(name, now);
    // A status can be outdated when a late call writes it.
    ordering::stale_status(object)
        .or_else(|| ordering::false_provisioning(object, hosts, is_unnoticed).filter(|_| !author.is_late))
}

/// Checks that the identity of a machine never changes while it has a domain. Before that, it may get another one if a user
/// deletes the cluster's allocations. If a user deletes both the allocations and the status, the identity is unknown for some
/// time, and must be the same afterwards.
fn identity_violation(
    before: Option<&Value>,
    machine: &Value,
    hosts: &[Inventory],
    state: &mut State,
) -> Option<String> {
    let is_its = |owner: &Owner| owner.machine_uid.as_deref() == Some(uid(machine));
    let mut domains = hosts.iter().flat_map(|host| &host.domains);
    if !domains.any(|domain| domain.owner.as_ref().is_some_and(is_its)) {
        state.identities.remove(uid(machine));
        return None;
    }
    let known = state.identities.entry(uid(machine).to_owned()).or_default();
    ["macAddress", "domainName", "providerID"].iter().zip(known).find_map(|(field, known)| {
        let found = &machine["status"][field];
        let was_cleared = before.is_some_and(|before| before["status"][field].is_null());
        // During deletion the machine releases its identity.
        if found.is_null() && (was_cleared || is_being_deleted(machine)) {
            return None;
        }
        let was = std::mem::replace(known, found.clone());
        (!was.is_null() && was != *found).then(|| format!("{field} changed from {was} to {found}"))
    })
}

fn control_plane_replicas(cluster: &Value) -> Option<u64> {
    cluster["spec"]["controlPlane"]["replicas"].as_u64()
}

/// Returns the violation if the operator deletes a machine that it must keep.
fn deletion_violation(
    machine: &Value,
    objects: &Objects<'_>,
    now: Duration,
    state: &State,
) -> Option<String> {
    let is_recent = |at: Option<&Duration>| at.is_some_and(|at| now.saturating_sub(*at) < GRACE_PERIOD);
    let name = path(machine, &["metadata", "name"]).unwrap_or_default();
    let cluster = objects.by_uid("DevCluster", &owner(machine, "DevCluster")?)?;
    let is_unhealthy =
        !cluster["spec"]["machineHealthCheck"].is_null() && is_recent(state.not_ready.get(uid(machine)));
    if is_being_deleted(cluster) || state.is_given_up(machine) {
        return None;
    }
    if path(machine, &["spec", "role"]) == Some("ControlPlane") {
        let is_another = |other: &&Value| {
            path(other, &["spec", "role"]) == Some("ControlPlane")
                && owner(other, "DevCluster").as_deref() == Some(uid(cluster))
                && uid(other) != uid(machine)
                && !is_being_deleted(other)
        };
        let others = objects.all("DevMachine").filter(is_another).count() as u64;
        // A deletion can also arrive after the user has raised the number again.
        let earlier = state.earlier_replicas.get(uid(cluster)).into_iter().flatten();
        let recent = earlier.filter(|(_, until)| is_recent(Some(until))).map(|(replicas, _)| *replicas);
        let is_surplus = others > 0 && Some(others) >= recent.chain(control_plane_replicas(cluster)).min();
        let is_replaced = is_unhealthy && others > 1;
        return (state.initialized.contains(uid(cluster)) && !is_surplus && !is_replaced).then(|| {
            format!(
                "deletes the control plane of an initialized cluster: found {name} and {others} others, which are not more than spec.controlPlane.replicas"
            )
        });
    }
    let pool = objects.by_uid("NodePool", &owner(machine, "NodePool")?)?;
    if is_unhealthy || is_being_deleted(pool) || is_recent(state.changed.get(uid(pool))) {
        return None;
    }
    let desired = pool["spec"]["replicas"].as_u64().unwrap_or_default();
    let current = machine["spec"]["machine"]["disk"] == pool["spec"]["machine"]["disk"];
    let left = objects
        .all("DevMachine")
        .filter(|m| owner(m, "NodePool").as_deref() == Some(uid(pool)) && !is_being_deleted(m))
        .count() as u64;
    (current && left < desired)
        .then(|| format!("deletes worker {name}, which leaves {left} of {desired} workers"))
}

fn after_host_change(contents: &Inventory, state: &mut State) -> Option<String> {
    let mut machines = BTreeMap::new();
    for domain in &contents.domains {
        let Some(uid) = domain.owner.as_ref().and_then(|o| o.machine_uid.clone()) else {
            continue;
        };
        if let Some(other) = machines.insert(uid.clone(), &domain.name) {
            return Some(format!("domains {other} and {} belong to the same machine", domain.name));
        }
        let found = domain.uuid.to_string();
        let known = state.uuids.entry(uid).or_insert_with(|| found.clone());
        if *known != found {
            return Some(format!("UUID of domain {} changed from {known} to {found}", domain.name));
        }
    }
    for network in &contents.networks {
        let mut taken = BTreeSet::new();
        for reservation in &network.reservations {
            for what in [reservation.mac.clone(), reservation.ip.to_string()] {
                if !taken.insert(what.clone()) {
                    return Some(format!("network {} reserves {what} twice", network.name));
                }
            }
        }
    }
    None
}
