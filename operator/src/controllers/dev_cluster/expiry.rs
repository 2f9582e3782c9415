//! Deletes a cluster that has reached `spec.expireAfter`, after a warning.

use std::time::Duration;

use jiff::SignedDuration;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::{Api, ResourceExt};
use seedbed_crds::{DevCluster, DevClusterStatus};
use seedbed_planner::expiry::{self, Expiry, Step};

use crate::error::ReconcileError;
use crate::kube_ext::events::EventType;
use crate::reconcile::ControllerContext;
use crate::reconcile::delete::delete_if_unchanged;

/// Takes the next step. Returns the time until another one is due: zero after a change, and none if the cluster does not expire.
pub async fn reconcile(
    api: &Api<DevCluster>,
    cluster: &DevCluster,
    ctx: &ControllerContext,
) -> Result<Option<Duration>, ReconcileError> {
    let (status, now) = (cluster.status.as_ref(), ctx.clock.now());
    let stored = Expiry {
        expires_at: status.and_then(|status| Some(status.expires_at.as_ref()?.0)),
        warned_at: status.and_then(|status| Some(status.expiry_warned_at.as_ref()?.0)),
    };
    let lifetime = cluster
        .spec
        .expire_after
        .and_then(|lifetime| SignedDuration::try_from(Duration::from(lifetime)).ok());
    let created = cluster.creation_timestamp().map_or(now, |created| created.0);
    let new = match expiry::decide(created, lifetime, stored, now) {
        Step::Wait(until) => return Ok(until.map(SignedDuration::unsigned_abs)),
        Step::Store(new) => new,
        Step::Warn(new) => {
            let time = new.expires_at.unwrap_or(now);
            let note = format!(
                "the cluster expires at {time}, and is then deleted: to keep it, raise or remove spec.expireAfter"
            );
            ctx.events.publish(cluster, EventType::Warning, "Expiring", "Delete", note).await;
            new
        }
        Step::Delete => {
            tracing::info!("deleting the cluster, which has expired");
            // A user may just have raised the limit.
            delete_if_unchanged(&ctx.client, cluster).await?;
            ctx.events
                .publish(
                    cluster,
                    EventType::Normal,
                    "Expired",
                    "Delete",
                    "deleted because of spec.expireAfter",
                )
                .await;
            return Ok(Some(Duration::ZERO));
        }
    };
    let (expires_at, expiry_warned_at) = (new.expires_at.map(Time), new.warned_at.map(Time));
    ctx.statuses
        .write(
            api,
            cluster,
            DevClusterStatus { expires_at, expiry_warned_at, ..status.cloned().unwrap_or_default() },
        )
        .await?;
    Ok(Some(Duration::ZERO))
}
