//! Creates, changes and deletes the members of a pool.
//!
//! Each change of a member names its resource version, so it fails if a claim has got the member meanwhile.

use std::fmt::Debug;

use kube::api::PostParams;
use kube::core::NamespaceResourceScope;
use kube::{Api, Resource, ResourceExt};
use seedbed_crds::{ClusterPowerState, DevCluster, LocalReference};
use seedbed_planner::cluster_pool::source::Source;
use seedbed_planner::cluster_pool::{Effect, NewMember, Removal};
use seedbed_planner::names;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::scope::Scope;
use crate::error::ReconcileError;
use crate::kube_ext::events::EventType;
use crate::kube_ext::metadata;
use crate::kube_ext::metadata::describe;
use crate::reconcile::ControllerContext;
use crate::reconcile::delete::delete_if_unchanged;
use crate::resources::member;

pub async fn execute(effect: Effect, scope: &Scope, ctx: &ControllerContext) -> Result<(), ReconcileError> {
    let power = |state: Option<ClusterPowerState>| json!({"spec": {"powerState": state}});
    match effect {
        Effect::CreateMember(new) => {
            create(&new_member(&new, scope.usable_source()?, scope), scope, ctx).await
        }
        Effect::CreateNodePool { member, node_pool } => {
            let cluster = scope.unclaimed_member(&member)?;
            let pools = scope.usable_source()?.node_pools(&member);
            let mut pool = pools
                .into_iter()
                .find(|pool| pool.name_any() == node_pool)
                .ok_or_else(|| scope.conflict())?;
            pool.metadata.labels = Some(metadata::cluster_labels(cluster));
            pool.metadata.owner_references = metadata::owner_reference(cluster).map(|owner| vec![owner]);
            create(&pool, scope, ctx).await
        }
        Effect::MarkPrepared(name) => {
            let annotations = json!({names::PREPARED_ANNOTATION: format!("{:.0}", ctx.clock.now())});
            ctx.writes.annotate(&ctx.client, scope.unclaimed_member(&name)?, annotations).await
        }
        Effect::HibernateMember(name) => {
            patch(scope.unclaimed_member(&name)?, power(Some(ClusterPowerState::Hibernated)), ctx).await
        }
        Effect::WakeMember(name) => patch(scope.unclaimed_member(&name)?, power(None), ctx).await,
        Effect::DeleteMember { member: name, why } => {
            delete_if_unchanged(&ctx.client, scope.unclaimed_member(&name)?).await?;
            let type_ =
                if matches!(why, Removal::Failed(_)) { EventType::Warning } else { EventType::Normal };
            let note = format!("deleted the unclaimed DevCluster {name}, because {}", why.describe());
            ctx.events.publish(&scope.pool, type_, "MemberDeleted", "Delete", &note).await;
            Ok(())
        }
    }
}

fn new_member(NewMember { name, sequence, host }: &NewMember, source: &Source, scope: &Scope) -> DevCluster {
    let mut cluster = source.member_of(&scope.pool.spec, name);
    cluster.spec.host_ref = Some(LocalReference { name: host.clone() });
    cluster.spec.host_selector = None;
    cluster.labels_mut().insert(names::CLUSTER_POOL_LABEL.to_owned(), scope.pool.name_any());
    cluster.annotations_mut().extend([
        (names::REVISION_ANNOTATION.to_owned(), scope.revision.as_str().to_owned()),
        (names::SEQUENCE_ANNOTATION.to_owned(), sequence.to_string()),
    ]);
    cluster.metadata.owner_references = Some(member::owned_by(&scope.pool));
    cluster
}

async fn create<K>(object: &K, scope: &Scope, ctx: &ControllerContext) -> Result<(), ReconcileError>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>
        + Clone
        + Serialize
        + DeserializeOwned
        + Debug,
{
    let api = Api::<K>::namespaced(ctx.client.clone(), &metadata::namespace(&scope.pool));
    let created = api.create(&PostParams::default(), object).await;
    created.map(drop).map_err(|error| ReconcileError::api(format!("{}: create", describe(object)), error))
}

async fn patch(member: &DevCluster, patch: Value, ctx: &ControllerContext) -> Result<(), ReconcileError> {
    ctx.writes.patch(&ctx.client, member, patch, "change spec.powerState").await.map(drop)
}
