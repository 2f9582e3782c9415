//! Invariants of the order of changes: what must be persisted before an effect, what must be deleted first, and what
//! must never regress.

use std::collections::{BTreeMap, BTreeSet};

use seedbed_hypervisor::{DomainInfo, Inventory, Owner, PowerState};
use seedbed_simulated_apiserver::Change;
use serde_json::Value;

use crate::call::Call;
use crate::sim::queries::{Objects, owner, path, uid};

/// Returns the violation if a call deletes something that a running domain uses.
pub(crate) fn order_violation(call: &Call, contents: &Inventory) -> Option<String> {
    let domain_of = |is_its: &dyn Fn(&Owner) -> bool| {
        let is_on = |d: &&DomainInfo| d.power != PowerState::Off;
        let mut running = contents.domains.iter().filter(is_on);
        let found = running.find(|d| d.owner.as_ref().is_some_and(is_its));
        found.map(|d| d.name.clone())
    };
    match call.verb.as_str() {
        "delete_volume" => {
            let is_its = |owner: &Owner| {
                let machine = owner.machine_uid.as_deref();
                machine.is_some_and(|uid| !uid.is_empty() && call.object.contains(uid))
            };
            domain_of(&is_its).map(|name| format!("deletes a volume while its domain {name} runs"))
        }
        "release_address" => {
            let of = call.owner.as_ref()?;
            domain_of(&|owner| owner.same_machine(of))
                .map(|name| format!("releases an address while its domain {name} runs"))
        }
        _ => None,
    }
}

/// Returns the violation if a call would change a resource of another owner. The host must reject such a call.
pub(crate) fn foreign_object(call: &Call, contents: &Inventory) -> Option<String> {
    let of = call.owner.as_ref()?;
    match call.verb.as_str() {
        "define_domain" | "resize_domain" | "start_domain" | "shutdown_domain" | "suspend_domain"
        | "set_link" | "destroy_domain" | "undefine_domain" | "attach_disk" | "detach_disk"
        | "create_snapshot" | "commit_snapshot" | "revert_to_snapshot" => {
            let found = contents.domains.iter().find(|d| d.name == call.object)?;
            let is_its = found.owner.as_ref().is_some_and(|owner| owner.same_machine(of));
            (!is_its).then(|| format!("changes domain {}, which has another owner", found.name))
        }
        "ensure_network" | "reserve_address" | "release_address" | "delete_network" => {
            let found = contents.networks.iter().find(|n| n.name == call.object)?;
            let is_its = found.owner.as_ref().is_some_and(|owner| owner.same_cluster(of));
            (!is_its).then(|| format!("changes network {}, which has another owner", found.name))
        }
        _ => None,
    }
}

/// Returns the violation if a job was started before its token was written to the status of its machine or upgrade.
/// Checks each job once.
pub(crate) fn unrecorded_job(
    objects: &Objects<'_>,
    namespace: &str,
    started: &[(String, String)],
    known: &mut BTreeSet<String>,
    (machine_tokens, recorded_tokens): (&BTreeMap<String, String>, &BTreeSet<String>),
) -> Option<String> {
    let mut ahead = None;
    for (domain, token) in started {
        if !known.insert(token.clone()) || recorded_tokens.contains(token) {
            continue;
        }
        let name = domain.strip_prefix(namespace).and_then(|rest| rest.strip_prefix('.'));
        let machine = objects.all("DevMachine").find(|m| path(m, &["metadata", "name"]) == name);
        let written = machine.and_then(|m| machine_tokens.get(uid(m)));
        if written != Some(token) {
            ahead = Some(format!(
                "starts job {token} in {domain}, but the status of its machine has {}",
                written.map_or("none", String::as_str)
            ));
        }
    }
    ahead
}

/// Returns the violation if a status goes back to an earlier state.
pub(crate) fn status_regression(kind: &str, before: &Value, after: &Value) -> Option<String> {
    match kind {
        "DevMachine" => {
            let of = |object: &Value| {
                let bootstrap = &object["status"]["bootstrap"];
                let ended = bootstrap["phase"] != "Started";
                bootstrap["attempt"].as_i64().map(|attempt| (attempt, ended))
            };
            let (was, is) = (of(before)?, of(after));
            (is < Some(was)).then(|| format!("bootstrap went back from {was:?} to {is:?}"))
        }
        "ClusterUpgrade" => {
            let of = |object: &Value| object["status"]["transitions"].as_i64().unwrap_or_default();
            let committed_upgrades = |object: &Value| object["status"]["rollbackPossible"] == "No";
            // The operator recreates a lost status.
            if before["status"]["steps"].is_null() || after["status"]["steps"].is_null() {
                return None;
            }
            if of(after) < of(before) {
                return Some(format!("steps went back from transition {} to {}", of(before), of(after)));
            }
            let rollback = &after["status"]["rollback"];
            let starts = !rollback.is_null() && before["status"]["rollback"].is_null();
            if !starts || !committed_upgrades(before) {
                return None;
            }
            if rollback["cause"] != "FailedAfterCommit" {
                return Some("rolls back after the point of no return".to_owned());
            }
            let is_wanted = after["spec"]["onFailureAfterCommit"] == "RestoreSnapshot";
            (!is_wanted).then(|| "restores a snapshot although the spec does not ask for it".to_owned())
        }
        _ => None,
    }
}

/// Returns the job tokens in the status of an upgrade.
pub(crate) fn job_tokens(upgrade: &Value) -> impl Iterator<Item = String> {
    let steps = upgrade["status"]["steps"].as_array().cloned().unwrap_or_default();
    steps.into_iter().filter_map(|step| step["token"].as_str().map(str::to_owned))
}

/// Returns the domains whose disks an upgrade has recorded to be reverted.
pub(crate) fn reverted_domains(upgrade: &Value) -> impl Iterator<Item = String> {
    let machines = upgrade["status"]["rollback"]["revertedDisks"].as_array().cloned();
    let namespace = path(upgrade, &["metadata", "namespace"]).unwrap_or_default().to_owned();
    let domain = move |machine: &Value| machine.as_str().map(|name| format!("{namespace}.{name}"));
    machines.into_iter().flatten().filter_map(move |machine| domain(&machine))
}

/// Returns the violation if a status was computed for an older generation of the spec. The operator must write a status
/// only over the version that it read.
pub(crate) fn stale_status(after: &Value) -> Option<String> {
    let made_for = after["status"]["observedGeneration"].as_i64()?;
    let is = after["metadata"]["generation"].as_i64()?;
    (made_for != is).then(|| format!("writes a status for generation {made_for} over generation {is}"))
}

/// Returns the violation if a machine is reported as being created although its domain runs. That happens if the
/// operator mistakes an unreachable host for a missing domain. Domains that a late call created are ignored, because
/// the operator cannot know them.
pub(crate) fn false_provisioning(
    machine: &Value,
    hosts: &[Inventory],
    is_unnoticed: impl Fn(&str) -> bool,
) -> Option<String> {
    let conditions = machine["status"]["conditions"].as_array()?;
    let is_being_created =
        |c: &Value| path(c, &["message"]).is_some_and(|text| text.contains("creating the machine"));
    if !conditions.iter().any(is_being_created) {
        return None;
    }
    let found = running_domain(hosts, uid(machine)).filter(|d| !is_unnoticed(&d.name))?;
    Some(format!("reported as being created, but domain {} runs", found.name))
}

/// Returns the running domain of a machine.
pub(crate) fn running_domain<'a>(hosts: &'a [Inventory], machine_uid: &str) -> Option<&'a DomainInfo> {
    let is_its = |owner: &Owner| owner.machine_uid.as_deref() == Some(machine_uid);
    let mut domains = hosts.iter().flat_map(|host| &host.domains);
    domains.find(|d| d.power == PowerState::Running && d.owner.as_ref().is_some_and(is_its))
}

/// Returns the violation if a new worker exceeds the pool's replicas and surge.
pub(crate) fn surplus_worker(change: Change, machine: &Value, objects: &Objects<'_>) -> Option<String> {
    if change != Change::Added {
        return None;
    }
    let pool = objects.by_uid("NodePool", &owner(machine, "NodePool")?)?;
    let desired = pool["spec"]["replicas"].as_u64().unwrap_or_default();
    // The surge is always 1, the default.
    let most = desired + 1;
    let is_of_pool = |m: &&Value| owner(m, "NodePool").as_deref() == Some(uid(pool));
    let there = objects.all("DevMachine").filter(is_of_pool).count() as u64;
    let name = path(machine, &["metadata", "name"]).unwrap_or_default();
    (there > most).then(|| format!("creates worker {name}: found {there} workers, expected at most {most}"))
}
