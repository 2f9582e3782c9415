//! The replacement of machines that fail.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::IntOrPercent;

/// Settings for replacing a machine whose node is not Ready. The data on its disks is lost, so `localVolumePolicy`
/// applies.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MachineHealthCheck {
    /// How long the machine can run without a Ready node, in seconds. A node that boots needs up to a minute, or
    /// several on an emulated machine. The timer restarts after an outage of the cluster's API or a restart of the
    /// operator.
    #[schemars(range(min = 60, max = 86400))]
    pub node_not_ready_seconds: i64,
    /// If more machines of the cluster than this fail, none is replaced, because they probably have a common cause. A number, or
    /// a percentage of all machines, which is rounded down. Defaults to 1.
    #[serde(default = "IntOrPercent::one")]
    pub max_unhealthy: IntOrPercent,
}
