//! Creates and deletes the upgrades that bring a cluster to `spec.version`.

use jiff::SignedDuration;
use kube::api::{ObjectMeta, PostParams};
use kube::{Api, ResourceExt};
use seedbed_crds::conditions::{Reason, condition};
use seedbed_crds::{
    ClusterUpgrade, ClusterUpgradeSpec, DevCluster, LocalReference, OnFailureAfterCommit, default_soak,
};
use seedbed_planner::Observed;
use seedbed_planner::names::GENERATION_ANNOTATION;
use seedbed_planner::upgrade::Version;
use seedbed_planner::upgrade::version_target::{self, Upgrade, VersionDecision};

use super::scope::ClusterScope;
use crate::error::ReconcileError;
use crate::kube_ext::metadata;
use crate::reconcile::ControllerContext;
use crate::reconcile::delete::delete as delete_object;
use crate::resources::conditions::HasConditions;
use crate::resources::upgrade;

/// Interval at which the watch refreshes the version of an API server.
const VERSION_REFRESH_INTERVAL: SignedDuration = SignedDuration::from_mins(3);

/// Decides how the cluster gets to `spec.version`; none before its control plane is initialized.
pub fn decide(scope: &ClusterScope, ctx: &ControllerContext) -> Option<VersionDecision> {
    let cluster = &scope.cluster;
    if !cluster.status.as_ref().is_some_and(|status| status.initialized) {
        return None;
    }
    let running = match &scope.view.api_version {
        Observed::Unknown(why) => Observed::Unknown(why.clone()),
        Observed::Known(text) => match Version::parse(text) {
            Some(version) => Observed::Known(version),
            None => Observed::Unknown(format!(
                "cannot parse the API server's version: found {text:?}, expected for example v1.35.4"
            )),
        },
    };
    let observed = version_target::VersionObservation {
        cluster: metadata::name(cluster),
        generation: cluster.metadata.generation.unwrap_or_default(),
        desired: Version::parse(&cluster.spec.version)?,
        running,
        releases: ctx.caches.release_versions().iter().filter_map(|text| Version::parse(text)).collect(),
        upgrades: upgrades(scope, ctx),
    };
    let namespace = metadata::namespace(cluster);
    Some(version_target::decide(&observed, &|name| ctx.caches.has_upgrade(&namespace, name)))
}

/// Returns true if an upgrade of the cluster cannot start, because its preflight has found errors.
pub fn has_failed_preflight(cluster: &DevCluster, ctx: &ControllerContext) -> bool {
    let has_failed = |upgrade: &ClusterUpgrade| {
        upgrade.condition(condition::SUCCEEDED).is_some_and(|c| c.reason == Reason::PreflightFailed.as_str())
    };
    ctx.caches
        .upgrades_of(&metadata::namespace(cluster), &metadata::name(cluster))
        .any(|upgrade| !upgrade.spec.dry_run && has_failed(&upgrade))
}

/// Returns the upgrades that the operator created for the cluster.
pub fn generated(cluster: &DevCluster, ctx: &ControllerContext) -> Vec<ClusterUpgrade> {
    let uid = metadata::uid(cluster);
    ctx.caches
        .upgrades_of(&metadata::namespace(cluster), &metadata::name(cluster))
        .filter(|upgrade| metadata::cluster_uid(upgrade) == Some(uid.as_str()))
        .collect()
}

/// Returns the names of upgrades that exceed `spec.upgradeHistoryLimit`.
pub fn expired(scope: &ClusterScope, ctx: &ControllerContext) -> Vec<String> {
    let cluster = &scope.cluster;
    let generation = cluster.metadata.generation.unwrap_or_default();
    // The schema allows no negative limit.
    let limit = usize::try_from(cluster.spec.upgrade_history_limit).unwrap_or(usize::MAX);
    version_target::exceeding_history_limit(&upgrades(scope, ctx), limit, generation)
}

/// Returns the upgrades of the cluster, the oldest first.
fn upgrades(scope: &ClusterScope, ctx: &ControllerContext) -> Vec<Upgrade> {
    let cluster = &scope.cluster;
    let now = ctx.clock.now();
    let mut all: Vec<_> = ctx
        .caches
        .upgrades_of(&metadata::namespace(cluster), &metadata::name(cluster))
        .filter(|upgrade| !upgrade.spec.dry_run)
        .filter(|upgrade| metadata::cluster_uid(upgrade).is_none_or(|uid| uid == metadata::uid(cluster)))
        .filter(|upgrade| upgrade::started_on(upgrade).is_none_or(|uid| uid == metadata::uid(cluster)))
        .collect();
    all.sort_by_key(|upgrade| (upgrade.metadata.creation_timestamp.clone(), upgrade.name_any()));
    all.iter()
        .filter_map(|upgrade| {
            let (started, outcome) = upgrade::progress(upgrade);
            let finished_at = upgrade::last_step_finished_at(upgrade);
            Some(Upgrade {
                name: upgrade.name_any(),
                to: Version::parse(&upgrade.spec.version)?,
                generation: upgrade::cluster_generation(upgrade),
                started,
                outcome,
                recently_completed: finished_at
                    .is_some_and(|at| now.duration_since(at) < VERSION_REFRESH_INTERVAL),
            })
        })
        .collect()
}

/// Creates the upgrade that was decided.
pub async fn create(scope: &ClusterScope, ctx: &ControllerContext) -> Result<(), ReconcileError> {
    let Some(VersionDecision::CreateUpgrade(name, version)) = decide(scope, ctx) else {
        return Ok(());
    };
    let cluster = &scope.cluster;
    let spec = ClusterUpgradeSpec {
        cluster_ref: LocalReference { name: metadata::name(cluster) },
        version: version.to_string(),
        dry_run: false,
        cancel: false,
        soak: default_soak(),
        on_failure_after_commit: OnFailureAfterCommit::Stall,
        checks: Vec::new(),
        // `spec.upgrade` of the cluster decides, so that its changes apply to existing upgrades too.
        approval: None,
        approved: false,
        skip_preflight: Vec::new(),
    };
    let generation = cluster.metadata.generation.unwrap_or_default().to_string();
    let mut upgrade = ClusterUpgrade::new(&name, spec);
    upgrade.metadata = ObjectMeta {
        namespace: cluster.metadata.namespace.clone(),
        labels: Some(metadata::cluster_labels(cluster)),
        annotations: Some([(GENERATION_ANNOTATION.to_owned(), generation)].into()),
        owner_references: metadata::owner_reference(cluster).map(|owner| vec![owner]),
        ..upgrade.metadata
    };
    let api = Api::<ClusterUpgrade>::namespaced(ctx.client.clone(), &metadata::namespace(cluster));
    match api.create(&PostParams::default(), &upgrade).await {
        Ok(_) => Ok(()),
        // The cache may lack an existing upgrade, or a user created one with this name.
        Err(error) => Err(ReconcileError::api(format!("ClusterUpgrade {name}: create"), error)),
    }
}

/// Deletes upgrades that `spec.version` no longer needs, and those that exceed the history limit.
pub async fn delete(scope: &ClusterScope, ctx: &ControllerContext) -> Result<(), ReconcileError> {
    let cluster = &scope.cluster;
    let mut names = expired(scope, ctx);
    if let Some(VersionDecision::DeleteUpgrade(name)) = decide(scope, ctx) {
        names.push(name);
    }
    let upgrades = ctx.caches.upgrades_of(&metadata::namespace(cluster), &metadata::name(cluster));
    let obsolete = upgrades.filter(|upgrade| names.contains(&upgrade.name_any()));
    delete_all(obsolete, ctx).await
}

/// Deletes all upgrades that the operator created for the cluster.
pub async fn delete_generated(cluster: &DevCluster, ctx: &ControllerContext) -> Result<(), ReconcileError> {
    let generated = generated(cluster, ctx).into_iter();
    let remaining = generated.filter(|upgrade| upgrade.metadata.deletion_timestamp.is_none());
    delete_all(remaining, ctx).await
}

async fn delete_all(
    upgrades: impl Iterator<Item = ClusterUpgrade>,
    ctx: &ControllerContext,
) -> Result<(), ReconcileError> {
    for upgrade in upgrades {
        delete_object(&ctx.client, &upgrade).await?;
    }
    Ok(())
}
