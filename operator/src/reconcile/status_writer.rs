//! Writes statuses, and publishes changed conditions as events.

use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use kube::core::object::HasStatus;
use kube::{Api, Resource};
use seedbed_crds::conditions::{Reason, condition};
use seedbed_crds::{
    ClusterClaim, ClusterPool, ClusterUpgrade, Condition, DevCluster, DevMachine, NodePool, PowerState,
};
use seedbed_planner::conditions::is_summary;
use seedbed_planner::decision::Wait;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::error::ReconcileError;
use crate::kube_ext::events::{EventRecorder, EventType};
use crate::reconcile::failure;
use crate::reconcile::write_status::write_status;
use crate::reconcile::write_tracker::WriteTracker;
use crate::resources::conditions::{HasConditions, find};
use crate::runtime::Clock;
use crate::runtime::ttl_cache::TtlCache;

/// Conditions that are derived from other conditions, whose changes are already published.
const DERIVED: [&str; 4] =
    [condition::SETTINGS_DRIFT, condition::RECONCILING, condition::STALLED, condition::VERSION_DRIFT];

/// Minimum interval between two writes of a status that are not urgent.
const MIN_WRITE_INTERVAL: Duration = Duration::from_secs(3);

/// An object whose status changes several times a second while the operator works on it.
pub trait ThrottledStatus: HasConditions + HasStatus {
    /// Returns true if other reconciles depend on the difference, so that it has to be written at once.
    fn is_urgent(old: &Self::Status, new: &Self::Status) -> bool;
}

impl ThrottledStatus for DevCluster {
    fn is_urgent(old: &Self::Status, new: &Self::Status) -> bool {
        let has_addons = |status: &Self::Status| {
            find(&status.conditions, condition::ADDONS_READY).is_some_and(|c| c.status == "True")
        };
        old.initialized != new.initialized
            // Pools, claims and commands wait for it.
            || has_addons(old) != has_addons(new)
            || old.host != new.host
            || summary_of(&old.conditions) != summary_of(&new.conditions)
    }
}

impl ThrottledStatus for NodePool {
    fn is_urgent(old: &Self::Status, new: &Self::Status) -> bool {
        summary_of(&old.conditions) != summary_of(&new.conditions)
    }
}

impl ThrottledStatus for ClusterUpgrade {
    fn is_urgent(old: &Self::Status, new: &Self::Status) -> bool {
        old.transitions != new.transitions || summary_of(&old.conditions) != summary_of(&new.conditions)
    }
}

impl ThrottledStatus for ClusterPool {
    fn is_urgent(old: &Self::Status, new: &Self::Status) -> bool {
        (old.created, &old.failures) != (new.created, &new.failures)
            || summary_of(&old.conditions) != summary_of(&new.conditions)
    }
}

impl ThrottledStatus for ClusterClaim {
    fn is_urgent(old: &Self::Status, new: &Self::Status) -> bool {
        (&old.cluster, &old.kubeconfig_secret) != (&new.cluster, &new.kubeconfig_secret)
            || summary_of(&old.conditions) != summary_of(&new.conditions)
    }
}

impl ThrottledStatus for DevMachine {
    fn is_urgent(old: &Self::Status, new: &Self::Status) -> bool {
        old.bootstrap != new.bootstrap
            // Other machines depend on what this one holds on the host.
            || old.provider_id != new.provider_id
            || old.mac_address != new.mac_address
            || old.size.is_some() && old.size != new.size
            || old.settings != new.settings
            || old.images != new.images
            // The time limit of the next boot would otherwise count from the last one.
            || old.power_state == Some(PowerState::Running) && new.power_state == Some(PowerState::Off)
            || old.restarted_at != new.restarted_at
            || old.shutdown_started_at != new.shutdown_started_at
            || old.drain_started_at != new.drain_started_at
            || summary_of(&old.conditions) != summary_of(&new.conditions)
    }
}

/// Returns the conditions that summarize the object, without their messages.
fn summary_of(conditions: &[Condition]) -> Vec<(&str, &str, Option<i64>)> {
    conditions
        .iter()
        .filter(|c| is_summary(&c.type_) || c.type_ == condition::STALLED)
        .map(|c| (c.type_.as_str(), c.status.as_str(), c.observed_generation))
        .collect()
}

/// Writes the statuses of all kinds.
pub struct StatusWriter {
    clock: Arc<dyn Clock>,
    events: EventRecorder,
    writes: Arc<WriteTracker>,
    /// Time of the last write, by the object's UID.
    last_writes: TtlCache<Duration>,
}

impl StatusWriter {
    /// Creates a writer that has written nothing yet.
    pub fn new(clock: Arc<dyn Clock>, events: EventRecorder, writes: Arc<WriteTracker>) -> Self {
        Self { clock, events, writes, last_writes: TtlCache::with_ttl(MIN_WRITE_INTERVAL) }
    }

    /// Writes the status if it changed, like [`Self::write`], but at most every [`MIN_WRITE_INTERVAL`] unless
    /// the change is urgent. Returns the time after which another reconcile has to write a postponed change.
    pub async fn write_throttled<K>(
        &self,
        api: &Api<K>,
        object: &K,
        status: K::Status,
    ) -> Result<Option<Duration>, ReconcileError>
    where
        K: ThrottledStatus + Resource<DynamicType = ()> + Clone + Debug + Serialize + DeserializeOwned,
        K::Status: PartialEq,
    {
        let uid = object.meta().uid.clone().unwrap_or_default();
        let now = self.clock.elapsed();
        let changed = object.status() != Some(&status);
        if changed
            && let Some(old) = object.status()
            && let Some(last) = self.last_writes.get(&uid, now)
            && !K::is_urgent(old, &status)
        {
            return Ok(Some(MIN_WRITE_INTERVAL.saturating_sub(now.saturating_sub(last))));
        }
        let written = match self.write(api, object, status).await {
            Ok(written) => written,
            Err(error) => {
                if error.is_conflict() {
                    self.writes.record_conflict(object);
                }
                return Err(error);
            }
        };
        if let Some(written) = &written {
            self.writes.record_write(written);
            self.last_writes.insert(&uid, now, now);
        }
        Ok(None)
    }

    /// Writes the status if it changed, and publishes its changed conditions. Returns the stored object if it
    /// was written.
    pub async fn write<K>(
        &self,
        api: &Api<K>,
        object: &K,
        status: K::Status,
    ) -> Result<Option<K>, ReconcileError>
    where
        K: HasConditions
            + Resource<DynamicType = ()>
            + HasStatus
            + Clone
            + Debug
            + Serialize
            + DeserializeOwned,
        K::Status: PartialEq,
    {
        let written = write_status(api, object, status).await?;
        if let Some(written) = &written {
            for changed in changed_conditions(object.conditions(), written.conditions()) {
                let note = if changed.message.is_empty() {
                    format!("{} is {}", changed.type_, changed.status)
                } else {
                    format!("{} is {}: {}", changed.type_, changed.status, changed.message)
                };
                // An event that cannot be published does not fail the reconcile.
                self.events
                    .publish(written, event_type(changed), &changed.reason, &changed.type_, &note)
                    .await;
            }
        }
        Ok(written)
    }

    /// Publishes that an effect failed, and returns the failure as a wait for the status. A conflict is not a
    /// failure.
    pub async fn publish_failure<K>(&self, object: &K, effect: &str, error: &ReconcileError) -> Option<Wait>
    where
        K: Resource<DynamicType = ()> + Debug,
    {
        let wait = failure::as_wait(effect, error)?;
        self.events.publish(object, EventType::Warning, "StepFailed", "Reconcile", &wait.message).await;
        Some(wait)
    }
}

/// Returns the conditions to publish as events: those with a changed status, and those with a new reason that
/// needs attention. The first status of an object is not published. If the object becomes Ready, only its
/// summary is.
fn changed_conditions<'a>(old: &[Condition], new: &'a [Condition]) -> Vec<&'a Condition> {
    let before = |c: &Condition| find(old, &c.type_);
    let summary = new.iter().find(|c| is_summary(&c.type_));
    let became_ready =
        summary.filter(|s| s.status == "True" && before(s).is_some_and(|b| b.status != "True"));
    if let Some(summary) = became_ready {
        return vec![summary];
    }
    let is_published = |c: &&Condition| {
        if DERIVED.contains(&c.type_.as_str()) {
            return false;
        }
        let before = before(c);
        // Every new node starts as not Ready.
        let is_new =
            matches!(Reason::of(&c.reason), Some(Reason::NodeNotReady | Reason::NetworkPluginNotReady))
                && before.is_none_or(|b| b.status == "False");
        let is_alarming = event_type(c) == EventType::Warning
            && !is_new
            && before.is_none_or(|b| b.status != c.status || b.reason != c.reason);
        let changed = before.is_some_and(|b| b.status != c.status);
        // The summary already says the same.
        let is_repeated =
            !is_summary(&c.type_) && summary.is_some_and(|s| s.reason == c.reason && s.status == c.status);
        (is_alarming || changed) && !is_repeated
    };
    new.iter().filter(is_published).collect()
}

/// Returns `Warning` for reasons that need a user's attention.
fn event_type(condition: &Condition) -> EventType {
    let alarming = [
        Reason::AllocationsUnusable,
        Reason::BootstrapFailed,
        Reason::BootstrapAttemptsExhausted,
        Reason::ChildClusterUnreachable,
        Reason::CIDRInUse,
        Reason::ClusterKeysMissing,
        Reason::EtcdQuorumLost,
        Reason::EtcdRecoveryFailed,
        Reason::MachineLost,
        Reason::MemberFailed,
        Reason::MountNotFound,
        Reason::ClaimedClusterDeleted,
        Reason::HostNotFound,
        Reason::HostOperationFailed,
        Reason::HostRefusesCluster,
        Reason::HostUnreachable,
        Reason::InsufficientCapacity,
        Reason::InvalidPatch,
        Reason::InvalidSpec,
        Reason::IssuerUnavailable,
        Reason::NameConflict,
        Reason::NetworkPluginNotReady,
        Reason::NetworkPoliciesNotEnforced,
        Reason::NodeNotReady,
        Reason::NoHostAvailable,
        Reason::NodeUnderPressure,
        Reason::NotRunning,
        Reason::OperatorOutdated,
        Reason::PreflightFailed,
        Reason::ReleaseInvalid,
        Reason::ReleaseNotFound,
        Reason::RequestRejected,
        Reason::StoragePoolUnusable,
        Reason::WorkloadsNotSupported,
    ];
    let is_tolerated = condition.reason == Reason::UnsupportedSetting.as_str();
    if is_tolerated || condition.status != "True" && alarming.iter().any(|r| r.as_str() == condition.reason) {
        EventType::Warning
    } else {
        EventType::Normal
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

    use super::*;

    fn new_condition(type_: &str, status: &str, reason: Reason) -> Condition {
        Condition {
            type_: type_.to_owned(),
            status: status.to_owned(),
            reason: reason.as_str().to_owned(),
            message: String::new(),
            observed_generation: Some(1),
            last_transition_time: Time(Timestamp::UNIX_EPOCH),
        }
    }

    fn published(old: &[Condition], new: &[Condition]) -> Vec<String> {
        changed_conditions(old, new).into_iter().map(|c| c.type_.clone()).collect()
    }

    #[test]
    fn changed_status_or_alarming_reason_is_published() {
        let booting = [
            new_condition("Ready", "False", Reason::WaitingForGuest),
            new_condition("InfrastructureReady", "False", Reason::Provisioning),
        ];
        let running = [
            new_condition("Ready", "False", Reason::Bootstrapping),
            new_condition("InfrastructureReady", "True", Reason::Running),
        ];
        assert_eq!(published(&booting, &running), ["InfrastructureReady"]);
        assert!(published(&[], &running).is_empty(), "the first status");
        let unreachable = [new_condition("Ready", "Unknown", Reason::HostUnreachable), running[1].clone()];
        assert_eq!(published(&running, &unreachable), ["Ready"]);
        assert!(published(&unreachable, &unreachable).is_empty());
        let failed = [new_condition("Ready", "Unknown", Reason::HostOperationFailed), running[1].clone()];
        assert_eq!(published(&unreachable, &failed), ["Ready"], "another alarming reason");
        assert_eq!(published(&[], &failed), ["Ready"], "also in the first status");
    }

    #[test]
    fn ineffective_network_policies_are_published_once() {
        let none = [new_condition("NetworkPolicyEnforced", "False", Reason::BridgeDoesNotEnforce)];
        let some = [new_condition("NetworkPolicyEnforced", "False", Reason::NetworkPoliciesNotEnforced)];
        assert!(published(&[], &none).is_empty());
        assert_eq!(published(&none, &some), ["NetworkPolicyEnforced"]);
        assert!(published(&some, &some).is_empty());
        assert!(published(&some, &none).is_empty());
    }

    #[test]
    fn node_that_was_never_ready_is_not_published() {
        let joined = [new_condition("Ready", "False", Reason::Bootstrapping)];
        let new = [new_condition("Ready", "False", Reason::NodeNotReady)];
        assert!(published(&joined, &new).is_empty());
        let ready = [new_condition("Ready", "True", Reason::AsExpected)];
        assert_eq!(published(&ready, &new), ["Ready"]);
    }

    #[test]
    fn ready_object_publishes_its_summary_only() {
        let before = [
            new_condition("Ready", "False", Reason::NodeNotReady),
            new_condition("NodeReady", "False", Reason::NodeNotReady),
        ];
        let after = [
            new_condition("Ready", "True", Reason::AsExpected),
            new_condition("NodeReady", "True", Reason::AsExpected),
        ];
        assert_eq!(published(&before, &after), ["Ready"]);
    }
}
