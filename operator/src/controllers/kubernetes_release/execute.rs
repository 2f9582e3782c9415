//! Uploads the files of a release that a host does not have.

use std::sync::Arc;

use kube::ResourceExt;
use seedbed_crds::conditions::{Reason, condition};
use seedbed_crds::{HypervisorHost, KubernetesRelease};
use seedbed_hypervisor::Hypervisor;

use crate::hosts::releases;
use crate::hosts::uploads::{Upload, UploadState};
use crate::reconcile::ControllerContext;
use crate::resources::conditions::HasConditions;

pub enum HostState {
    Present,
    Uploading(String),
    Failed(String),
    Unknown(String),
}

/// Starts the upload of the first missing file.
pub async fn ensure_files(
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
