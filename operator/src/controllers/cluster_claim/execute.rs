//! Executes the effects on a claim.

use kube::{Api, ResourceExt};
use seedbed_crds::{ClaimCandidate, ClusterClaim, DevCluster};
use seedbed_planner::cluster_claim::Effect;
use seedbed_planner::names;
use serde_json::json;

use super::observe::Details;
use super::scope::{self, Scope};
use crate::cache::readable;
use crate::error::ReconcileError;
use crate::kube_ext::events::EventType;
use crate::kube_ext::metadata;
use crate::kube_ext::metadata::describe;
use crate::reconcile::ControllerContext;
use crate::reconcile::delete::delete_if_unchanged;
use crate::reconcile::write_status::write_status;
use crate::resources::member::owned_by;

/// Returns the scope with what the effect has written, if that is the claim or its member.
pub async fn execute(
    effect: Effect,
    scope: &Scope,
    details: &Details,
    ctx: &ControllerContext,
) -> Result<Option<Scope>, ReconcileError> {
    let claim = &scope.claim;
    let member = scope.member.as_ref().ok_or_else(|| ReconcileError::Conflict { object: describe(claim) });
    match effect {
        Effect::ChooseMember(candidate) => return choose(candidate, claim, details, ctx).await.map(Some),
        Effect::BindMember(_) => {
            return Ok(Some(Scope { claim: claim.clone(), member: Some(bind(member?, claim, ctx).await?) }));
        }
        Effect::WriteClaimKubeconfig => details.secret.write(&ctx.client, claim, member?).await?,
        Effect::DeleteClaimKubeconfig => details.secret.delete(&ctx.client, claim).await?,
        Effect::ExpireClaim => {
            // It fails if the lifetime was extended meanwhile.
            delete_if_unchanged(&ctx.client, claim).await?;
            let note = "deleted the claim with its cluster, because spec.lifetime has ended";
            ctx.events.publish(claim, EventType::Normal, "Expired", "Delete", note).await;
        }
    }
    Ok(None)
}

async fn choose(
    candidate: ClaimCandidate,
    claim: &ClusterClaim,
    details: &Details,
    ctx: &ControllerContext,
) -> Result<Scope, ReconcileError> {
    if let Some(owned) = scope::find_owned(claim, ctx).await? {
        return Ok(Scope { claim: claim.clone(), member: Some(owned) });
    }
    let member = readable(&details.members).find(|cluster| cluster.name_any() == candidate.name).cloned();
    let mut status = claim.status.clone().unwrap_or_default();
    status.candidate = Some(candidate);
    let api = Api::<ClusterClaim>::namespaced(ctx.client.clone(), &metadata::namespace(claim));
    // If the status has this candidate already, the API server has a newer version of the member than the cache.
    let written = write_status(&api, claim, status).await?;
    Ok(Scope { claim: written.ok_or_else(|| ReconcileError::Conflict { object: describe(claim) })?, member })
}

/// Makes the claim the only owner of this version of the member, and wakes it.
async fn bind(
    member: &DevCluster,
    claim: &ClusterClaim,
    ctx: &ControllerContext,
) -> Result<DevCluster, ReconcileError> {
    let now = format!("{:.0}", ctx.clock.now());
    let mut patch = json!({
        "metadata": {
            "ownerReferences": owned_by(claim),
            "labels": {names::CLAIM_LABEL: claim.name_any()},
            "annotations": {names::CLAIMED_ANNOTATION: now},
        },
        "spec": {"powerState": null},
    });
    if member.spec.has_hibernation_schedule() {
        patch["metadata"]["annotations"][names::WOKEN_ANNOTATION] = json!(now);
    }
    let pool = ctx.caches.cluster_pool(&metadata::namespace(claim), &claim.spec.pool_ref.name);
    if let Some(template) = pool.and_then(|pool| pool.spec.template) {
        patch["spec"]["deletionPolicy"] = json!(template.spec.deletion_policy);
    }
    ctx.writes.patch(&ctx.client, member, patch, "bind").await
}
