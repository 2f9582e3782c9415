//! The `ClusterUpgrade`: one Kubernetes upgrade of a cluster, from the plan to its outcome.

#![allow(clippy::struct_excessive_bools, reason = "each is a field of the API")]

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::core::Duration;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::common::{LocalReference, duration};
use crate::open_enum::open_enum;
use crate::settings::SettingsChange;
use crate::upgrade_checks::{SoakBaseline, UpgradeCheck, preserve_unknown_fields};

/// One Kubernetes upgrade of a `DevCluster`.
#[derive(CustomResource, Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[kube(
    group = "seedbed.dev",
    version = "v1alpha1",
    kind = "ClusterUpgrade",
    namespaced,
    status = "ClusterUpgradeStatus",
    derive = "PartialEq",
    shortname = "cu",
    category = "seedbed",
    doc = "One Kubernetes upgrade of a DevCluster: a plan of steps that can be rolled back until the step Commit. With dryRun, it is only planned and checked.",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.clusterRef.name", description = "The DevCluster to upgrade."),
    printcolumn(name = "From", type_ = "string", json_path = ".status.from", description = "The version before the upgrade."),
    printcolumn(name = "To", type_ = "string", json_path = ".spec.version", description = "The version to upgrade to."),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase", description = "A one-word summary of the state, for display only."),
    printcolumn(name = "Step", type_ = "string", json_path = ".status.step", description = "The number of completed steps and of all steps."),
    printcolumn(name = "Rollback", type_ = "string", json_path = ".status.rollbackPossible", description = "Whether the cluster can still be rolled back to the old version."),
    printcolumn(name = "Errors", type_ = "integer", json_path = ".status.errorCount", description = "The number of findings that stop the upgrade.", priority = 1),
    printcolumn(name = "Warnings", type_ = "integer", json_path = ".status.warningCount", description = "The number of findings that do not stop the upgrade.", priority = 1),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.conditions[?(@.type=='Succeeded')].reason", priority = 1, description = "The reason of the Succeeded condition."),
    printcolumn(name = "Message", type_ = "string", json_path = ".status.conditions[?(@.type=='Succeeded')].message", priority = 1, description = "A message that explains the state and what to do."),
    validation = Rule::new("self.spec.clusterRef == oldSelf.spec.clusterRef").message("spec.clusterRef cannot be changed: create another ClusterUpgrade"),
    validation = Rule::new("self.spec.version == oldSelf.spec.version").message("spec.version cannot be changed: create another ClusterUpgrade"),
    validation = Rule::new("!has(self.spec.keepSnapshot) || !self.spec.keepSnapshot || has(oldSelf.spec.keepSnapshot) && oldSelf.spec.keepSnapshot").message("spec.keepSnapshot cannot be set later, because the snapshot is taken when the upgrade starts: create another ClusterUpgrade"),
    validation = Rule::new("self.spec.dryRun == oldSelf.spec.dryRun").message("spec.dryRun cannot be changed: create another ClusterUpgrade")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = ("!has(self.edit) || self.dryRun", "spec.edit requires spec.dryRun: to apply the change, edit the DevCluster"),
    validation = ("!self.dryRun || !self.cancel", "spec.cancel cannot be combined with spec.dryRun, because a dry run changes nothing: delete the ClusterUpgrade instead"),
    validation = ("!has(self.skipPreflight) || !self.skipPreflight.exists(c, c in ['VersionPath', 'Skew', 'Release'])", "VersionPath, Skew and Release cannot be skipped: an upgrade cannot succeed if these checks fail")
)]
pub struct ClusterUpgradeSpec {
    /// The `DevCluster` to upgrade, in the same namespace.
    pub cluster_ref: LocalReference,
    /// The Kubernetes version to upgrade to: a newer patch of the cluster's minor version, or any patch of the next
    /// minor version. If this is the version that the cluster already runs, the upgrade only applies the changed
    /// settings of its spec.
    #[schemars(length(max = 20), regex(pattern = r"^v1\.[0-9]{1,3}\.[0-9]{1,3}$"))]
    pub version: String,
    /// If true, the upgrade is only planned and checked. Neither the cluster nor its host changes.
    #[serde(default)]
    pub dry_run: bool,
    /// For a dry run: a JSON merge patch of the spec of the `DevCluster`. The plan then shows what that edit restarts or replaces.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    #[schemars(schema_with = "preserve_unknown_fields")]
    pub edit: Map<String, Value>,
    /// If true when the upgrade starts, the upgrade renews the certificates of the control plane and does not apply
    /// changed settings.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub renew_certificates: bool,
    /// If true, the upgrade is rolled back to the old version. Has no effect after the step `Commit`.
    #[serde(default)]
    pub cancel: bool,
    /// How long the new control plane is monitored before `Commit`, as a duration such as `30m`. Defaults to
    /// `5m`.
    #[serde(default = "default_soak")]
    #[schemars(schema_with = "duration")]
    pub soak: Duration,
    /// What to do if the upgrade fails after `Commit`: if a step failed three times, or if the cluster is
    /// still unhealthy 15 minutes after the last step. You can change this field at any time, even after the
    /// failure. Defaults to `Stall`.
    #[serde(default)]
    pub on_failure_after_commit: OnFailureAfterCommit,
    /// Additional checks that must pass while the new control plane is monitored.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    pub checks: Vec<UpgradeCheck>,
    /// Whether `Commit` starts automatically, or waits until you approve the upgrade. If unset,
    /// `spec.upgrade` of the `DevCluster` decides for upgrades that the operator created, and all other
    /// upgrades are `Automatic`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub approval: Option<Approval>,
    /// If true, the upgrade is approved. It cannot be rolled back after `Commit`.
    #[serde(default)]
    pub approved: bool,
    /// If true, the upgrade first takes a `ClusterSnapshot`, which you can restore even after `Commit`. The snapshot is
    /// kept until you delete it. `spec.upgrade.keepSnapshot` of the `DevCluster` has the same effect.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keep_snapshot: bool,
    /// Preflight checks whose findings do not stop the upgrade. `status.findings` still lists them, marked as
    /// skipped.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub skip_preflight: Vec<PreflightCheck>,
}

/// Returns the default of `spec.soak`.
pub fn default_soak() -> Duration {
    std::time::Duration::from_mins(5).into()
}

/// How an upgrade gets its approval for `Commit`, its point of no return.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Approval {
    /// No approval is needed: `Commit` starts when the soak time is over.
    #[default]
    Automatic,
    /// The upgrade waits until you approve it in the spec of the `ClusterUpgrade` or the `DevCluster`.
    Manual,
}

/// What to do if an upgrade fails after `Commit`, its point of no return.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum OnFailureAfterCommit {
    /// The failed step is retried, and the upgrade is reported as stalled.
    #[default]
    Stall,
    /// The etcd backup from before the upgrade is restored; despite the name, no `ClusterSnapshot` is involved. All
    /// writes to the cluster's API since the backup are lost. With several control plane nodes, this works like
    /// `Stall`.
    RestoreSnapshot,
}

open_enum! {
    /// The preflight checks, in the order in which findings are listed.
    pub enum PreflightCheck {
        /// The target is a newer patch of the same minor version, or the next minor version.
        VersionPath,
        /// No kubelet is newer than the API server, or more than three minor versions older than the target.
        Skew,
        /// The files of the target's `KubernetesRelease` are on the cluster's host.
        Release,
        /// The cluster is Ready.
        ClusterReady,
        /// The cluster's add-ons are installed, and their pods are Ready.
        AddonsReady,
        /// The cluster is not paused.
        Paused,
        /// No machine of the cluster is being created, replaced or deleted.
        OtherOperation,
        /// Every machine has a Ready node, and no machine is halted, suspended or isolated.
        NodesReady,
        /// No node reports memory, disk or PID pressure.
        NodePressure,
        /// etcd, kube-apiserver, kube-controller-manager and kube-scheduler are Ready on every control plane
        /// machine.
        ControlPlanePods,
        /// No static pod manifest that the upgrade overwrites was edited by hand.
        Manifests,
        /// etcd has a leader, no alarm, and free space in its database.
        Etcd,
        /// No control plane certificate expires during the upgrade or soon after it.
        Certificates,
        /// Every machine has enough memory and disk space for the upgrade.
        GuestResources,
        /// No client requests, and no object is stored in, an API version that the target no longer serves.
        RemovedAPIs,
        /// No alpha feature gate is enabled. Kubernetes does not support them while the new API server emulates the
        /// old version.
        AlphaGates,
        /// The tag of the CoreDNS image is a version, which kubeadm needs to upgrade CoreDNS.
        CoreDNS,
        /// Every webhook that can block requests has a ready endpoint.
        Webhooks,
        /// The API server accepts an update of every Secret. This is required only when the encryption changes, because
        /// all Secrets are then rewritten.
        Secrets,
        /// Every `PodDisruptionBudget` can allow an eviction.
        DisruptionBudgets,
        /// The host has enough space for the disk checkpoints of the control plane machines.
        HostCapacity,
        /// The checks in `spec.checks` pass before the upgrade. Jobs are only validated with a server-side dry run.
        Checks,
    }
}

/// The observed state of an upgrade.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterUpgradeStatus {
    /// The generation of the spec that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The conditions of the upgrade. `Succeeded` summarizes them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// A one-word summary of the state of the upgrade, for display only. Use the conditions in scripts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<String>,
    /// The UID of the cluster on which the upgrade was started. The upgrade never changes another cluster
    /// with the same name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_uid: Option<String>,
    /// The version that the API server of the cluster reports. Once the upgrade has started, the version
    /// before it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// The version to upgrade to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// The old and the new settings of the control plane, if the upgrade has started and changes them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "preserve_unknown_fields")]
    pub settings: Option<Box<SettingsChange>>,
    /// The steps of the upgrade, in order. Empty if no upgrade path exists between the versions.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<UpgradeStep>,
    /// The number of completed steps and of all steps, such as `4/12`. During a rollback, the first number
    /// decreases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<String>,
    /// `Yes` if the cluster can still be rolled back to the old version, `No` after `Commit`. Absent if the
    /// upgrade has not started, or if it is completely rolled back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollback_possible: Option<String>,
    /// Why the upgrade is being rolled back, or was.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollback: Option<UpgradeRollback>,
    /// How many times a step changed its state. The operator stores two copies of the steps, and the one with
    /// the higher number is newer.
    #[serde(default, skip_serializing_if = "is_default")]
    pub transitions: i64,
    /// The ID of the step after which the upgrade can no longer be rolled back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub point_of_no_return: Option<String>,
    /// The findings of the preflight checks, most severe first. At most 200 are listed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<PreflightFinding>,
    /// The number of findings that stop the upgrade.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_count: Option<i32>,
    /// The number of findings that do not stop the upgrade, without skipped ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning_count: Option<i32>,
}

/// One step of an upgrade.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct UpgradeStep {
    /// The ID of the step, unique within the upgrade.
    pub id: String,
    /// The phase that the step belongs to.
    pub phase: UpgradePhase,
    /// The object that the step changes.
    pub target: UpgradeTarget,
    /// The old version of the changed component. Absent if the step changes no version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// The new version of the changed component. Absent if the step changes no version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// A description of what the step does.
    pub message: String,
    /// A description of how the step is rolled back. Absent if it cannot be rolled back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compensation: Option<String>,
    /// The progress of the step.
    pub state: UpgradeStepState,
    /// The number of the current attempt, starting at 1. A rollback counts its attempts from 1 again.
    #[serde(default, skip_serializing_if = "is_default")]
    pub attempt: i32,
    /// The number of attempts at the step before its rollback started.
    #[serde(default, skip_serializing_if = "is_default")]
    pub attempts_before_rollback: i32,
    /// The token in the names of the current attempt's jobs in the guests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
    /// When the current attempt started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Time>,
    /// When the last attempt finished.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finished_at: Option<Time>,
    /// Why the last attempt failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
    /// The time at which the cluster became unhealthy. Set only while a step monitors the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unhealthy_since: Option<Time>,
    /// The state of the cluster when its monitoring started, with which later observations are compared.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub soak_baseline: Option<SoakBaseline>,
}

open_enum! {
    /// The phases of an upgrade, in order.
    pub enum UpgradePhase {
        /// Checks the cluster.
        Preflight,
        /// Restarts a control plane machine with a different number of CPUs or amount of memory.
        Resize,
        /// Takes the etcd backup and the disk checkpoints from which the control plane can be restored. This is not a
        /// `ClusterSnapshot`.
        Snapshot,
        /// Copies the files and images of the new version to every node.
        Preload,
        /// Replaces the control plane components. The new API server emulates the old version.
        ControlPlane,
        /// Monitors the new control plane.
        Soak,
        /// Ends the emulation, so that the new version takes effect. This is the point of no return.
        Commit,
        /// Replaces etcd.
        Etcd,
        /// Replaces the kubelets.
        Nodes,
        /// Replaces kube-proxy and cluster DNS, and updates the cluster's add-ons.
        Addons,
        /// Rewrites all Secrets with the new key, and removes the old key.
        Encryption,
        /// Checks the upgraded cluster.
        Verify,
    }
}

/// The object that a step changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct UpgradeTarget {
    /// The kind of the object.
    pub kind: UpgradeTargetKind,
    /// The name of the object.
    pub name: String,
}

open_enum! {
    /// The kind of object that a step changes.
    pub enum UpgradeTargetKind {
        /// The whole cluster.
        DevCluster,
        /// All machines of a pool.
        NodePool,
        /// One machine.
        DevMachine,
    }
}

open_enum! {
    /// The state of a step.
    pub enum UpgradeStepState {
        /// The step has not started.
        Planned,
        /// The step is running. This state is stored before the step changes anything.
        Running,
        /// The step succeeded.
        Succeeded,
        /// The last attempt failed.
        Failed,
        /// The step is being rolled back. This state is stored before the rollback changes anything.
        RollingBack,
        /// The last attempt to roll back the step failed.
        RollbackFailed,
        /// The step is rolled back.
        RolledBack,
    }
}

/// Why an upgrade is rolled back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct UpgradeRollback {
    /// The cause of the rollback.
    pub cause: RollbackCause,
    /// A description of the cause.
    pub message: String,
    /// When the rollback started.
    pub since: Time,
    /// If the etcd backup is restored, the time since which writes to the cluster's API are lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub writes_lost_since: Option<Time>,
    /// The names of the machines whose disks were reverted to their checkpoints, because the etcd backup was unusable.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reverted_disks: Vec<String>,
}

open_enum! {
    /// The cause of a rollback.
    pub enum RollbackCause {
        /// The user set `spec.cancel`, reverted the version, or deleted the upgrade.
        Cancelled,
        /// A step failed in all of its attempts.
        StepFailed,
        /// The new control plane was unhealthy while it was monitored.
        SoakFailed,
        /// The upgrade failed after `Commit`, and `spec.onFailureAfterCommit` is `RestoreSnapshot`.
        FailedAfterCommit,
        /// The upgrade was stalled, and a `ClusterRestore` took its place.
        ClusterRestored,
    }
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// A finding of the preflight checks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PreflightFinding {
    /// The check that reported the finding.
    pub check: PreflightCheck,
    /// The kind and name of the affected object.
    pub object: String,
    /// The severity of the finding.
    pub severity: PreflightSeverity,
    /// A description of the problem, and what to do about it.
    pub message: String,
    /// If true, the finding is ignored because `spec.skipPreflight` contains its check.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skipped: bool,
}

open_enum! {
    /// The severity of a finding.
    pub enum PreflightSeverity {
        /// The upgrade would fail or cause damage, so it does not start.
        Error,
        /// The check could not run. This blocks the upgrade, too.
        Unknown,
        /// The upgrade can start, but you should know about this.
        Warning,
    }
}
