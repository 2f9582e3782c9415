//! When a cluster sleeps, and how far it has got.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::open_enum::open_enum;

/// The desired power state of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ClusterPowerState {
    /// The cluster runs, except during its hibernation schedules.
    Running,
    /// All machines are shut down. They keep their disks and addresses, and other clusters can use their memory.
    Hibernated,
}

/// When and how a cluster hibernates.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Hibernation {
    /// The cluster hibernates from each `start` of a schedule until the next `end` of that schedule. A start is ignored
    /// if the cluster was created after it, or if the annotation `seedbed.dev/woken-at` contains a later time.
    #[serde(default)]
    #[schemars(length(max = 16))]
    pub schedules: Vec<HibernationSchedule>,
    /// If true, the machines save their memory to disk instead of shutting down. The cluster then wakes in seconds, and no container
    /// restarts. This needs virtual machines.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keep_memory: bool,
}

/// A recurring period, such as every night.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct HibernationSchedule {
    /// When the cluster is shut down, as a cron expression, such as `0 20 * * mon-fri`.
    #[x_kube(validation = ("self.matches('^[^ ]+( +[^ ]+){4}$')", "must be a cron expression with five fields, such as '0 20 * * mon-fri'"))]
    #[schemars(length(max = 128))]
    pub start: String,
    /// When the cluster is started again, such as `0 7 * * mon-fri`.
    #[x_kube(validation = ("self.matches('^[^ ]+( +[^ ]+){4}$')", "must be a cron expression with five fields, such as '0 7 * * mon-fri'"))]
    #[schemars(length(max = 128))]
    pub end: String,
    /// The time zone of `start` and `end`, such as `Europe/Berlin` or `UTC`.
    #[schemars(length(min = 1, max = 64))]
    pub time_zone: String,
}

/// The progress of a cluster that is hibernating or waking.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HibernationStatus {
    /// The current stage.
    pub stage: HibernationStage,
    /// When the cluster reached this stage.
    pub since: Time,
    /// The disk space of the host that the saved memory of the machines counts for. Absent if the machines were shut down.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub saved_memory_bytes: Option<i64>,
}

open_enum! {
    /// A stage of hibernation.
    pub enum HibernationStage {
        /// The machines are paused, and their memory is saved to disk.
        SavingMemory,
        /// The workers are shutting down, while the control plane still responds.
        StoppingWorkers,
        /// The control plane nodes are shutting down.
        StoppingControlPlanes,
        /// All machines are off, and their memory is available to other clusters.
        Hibernated,
        /// The saved memory of the machines is loaded. None of them runs yet.
        LoadingMemory,
        /// The memory of the machines is reserved again, and they are starting.
        Waking,
    }
}
