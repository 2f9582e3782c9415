//! Builds the status of a `DevCluster` from the observation and the decision, without I/O.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt;
use seedbed_crds::conditions::{Reason, condition};
use seedbed_crds::{
    ControlPlaneStatus, DevCluster, DevClusterStatus, DevMachine, MachineRole, NetworkStatus, NodePool,
};
use seedbed_planner::cluster::{ClusterObservation, Decision};
use seedbed_planner::conditions::{self, ConditionUpdate, ReadySummary, Status};
use seedbed_planner::decision::Wait;
use seedbed_planner::etcd_recovery::Step;
use seedbed_planner::health_check::Verdict;
use seedbed_planner::machine::Outage;
use seedbed_planner::upgrade::version_target::VersionDecision;
use seedbed_planner::{Observed, ipam, names, pod_network};

use super::addons::{self, ObservedAddons};
use super::pod_problems::COREDNS;
use super::scope::ClusterScope;
use crate::child::nodes;
use crate::cluster_state::access::api_server_address;
use crate::cluster_state::pki;
use crate::kube_ext::metadata;
use crate::render::{ClusterPlan, shared_endpoint};
use crate::resources::conditions::HasConditions;
use crate::resources::worker_readiness::WorkerReadiness;
use crate::resources::{machine, timing_profile, worker_version};

/// The input for the status of a cluster.
pub struct StatusInput<'a> {
    /// The cluster with the objects that it references.
    pub scope: &'a ClusterScope,
    /// The observation.
    pub observed: &'a ClusterObservation,
    /// The decision.
    pub decision: &'a Decision,
    /// The state of its add-ons.
    pub addons: &'a ObservedAddons,
}

/// Returns the status of a cluster that is not being deleted.
pub fn build(input: &StatusInput<'_>, now: Timestamp) -> DevClusterStatus {
    let StatusInput { scope, observed, decision, addons } = input;
    let (cluster, pools) = (&scope.cluster, &scope.pools);
    let old = cluster.status.clone().unwrap_or_default();
    let workers: Vec<&DevMachine> =
        scope.machines.iter().filter(|m| m.spec.role == MachineRole::Worker).collect();
    let desired_workers: i32 = pools.iter().map(|p| p.spec.replicas).sum();
    let initialized = observed.initialized || observed.is_bootstrapped();
    let ready = scope.machines.iter().filter(|m| machine::is_ready(m)).count();
    let mut updates = vec![
        spec(observed),
        host(scope, observed),
        release(scope),
        network(observed, decision),
        initialization(scope, initialized),
        control_plane(scope, observed, initialized),
        worker_nodes(&workers, desired_workers, pools),
        dns(scope, initialized),
        network_policy(scope, addons),
        kernel_isolation(scope),
        version_drift(scope, observed),
    ];
    if let (Verdict::Blocked(why), None) = (&observed.health, &observed.recovery) {
        explain_unhealthy_machines(&mut updates, why);
    }
    updates.extend(addons::condition(scope, addons, observed.upgrade_before_addons()));
    updates.extend(observed.initialized.then(|| up_to_date(scope, observed)));
    updates.extend(workloads(scope).filter(|_| initialized));
    let summary = summary(decision, &updates, initialized);
    let summary_conditions = summary_conditions(&summary, &updates);
    updates.extend(summary_conditions);
    let generation = cluster.metadata.generation;
    let desired = cluster.spec.control_plane.replicas + desired_workers;
    let name = metadata::name(cluster);
    let address = api_server_address(&name, scope.stored.as_ref());
    // What an initialized cluster was allocated never changes, even while it cannot be read.
    let is_unreadable = scope.stored.is_none() && old.initialized;
    let last = if is_unreadable { old.clone() } else { DevClusterStatus::default() };
    DevClusterStatus {
        observed_generation: generation,
        conditions: conditions::merge_conditions(&old.conditions, updates, generation, now),
        phase: Some(phase(&summary, initialized).to_owned()),
        version: scope.view.api_version.known().cloned().or(old.version),
        control_plane_endpoint: address
            .map(|a| shared_endpoint(cluster.spec.control_plane_endpoint.as_ref(), a).authority())
            .or(last.control_plane_endpoint),
        control_plane_replicas: Some(i32::try_from(scope.control_planes().len()).unwrap_or(i32::MAX)),
        control_planes: scope.control_planes().into_iter().map(|m| control_plane_status(scope, m)).collect(),
        initialized,
        initialized_at: old.initialized_at.or_else(|| initialized.then_some(Time(now))),
        desired_nodes: Some(desired),
        ready_nodes: Some(i32::try_from(ready).unwrap_or(i32::MAX)),
        nodes_summary: Some(format!("{ready}/{desired}")),
        timing_profile: old
            .timing_profile
            .or_else(|| scope.host.as_ref().map(|(host, _)| timing_profile::for_cluster(cluster, host))),
        network: scope
            .stored
            .as_ref()
            .map(|stored| NetworkStatus {
                name: scope.network(),
                node_cidr: stored.allocations.node_cidr.to_string(),
                dns_domain: names::dns_zone(&metadata::namespace(cluster), &name),
                ingress_address: ipam::ingress_address(&stored.allocations.node_cidr)
                    .map(|address| address.to_string()),
                ingress_domain: Some(names::ingress_domain(&metadata::namespace(cluster), &name)),
            })
            .or(last.network),
        kubeconfig_secret: observed
            .kubeconfig
            .then(|| pki::kubeconfig_secret(&name))
            .or(last.kubeconfig_secret),
    }
}

/// Adds why unhealthy machines are not replaced to the conditions that report them.
fn explain_unhealthy_machines(updates: &mut [ConditionUpdate], why: &str) {
    let of_nodes = [condition::CONTROL_PLANE_READY, condition::WORKERS_READY];
    for update in updates.iter_mut().filter(|c| of_nodes.contains(&c.type_) && c.status == Status::False) {
        update.message = format!("{}; {why}", update.message.trim_end_matches('.'));
    }
}

fn control_plane_status(scope: &ClusterScope, machine: &DevMachine) -> ControlPlaneStatus {
    let name = metadata::name(machine);
    let allocated = scope.allocations().and_then(|all| all.machine(&name, &metadata::uid(machine)));
    // The node is newer than the status of its machine, but unknown while the cluster's API does not respond.
    let node = scope.view.nodes.known().into_iter().flatten().find(|node| node.name_any() == name);
    let version = node.map(|node| nodes::kubelet_version(node)).filter(|version| !version.is_empty());
    ControlPlaneStatus {
        address: allocated.map(|allocated| allocated.ip.to_string()),
        version: version.or_else(|| worker_version::kubelet(machine)).map(str::to_owned),
        ready: machine::is_ready(machine),
        name,
    }
}

/// Returns the status of a cluster that is being deleted.
pub fn build_deletion(cluster: &DevCluster, message: &str, now: Timestamp) -> DevClusterStatus {
    with_summary(cluster, &ReadySummary::Progressing(Reason::Deleting, message.to_owned()), now)
}

/// Returns the status after an error that occurred before the cluster was observed.
pub fn build_failure(cluster: &DevCluster, failure: Wait, now: Timestamp) -> DevClusterStatus {
    if cluster.metadata.deletion_timestamp.is_some() {
        return build_deletion(cluster, &failure.message, now);
    }
    with_summary(cluster, &summary(&Decision::Wait(failure), &[], false), now)
}

/// Returns the status with another summary. All other conditions stay.
fn with_summary(cluster: &DevCluster, summary: &ReadySummary, now: Timestamp) -> DevClusterStatus {
    let mut status = cluster.status.clone().unwrap_or_default();
    let generation = cluster.metadata.generation;
    status.conditions =
        conditions::update_conditions(&status.conditions, summary.conditions(), generation, now);
    status.observed_generation = generation;
    status.phase = Some(phase(summary, status.initialized).to_owned());
    status
}

fn summary(decision: &Decision, updates: &[ConditionUpdate], initialized: bool) -> ReadySummary {
    match decision {
        Decision::Wait(wait) if wait.stalled => ReadySummary::Stalled(wait.reason, wait.message.clone()),
        Decision::Wait(wait) if [Reason::Paused, Reason::EtcdQuorumLost].contains(&wait.reason) => {
            ReadySummary::Degraded(wait.reason, wait.message.clone())
        }
        Decision::Wait(wait) if wait.reason == Reason::RecoveringEtcd => {
            ReadySummary::Progressing(wait.reason, wait.message.clone())
        }
        Decision::Wait(wait) => ReadySummary::Unknown(wait.reason, wait.message.clone()),
        Decision::Run(effect) if !effect.keeps_cluster() => ReadySummary::Progressing(
            Reason::Reconciling,
            "creating the cluster's network and control plane".to_owned(),
        ),
        Decision::Run(_) | Decision::Done => {
            let parts = [
                condition::RELEASE_AVAILABLE,
                condition::CONTROL_PLANE_INITIALIZED,
                condition::CONTROL_PLANE_READY,
                condition::WORKERS_READY,
                condition::DNS_READY,
            ];
            let missing =
                parts.iter().filter_map(|type_| updates.iter().find(|f| f.type_ == *type_)).find(|f| {
                    f.status != Status::True
                        && ![Reason::NoWorkers, Reason::UserManagedDNS].contains(&f.reason)
                });
            match missing {
                None => ReadySummary::Ready,
                Some(f)
                    if f.reason == Reason::BootstrapAttemptsExhausted || f.reason == Reason::NameConflict =>
                {
                    ReadySummary::Stalled(f.reason, f.message.clone())
                }
                Some(f) if Outage::is_reason(f.reason) => ReadySummary::Degraded(f.reason, f.message.clone()),
                Some(f) if f.status == Status::Unknown && initialized => {
                    ReadySummary::Unknown(f.reason, f.message.clone())
                }
                Some(f) => ReadySummary::Progressing(f.reason, f.message.clone()),
            }
        }
    }
}

/// Returns the conditions `Ready`, `Reconciling` and `Stalled`. A Ready cluster that does not run `spec.version`
/// is also `Reconciling` while an upgrade is in progress, and `Stalled` if none leads there. Otherwise kstatus
/// would report the new spec as reached.
fn summary_conditions(summary: &ReadySummary, updates: &[ConditionUpdate]) -> Vec<ConditionUpdate> {
    let mut conditions = summary.conditions();
    let drift = updates.iter().find(|c| c.type_ == condition::VERSION_DRIFT && c.status == Status::True);
    let Some(drift) = drift.filter(|_| *summary == ReadySummary::Ready) else {
        return conditions;
    };
    let type_ = match drift.reason {
        // The cluster keeps the newer version.
        Reason::NewerThanSpec => return conditions,
        Reason::UpgradeInProgress => condition::RECONCILING,
        _ => condition::STALLED,
    };
    conditions.retain(|c| c.type_ != type_);
    conditions.push(ConditionUpdate { type_, ..drift.clone() });
    conditions
}

fn phase(summary: &ReadySummary, initialized: bool) -> &'static str {
    match summary {
        ReadySummary::Progressing(Reason::Deleting, _) => "Deleting",
        ReadySummary::Progressing(Reason::RecoveringEtcd, _) => "Recovering",
        ReadySummary::Progressing(..) if !initialized => "Provisioning",
        other => other.phase(),
    }
}

fn spec(observed: &ClusterObservation) -> ConditionUpdate {
    match &observed.spec {
        Ok(warnings) => {
            let reason = if warnings.is_empty() { Reason::AsExpected } else { Reason::UnsupportedSetting };
            ConditionUpdate::new(condition::SPEC_VALID, true, reason, warnings.join("; "))
        }
        Err(problem) => {
            ConditionUpdate::new(condition::SPEC_VALID, false, problem.reason, problem.message.clone())
        }
    }
}

fn host(scope: &ClusterScope, observed: &ClusterObservation) -> ConditionUpdate {
    let type_ = condition::HOST_REACHABLE;
    match (&scope.host, &observed.host) {
        (None, _) => ConditionUpdate::new(
            type_,
            false,
            Reason::HostNotFound,
            "spec.hostRef references a HypervisorHost that does not exist",
        ),
        (_, Observed::Known(())) => {
            ConditionUpdate::new(type_, true, Reason::HostReachable, "the host responds")
        }
        (_, Observed::Unknown(why)) => {
            ConditionUpdate::new(type_, Status::Unknown, Reason::HostUnreachable, why.clone())
        }
    }
}

/// Returns the state of the release as the machines report it, because they wait for its files.
fn release(scope: &ClusterScope) -> ConditionUpdate {
    let type_ = condition::RELEASE_AVAILABLE;
    let waiting = scope
        .machines
        .iter()
        .flat_map(|m| m.status.iter().flat_map(|s| &s.conditions))
        .find(|c| c.type_ == condition::READY && c.reason == Reason::ReleaseTransferring.as_str());
    match waiting {
        Some(c) => ConditionUpdate::new(type_, false, Reason::ReleaseTransferring, c.message.clone()),
        None => ConditionUpdate::new(type_, true, Reason::ReleasePresent, ""),
    }
}

fn network(observed: &ClusterObservation, decision: &Decision) -> ConditionUpdate {
    use seedbed_planner::cluster::NetworkState;
    let type_ = condition::NETWORK_READY;
    match (&observed.network, decision) {
        (Observed::Known(NetworkState::Active), _) => {
            ConditionUpdate::new(type_, true, Reason::NetworkActive, "the network is up")
        }
        (_, Decision::Wait(wait)) if wait.stalled => {
            ConditionUpdate::new(type_, false, wait.reason, wait.message.clone())
        }
        (Observed::Unknown(why), _) => {
            ConditionUpdate::new(type_, Status::Unknown, Reason::HostUnreachable, why.clone())
        }
        (_, _) => ConditionUpdate::new(type_, false, Reason::Provisioning, "the network is not active yet"),
    }
}

fn initialization(scope: &ClusterScope, initialized: bool) -> ConditionUpdate {
    let type_ = condition::CONTROL_PLANE_INITIALIZED;
    if initialized {
        return ConditionUpdate::new(type_, true, Reason::Initialized, "");
    }
    match scope.control_planes().first() {
        None => ConditionUpdate::new(
            type_,
            false,
            Reason::NotInitialized,
            "the machine of the control plane does not exist yet",
        ),
        Some(machine) => from_machine(type_, machine),
    }
}

/// Returns a condition of the cluster with the state of the machine.
fn from_machine(type_: &'static str, machine: &DevMachine) -> ConditionUpdate {
    let name = machine.name_any();
    match machine.condition(condition::READY) {
        Some(c) => {
            let reason = Reason::of(&c.reason).unwrap_or(Reason::NotInitialized);
            let status = if c.status == "Unknown" { Status::Unknown } else { Status::False };
            ConditionUpdate::new(type_, status, reason, format!("machine {name}: {}", c.message))
        }
        None => ConditionUpdate::new(
            type_,
            false,
            Reason::NotObserved,
            format!("machine {name} has no status yet"),
        ),
    }
}

fn control_plane(scope: &ClusterScope, observed: &ClusterObservation, initialized: bool) -> ConditionUpdate {
    let type_ = condition::CONTROL_PLANE_READY;
    if !initialized {
        return ConditionUpdate::new(
            type_,
            false,
            Reason::NotInitialized,
            "the control plane is not initialized yet",
        );
    }
    if let Some(wait) = observed.recovery.as_ref().and_then(Step::condition) {
        return ConditionUpdate::new(type_, false, wait.reason, wait.message);
    }
    let machines = scope.control_planes();
    let has_outage = |machine: &&&DevMachine| Outage::of(&machine.spec).is_some();
    if let Some(machine) = machines.iter().filter(has_outage).find(|machine| !machine::is_ready(machine)) {
        return from_machine(type_, machine);
    }
    if let Observed::Unknown(why) = &scope.view.nodes {
        let cause = machines
            .iter()
            .find_map(|m| Some(format!("; machine {}: {}", m.name_any(), machine::component_error(m)?)));
        let message = format!("{why}{}", cause.unwrap_or_default());
        return ConditionUpdate::new(type_, Status::Unknown, Reason::ChildClusterUnreachable, message);
    }
    let desired = scope.cluster.spec.control_plane.replicas;
    match machines.iter().find(|machine| !machine::is_ready(machine)) {
        _ if machines.is_empty() => ConditionUpdate::new(
            type_,
            false,
            Reason::NotInitialized,
            "the machine of the control plane no longer exists",
        ),
        // `Deleting` would mean that the cluster is being deleted.
        Some(machine) if machine.metadata.deletion_timestamp.is_some() => {
            let condition = from_machine(type_, machine);
            ConditionUpdate { reason: Reason::ScalingControlPlane, ..condition }
        }
        Some(machine) => from_machine(type_, machine),
        None if i32::try_from(machines.len()) != Ok(desired) => {
            let message = format!(
                "spec.controlPlane.replicas is {desired}, and the number of control planes is {}",
                machines.len()
            );
            ConditionUpdate::new(type_, false, Reason::ScalingControlPlane, message)
        }
        None => ConditionUpdate::new(
            type_,
            true,
            Reason::ControlPlaneAvailable,
            "the API server responds, and all nodes of the control plane are Ready",
        ),
    }
}

/// Reports control planes that lack changes of the spec. The operator does not replace them, because they hold the cluster's data.
fn up_to_date(scope: &ClusterScope, observed: &ClusterObservation) -> ConditionUpdate {
    let type_ = condition::UP_TO_DATE;
    if let Err(problem) = &observed.spec {
        return ConditionUpdate::new(type_, Status::Unknown, problem.reason, problem.message.clone());
    }
    let cluster = metadata::name(&scope.cluster);
    let outdated = observed.control_planes.iter().filter(|machine| !machine.up_to_date);
    let outdated: Vec<_> = outdated.map(|machine| names::control_plane(&cluster, machine.index)).collect();
    if outdated.is_empty() {
        return match scope
            .control_planes()
            .into_iter()
            .find_map(|m| machine::missing_settings(m, &scope.cluster))
        {
            Some(message) => ConditionUpdate::new(type_, false, Reason::RollingOut, message),
            None => ConditionUpdate::new(type_, true, Reason::AsExpected, ""),
        };
    }
    // With a single machine, the deletion would destroy the cluster.
    let first =
        if observed.control_planes.len() > 1 { "" } else { "set spec.controlPlane.replicas to 3, then " };
    let message = format!(
        "changes of files or commands have not reached {}: {first}delete one outdated DevMachine at a time, each while the cluster is Ready",
        outdated.join(", ")
    );
    ConditionUpdate::new(type_, false, Reason::ControlPlaneOutdated, message)
}

fn worker_nodes(workers: &[&DevMachine], desired: i32, pools: &[NodePool]) -> ConditionUpdate {
    let type_ = condition::WORKERS_READY;
    if pools.is_empty() {
        return ConditionUpdate::new(type_, true, Reason::NoWorkers, "the cluster has no NodePool");
    }
    let stalled = pools.iter().find_map(|pool| {
        let conditions = &pool.status.as_ref()?.conditions;
        let stalled = conditions.iter().find(|c| c.type_ == condition::STALLED && c.status == "True")?;
        // Such a pool keeps more than it should, so the cluster lacks nothing.
        (stalled.reason != Reason::LocalVolumesProtected.as_str()).then_some(())?;
        Some(format!("NodePool {}: {}", pool.name_any(), stalled.message))
    });
    if let Some(message) = stalled {
        return ConditionUpdate::new(type_, false, Reason::WorkersNotReady, message);
    }
    let workers = WorkerReadiness::new(workers.iter().copied());
    let (status, reason) = match (workers.unknown(desired), workers.outage(desired)) {
        _ if workers.are_ready(desired) => (Status::True, Reason::AllWorkersReady),
        (_, Some(outage)) => (Status::False, outage),
        (Some(reason), None) => (Status::Unknown, reason),
        (None, None) => (Status::False, Reason::WorkersNotReady),
    };
    ConditionUpdate::new(type_, status, reason, workers.message(desired))
}

fn dns(scope: &ClusterScope, initialized: bool) -> ConditionUpdate {
    let type_ = condition::DNS_READY;
    if !initialized {
        return ConditionUpdate::new(
            type_,
            false,
            Reason::NotInitialized,
            "the control plane is not initialized yet",
        );
    }
    match &scope.view.coredns {
        Observed::Unknown(why) => {
            ConditionUpdate::new(type_, Status::Unknown, Reason::ChildClusterUnreachable, why.clone())
        }
        Observed::Known(None) if scope.plan.as_ref().is_some_and(ClusterPlan::skips_coredns) => {
            let message = "spec.kubeadm skips CoreDNS, and the operator does not check other DNS servers";
            ConditionUpdate::new(type_, Status::Unknown, Reason::UserManagedDNS, message)
        }
        Observed::Known(None) => ConditionUpdate::new(
            type_,
            false,
            Reason::DNSUnavailable,
            "Deployment kube-system/coredns does not exist",
        ),
        Observed::Known(Some(deployment)) => {
            let status = deployment.status.clone().unwrap_or_default();
            let available =
                status.conditions.iter().flatten().any(|c| c.type_ == "Available" && c.status == "True");
            let replicas = deployment.spec.as_ref().and_then(|s| s.replicas).unwrap_or(1);
            let message = format!(
                "{} of {replicas} CoreDNS pods are available",
                status.available_replicas.unwrap_or(0)
            );
            let reason = if available { Reason::DNSAvailable } else { Reason::DNSUnavailable };
            ConditionUpdate::new(type_, available, reason, scope.pod_problems.explain(COREDNS, message))
        }
    }
}

/// Reports whether the cluster runs another version than the spec requires, and what happens next.
fn version_drift(scope: &ClusterScope, observed: &ClusterObservation) -> ConditionUpdate {
    let type_ = condition::VERSION_DRIFT;
    let desired = &scope.cluster.spec.version;
    let drifts = |reason, message: String| ConditionUpdate::new(type_, true, reason, message);
    match &observed.version {
        None => ConditionUpdate::new(
            type_,
            false,
            Reason::NotInitialized,
            "the control plane is not initialized yet",
        ),
        Some(VersionDecision::UpToDate) => {
            ConditionUpdate::new(type_, false, Reason::AsExpected, format!("the cluster runs {desired}"))
        }
        Some(VersionDecision::Unknown(why)) => {
            ConditionUpdate::new(type_, Status::Unknown, Reason::ChildClusterUnreachable, why.clone())
        }
        Some(VersionDecision::CreateUpgrade(name, _) | VersionDecision::InProgress(name)) => drifts(
            Reason::UpgradeInProgress,
            format!("spec.version is {desired}; ClusterUpgrade {name} is in progress"),
        ),
        Some(VersionDecision::DeleteUpgrade(name)) => drifts(
            Reason::UpgradeInProgress,
            format!("spec.version is {desired}; deleting ClusterUpgrade {name}, which was not started"),
        ),
        Some(VersionDecision::NewerThanSpec(running)) => drifts(
            Reason::NewerThanSpec,
            format!(
                "the cluster runs {running}, and spec.version is {desired}: set spec.version to {running}, because Kubernetes does not support downgrades"
            ),
        ),
        Some(VersionDecision::Failed(name)) => drifts(
            Reason::UpgradeFailed,
            format!(
                "spec.version is {desired}, and ClusterUpgrade {name} failed: see its conditions, then delete it to retry, or revert spec.version"
            ),
        ),
        Some(VersionDecision::Cancelled(name)) => drifts(
            Reason::UpgradeCancelled,
            format!(
                "spec.version is {desired}, and ClusterUpgrade {name} was cancelled: revert spec.version, or delete the ClusterUpgrade to retry"
            ),
        ),
        Some(VersionDecision::NoUpgradePath(why)) => {
            drifts(Reason::NoUpgradePath, format!("spec.version is {desired}: {why}"))
        }
    }
}

/// Warns users of container machines about the differences from production.
fn kernel_isolation(scope: &ClusterScope) -> ConditionUpdate {
    let type_ = condition::KERNEL_ISOLATED;
    match &scope.host {
        None => ConditionUpdate::new(
            type_,
            Status::Unknown,
            Reason::HostNotFound,
            "the type of the machines is unknown",
        ),
        Some((host, _)) if host.spec.has_containers() => ConditionUpdate::new(
            type_,
            false,
            Reason::SharedKernel,
            "container machines share the host's kernel, its modules and most of its parameters, and are not a security boundary",
        ),
        Some(_) => {
            ConditionUpdate::new(type_, true, Reason::VirtualMachines, "every machine has its own kernel")
        }
    }
}

/// The add-on that enforces policies for pod networks that ignore them.
const POLICY_ADDON: &str = "kube-network-policies";

fn network_policy(scope: &ClusterScope, addons: &ObservedAddons) -> ConditionUpdate {
    let cni = &scope.cluster.spec.cni;
    let condition = |status: Status, reason, message: String| {
        ConditionUpdate::new(condition::NETWORK_POLICY_ENFORCED, status, reason, message)
    };
    let plugin = format!("cni.type {:?}", cni.type_);
    match pod_network::enforces_policies(cni) {
        None => condition(
            Status::Unknown,
            Reason::UserManagedCNI,
            "the operator does not check whether your network plugin enforces NetworkPolicies".to_owned(),
        ),
        // No pod runs before the plugin does.
        Some(true) => condition(Status::True, Reason::PluginEnforces, format!("{plugin} enforces policies")),
        Some(false) if addons::is_installed(scope, addons, POLICY_ADDON) => {
            let message = format!("the add-on {POLICY_ADDON} enforces policies");
            condition(Status::True, Reason::AddonsInstalled, message)
        }
        Some(false) => match scope.view.network_policies.known() {
            Some(policies) if !policies.is_empty() => {
                let first = policies.iter().take(NAMED_WORKLOADS);
                let mut names: Vec<_> = first.map(|p| format!("{}/{}", p.namespace, p.name)).collect();
                names.extend(
                    (policies.len() > names.len())
                        .then(|| format!("and {} more", policies.len() - names.len())),
                );
                let message = format!(
                    "NetworkPolicy {} in the cluster has no effect: {plugin} needs the add-on {POLICY_ADDON} to enforce policies",
                    names.join(", ")
                );
                condition(Status::False, Reason::NetworkPoliciesNotEnforced, message)
            }
            _ => {
                let message = format!(
                    "without the add-on {POLICY_ADDON}, NetworkPolicies have no effect: every pod can reach all others"
                );
                condition(Status::False, Reason::BridgeDoesNotEnforce, message)
            }
        },
    }
}

/// The number of objects that a message names.
const NAMED_WORKLOADS: usize = 3;

/// Returns the condition, unless the cluster was never checked.
fn workloads(scope: &ClusterScope) -> Option<ConditionUpdate> {
    let type_ = condition::WORKLOADS_SUPPORTED;
    let found = match &scope.view.unsupported_workloads {
        Observed::Unknown(why) => {
            let reason = Reason::ChildClusterUnreachable;
            let unknown = ConditionUpdate::new(type_, Status::Unknown, reason, why.clone());
            return scope.cluster.condition(type_).map(|_| unknown);
        }
        Observed::Known(found) => found,
    };
    if found.is_empty() {
        return Some(ConditionUpdate::new(type_, true, Reason::AsExpected, ""));
    }
    let mut parts: Vec<String> = found.iter().take(NAMED_WORKLOADS).map(ToString::to_string).collect();
    if found.len() > NAMED_WORKLOADS {
        parts.push(format!("{} more, see `kubectl seedbed check`", found.len() - NAMED_WORKLOADS));
    }
    Some(ConditionUpdate::new(type_, false, Reason::WorkloadsNotSupported, parts.join("\n")))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use k8s_openapi::api::apps::v1::Deployment;
    use seedbed_crds::{CniType, TimingProfile};
    use seedbed_hypervisor::{Hypervisor, Unavailable};
    use seedbed_planner::cluster::{AllocationState, ControlPlaneMachine, NetworkState, SpecError, decide};
    use seedbed_planner::upgrade::Version;
    use serde_json::json;

    use super::*;
    use crate::child::{CachedState, ObjectName};
    use crate::testing::kstatus::{Kstatus, assert_phases};
    use crate::testing::objects::{joined_machine, new_cluster, new_host};

    /// Returns a cluster whose control plane machine has this condition `Ready`.
    fn scope(ready: &str, reason: &str) -> ClusterScope {
        let hypervisor: Arc<dyn Hypervisor> = Arc::new(Unavailable::new("the test has no host"));
        let coredns: Deployment = serde_json::from_value(json!({
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "coredns"},
            "status": {"availableReplicas": 1, "conditions": [{"type": "Available", "status": "True"}]},
        }))
        .unwrap();
        ClusterScope {
            pod_problems: super::super::pod_problems::PodProblems::default(),
            cluster: new_cluster(),
            host: Some((new_host(), hypervisor)),
            stored: None,
            allocations_problem: None,
            plan: None,
            machines: vec![joined_machine("ControlPlane", ready, reason)],
            pools: Vec::new(),
            volumes: crate::reconcile::local_volumes::not_read(),
            child: None,
            view: CachedState {
                nodes: Observed::Known(Vec::new()),
                coredns: Observed::Known(Some(coredns)),
                ..CachedState::unknown("the test has no cluster")
            },
            child_has_synced: true,
        }
    }

    /// Returns a cluster with nothing left to do.
    fn complete() -> ClusterObservation {
        ClusterObservation {
            paused: false,
            spec: Ok(Vec::new()),
            host: Observed::Known(()),
            allocations: AllocationState::Stored,
            cidr_conflict: false,
            pki: true,
            secret_owners: true,
            network: Observed::Known(NetworkState::Active),
            stale_reservations: false,
            missing_reservations: false,
            orphaned_nodes: false,
            addons_outdated: false,
            upgrade_updates_addons: false,
            preflight_failed: false,
            kubeconfig: true,
            initialized: true,
            initialized_persisted: true,
            desired_control_planes: 1,
            recovery: None,
            health: Verdict::Healthy,
            upgrading: false,
            control_planes: vec![ControlPlaneMachine {
                index: 0,
                up_to_date: true,
                deleting: false,
                kubeadm_started: true,
                bootstrapped: true,
                ready: true,
                protection: None,
            }],
            endpoint_known: true,
            version: Some(VersionDecision::UpToDate),
            expired_upgrades: Vec::new(),
        }
    }

    fn reconciled(scope: ClusterScope, observed: &ClusterObservation) -> DevCluster {
        let decision = decide(observed);
        let input = StatusInput { scope: &scope, observed, decision: &decision, addons: &None };
        let status = build(&input, Timestamp::UNIX_EPOCH);
        DevCluster { status: Some(status), ..scope.cluster }
    }

    #[test]
    fn cluster_that_skips_coredns_is_ready_without_it() {
        for (target, patch, expected) in [
            ("InitConfiguration", "skipPhases: [addon/coredns]", "True"),
            ("InitConfiguration", "skipPhases: [addon]", "True"),
            ("ClusterConfiguration", "dns: {disabled: true}", "True"),
            ("InitConfiguration", "skipPhases: [addon/kube-proxy]", "False"),
        ] {
            let mut scope = scope("True", "AsExpected");
            let settings = json!({"patches": [{"target": target, "patch": patch}]});
            scope.cluster.spec.kubeadm = serde_json::from_value(settings).unwrap();
            scope.plan = ClusterPlan::new(&scope.cluster, TimingProfile::Standard, &new_host().spec).ok();
            scope.view.coredns = Observed::Known(None);
            let cluster = reconciled(scope, &complete());
            assert_eq!(cluster.condition(condition::READY).unwrap().status, expected, "{patch}");
        }
    }

    #[test]
    fn ineffective_network_policies_are_named() {
        let mut scope = scope("True", "AsExpected");
        assert_eq!(network_policy(&scope, &None).reason, Reason::BridgeDoesNotEnforce);
        let policy = ObjectName { namespace: "default".into(), name: "deny-all".into() };
        scope.view.network_policies = Observed::Known(vec![policy]);
        let condition = network_policy(&scope, &None);
        assert_eq!(condition.reason, Reason::NetworkPoliciesNotEnforced);
        assert!(condition.message.contains("default/deny-all"), "{}", condition.message);
        scope.cluster.spec.cni.type_ = CniType::Flannel;
        assert!(network_policy(&scope, &None).message.contains("cni.type Flannel needs the add-on"));
        scope.cluster.spec.cni.type_ = CniType::Cilium;
        assert_eq!(network_policy(&scope, &None).status, Status::True);
        scope.cluster.spec.cni.type_ = CniType::None;
        assert_eq!(network_policy(&scope, &None).status, Status::Unknown);
    }

    #[test]
    fn kstatus_reads_every_phase() {
        let with = |observed: ClusterObservation| reconciled(scope("True", "AsExpected"), &observed);
        let new = ClusterObservation {
            allocations: AllocationState::Missing,
            initialized: false,
            version: None,
            ..complete()
        };
        let unusable = AllocationState::Unusable(String::new());
        let error = SpecError { reason: Reason::InvalidPatch, message: String::new() };
        let unreachable = Observed::Unknown(String::new());
        let mut deleting = scope("True", "AsExpected");
        deleting.cluster.metadata.deletion_timestamp = Some(Time(Timestamp::UNIX_EPOCH));
        let status = build_deletion(&deleting.cluster, "deleting the machines", Timestamp::UNIX_EPOCH);
        assert_phases([
            ("creating", with(new), Kstatus::InProgress),
            ("ready", with(complete()), Kstatus::Current),
            (
                "control plane not ready",
                reconciled(scope("False", "NodeNotReady"), &complete()),
                Kstatus::InProgress,
            ),
            (
                "control plane unknown",
                reconciled(scope("Unknown", "HostUnreachable"), &complete()),
                Kstatus::InProgress,
            ),
            ("paused", with(ClusterObservation { paused: true, ..complete() }), Kstatus::InProgress),
            (
                "host unreachable",
                with(ClusterObservation { host: unreachable, ..complete() }),
                Kstatus::InProgress,
            ),
            ("invalid", with(ClusterObservation { spec: Err(error), ..complete() }), Kstatus::Failed),
            (
                "unusable allocations",
                with(ClusterObservation { allocations: unusable, ..complete() }),
                Kstatus::Failed,
            ),
            ("without keys", with(ClusterObservation { pki: false, ..complete() }), Kstatus::Failed),
            ("deleting", DevCluster { status: Some(status), ..deleting.cluster }, Kstatus::Terminating),
        ]);
    }

    #[test]
    fn failure_keeps_the_other_conditions() {
        let ready = reconciled(scope("True", "AsExpected"), &complete());
        let failure = Wait { stalled: true, ..Wait::new(Reason::ClusterKeysMissing, "the cause") };
        let status = build_failure(&ready, failure, Timestamp::UNIX_EPOCH);
        let found = DevCluster { status: Some(status), ..ready };
        assert_eq!(found.condition(condition::STALLED).unwrap().message, "the cause");
        assert_eq!(found.condition(condition::READY).unwrap().status, "False");
        assert_eq!(found.condition(condition::NETWORK_READY).unwrap().status, "True");
    }

    #[test]
    fn kstatus_waits_until_the_cluster_runs_its_version() {
        let next = Version::parse("v1.36.3").unwrap();
        let with = |version: VersionDecision| {
            let observed = ClusterObservation { version: Some(version), ..complete() };
            let cluster = reconciled(scope("True", "AsExpected"), &observed);
            assert_eq!(cluster.condition(condition::READY).unwrap().status, "True");
            cluster
        };
        let name = || "demo-v1.36.3".to_owned();
        assert_phases([
            ("before the upgrade", with(VersionDecision::CreateUpgrade(name(), next)), Kstatus::InProgress),
            ("upgrading", with(VersionDecision::InProgress(name())), Kstatus::InProgress),
            ("failed", with(VersionDecision::Failed(name())), Kstatus::Failed),
            ("cancelled", with(VersionDecision::Cancelled(name())), Kstatus::Failed),
            ("no upgrade path", with(VersionDecision::NoUpgradePath(String::new())), Kstatus::Failed),
            ("newer than the spec", with(VersionDecision::NewerThanSpec(next)), Kstatus::Current),
        ]);
    }
}
