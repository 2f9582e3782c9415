//! Finds the member that a claim has, or is about to get.

use kube::api::ListParams;
use kube::{Api, ResourceExt};
use seedbed_crds::{ClusterClaim, DevCluster};
use seedbed_planner::names::CLAIM_LABEL;

use crate::cache::{live, readable};
use crate::error::ReconcileError;
use crate::kube_ext::metadata;
use crate::reconcile::ControllerContext;
use crate::resources::member;

pub struct Scope {
    pub claim: ClusterClaim,
    /// The member that the claim owns, or else the version of a member that its status names as the candidate.
    pub member: Option<DevCluster>,
}

impl Scope {
    pub fn owned(&self) -> Option<&DevCluster> {
        self.member.as_ref().filter(|found| owns(&self.claim, found))
    }
}

pub async fn load(claim: ClusterClaim, ctx: &ControllerContext) -> Result<Scope, ReconcileError> {
    let namespace = metadata::namespace(&claim);
    let cached = ctx.caches.members(&namespace, &claim.spec.pool_ref.name);
    if let Some(member) = readable(&cached).find(|found| owns(&claim, found)).cloned() {
        return Ok(Scope { claim, member: Some(member) });
    }
    let status = claim.status.clone().unwrap_or_default();
    let candidate = status.candidate.as_ref().filter(|_| status.cluster.is_none());
    let Some(name) = status.cluster.as_ref().or(candidate.map(|candidate| &candidate.name)) else {
        return Ok(Scope { claim, member: None });
    };
    let found = Api::<DevCluster>::namespaced(ctx.client.clone(), &namespace).get_opt(name).await;
    let found =
        found.map_err(|error| ReconcileError::api(format!("DevCluster {namespace}/{name}: get"), error))?;
    let version = candidate.map(|candidate| &candidate.resource_version);
    let member =
        found.filter(|found| owns(&claim, found) || found.metadata.resource_version.as_ref() == version);
    Ok(Scope { claim, member })
}

/// Asks the API server for the member of a claim whose status does not name one, because a status can be lost.
pub async fn find_owned(
    claim: &ClusterClaim,
    ctx: &ControllerContext,
) -> Result<Option<DevCluster>, ReconcileError> {
    let params = ListParams::default().labels(&format!("{CLAIM_LABEL}={}", claim.name_any()));
    let found: Vec<DevCluster> = live::list(&ctx.client, &metadata::namespace(claim), &params).await?;
    Ok(found.into_iter().find(|found| owns(claim, found)))
}

fn owns(claim: &ClusterClaim, cluster: &DevCluster) -> bool {
    member::claim_uid(cluster).is_some_and(|uid| Some(uid) == claim.metadata.uid.as_deref())
}
