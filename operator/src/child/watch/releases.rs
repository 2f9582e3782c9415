//! Watches the workloads of Helm releases, in clusters with add-ons.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, StatefulSet};
use kube::core::{ApiResource, DynamicObject};
use kube::runtime::watcher::{self, Event};
use kube::{Api, ResourceExt};
use seedbed_planner::Observed;
use seedbed_workloads::ReleaseWorkload;
use tokio::sync::Notify;

use super::{ClusterWatcher, Tracked, edit, paged};
use crate::child::ObjectName;

/// The label that Helm adds to all objects of a release.
const SELECTOR: &str = "app.kubernetes.io/managed-by=Helm";

/// The workloads of Helm releases, and whether anybody needs them.
#[derive(Debug, Default)]
pub(in crate::child) struct ReleaseState {
    is_needed: bool,
    needed: Arc<Notify>,
    /// One entry for each watched kind.
    kinds: [Tracked<BTreeMap<ObjectName, ReleaseWorkload>>; 3],
}

impl ReleaseState {
    /// Starts the watches. Clusters without add-ons do without them.
    pub(in crate::child) fn start(&mut self) {
        if !self.is_needed {
            self.is_needed = true;
            self.needed.notify_one();
        }
    }

    /// Returns true if all workloads were listed, or if the list failed.
    pub(super) fn has_synced(&self) -> bool {
        !self.is_needed || self.kinds.iter().all(|kind| kind.attempted)
    }

    pub(super) fn observed(&self) -> Observed<Vec<ReleaseWorkload>> {
        let mut all = Vec::new();
        for kind in &self.kinds {
            match &kind.value {
                Observed::Known(workloads) => all.extend(workloads.values().cloned()),
                Observed::Unknown(why) => return Observed::Unknown(why.clone()),
            }
        }
        Observed::Known(all)
    }

    pub(super) fn expire(&mut self, now: Timestamp) -> bool {
        self.kinds.each_mut().map(|kind| kind.expire(now)).contains(&true)
    }

    pub(super) fn invalidate(&mut self, reason: &str) -> bool {
        self.is_needed && self.kinds.each_mut().map(|kind| kind.invalidate(reason)).contains(&true)
    }
}

impl ClusterWatcher {
    pub(super) async fn watch_releases(&self) {
        let needed = self.lock().releases.needed.clone();
        while !self.lock().releases.is_needed {
            needed.notified().await;
        }
        futures::join!(
            self.watch_workloads(0, ApiResource::erase::<Deployment>(&())),
            self.watch_workloads(1, ApiResource::erase::<StatefulSet>(&())),
            self.watch_workloads(2, ApiResource::erase::<DaemonSet>(&())),
        );
    }

    async fn watch_workloads(&self, index: usize, resource: ApiResource) {
        let api = Api::<DynamicObject>::all_with(self.client.clone(), &resource);
        let read = |object: &DynamicObject| {
            let name =
                ObjectName { namespace: object.namespace().unwrap_or_default(), name: object.name_any() };
            let value = serde_json::to_value(object).unwrap_or_default();
            (name, ReleaseWorkload::read(&resource.kind, &value))
        };
        let mut listed = BTreeMap::new();
        self.watch(
            || watcher::watcher(api.clone(), paged().labels(SELECTOR)),
            |state, event| {
                let kind = &mut state.releases.kinds[index];
                match event {
                    Event::Init => {
                        listed.clear();
                        false
                    }
                    Event::InitApply(object) => {
                        if let (name, Some(workload)) = read(&object) {
                            listed.insert(name, workload);
                        }
                        false
                    }
                    Event::InitDone => kind.set(std::mem::take(&mut listed)),
                    Event::Apply(object) => edit(kind, |workloads| match read(&object) {
                        (name, Some(workload)) => workloads.insert(name, workload),
                        (name, None) => workloads.remove(&name),
                    }),
                    Event::Delete(object) => edit(kind, |workloads| workloads.remove(&read(&object).0)),
                }
            },
            |state, now, error| state.releases.kinds[index].fail(now, error),
        )
        .await;
    }
}
