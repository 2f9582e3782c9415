//! Remembers since when machines have had volumes that no attachment names. After a restart of the operator, they wait again.

use std::collections::BTreeMap;
use std::time::Duration;

use seedbed_planner::volumes::{self, Handle, Stray, VolumeObservation};

use super::observe::Scope;
use crate::child::nodes;
use crate::error::ReconcileError;
use crate::kube_ext::metadata;
use crate::runtime::ttl_cache::TtlCache;

#[derive(Default)]
pub struct StrayTracker {
    /// By the UID of the cluster, and then by machine and volume.
    first_seen: TtlCache<BTreeMap<(String, Handle), Duration>>,
}

impl StrayTracker {
    /// Adds the stray volumes to the machines of the observation.
    pub async fn observe(
        &self,
        observed: &mut VolumeObservation,
        scope: &Scope,
        now: Duration,
    ) -> Result<(), ReconcileError> {
        let cluster_uid = metadata::uid(&scope.cluster);
        let earlier = self.first_seen.get(&cluster_uid, now).unwrap_or_default();
        let mut current = BTreeMap::new();
        let mut strays = volumes::find_strays(observed);
        for machine in &mut observed.machines {
            let Some(handles) = strays.remove(&machine.name) else { continue };
            let node = scope.child.get_node(&machine.node).await?;
            for handle in handles {
                let key = (machine.name.clone(), handle.clone());
                let since = earlier.get(&key).copied().unwrap_or(now);
                current.insert(key, since);
                let is_in_use = node.as_ref().is_some_and(|node| nodes::uses_volume(node, &handle));
                machine.strays.insert(handle, Stray { age: now.saturating_sub(since), is_in_use });
            }
        }
        self.first_seen.insert(&cluster_uid, current, now);
        Ok(())
    }
}
