//! When a cluster sleeps, and how far it has got.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::open_enum::open_enum;

/// Whether a cluster is to run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ClusterPowerState {
    /// The cluster runs, except in the times of its schedules.
    Running,
    /// All machines are shut down. They keep their disks and addresses, and other clusters can use their memory.
    Hibernated,
}

/// Times at which a cluster hibernates.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Hibernation {
    /// The cluster hibernates from each start of one of these schedules until its next end. A start has no effect if the cluster was
    /// created after it, or if the annotation `seedbed.dev/woken-at` has a later time.
    #[schemars(length(max = 16))]
    pub schedules: Vec<HibernationSchedule>,
}

/// A time that comes again, such as each night.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct HibernationSchedule {
    /// When the cluster is shut down, in the format of cron, such as `0 20 * * mon-fri`.
    #[x_kube(validation = ("self.matches('^[^ ]+( +[^ ]+){4}$')", "must have the five fields of cron, such as '0 20 * * mon-fri'"))]
    #[schemars(length(max = 128))]
    pub start: String,
    /// When the cluster is started again, such as `0 7 * * mon-fri`.
    #[x_kube(validation = ("self.matches('^[^ ]+( +[^ ]+){4}$')", "must have the five fields of cron, such as '0 7 * * mon-fri'"))]
    #[schemars(length(max = 128))]
    pub end: String,
    /// The time zone of both, such as `Europe/Berlin` or `UTC`.
    #[schemars(length(min = 1, max = 64))]
    pub time_zone: String,
}

/// The progress of a cluster that hibernates or wakes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HibernationStatus {
    /// How far the cluster has got.
    pub stage: HibernationStage,
    /// When it reached this stage.
    pub since: Time,
}

open_enum! {
    /// A stage of hibernation.
    pub enum HibernationStage {
        /// The workers shut down, while the control plane still answers.
        StoppingWorkers,
        /// The control plane shuts down.
        StoppingControlPlanes,
        /// All machines are off, and hold no memory of their host.
        Hibernated,
        /// The machines have their memory again, and start.
        Waking,
    }
}
