//! Builds the status of a `DevCluster` from the observation and the decision, without I/O.

mod infrastructure;
mod machines;
mod settings;
mod volumes;
mod workloads;

use infrastructure::{host, host_selected, kernel_isolation, network, release, spec};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt;
use machines::{control_plane, initialization, missing_mount, up_to_date, version_drift, worker_nodes};
use seedbed_crds::conditions::{Reason, condition};
use seedbed_crds::{
    ControlPlaneStatus, DevCluster, DevClusterStatus, DevMachine, HibernationStage, HibernationStatus,
    MachineRole, NetworkStatus,
};
use seedbed_planner::cluster::{Assessment, ClusterObservation, Decision, Effect};
use seedbed_planner::conditions::{self, ConditionUpdate, ReadySummary, Status};
use seedbed_planner::decision::Wait;
use seedbed_planner::health_check::HealthCheckResult;
use seedbed_planner::machine::Outage;
use seedbed_planner::placement::Placement;
use seedbed_planner::{former_endpoints, hibernation, ipam, names};
use workloads::{dns, network_policy, workloads};

use super::addons::{self, ObservedAddons};
use super::scope::ClusterScope;
use crate::child::nodes;
use crate::cluster_state::access::api_server_address;
use crate::cluster_state::secrets;
use crate::kube_ext::metadata;
use crate::render::shared_endpoint;
use crate::resources::conditions::HasConditions;
use crate::resources::volumes::VolumeReport;
use crate::resources::{machine, timing_profile, worker_version};

pub struct StatusInput<'a> {
    /// The cluster with the objects that it references.
    pub scope: &'a ClusterScope,
    pub observed: &'a ClusterObservation,
    pub assessment: &'a Assessment,
    pub decision: &'a Decision,
    /// The state of its add-ons.
    pub addons: &'a ObservedAddons,
    /// The condition about its OIDC issuers, if it has some.
    pub issuers: Option<&'a ConditionUpdate>,
    pub volumes: Option<&'a VolumeReport>,
}

/// Returns the status of a cluster that is not being deleted.
pub fn build(input: &StatusInput<'_>, now: Timestamp) -> DevClusterStatus {
    let StatusInput { scope, observed, assessment, decision, addons, issuers, volumes } = input;
    let cluster = &scope.cluster;
    let pools = &scope.pools;
    let old = cluster.status.clone().unwrap_or_default();
    let workers: Vec<&DevMachine> =
        scope.machines.iter().filter(|m| m.spec.role == MachineRole::Worker).collect();
    let desired_workers: i32 = pools.iter().map(|p| p.spec.replicas).sum();
    let initialized = observed.control_plane.initialized || observed.is_bootstrapped();
    let ready = scope.machines.iter().filter(|m| machine::is_ready(m)).count();
    let version = version_drift(scope, assessment);
    let mut updates = vec![
        spec(observed),
        host(scope, observed),
        release(scope),
        network(observed, decision),
        initialization(scope, initialized),
        control_plane(scope, assessment, initialized),
        worker_nodes(&workers, desired_workers, pools),
        dns(scope, initialized),
        network_policy(scope, addons),
        kernel_isolation(scope),
        version.clone(),
    ];
    updates.extend(settings::drift(scope, observed, assessment, version.reason));
    updates.extend(host_selected(cluster));
    updates.extend(seedbed_planner::peers::condition(
        &scope.peers,
        observed.network.state.known() == Some(&seedbed_planner::cluster::NetworkState::Active),
    ));
    updates.extend(scope.missing_approval.iter().map(|how| {
        let message = format!("to commit the upgrade, {how}");
        ConditionUpdate::new(condition::UPGRADE_APPROVED, false, Reason::WaitingForApproval, message)
    }));
    if let (HealthCheckResult::Blocked(why), None) = (&assessment.health, &assessment.recovery) {
        explain_unhealthy_machines(&mut updates, why);
    }
    updates.extend(addons::condition(scope, addons, observed.upgrade_before_addons(assessment)));
    updates.extend(observed.control_plane.initialized.then(|| up_to_date(scope, observed)));
    updates.extend(workloads(scope).filter(|_| initialized));
    updates.extend(issuers.cloned());
    updates.extend(volumes::condition(cluster, *volumes));
    let summary = with_missing_mount(summary(decision, &updates, initialized), scope);
    let (summary, hibernation) = until_awake(summary, old.hibernation.clone(), now);
    let summary_conditions = summary_conditions(&summary, &updates);
    updates.extend(summary_conditions);
    let generation = cluster.metadata.generation;
    let desired = cluster.spec.control_plane.replicas + desired_workers;
    let name = metadata::name(cluster);
    let address = api_server_address(&name, scope.stored.as_ref());
    // What an initialized cluster was allocated never changes, even while it cannot be read.
    let is_unreadable = scope.stored.is_none() && old.initialized;
    let last = if is_unreadable { old.clone() } else { DevClusterStatus::default() };
    // Until then, `spec.hostRef` can be corrected.
    let is_on_host = scope.stored.is_some() || initialized || **decision == Decision::Run(Effect::Allocate);
    let conditions = conditions::merge_conditions(&old.conditions, updates, generation, now);
    let ready_since = conditions.iter().find(|c| c.type_ == condition::READY && c.status == "True");
    DevClusterStatus {
        hibernation,
        volumes: volumes::list(cluster, *volumes).to_vec(),
        applied_settings: scope.applied_settings().cloned().map(Box::new),
        upgrade_target: observed
            .upgrades
            .versions
            .as_ref()
            .map(|found| found.target.clone())
            .or(old.upgrade_target),
        expires_at: old.expires_at,
        expiry_warned_at: old.expiry_warned_at,
        ready_at: old.ready_at.or_else(|| ready_since.map(|ready| ready.last_transition_time.clone())),
        host: old.host.or_else(|| cluster.host().filter(|_| is_on_host).map(str::to_owned)),
        observed_generation: generation,
        conditions,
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
        network: network_status(scope).or(last.network),
        kubeconfig_secret: observed
            .secrets
            .kubeconfig
            .then(|| secrets::kubeconfig_secret(&name))
            .or(last.kubeconfig_secret),
    }
}

/// Returns the summary and the progress of hibernation. The latter ends when a cluster that wakes has a summary that counts.
fn until_awake(
    own: ReadySummary,
    old: Option<HibernationStatus>,
    now: Timestamp,
) -> (ReadySummary, Option<HibernationStatus>) {
    match &old {
        Some(HibernationStatus { stage: HibernationStage::Waking, since, .. }) => {
            hibernation::while_waking(&own, now.duration_since(since.0))
                .map_or((own, None), |waking| (waking, old))
        }
        // The cluster is paused, or does not hibernate.
        _ => (own, old),
    }
}

/// Returns the status of a cluster in this stage of hibernation.
pub fn build_hibernation(
    cluster: &DevCluster,
    stage: HibernationStage,
    saved_memory_bytes: Option<i64>,
    summary: &ReadySummary,
    now: Timestamp,
) -> DevClusterStatus {
    let mut status = with_summary(cluster, summary, now);
    let since = status.hibernation.take().filter(|old| old.stage == stage).map_or(Time(now), |old| old.since);
    let parts = [
        condition::CONTROL_PLANE_READY,
        condition::WORKERS_READY,
        condition::DNS_READY,
        condition::ADDONS_READY,
    ];
    let parts = parts.into_iter().filter(|type_| cluster.condition(type_).is_some());
    let updates = parts
        .map(|type_| ConditionUpdate::new(type_, false, Reason::Hibernated, "the cluster is hibernated"));
    for machine in &mut status.control_planes {
        machine.ready = false;
    }
    DevClusterStatus {
        conditions: conditions::update_conditions(
            &status.conditions,
            updates.collect(),
            cluster.metadata.generation,
            now,
        ),
        hibernation: Some(HibernationStatus { stage, since, saved_memory_bytes }),
        ready_nodes: Some(0),
        nodes_summary: status.desired_nodes.map(|desired| format!("0/{desired}")),
        ..status
    }
}

/// Adds why unhealthy machines are not replaced to the conditions that report them.
fn explain_unhealthy_machines(updates: &mut [ConditionUpdate], why: &str) {
    let of_nodes = [condition::CONTROL_PLANE_READY, condition::WORKERS_READY];
    for update in updates.iter_mut().filter(|c| of_nodes.contains(&c.type_) && c.status == Status::False) {
        update.message = format!("{}; {why}", update.message.trim_end_matches('.'));
    }
}

fn network_status(scope: &ClusterScope) -> Option<NetworkStatus> {
    let cluster = &scope.cluster;
    let allocations = scope.allocations()?;
    let namespace = metadata::namespace(cluster);
    let name = metadata::name(cluster);
    Some(NetworkStatus {
        name: scope.network(),
        node_cidr: allocations.node_cidr.to_string(),
        dns_domain: names::dns_zone(&namespace, &name),
        ingress_address: ipam::ingress_address(&allocations.node_cidr).map(|address| address.to_string()),
        ingress_domain: Some(names::ingress_domain(&namespace, &name)),
        former_endpoints: former_endpoints::resolve(&cluster.spec, allocations, &scope.peers),
    })
}

fn control_plane_status(scope: &ClusterScope, machine: &DevMachine) -> ControlPlaneStatus {
    let name = metadata::name(machine);
    let allocated = scope.allocations().and_then(|all| all.machine(&name, &metadata::uid(machine)));
    // The node is newer than the status of its machine, but unknown while the cluster's API does not respond.
    let node =
        scope.view.nodes.known().into_iter().flatten().find(|node| node.name_any() == machine.node_name());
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

/// Returns the status of a cluster that had no host.
pub fn build_placement(cluster: &DevCluster, placement: &Placement, now: Timestamp) -> DevClusterStatus {
    let Placement { host, message, .. } = placement;
    let reason = if host.is_some() { Reason::HostSelected } else { Reason::NoHostAvailable };
    let mut status = match host {
        // The next reconcile observes a cluster that may be running.
        Some(_) => cluster.status.clone().unwrap_or_default(),
        None => with_summary(cluster, &ReadySummary::Progressing(reason, message.clone()), now),
    };
    let selected = ConditionUpdate::new(condition::HOST_SELECTED, host.is_some(), reason, message.clone());
    status.conditions =
        conditions::update_conditions(&status.conditions, vec![selected], cluster.metadata.generation, now);
    DevClusterStatus { host: host.clone(), ..status }
}

/// Returns the status of a cluster that was paused before it got a host.
pub fn build_paused(cluster: &DevCluster, now: Timestamp) -> DevClusterStatus {
    with_summary(cluster, &ReadySummary::Degraded(Reason::Paused, "spec.paused is true".to_owned()), now)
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
        Decision::Wait(wait)
            if [Reason::RecoveringEtcd, Reason::Restoring, Reason::TakingSnapshot].contains(&wait.reason) =>
        {
            ReadySummary::Progressing(wait.reason, wait.message.clone())
        }
        Decision::Wait(wait) => ReadySummary::Unknown(wait.reason, wait.message.clone()),
        Decision::Run(effect) if !effect.is_maintenance() => ReadySummary::Progressing(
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

/// Names a missing mounted directory in place of its consequences, such as an API server that does not respond.
fn with_missing_mount(summary: ReadySummary, scope: &ClusterScope) -> ReadySummary {
    let has_own_cause = matches!(
        summary,
        ReadySummary::Ready
            | ReadySummary::Stalled(..)
            | ReadySummary::Degraded(Reason::Paused, _)
            | ReadySummary::Progressing(
                Reason::RecoveringEtcd | Reason::Restoring | Reason::TakingSnapshot,
                _
            )
    );
    match missing_mount(scope) {
        Some(message) if !has_own_cause => ReadySummary::Stalled(Reason::MountNotFound, message),
        _ => summary,
    }
}

/// Returns the conditions `Ready`, `Reconciling` and `Stalled`. A Ready cluster that lacks the version or the settings of its spec
/// is also `Reconciling` while an upgrade is in progress, and `Stalled` if none leads there. Otherwise kstatus
/// would report the new spec as reached.
fn summary_conditions(summary: &ReadySummary, updates: &[ConditionUpdate]) -> Vec<ConditionUpdate> {
    let mut conditions = summary.conditions();
    let mut drifts =
        updates.iter().filter(|c| [condition::VERSION_DRIFT, condition::SETTINGS_DRIFT].contains(&c.type_));
    // The cluster keeps a newer version.
    let drift = drifts.find(|c| c.status == Status::True && c.reason != Reason::NewerThanSpec);
    let Some(drift) = drift.filter(|_| *summary == ReadySummary::Ready) else {
        return conditions;
    };
    let type_ = match drift.reason {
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
        ReadySummary::Progressing(Reason::Hibernating | Reason::Waking, _) => summary.phase(),
        ReadySummary::Progressing(..) if !initialized => "Provisioning",
        other => other.phase(),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::sync::Arc;

    use k8s_openapi::api::apps::v1::Deployment;
    use seedbed_crds::{CniType, TimingProfile};
    use seedbed_hypervisor::{Hypervisor, Unavailable};
    use seedbed_planner::Observed;
    use seedbed_planner::cluster::{
        AllocationState, ControlPlaneObservation, NetworkObservation, NetworkState, NodesObservation,
        SecretsObservation, SnapshotUse, SpecError, UpgradesObservation, decide,
    };
    use seedbed_planner::control_plane::ControlPlaneMachine;
    use seedbed_planner::upgrade::Version;
    use seedbed_planner::upgrade::version_target::VersionDecision;
    use serde_json::json;

    use super::*;
    use crate::child::{CachedState, ObjectName};
    use crate::render::ClusterConfig;
    use crate::resources::conditions::HasConditions;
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
            missing_approval: None,
            pod_problems: super::super::pod_problems::PodProblems::default(),
            cluster: new_cluster(),
            host: Some((new_host(), hypervisor)),
            stored: None,
            source: None,
            allocations_problem: None,
            config: None,
            machines: vec![joined_machine("ControlPlane", ready, reason)],
            pools: Vec::new(),
            volumes: Observed::NOT_READ,
            child: None,
            view: CachedState {
                nodes: Observed::Known(Vec::new()),
                coredns: Observed::Known(Some(coredns.into())),
                ..CachedState::unknown("the test has no cluster")
            },
            child_has_synced: true,
            peers: Vec::new(),
            upgrade_problems: Vec::new(),
        }
    }

    /// Returns a cluster with nothing left to do.
    fn complete() -> ClusterObservation {
        ClusterObservation {
            paused: false,
            spec: Ok(Vec::new()),
            host: Observed::Known(()),
            network: NetworkObservation {
                allocations: AllocationState::Stored,
                cidr_conflict: false,
                state: Observed::Known(NetworkState::Active),
                stale_reservations: false,
                missing_reservations: false,
            },
            snapshots: SnapshotUse { source_problem: None, missing_from_source: Vec::new(), restore: None },
            secrets: SecretsObservation { pki: true, have_current_owners: true, kubeconfig: true },
            addons: None,
            control_plane: ControlPlaneObservation {
                reserved_indices: BTreeSet::new(),
                etcd: None,
                initialized: true,
                initialized_persisted: true,
                replicas: 1,
                machines: vec![ControlPlaneMachine {
                    index: 0,
                    up_to_date: true,
                    deleting: false,
                    awaits_successor: false,
                    kubeadm_started: true,
                    bootstrapped: true,
                    ready: true,
                    protection: None,
                }],
                lacks_settings: false,
            },
            nodes: NodesObservation { orphaned: Vec::new(), health_check: None, machines: Vec::new() },
            upgrades: UpgradesObservation {
                versions: None,
                history_limit: 0,
                updates_addons: false,
                preflight_failed: false,
                active: false,
                settings: None,
            },
            endpoint_known: true,
        }
    }

    fn reconciled(scope: ClusterScope, observed: &ClusterObservation) -> DevCluster {
        with_version(scope, observed, observed.control_plane.initialized.then_some(VersionDecision::UpToDate))
    }

    fn with_version(
        scope: ClusterScope,
        observed: &ClusterObservation,
        version: Option<VersionDecision>,
    ) -> DevCluster {
        let assessment = &Assessment { version, ..Assessment::default() };
        let decision = decide(observed, assessment);
        let input = StatusInput {
            volumes: None,
            scope: &scope,
            observed,
            assessment,
            decision: &decision,
            addons: &None,
            issuers: None,
        };
        let status = build(&input, Timestamp::UNIX_EPOCH);
        DevCluster { status: Some(status), ..scope.cluster }
    }

    #[test]
    fn waking_cluster_names_a_missing_mount() {
        let mut scope = scope("False", "MountNotFound");
        let waking = HibernationStatus {
            stage: HibernationStage::Waking,
            since: Time(Timestamp::UNIX_EPOCH),
            saved_memory_bytes: None,
        };
        scope.cluster.status.get_or_insert_default().hibernation = Some(waking.clone());
        scope.view = CachedState::unknown("the API server does not respond");
        let cluster = reconciled(scope, &complete());
        let stalled = cluster.condition(condition::STALLED).unwrap();
        assert_eq!((stalled.status.as_str(), stalled.reason.as_str()), ("True", "MountNotFound"));
        assert_eq!(cluster.status.unwrap().hibernation, Some(waking));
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
            scope.config = ClusterConfig::new(&scope.cluster, TimingProfile::Standard, &new_host().spec).ok();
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
            network: NetworkObservation { allocations: AllocationState::Missing, ..complete().network },
            control_plane: ControlPlaneObservation { initialized: false, ..complete().control_plane },
            ..complete()
        };
        let unusable = AllocationState::Unusable(String::new());
        let error = SpecError { reason: Reason::InvalidPatch, message: String::new() };
        let unreachable = Observed::unknown(String::new());
        let mut deleting = scope("True", "AsExpected");
        deleting.cluster.metadata.deletion_timestamp = Some(Time(Timestamp::UNIX_EPOCH));
        let status = build_deletion(&deleting.cluster, "deleting the machines", Timestamp::UNIX_EPOCH);
        assert_phases(vec![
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
                with(ClusterObservation {
                    network: NetworkObservation { allocations: unusable, ..complete().network },
                    ..complete()
                }),
                Kstatus::Failed,
            ),
            (
                "without keys",
                with(ClusterObservation {
                    secrets: SecretsObservation { pki: false, ..complete().secrets },
                    ..complete()
                }),
                Kstatus::Failed,
            ),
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
            let cluster = with_version(scope("True", "AsExpected"), &complete(), Some(version));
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
