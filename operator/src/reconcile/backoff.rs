//! The delay after a failed reconcile.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use kube::{Resource, ResourceExt};
use parking_lot::Mutex;

use crate::error::ReconcileError;
use crate::runtime::{Randomness, jitter};

/// Delay after the first failure.
const INITIAL_DELAY: Duration = Duration::from_secs(1);
/// Maximum delay.
const MAX_DELAY: Duration = Duration::from_mins(1);
/// Delay after a conflict. The watch is about to deliver the newer object.
const CONFLICT_DELAY: Duration = Duration::from_millis(300);

/// Counts the consecutive failures of each object. The delay is 1 s after the first failure, doubles with
/// each further one up to a minute, and has jitter.
#[derive(Debug)]
pub struct Backoff {
    random: Arc<dyn Randomness>,
    failures: Mutex<HashMap<String, u32>>,
}

impl Backoff {
    /// Creates a backoff without failures. The random numbers are used for jitter.
    pub fn new(random: Arc<dyn Randomness>) -> Self {
        Self { random, failures: Mutex::default() }
    }

    /// Records a failed reconcile of the object, and returns the delay before the next one.
    pub fn failed<K: Resource<DynamicType = ()>>(&self, object: &K, error: &ReconcileError) -> Duration {
        if error.is_conflict() {
            return jitter(&*self.random, CONFLICT_DELAY);
        }
        let mut failures = self.failures.lock();
        let count = failures.entry(key(object)).or_default();
        let delay = INITIAL_DELAY.saturating_mul(1 << (*count).min(6)).min(MAX_DELAY);
        *count = count.saturating_add(1);
        jitter(&*self.random, delay)
    }

    /// Records a successful reconcile of the object.
    pub fn succeeded<K: Resource<DynamicType = ()>>(&self, object: &K) {
        self.failures.lock().remove(&key(object));
    }
}

/// Returns the kind and UID of the object, or its name if it was never stored and has no UID.
fn key<K: Resource<DynamicType = ()>>(object: &K) -> String {
    let kind = K::kind(&());
    match object.uid() {
        Some(uid) => format!("{kind}/{uid}"),
        None => format!("{kind}/{}/{}", object.namespace().unwrap_or_default(), object.name_any()),
    }
}

#[cfg(test)]
mod tests {
    use seedbed_crds::NodePool;
    use serde_json::json;

    use super::*;
    use crate::error::StepKind;
    use crate::testing::FixedRandomness;

    fn pool(uid: &str) -> NodePool {
        serde_json::from_value(json!({
            "apiVersion": "seedbed.dev/v1alpha1", "kind": "NodePool",
            "metadata": {"namespace": "default", "name": "workers", "uid": uid},
            "spec": {"clusterRef": {"name": "demo"}, "machine": {"cpus": 2, "memory": "2Gi", "disk": "20Gi"}},
        }))
        .unwrap()
    }

    #[test]
    fn delay_grows_per_object_until_success() {
        let backoff = Backoff::new(Arc::new(FixedRandomness));
        let error = ReconcileError::step(StepKind::Pki, "no random bytes");
        let seconds = |uid: &str| backoff.failed(&pool(uid), &error).as_secs_f64().round();
        let delays: Vec<f64> = (0..8).map(|_| seconds("a")).collect();
        assert_eq!(delays, [1.0, 2.0, 4.0, 8.0, 16.0, 32.0, 60.0, 60.0]);
        assert!((seconds("b") - 1.0).abs() < f64::EPSILON);
        backoff.succeeded(&pool("a"));
        assert!((seconds("a") - 1.0).abs() < f64::EPSILON);
    }

    #[test]
    fn conflict_is_retried_soon_and_does_not_count() {
        let backoff = Backoff::new(Arc::new(FixedRandomness));
        let conflict = ReconcileError::Conflict { object: "NodePool default/workers".into() };
        for _ in 0..5 {
            assert!(backoff.failed(&pool("a"), &conflict) < Duration::from_secs(1));
        }
        assert!(
            backoff.failed(&pool("a"), &ReconcileError::step(StepKind::Pki, "no random bytes"))
                < Duration::from_millis(1300)
        );
    }
}
