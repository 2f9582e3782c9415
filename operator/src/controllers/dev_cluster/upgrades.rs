//! Creates and deletes the upgrades that bring a cluster to the version and the settings of its spec.

use jiff::SignedDuration;
use kube::api::{ObjectMeta, PostParams};
use kube::{Api, ResourceExt};
use seedbed_crds::conditions::{Reason, condition};
use seedbed_crds::{
    Approval, ClusterUpgrade, ClusterUpgradeSpec, DevCluster, LocalReference, OnFailureAfterCommit,
    UpgradeGoal, default_soak,
};
use seedbed_planner::machine_template::FileContents;
use seedbed_planner::names::{FOR_SETTINGS_ANNOTATION, GENERATION_ANNOTATION, RESTORED_ANNOTATION};
use seedbed_planner::upgrade::Version;
use seedbed_planner::upgrade::settings_target::NewUpgrade;
use seedbed_planner::upgrade::version_target::{Upgrade, VersionObservation};
use seedbed_planner::{Observed, settings};

use super::scope::ClusterScope;
use crate::error::ReconcileError;
use crate::kube_ext::metadata;
use crate::reconcile::ControllerContext;
use crate::reconcile::delete::delete as delete_object;
use crate::resources::conditions::HasConditions;
use crate::resources::upgrade;
use crate::resources::worker_version::unfinished_upgrade;

/// Interval at which the watch refreshes the version of an API server.
const VERSION_REFRESH_INTERVAL: SignedDuration = SignedDuration::from_mins(3);
const SETTINGS_SOAK: std::time::Duration = std::time::Duration::from_mins(1);

/// Returns none before the control plane is initialized.
pub fn observe(
    scope: &ClusterScope,
    contents: Option<&FileContents>,
    ctx: &ControllerContext,
) -> Option<VersionObservation> {
    let cluster = &scope.cluster;
    if !cluster.status.as_ref().is_some_and(|status| status.initialized) {
        return None;
    }
    let desired = Version::parse(&cluster.spec.version)?;
    let running = match &scope.view.api_version {
        Observed::Unknown(why) => Observed::Unknown(why.clone()),
        Observed::Known(text) => match Version::parse(text) {
            Some(version) if version > desired => Observed::Known(version),
            Some(version) => Observed::Known(unfinished_upgrade(version, &scope.machines).unwrap_or(version)),
            None => Observed::unknown(format!(
                "the API server reports an invalid version {text:?}: expected a version such as v1.35.4"
            )),
        },
    };
    let target = target(cluster, contents);
    Some(VersionObservation {
        cluster: metadata::name(cluster),
        generation: cluster.metadata.generation.unwrap_or_default(),
        desired,
        running,
        releases: ctx.caches.release_versions().iter().filter_map(|text| Version::parse(text)).collect(),
        upgrades: upgrades(scope, ctx),
        restored: scope.machines.iter().any(|machine| {
            machine.annotations().get(RESTORED_ANNOTATION).and_then(|text| text.parse().ok())
                >= Some(target.generation)
        }),
        target,
    })
}

/// Returns what the spec asks upgrades for. Without the `contents` of its files, that is taken to be unchanged.
fn target(cluster: &DevCluster, contents: Option<&FileContents>) -> UpgradeGoal {
    let stored = cluster.status.as_ref().and_then(|found| found.upgrade_target.clone());
    let id = contents.map(|contents| settings::target_id(&cluster.spec, contents));
    stored.filter(|stored| id.as_ref().is_none_or(|id| *id == stored.id)).unwrap_or_else(|| UpgradeGoal {
        id: id.unwrap_or_default(),
        generation: cluster.metadata.generation.unwrap_or_default(),
    })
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

pub fn generated(cluster: &DevCluster, ctx: &ControllerContext) -> Vec<ClusterUpgrade> {
    let uid = metadata::uid(cluster);
    ctx.caches
        .upgrades_of(&metadata::namespace(cluster), &metadata::name(cluster))
        .filter(|upgrade| metadata::cluster_uid(upgrade) == Some(uid.as_str()))
        .collect()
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
                settings: upgrade.annotations().get(FOR_SETTINGS_ANNOTATION).cloned(),
                started,
                outcome,
                cancelled_by_user: upgrade.spec.cancel,
                recently_completed: finished_at
                    .is_some_and(|at| now.duration_since(at) < VERSION_REFRESH_INTERVAL),
            })
        })
        .collect()
}

pub fn to_version(name: &str, version: Version, cluster: &DevCluster) -> ClusterUpgrade {
    let spec = ClusterUpgradeSpec {
        cluster_ref: LocalReference { name: metadata::name(cluster) },
        version: version.to_string(),
        dry_run: false,
        cancel: false,
        edit: serde_json::Map::new(),
        renew_certificates: false,
        soak: cluster.spec.upgrade.soak.unwrap_or_else(default_soak),
        on_failure_after_commit: OnFailureAfterCommit::Stall,
        checks: Vec::new(),
        // `spec.upgrade` of the cluster decides, so that its changes apply to existing upgrades too.
        approval: None,
        approved: false,
        keep_snapshot: false,
        skip_preflight: Vec::new(),
    };
    let generation = cluster.metadata.generation.unwrap_or_default().to_string();
    let mut upgrade = ClusterUpgrade::new(name, spec);
    upgrade.metadata = ObjectMeta {
        namespace: cluster.metadata.namespace.clone(),
        labels: Some(metadata::cluster_labels(cluster)),
        annotations: Some([(GENERATION_ANNOTATION.to_owned(), generation)].into()),
        owner_references: metadata::owner_reference(cluster).map(|owner| vec![owner]),
        ..upgrade.metadata
    };
    upgrade
}

pub fn to_settings(new: NewUpgrade, cluster: &DevCluster) -> ClusterUpgrade {
    let mut upgrade = to_version(&new.name, new.version, cluster);
    upgrade.annotations_mut().insert(FOR_SETTINGS_ANNOTATION.to_owned(), new.settings);
    upgrade.spec.renew_certificates = new.is_renewal;
    upgrade.spec.soak = cluster.spec.upgrade.soak.unwrap_or_else(|| SETTINGS_SOAK.into());
    // The cluster's policy approves versions. Settings can be changed back at any time.
    upgrade.spec.approval = Some(Approval::Automatic);
    upgrade
}

pub async fn create(upgrade: &ClusterUpgrade, ctx: &ControllerContext) -> Result<(), ReconcileError> {
    let name = upgrade.name_any();
    let api = Api::<ClusterUpgrade>::namespaced(ctx.client.clone(), &metadata::namespace(upgrade));
    match api.create(&PostParams::default(), upgrade).await {
        Ok(_) => Ok(()),
        // The cache may lack an existing upgrade, or a user created one with this name.
        Err(error) => Err(ReconcileError::api(format!("ClusterUpgrade {name}: create"), error)),
    }
}

pub async fn delete(
    names: &[String],
    cluster: &DevCluster,
    ctx: &ControllerContext,
) -> Result<(), ReconcileError> {
    let upgrades = ctx.caches.upgrades_of(&metadata::namespace(cluster), &metadata::name(cluster));
    for upgrade in upgrades.filter(|upgrade| names.contains(&upgrade.name_any())) {
        delete_object(&ctx.client, &upgrade).await?;
    }
    Ok(())
}
