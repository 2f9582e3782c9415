//! `KubernetesRelease`: uploads its guest image and upgrade disk to every host.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use kube::core::DeserializeGuard;
use kube::runtime::controller::Action;
use kube::runtime::reflector::ObjectRef;
use kube::{Api, ResourceExt};
use seedbed_crds::conditions::{Reason, condition};
use seedbed_crds::{HypervisorHost, KubernetesRelease, KubernetesReleaseStatus, ReleaseHostStatus};
use seedbed_hypervisor::Hypervisor;
use seedbed_planner::conditions::{self, ConditionUpdate, ReadySummary, Status};

use crate::cache::SharedWatches;
use crate::error::ReconcileError;
use crate::hosts::releases;
use crate::hosts::uploads::{Upload, UploadState};
use crate::kube_ext::metadata::{describe, object_ref};
use crate::reconcile::ControllerContext;
use crate::reconcile::runner::run_controller;
use crate::resources::changes;
use crate::resources::conditions::HasConditions;
use crate::runtime::jitter;

/// Interval during an upload. The end of an upload also triggers a reconcile.
const UPLOAD_INTERVAL: Duration = Duration::from_secs(10);
/// Interval when nothing is left to do.
const RESYNC_INTERVAL: Duration = Duration::from_mins(5);

enum HostState {
    Present,
    Uploading(String),
    Failed(String),
    Unknown(String),
}

/// Runs the controller until `shutdown` is ready. It also reconciles a release when hosts change, and when an
/// upload finishes.
pub async fn run(
    ctx: &Arc<ControllerContext>,
    watches: &SharedWatches,
    shutdown: impl Future<Output = ()> + Send + Sync + 'static,
) {
    let (on_host, on_upload, shared) = (ctx.clone(), ctx.clone(), ctx.clone());
    let controller = watches
        .releases
        .controller()
        .reconcile_on(watches.hosts.map_changed_to(changes::of_host, move |_| {
            let releases = on_host.caches.releases.state();
            releases.iter().map(|r| ObjectRef::from_obj(r.as_ref())).collect::<Vec<_>>()
        }))
        .reconcile_on(ctx.uploads.triggers().flat_map(move |trigger| {
            futures::stream::iter(releases_with_volume(&on_upload, &trigger.volume))
        }));
    run_controller(controller, "kubernetesrelease", ctx.clone(), shutdown, move |release| {
        let ctx = shared.clone();
        async move { reconcile(&release, &ctx).await }
    })
    .await;
}

fn releases_with_volume(
    ctx: &ControllerContext,
    volume: &str,
) -> Vec<ObjectRef<DeserializeGuard<KubernetesRelease>>> {
    let state = ctx.caches.releases.state();
    let releases = state.iter().filter_map(|release| release.0.as_ref().ok());
    releases
        .filter(|release| releases::files(release).iter().any(|file| file.volume == volume))
        .map(object_ref)
        .collect()
}

/// Uploads missing files to each host, and updates the status.
async fn reconcile(cached: &KubernetesRelease, ctx: &ControllerContext) -> Result<Action, ReconcileError> {
    let api = Api::<KubernetesRelease>::all(ctx.client.clone());
    let found =
        api.get_opt(&cached.name_any()).await.map_err(|e| ReconcileError::api(describe(cached), e))?;
    let Some(release) = found.filter(|r| r.metadata.deletion_timestamp.is_none()) else {
        return Ok(Action::await_change());
    };
    let mut hosts = ctx.caches.all_hosts();
    hosts.sort_by_key(ResourceExt::name_any);
    // Concurrently, so that an unresponsive host does not delay the others.
    let uploads = hosts.iter().map(async |host| {
        let state = ensure_files(&release, host, &ctx.hosts.hypervisor(host), ctx).await;
        (host.name_any(), state)
    });
    let hosts = futures::future::join_all(uploads).await;
    let interval = if hosts.iter().all(|(_, s)| matches!(s, HostState::Present)) {
        RESYNC_INTERVAL
    } else {
        UPLOAD_INTERVAL
    };
    let status = status(&release, &hosts, ctx.clock.now());
    ctx.statuses.write(&api, &release, status).await?;
    Ok(Action::requeue(jitter(&*ctx.random, interval)))
}

/// Starts the upload of the first missing file.
async fn ensure_files(
    release: &KubernetesRelease,
    host: &HypervisorHost,
    hypervisor: &Arc<dyn Hypervisor>,
    ctx: &ControllerContext,
) -> HostState {
    let missing = match releases::missing_files(releases::files(release), hypervisor.as_ref()).await {
        Ok(missing) => missing,
        Err(error) => return HostState::Unknown(error.to_string()),
    };
    let Some(file) = missing.first() else {
        return HostState::Present;
    };
    let state = ctx.uploads.ensure(&Upload {
        host: host.name_any(),
        hypervisor: hypervisor.clone(),
        volume: file.volume.clone(),
        format: file.format,
        url: file.artifact.url.clone(),
        sha256: file.artifact.sha256.clone(),
    });
    let uploading =
        format!("uploading {}; {} files are missing on the host", file.artifact.url, missing.len());
    // A retry keeps the old error until it succeeds. Otherwise each attempt would publish two events.
    let last_error = last_error(release, host).filter(|message| *message != uploading);
    match (state, last_error) {
        (UploadState::Failed { message, .. }, _) | (UploadState::Running { .. }, Some(message)) => {
            HostState::Failed(message)
        }
        (UploadState::Running { .. } | UploadState::Done, _) => HostState::Uploading(uploading),
    }
}

/// Returns the last error of this generation of the release on the host.
fn last_error(release: &KubernetesRelease, host: &HypervisorHost) -> Option<String> {
    let status = release.status.as_ref()?;
    let ready = release.condition(condition::READY)?;
    let is_current = status.observed_generation == release.metadata.generation;
    let on_host = status.hosts.iter().find(|h| h.name == host.name_any() && !h.present)?;
    (is_current && ready.reason == Reason::ReleaseInvalid.as_str()).then(|| on_host.message.clone())?
}

fn status(
    release: &KubernetesRelease,
    hosts: &[(String, HostState)],
    now: jiff::Timestamp,
) -> KubernetesReleaseStatus {
    let old = release.status.clone().unwrap_or_default();
    let summary = summary(hosts);
    let mut updates = summary.conditions();
    updates.push(match &summary {
        ReadySummary::Ready => {
            ConditionUpdate::new(condition::RELEASE_AVAILABLE, true, Reason::ReleasePresent, "")
        }
        ReadySummary::Unknown(reason, message) => {
            ConditionUpdate::new(condition::RELEASE_AVAILABLE, Status::Unknown, *reason, message.clone())
        }
        ReadySummary::Progressing(reason, message)
        | ReadySummary::Degraded(reason, message)
        | ReadySummary::Stalled(reason, message) => {
            ConditionUpdate::new(condition::RELEASE_AVAILABLE, false, *reason, message.clone())
        }
    });
    let generation = release.metadata.generation;
    KubernetesReleaseStatus {
        observed_generation: generation,
        conditions: conditions::merge_conditions(&old.conditions, updates, generation, now),
        hosts: hosts
            .iter()
            .map(|(name, state)| ReleaseHostStatus {
                name: name.clone(),
                present: matches!(state, HostState::Present),
                message: match state {
                    HostState::Present => None,
                    HostState::Uploading(m) | HostState::Failed(m) | HostState::Unknown(m) => Some(m.clone()),
                },
            })
            .collect(),
    }
}

fn summary(hosts: &[(String, HostState)]) -> ReadySummary {
    let first = |pick: fn(&HostState) -> Option<&String>| {
        hosts.iter().find_map(|(host, state)| pick(state).map(|m| format!("host {host}: {m}")))
    };
    // An unreadable file or a wrong checksum needs a user's attention. The upload is still retried, because
    // the server may have been down.
    if let Some(message) = first(|s| if let HostState::Failed(m) = s { Some(m) } else { None }) {
        return ReadySummary::Stalled(Reason::ReleaseInvalid, message);
    }
    if let Some(message) = first(|s| if let HostState::Uploading(m) = s { Some(m) } else { None }) {
        return ReadySummary::Progressing(Reason::ReleaseTransferring, message);
    }
    if let Some(message) = first(|s| if let HostState::Unknown(m) = s { Some(m) } else { None }) {
        return ReadySummary::Unknown(Reason::HostUnreachable, message);
    }
    ReadySummary::Ready
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::kstatus::{Kstatus, assert_phases};
    use crate::testing::objects::new_object;

    #[test]
    fn kstatus_reads_every_phase() {
        let on_host = |state: HostState| {
            let release: KubernetesRelease = new_object(&json!({
                "version": "v1.35.4", "components": {"containerd": "2", "coredns": "1", "etcd": "3"},
                "guestImage": {"disk": {"url": "file:///disk", "sha256": "0"}},
            }));
            let status = status(&release, &[("local".to_owned(), state)], jiff::Timestamp::UNIX_EPOCH);
            KubernetesRelease { status: Some(status), ..release }
        };
        assert_phases([
            ("present", on_host(HostState::Present), Kstatus::Current),
            ("uploading", on_host(HostState::Uploading("m".to_owned())), Kstatus::InProgress),
            ("broken", on_host(HostState::Failed("m".to_owned())), Kstatus::Failed),
            ("host unreachable", on_host(HostState::Unknown("m".to_owned())), Kstatus::InProgress),
        ]);
    }
}
