//! Checks invariants before and after each call.

mod allocations;
mod changes;
mod claims;
mod data;
mod drain;
mod etcd;
mod final_snapshots;
mod identity;
mod leftovers;
mod members;
mod ordering;
mod ownership;
mod permission;
mod readiness;
mod replicas;
mod saved_memory;
mod secrets;
mod state;
mod status;
mod volume_history;
mod volumes;
mod write_ahead;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use seedbed_hypervisor::{Inventory, Verb};
use seedbed_planner::names::is_volume_of;
use seedbed_planner::volumes::volume_prefix;
use seedbed_simulated_apiserver::Change;
use serde_json::Value;
use state::State;

use super::queries::Objects;
use crate::call::{Boundary, Call};
use crate::{Environment, NAMESPACE};

/// How long after a change by a user or a late call the operator may act on the state that it read before.
const GRACE_PERIOD: Duration = Duration::from_secs(150);

/// Checks invariants and remembers the first violation.
pub(crate) struct InvariantChecker {
    env: Environment,
    state: Mutex<State>,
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

    /// Returns true if the volume belongs to a cluster or machine whose resources were retained.
    pub(crate) fn is_retained(&self, volume: &str) -> bool {
        let state = self.lock();
        let of_machine = state
            .machines
            .iter()
            .any(|(machine, cluster)| state.retained.contains(cluster) && is_volume_of(volume, machine));
        of_machine
            || state
                .retained
                .iter()
                .any(|uid| is_volume_of(volume, uid) || volume.starts_with(&volume_prefix(uid)))
    }

    /// Returns the beginning of a secret that the text contains, if any.
    pub(crate) fn secret_in(&self, text: &str) -> Option<String> {
        self.lock().secrets.found_in(text)
    }

    /// Checks changes by users and by the garbage collector.
    pub(crate) fn check_user_changes(&self) {
        self.check_changes(None);
    }

    fn inventories(&self) -> Vec<Inventory> {
        let hosts = self.env.hosts().values();
        hosts.map(|host| host.simulated.inventory_snapshot()).collect()
    }

    /// Records that the clock of an operator instance was changed.
    pub(crate) fn set_clocks_differ(&self) {
        self.lock().clocks_differ = true;
    }

    pub(crate) fn before_call(&self, call: &Call) {
        // Scenarios change objects without announcing it, and the call would get the blame.
        self.check_user_changes();
        self.lock().claims.probe_api_servers(&self.env);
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
            if call.is_late && leftovers::is_creation(call) {
                state.created_late.insert(call.object.clone(), self.env.elapsed());
            }
            state.volumes.remember(call);
            let stale_memory = state.saved_memory.before_host_change(call, &contents);
            state.violation_if_ok = ownership::foreign_object(call, &contents)
                .or(stale_memory)
                .or_else(|| leftovers::creation_without_machine(call, &objects, &state));
            ordering::order_violation(call, &contents)
                .or_else(|| self.before_host_change(call, &objects, &contents, &mut state))
        });
        if let Some(problem) = problem {
            self.report_violation(&format!("{problem}: {call}"));
        }
    }

    pub(crate) fn after_call(&self, call: &Call, answer: &str) {
        if !call.changes {
            return;
        }
        let changed = self.lock().violation_if_ok.take().filter(|_| answer == "ok");
        if let Some(what) = changed {
            self.report_violation(&format!("{what}: {call}"));
        }
        if let Boundary::Host(host) = &call.boundary
            && call.host_verb == Some(Verb::AgentCommand)
            && let Some(host) = self.env.hosts().get(host)
        {
            let started = host.machines.started_jobs();
            let problem = self.env.api().with(|store| {
                let mut state = self.lock();
                let state = &mut *state;
                write_ahead::unrecorded_job(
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
            Boundary::Host(host) if call.host_verb != Some(Verb::AgentCommand) => {
                if let Some(host) = self.env.hosts().get(host) {
                    let contents = host.simulated.inventory_snapshot();
                    self.lock().data.after_host_change(&contents);
                    self.lock().saved_memory.after_host_change(call, &contents);
                    self.lock().final_snapshots.after_host_change(&contents);
                    let problem = identity::after_host_change(&contents, &mut self.lock());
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
        let checked = self.lock().revision;
        if self.env.api().with(|store| store.revision()) == checked {
            return;
        }
        let hosts = self.inventories();
        let now = self.env.elapsed();
        let time = self.env.now();
        let problem = self.env.api().with(|store| {
            let mut state = self.lock();
            let from = state.revision;
            state.revision = store.revision();
            let events = store.after(from).ok()?;
            let mut first = None;
            for event in events {
                if event.kind.kind == "ClusterUpgrade" {
                    state.recorded_tokens.extend(write_ahead::job_tokens(&event.object));
                    state.reverted_domains.extend(write_ahead::reverted_domains(&event.object));
                }
                let exists = event.change != Change::Deleted;
                state.data.remember(&event.object, event.kind.kind, exists, &Objects(store), (now, time));
                state.final_snapshots.remember(event, &Objects(store));
                state.remember_rest(&event.object, exists, now);
                let clock = (!state.clocks_differ).then_some(time);
                let of_claims = state.claims.check(event, author, &Objects(store), (now, clock));
                let of_members = state.members.check(event, author.is_some(), &Objects(store));
                let problem = changes::check_event(event, author, store, &hosts, now, &mut state);
                first = first.or(of_claims).or(of_members).or(problem);
            }
            first
        });
        if let Some(problem) = problem {
            let author = author.map_or_else(|| "a user".to_owned(), ToString::to_string);
            self.report_violation(&format!("{problem}: {author}"));
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}
