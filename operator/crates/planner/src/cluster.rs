//! Decides the next effect on a cluster: its allocations, network, certificates, control plane machine and
//! upgrades.

mod deletion;

use std::collections::BTreeSet;

pub use deletion::{ClusterDeletion, decide_deletion};
use seedbed_crds::MachineHealthCheck;
use seedbed_crds::conditions::Reason;

use crate::Observed;
use crate::addons::{AddonChange, Addons};
use crate::control_plane::{self, Change, ControlPlaneMachine};
use crate::decision::{self, RequeueHint, Wait, stalled, unknown, wait};
use crate::etcd_recovery::{self, Recovery, RecoveryObservation, Step};
use crate::health_check::{self, CheckedMachine, HealthCheckResult};
use crate::upgrade::Version;
use crate::upgrade::settings_target::{self, NewUpgrade, SettingsDecision, SettingsObservation};
use crate::upgrade::version_target::{self, VersionDecision, VersionObservation};

/// The observed state of a cluster that is not being deleted.
#[derive(Debug, Clone)]
#[allow(clippy::struct_excessive_bools, reason = "each field is an independent observation")]
pub struct ClusterObservation {
    /// Whether `spec.paused` is set.
    pub paused: bool,
    /// An error in the spec that the schema cannot find, or else warnings about it.
    pub spec: Result<Vec<String>, SpecError>,
    /// Why a clone that is not initialized cannot use its snapshot.
    pub source_problem: Option<Wait>,
    /// The address indices of the snapshot's control planes that such a clone has not created.
    pub missing_from_source: Vec<u32>,
    /// The name of the restore that replaces the machines.
    pub restore: Option<String>,
    /// Whether the host is reachable.
    pub host: Observed<()>,
    pub allocations: AllocationState,
    /// Whether another cluster has the same node CIDR and nothing was created with it here yet.
    pub cidr_conflict: bool,
    /// Whether all Secrets with certificate authorities exist. Observed only if there is a control plane
    /// machine.
    pub pki: bool,
    /// Whether the owner references of the Secrets match the deletion policy.
    pub secret_owners: bool,
    pub network: Observed<NetworkState>,
    /// Whether the network has DHCP reservations that no machine is allocated.
    pub stale_reservations: bool,
    /// Whether the network lacks the DHCP reservation of a running machine, because a late call or a user
    /// removed it.
    pub missing_reservations: bool,
    /// The nodes whose machines no longer exist.
    pub orphaned_nodes: Vec<String>,
    /// The add-ons; none if the cluster has none, or if they cannot be read.
    pub addons: Option<Addons>,
    /// Whether an upgrade is in the step that updates the add-ons.
    pub upgrade_updates_addons: bool,
    /// Whether the preflight of the next upgrade has found errors.
    pub preflight_failed: bool,
    /// Whether the kubeconfig Secret exists and has the current address of the API server.
    pub kubeconfig: bool,
    /// Whether the control plane was ever initialized.
    pub initialized: bool,
    /// Whether the allocations record the initialization too. The status alone can be lost.
    pub initialized_persisted: bool,
    /// `spec.controlPlane.replicas`.
    pub desired_control_planes: usize,
    pub control_planes: Vec<ControlPlaneMachine>,
    /// The indices that a new control plane machine must not get.
    pub reserved_indices: BTreeSet<u32>,
    /// The members of etcd and the progress of its recovery; none until the initialization is recorded.
    pub etcd: Option<RecoveryObservation>,
    pub health_check: Option<MachineHealthCheck>,
    /// All machines; none while the cluster's API does not respond.
    pub machines: Vec<CheckedMachine>,
    /// Whether the address of the API server is known.
    pub endpoint_known: bool,
    /// Whether an upgrade of the cluster has started and not completed.
    pub upgrading: bool,
    /// The versions and upgrades; none until the control plane is initialized.
    pub versions: Option<VersionObservation>,
    /// Whether the allocations of an initialized cluster lack the settings that it runs with.
    pub lacks_settings: bool,
    /// None until they have them, and while the spec is invalid.
    pub settings: Option<SettingsObservation>,
    pub upgrade_history_limit: usize,
}

/// What follows from an observation for the parts of a cluster. The status reports all of it, and [`decide`] chooses one effect.
#[derive(Debug, Clone, Default)]
pub struct Assessment {
    /// The next step if etcd has no quorum or is being rebuilt.
    pub recovery: Option<Step>,
    pub health: HealthCheckResult,
    pub addons: Option<AddonChange>,
    /// What the version in the spec requires. `None` until the control plane is initialized.
    pub version: Option<VersionDecision>,
    pub settings: Option<SettingsDecision>,
    /// The names of finished upgrades that exceed the history limit.
    pub expired_upgrades: Vec<String>,
}

impl Assessment {
    /// `is_taken` returns true if the cluster's namespace has an upgrade with that name.
    pub fn of(observed: &ClusterObservation, is_taken: &dyn Fn(&str) -> bool) -> Self {
        let versions = observed.versions.as_ref();
        let limit = observed.upgrade_history_limit;
        let version = versions.map(|versions| version_target::decide(versions, is_taken));
        Self {
            recovery: observed.etcd.as_ref().and_then(etcd_recovery::next_step),
            health: health_check::check(observed.health_check.as_ref(), &observed.machines),
            addons: observed.addons.as_ref().and_then(Addons::next_change),
            settings: observed.settings.as_ref().and_then(|settings| {
                Some(settings_target::decide(settings, versions?, version.as_ref()?, is_taken))
            }),
            version,
            expired_upgrades: versions
                .map(|found| {
                    version_target::exceeding_history_limit(&found.upgrades, limit, found.target.generation)
                })
                .unwrap_or_default(),
        }
    }
}

impl ClusterObservation {
    /// Returns true if kubeadm succeeded on a control plane machine that matches the current spec. Any other is
    /// still replaced, so it does not initialize the cluster.
    pub fn is_bootstrapped(&self) -> bool {
        self.control_planes.iter().any(|machine| machine.bootstrapped && machine.up_to_date)
    }

    /// Returns the name of the upgrade that changes of add-ons wait for. Its steps restart the API server, which interrupts Helm.
    /// An upgrade that cannot start holds nothing back: its preflight may fail because of an add-on.
    pub fn upgrade_before_addons<'a>(&self, assessment: &'a Assessment) -> Option<&'a str> {
        match &assessment.version {
            Some(VersionDecision::InProgress(name))
                if !self.upgrade_updates_addons && (self.upgrading || !self.preflight_failed) =>
            {
                Some(name)
            }
            _ => None,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AllocationState {
    /// The cluster has none yet.
    Missing,
    /// The cluster has all that its machines use, and at least a node CIDR.
    Stored,
    /// The cluster lacks some that it had.
    Lost,
    /// The cluster cannot use them. The value says why and what to do.
    Unusable(String),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SpecError {
    /// The reason for the condition.
    pub reason: Reason,
    /// What is wrong and how to fix it.
    pub message: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NetworkState {
    Active,
    /// The network is active, and has other host aliases or peers than the spec.
    Outdated,
    /// The network does not exist or is not started.
    Missing,
    /// Another owner has a network with this name. The value says who.
    Foreign(String),
}

crate::effect::effects! {
    /// An effect on a cluster. A reconcile executes at most one.
    pub enum Effect of "DevCluster" {
        AddFinalizer => "adding the finalizer",
        Allocate => "allocating a node CIDR",
        /// Restore lost allocations from the network on the host.
        RestoreAllocations => "restoring lost allocations",
        /// Release the node CIDR that another cluster has too. This happens if the allocation of one was
        /// still being written when the other was chosen.
        ReleaseNodeCidr => "releasing a node CIDR that another cluster also uses",
        /// Create the certificate authorities and store them in Secrets.
        CreatePki => "creating the certificate authorities",
        /// Set the owner references of the Secrets as the deletion policy requires. The garbage collector must not
        /// delete Secrets that the cluster retains, nor those and the allocations before a final snapshot has them.
        UpdateSecretOwners => "updating the owner references of the Secrets",
        /// Create and start the network.
        EnsureNetwork => "creating the network",
        UpdateNetwork => "updating the DNS records and the peers of the network",
        /// Delete allocations and DHCP reservations of machines that do not exist.
        DeleteStaleReservations => "deleting stale DHCP reservations",
        /// Restore missing DHCP reservations of running machines.
        RestoreReservations => "restoring missing DHCP reservations",
        /// Delete nodes whose machines no longer exist. They remain if the cluster's API was unreachable when
        /// the machine was deleted, or if an older snapshot was restored.
        DeleteOrphanedNodes(Vec<String>) => "deleting orphaned nodes",
        /// Store the progress of `spec.controlPlane.recoverFrom`.
        RecordRecovery(Option<Recovery>) => "recording the progress of the recovery of etcd",
        /// Start the job that rebuilds etcd from the data of one member.
        RebuildEtcd(Recovery) => "starting to rebuild etcd",
        /// Delete the control plane machines with these UIDs, which the rebuilt etcd does not have as members.
        DeleteFencedMachines(BTreeSet<String>) => "deleting the control plane machines of the old etcd",
        /// Delete a `DevMachine` that is lost, or whose node has not been Ready for too long.
        ReplaceUnhealthyMachine(String) => "replacing a machine whose node is not Ready",
        /// Create the `DevMachine` of the first control plane.
        CreateControlPlane => "creating the control plane machine",
        /// Create the `DevMachine`s of a clone's control planes, by the indices of their addresses.
        CloneControlPlanes(Vec<u32>) => "creating the control plane machines of the snapshot",
        /// Create or delete the `DevMachine` of a further control plane.
        ScaleControlPlane(Change) => "changing the number of control plane machines",
        /// Delete the `DevMachine` of a control plane that was never initialized and does not match the
        /// current spec.
        ReplaceControlPlane => "replacing the control plane machine",
        /// Record in the allocations that the control plane is initialized. The status says so already, and
        /// the spec can no longer change.
        PersistInitialized => "recording that the control plane is initialized",
        /// Add the settings to allocations that an earlier operator wrote, or that were lost.
        RecordSettings => "recording the settings of the control plane",
        CreateSettingsUpgrade(NewUpgrade) => "creating the upgrade to the settings in the spec",
        /// Write the administrator's kubeconfig to its Secret.
        WriteKubeconfig => "writing the kubeconfig",
        /// Create or delete a Job that installs or removes an add-on.
        ChangeAddons(AddonChange) => "updating the Jobs that install add-ons",
        /// Create the next `ClusterUpgrade` towards the version in the spec.
        CreateUpgrade(String, Version) => "creating the upgrade to the version in the spec",
        /// Delete upgrades that are obsolete or exceed the history limit. If the cluster is being deleted,
        /// delete all that it created.
        DeleteUpgrades(Vec<String>) => "deleting obsolete upgrades",
        /// Delete all `DevMachine` objects.
        DeleteMachines => "deleting the machines",
        DeleteNetwork => "deleting the network",
        /// Remove Seedbed's metadata from the network and leave the network as it is.
        DisownNetwork => "releasing the network from Seedbed's management",
        DeleteSecrets => "deleting Secrets and allocations",
        RemoveFinalizer => "removing the finalizer",
    }
}

impl Effect {
    /// Returns true if the effect belongs to a cluster that exists, whose other conditions then tell whether it is Ready.
    pub fn is_maintenance(&self) -> bool {
        matches!(
            self,
            Self::UpdateNetwork
                | Self::RecordSettings
                | Self::ScaleControlPlane(..)
                | Self::RecordRecovery(..)
                | Self::RebuildEtcd(..)
                | Self::DeleteFencedMachines(..)
                | Self::ReplaceUnhealthyMachine(..)
                | Self::ChangeAddons(..)
                | Self::CreateUpgrade(..)
                | Self::CreateSettingsUpgrade(..)
                | Self::DeleteUpgrades(..)
        )
    }

    /// Returns true if only a watch shows the result of the effect. A reconcile that runs before the watch
    /// event would execute the effect again.
    pub fn completes_asynchronously(&self) -> bool {
        matches!(
            self,
            Self::RestoreAllocations
                | Self::DeleteStaleReservations
                | Self::DeleteOrphanedNodes(..)
                | Self::DeleteFencedMachines(..)
                | Self::CreateControlPlane
                | Self::CloneControlPlanes(..)
                | Self::ScaleControlPlane(..)
                | Self::ReplaceUnhealthyMachine(..)
                | Self::ReplaceControlPlane
                | Self::DeleteMachines
                | Self::CreateUpgrade(..)
                | Self::CreateSettingsUpgrade(..)
                | Self::DeleteUpgrades(..)
        )
    }
}

/// The next step for a cluster. Once nothing is left to do for the cluster itself, its machines and its API
/// determine whether it is Ready.
pub type Decision = decision::Decision<Effect>;

/// Decides the next step for a cluster that is not being deleted.
pub fn decide(observed: &ClusterObservation, assessment: &Assessment) -> Decision {
    if observed.paused {
        return wait(Reason::Paused, "spec.paused is true", RequeueHint::Later);
    }
    // The garbage collector acts on a deletion in whatever state the cluster is.
    if !observed.secret_owners {
        return Decision::Run(Effect::UpdateSecretOwners);
    }
    if let Err(error) = &observed.spec {
        return stalled(error.reason, error.message.clone());
    }
    if let Some(problem) = &observed.source_problem {
        return Decision::Wait(problem.clone());
    }
    if let AllocationState::Unusable(why) = &observed.allocations {
        return stalled(Reason::AllocationsUnusable, why.clone());
    }
    if let Observed::Unknown(why) = &observed.host {
        return unknown(Reason::HostUnreachable, why);
    }
    match (&observed.allocations, &observed.network) {
        // The network may show that the allocations are lost.
        (AllocationState::Missing, Observed::Unknown(why)) => return unknown(Reason::HostUnreachable, why),
        (AllocationState::Missing, Observed::Known(_)) => return Decision::Run(Effect::Allocate),
        (AllocationState::Lost, _) => return Decision::Run(Effect::RestoreAllocations),
        _ => {}
    }
    if observed.cidr_conflict && !observed.initialized {
        return Decision::Run(Effect::ReleaseNodeCidr);
    }
    if observed.initialized && !observed.initialized_persisted {
        return Decision::Run(Effect::PersistInitialized);
    }
    if !observed.missing_from_source.is_empty() {
        return Decision::Run(Effect::CloneControlPlanes(observed.missing_from_source.clone()));
    }
    if observed.control_planes.is_empty() {
        if let Some(restore) = &observed.restore {
            return wait_for_restore(restore);
        }
        if observed.initialized {
            return stalled(
                Reason::NotInitialized,
                "the DevMachine of the control plane was deleted, together with the cluster's data: restore a snapshot, or delete the DevCluster and create it again",
            );
        }
        // The machine comes first. It is allocated an address while the network is created, so that the network
        // has the reservation from the start.
        return Decision::Run(Effect::CreateControlPlane);
    }
    if !observed.pki {
        return decide_without_pki(observed);
    }
    match &observed.network {
        Observed::Unknown(why) => return unknown(Reason::HostUnreachable, why),
        Observed::Known(NetworkState::Foreign(whose)) => {
            return stalled(
                Reason::NameConflict,
                format!(
                    "the host has a network of the same name that does not belong to this cluster ({whose}): create the cluster with another name, or delete that network if nobody needs it"
                ),
            );
        }
        Observed::Known(NetworkState::Missing) => return Decision::Run(Effect::EnsureNetwork),
        Observed::Known(NetworkState::Outdated) => return Decision::Run(Effect::UpdateNetwork),
        Observed::Known(NetworkState::Active) => {}
    }
    let is_outdated = |machine: &ControlPlaneMachine| !machine.up_to_date && !machine.deleting;
    if !observed.initialized && observed.control_planes.iter().any(is_outdated) {
        return Decision::Run(Effect::ReplaceControlPlane);
    }
    decide_maintenance(observed, assessment)
}

/// Decides the next step for a cluster that has its network, its keys and a control plane machine.
fn decide_maintenance(observed: &ClusterObservation, assessment: &Assessment) -> Decision {
    if observed.lacks_settings {
        return Decision::Run(Effect::RecordSettings);
    }
    if observed.endpoint_known && !observed.kubeconfig {
        return Decision::Run(Effect::WriteKubeconfig);
    }
    if observed.stale_reservations {
        return Decision::Run(Effect::DeleteStaleReservations);
    }
    if observed.missing_reservations {
        return Decision::Run(Effect::RestoreReservations);
    }
    if let Some(restore) = &observed.restore {
        return wait_for_restore(restore);
    }
    // Everything below needs the cluster's API.
    match assessment.recovery.clone() {
        Some(Step::Record(recovery)) => return Decision::Run(Effect::RecordRecovery(recovery)),
        Some(Step::StartJob(recovery)) => return Decision::Run(Effect::RebuildEtcd(recovery)),
        Some(Step::DeleteFenced(fenced)) => return Decision::Run(Effect::DeleteFencedMachines(fenced)),
        Some(Step::Wait(wait)) => return Decision::Wait(wait),
        None => {}
    }
    // The upgrade changes no machine that is being deleted, and no machine can join in the middle of it.
    if observed.upgrading && observed.control_planes.iter().any(|machine| machine.awaits_successor) {
        return stalled(
            Reason::WaitingForReplacement,
            "the last control plane node was deleted during an upgrade, so it can be neither upgraded nor replaced: set spec.deletionPolicy to Snapshot, delete the DevCluster, and restore its final snapshot",
        );
    }
    if !observed.orphaned_nodes.is_empty() {
        return Decision::Run(Effect::DeleteOrphanedNodes(observed.orphaned_nodes.clone()));
    }
    // The steps of an upgrade name the machines. One that has not started waits for these changes.
    if !observed.upgrading
        && observed.initialized
        && let Some(change) = control_plane::next_change(
            observed.desired_control_planes,
            &observed.control_planes,
            &observed.reserved_indices,
        )
    {
        return Decision::Run(Effect::ScaleControlPlane(change));
    }
    // An upgrade makes nodes not Ready on purpose, but would wait for a lost machine for ever.
    if let (HealthCheckResult::Lost(name), _) | (HealthCheckResult::Replace(name), false) =
        (&assessment.health, observed.upgrading)
    {
        return Decision::Run(Effect::ReplaceUnhealthyMachine(name.clone()));
    }
    let is_upgrading = observed.upgrading || observed.upgrade_before_addons(assessment).is_some();
    if let Some(change) = &assessment.addons
        && (!is_upgrading || observed.upgrade_updates_addons)
    {
        return Decision::Run(Effect::ChangeAddons(change.clone()));
    }
    let mut obsolete = assessment.expired_upgrades.clone();
    match assessment.version.clone() {
        Some(VersionDecision::CreateUpgrade(name, to)) => {
            return Decision::Run(Effect::CreateUpgrade(name, to));
        }
        Some(VersionDecision::DeleteUpgrade(name)) => obsolete.push(name),
        _ => {}
    }
    match assessment.settings.clone() {
        Some(SettingsDecision::Create(upgrade)) => {
            return Decision::Run(Effect::CreateSettingsUpgrade(upgrade));
        }
        Some(SettingsDecision::Delete(name)) => obsolete.push(name),
        _ => {}
    }
    if !obsolete.is_empty() {
        return Decision::Run(Effect::DeleteUpgrades(obsolete));
    }
    let protection = control_plane::protection(observed.desired_control_planes, &observed.control_planes);
    protection.filter(|_| !observed.upgrading).cloned().map_or(Decision::Done, Decision::Wait)
}

fn wait_for_restore(restore: &str) -> Decision {
    wait(Reason::Restoring, format!("ClusterRestore {restore} is replacing the machines"), RequeueHint::Later)
}

/// Decides the next step if certificate authorities are missing. A control plane that was started with the
/// old ones does not trust new ones, so new ones are created only for a new control plane.
fn decide_without_pki(observed: &ClusterObservation) -> Decision {
    if observed.initialized {
        return stalled(
            Reason::ClusterKeysMissing,
            "a Secret with the cluster's certificate authorities or keys was deleted, and the nodes do not trust new ones: restore the Secret from a backup or from /etc/kubernetes/pki of the control plane machine, or delete the DevCluster and create it again",
        );
    }
    let mut with_old_keys =
        observed.control_planes.iter().filter(|machine| machine.kubeadm_started).peekable();
    if with_old_keys.peek().is_none() {
        return Decision::Run(Effect::CreatePki);
    }
    if with_old_keys.all(|machine| machine.deleting) {
        return Decision::Done;
    }
    Decision::Run(Effect::ReplaceControlPlane)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decision::Wait;

    fn decide(observed: &ClusterObservation) -> Decision {
        super::decide(observed, &Assessment::of(observed, &|_| false))
    }

    fn new_cluster() -> ClusterObservation {
        ClusterObservation {
            paused: false,
            spec: Ok(Vec::new()),
            host: Observed::Known(()),
            allocations: AllocationState::Missing,
            source_problem: None,
            missing_from_source: Vec::new(),
            restore: None,
            cidr_conflict: false,
            pki: false,
            secret_owners: true,
            network: Observed::Known(NetworkState::Missing),
            stale_reservations: false,
            missing_reservations: false,
            orphaned_nodes: Vec::new(),
            addons: None,
            reserved_indices: BTreeSet::new(),
            etcd: None,
            health_check: None,
            machines: Vec::new(),
            versions: None,
            upgrade_history_limit: 0,
            upgrade_updates_addons: false,
            preflight_failed: false,
            kubeconfig: false,
            initialized: false,
            initialized_persisted: false,
            desired_control_planes: 1,
            upgrading: false,
            control_planes: Vec::new(),
            endpoint_known: false,
            settings: None,
            lacks_settings: false,
        }
    }

    fn control_plane_machine(kubeadm_started: bool) -> ControlPlaneMachine {
        ControlPlaneMachine {
            index: 0,
            up_to_date: true,
            deleting: false,
            awaits_successor: false,
            kubeadm_started,
            bootstrapped: false,
            ready: false,
            protection: None,
        }
    }

    /// Returns the cluster after the effect. A control plane machine is allocated its address at once.
    fn after(mut observed: ClusterObservation, effect: &Effect) -> ClusterObservation {
        match effect {
            Effect::Allocate => observed.allocations = AllocationState::Stored,
            Effect::CreateControlPlane => {
                observed.control_planes = vec![control_plane_machine(false)];
                observed.endpoint_known = true;
            }
            Effect::CreatePki => observed.pki = true,
            Effect::EnsureNetwork => observed.network = Observed::Known(NetworkState::Active),
            Effect::WriteKubeconfig => observed.kubeconfig = true,
            other => panic!("unexpected for a new cluster: {other:?}"),
        }
        observed
    }

    #[test]
    fn new_cluster_is_created_in_order() {
        let mut observed = new_cluster();
        let mut effects = Vec::new();
        while let Decision::Run(effect) = decide(&observed) {
            observed = after(observed, &effect);
            effects.push(effect);
        }
        assert_eq!(decide(&observed), Decision::Done);
        assert_eq!(
            effects,
            [
                Effect::Allocate,
                Effect::CreateControlPlane,
                Effect::CreatePki,
                Effect::EnsureNetwork,
                Effect::WriteKubeconfig
            ]
        );
    }

    #[test]
    fn only_a_new_cluster_is_allocated_a_node_cidr() {
        let unreachable = Observed::unknown("no answer");
        let unknown = decide(&ClusterObservation { network: unreachable, ..new_cluster() });
        assert!(matches!(unknown, Decision::Wait(Wait { reason: Reason::HostUnreachable, .. })));
        let lost = ClusterObservation { allocations: AllocationState::Lost, ..new_cluster() };
        assert_eq!(decide(&lost), Decision::Run(Effect::RestoreAllocations));
    }

    #[test]
    fn conflicting_cidr_is_released_only_before_initialization() {
        let mut observed =
            ClusterObservation { allocations: AllocationState::Stored, cidr_conflict: true, ..new_cluster() };
        assert_eq!(decide(&observed), Decision::Run(Effect::ReleaseNodeCidr));
        (observed.initialized, observed.initialized_persisted) = (true, true);
        assert_ne!(decide(&observed), Decision::Run(Effect::ReleaseNodeCidr));
    }

    fn decide_without_pki(initialized: bool, kubeadm_started: bool) -> Decision {
        decide(&ClusterObservation {
            initialized,
            initialized_persisted: initialized,
            allocations: AllocationState::Stored,
            control_planes: vec![control_plane_machine(kubeadm_started)],
            ..new_cluster()
        })
    }

    #[test]
    fn lost_pki_is_recreated_only_for_a_new_control_plane() {
        assert_eq!(decide_without_pki(false, false), Decision::Run(Effect::CreatePki));
        assert_eq!(decide_without_pki(false, true), Decision::Run(Effect::ReplaceControlPlane));
        // The machine's status says whether kubeadm was started, and can be lost.
        for kubeadm_started in [true, false] {
            assert!(matches!(
                decide_without_pki(true, kubeadm_started),
                Decision::Wait(Wait { reason: Reason::ClusterKeysMissing, stalled: true, .. })
            ));
        }
    }

    #[test]
    fn every_machine_with_old_keys_is_replaced() {
        let deleting = ControlPlaneMachine { deleting: true, ..control_plane_machine(true) };
        let mut observed = ClusterObservation {
            allocations: AllocationState::Stored,
            control_planes: vec![deleting, control_plane_machine(true)],
            ..new_cluster()
        };
        assert_eq!(decide(&observed), Decision::Run(Effect::ReplaceControlPlane));
        observed.control_planes.pop();
        assert_eq!(decide(&observed), Decision::Done);
    }

    #[test]
    fn lost_control_plane_is_not_recreated() {
        let observed = ClusterObservation {
            initialized: true,
            initialized_persisted: true,
            allocations: AllocationState::Stored,
            pki: true,
            ..new_cluster()
        };
        assert!(matches!(
            decide(&observed),
            Decision::Wait(Wait { reason: Reason::NotInitialized, stalled: true, .. })
        ));
    }

    #[test]
    fn control_plane_grows_only_once_it_is_initialized_and_not_upgraded() {
        let ready = ControlPlaneMachine { bootstrapped: true, ready: true, ..control_plane_machine(true) };
        let mut observed = ClusterObservation {
            allocations: AllocationState::Stored,
            pki: true,
            network: Observed::Known(NetworkState::Active),
            desired_control_planes: 3,
            control_planes: vec![ready],
            kubeconfig: true,
            ..new_cluster()
        };
        assert_eq!(decide(&observed), Decision::Done);
        (observed.initialized, observed.initialized_persisted) = (true, true);
        assert_eq!(decide(&observed), Decision::Run(Effect::ScaleControlPlane(Change::Create(1))));
        // An upgrade starts only after this change.
        let version = Some(VersionDecision::InProgress("demo-v1-36-3".into()));
        let mut assessment = Assessment { version, ..Assessment::default() };
        assert_eq!(
            super::decide(&observed, &assessment),
            Decision::Run(Effect::ScaleControlPlane(Change::Create(1)))
        );
        observed.upgrading = true;
        assert_eq!(super::decide(&observed, &assessment), Decision::Done);
        // Nor is a machine replaced during an upgrade.
        observed.desired_control_planes = 1;
        assessment.health = HealthCheckResult::Replace("demo-workers-0".into());
        assert_eq!(super::decide(&observed, &assessment), Decision::Done);
        observed.upgrading = false;
        assert_eq!(
            super::decide(&observed, &assessment),
            Decision::Run(Effect::ReplaceUnhealthyMachine("demo-workers-0".into()))
        );
    }

    #[test]
    fn initialized_control_plane_is_recorded_and_never_replaced() {
        let mut observed = ClusterObservation {
            initialized: true,
            allocations: AllocationState::Stored,
            pki: true,
            network: Observed::Known(NetworkState::Active),
            control_planes: vec![ControlPlaneMachine { up_to_date: false, ..control_plane_machine(false) }],
            kubeconfig: true,
            ..new_cluster()
        };
        assert_eq!(decide(&observed), Decision::Run(Effect::PersistInitialized));
        observed.initialized_persisted = true;
        assert_eq!(decide(&observed), Decision::Done);
        (observed.initialized, observed.initialized_persisted) = (false, false);
        assert_eq!(decide(&observed), Decision::Run(Effect::ReplaceControlPlane));
    }
}
