//! Metrics of cluster pools and of the claims that wait for them.
//!
//! Claims come and go with each test run, so no series has the name of a claim.

use std::collections::BTreeMap;

use kube::ResourceExt;
use seedbed_crds::conditions::{Reason, condition};
use seedbed_crds::{ClusterClaim, ClusterPool};

use super::objects::{Cache, for_each};
use super::text::{Family, float};

const OF_POOL: &[&str] = &["name", "namespace"];

#[derive(Debug)]
pub(super) struct ClusterPools {
    pub(super) pools: Cache<ClusterPool>,
    pub(super) claims: Cache<ClusterClaim>,
}

impl ClusterPools {
    pub(super) fn render(&self) -> String {
        Family::join(self.members().into_iter().chain(self.waiting_claims()))
    }

    fn members(&self) -> [Family; 2] {
        let mut size = Family::gauge(
            "seedbed_clusterpool_spec_size",
            "Desired number of unclaimed members of a ClusterPool.",
            OF_POOL,
        );
        let mut members = Family::gauge(
            "seedbed_clusterpool_members",
            "Number of members of a ClusterPool, by state.",
            &["name", "namespace", "state"],
        );
        for_each(&self.pools, |pool, namespace, name| {
            size.add([name, namespace], f64::from(pool.spec.size));
            let status = pool.status.clone().unwrap_or_default();
            for (state, number) in [
                ("Preparing", status.preparing),
                ("Running", status.available.saturating_sub(status.hibernated)),
                ("Hibernated", status.hibernated),
                ("Failed", status.failed),
                ("Claimed", status.claimed),
            ] {
                members.add([name, namespace, state], f64::from(number));
            }
        });
        [size, members]
    }

    /// Counts the claims instead of reading the status of their pool, because the pool may not exist.
    fn waiting_claims(&self) -> [Family; 2] {
        let mut creation_times: BTreeMap<(String, String), Vec<i64>> = BTreeMap::new();
        for_each(&self.pools, |_, namespace, name| {
            creation_times.insert((namespace.to_owned(), name.to_owned()), Vec::new());
        });
        for_each(&self.claims, |claim, namespace, _| {
            if let Some(created) = claim.creation_timestamp().filter(|_| is_waiting(claim)) {
                let pool = (namespace.to_owned(), claim.spec.pool_ref.name.clone());
                creation_times.entry(pool).or_default().push(created.0.as_second());
            }
        });
        let [mut waiting, mut since] = [
            (
                "seedbed_clusterpool_claims_waiting",
                "Number of ClusterClaims of a ClusterPool that have no kubeconfig yet.",
            ),
            (
                "seedbed_clusterpool_claims_waiting_since_timestamp_seconds",
                "The creation time of the oldest ClusterClaim of a ClusterPool that has no kubeconfig yet.",
            ),
        ]
        .map(|(name, help)| Family::gauge(name, help, OF_POOL));
        for ((namespace, name), times) in &creation_times {
            waiting.add([name, namespace], float(times.len()));
            if let Some(oldest) = times.iter().min() {
                since.add([name, namespace], float(*oldest));
            }
        }
        [waiting, since]
    }
}

/// A claim loses its kubeconfig when its cluster is deleted, and never gets another one.
fn is_waiting(claim: &ClusterClaim) -> bool {
    let has_ended = claim.status.iter().flat_map(|status| &status.conditions).any(|found| {
        found.type_ == condition::READY && found.reason == Reason::ClaimedClusterDeleted.as_str()
    });
    let has_kubeconfig = claim.status.as_ref().is_some_and(|status| status.kubeconfig_secret.is_some());
    !has_kubeconfig && !has_ended && claim.metadata.deletion_timestamp.is_none()
}

#[cfg(test)]
mod tests {
    use kube::Resource;
    use kube::core::DeserializeGuard;
    use kube::runtime::reflector;
    use kube::runtime::watcher::Event;
    use serde::de::DeserializeOwned;
    use serde_json::{Value, json};

    use super::*;

    fn cache<K>(objects: &[Value]) -> Cache<K>
    where
        K: Resource<DynamicType = ()> + DeserializeOwned + Clone + 'static,
    {
        let (cache, mut changes) = reflector::store();
        for object in objects {
            let object: K = serde_json::from_value(object.clone()).unwrap();
            changes.apply_watcher_event(&Event::Apply(DeserializeGuard(Ok(object))));
        }
        cache
    }

    fn series(pools: &[Value], claims: &[Value]) -> Vec<String> {
        let text = ClusterPools { pools: cache(pools), claims: cache(claims) }.render();
        text.lines().filter_map(|line| line.strip_prefix("seedbed_clusterpool_")).map(str::to_owned).collect()
    }

    fn claim(name: &str, pool: &str, second: u8, status: &Value) -> Value {
        let created = format!("1970-01-01T00:00:{second}Z");
        json!({
            "apiVersion": "seedbed.dev/v1alpha1", "kind": "ClusterClaim",
            "metadata": {"namespace": "a", "name": name, "creationTimestamp": created},
            "spec": {"poolRef": {"name": pool}}, "status": status,
        })
    }

    #[test]
    fn each_member_has_one_state() {
        let pool = json!({
            "apiVersion": "seedbed.dev/v1alpha1", "kind": "ClusterPool",
            "metadata": {"namespace": "a", "name": "ci"},
            "spec": {"size": 10, "snapshotRef": {"name": "platform"}},
            "status": {"available": 5, "hibernated": 2, "preparing": 4, "failed": 1, "claimed": 6},
        });
        assert_eq!(
            series(&[pool], &[]),
            [
                r#"spec_size{name="ci",namespace="a"} 10"#,
                r#"members{name="ci",namespace="a",state="Preparing"} 4"#,
                r#"members{name="ci",namespace="a",state="Running"} 3"#,
                r#"members{name="ci",namespace="a",state="Hibernated"} 2"#,
                r#"members{name="ci",namespace="a",state="Failed"} 1"#,
                r#"members{name="ci",namespace="a",state="Claimed"} 6"#,
                r#"claims_waiting{name="ci",namespace="a"} 0"#,
            ]
        );
    }

    #[test]
    fn claims_wait_for_a_kubeconfig_even_without_a_pool() {
        let ended = json!({"cluster": "ci-1", "conditions": [{
            "type": "Ready", "status": "False", "reason": "ClaimedClusterDeleted", "message": "",
            "lastTransitionTime": "2026-01-01T00:00:00Z",
        }]});
        let claims = [
            claim("ended", "ci", 10, &ended),
            claim(
                "served",
                "ci",
                20,
                &json!({"cluster": "ci-2", "kubeconfigSecret": "served-claim-kubeconfig"}),
            ),
            claim("waking", "ci", 30, &json!({"cluster": "ci-3"})),
            claim("queued", "ci", 40, &json!({"queuePosition": 1})),
            claim("new", "other", 50, &Value::Null),
        ];
        assert_eq!(
            series(&[], &claims),
            [
                r#"claims_waiting{name="ci",namespace="a"} 2"#,
                r#"claims_waiting{name="other",namespace="a"} 1"#,
                r#"claims_waiting_since_timestamp_seconds{name="ci",namespace="a"} 30"#,
                r#"claims_waiting_since_timestamp_seconds{name="other",namespace="a"} 50"#,
            ]
        );
    }
}
