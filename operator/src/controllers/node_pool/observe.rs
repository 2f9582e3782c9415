//! Observes the machines of a pool, and asks the planner which ones the pool needs.

use std::collections::BTreeSet;

use kube::ResourceExt;
use seedbed_crds::DevCluster;
use seedbed_crds::conditions::{Reason, condition};
use seedbed_planner::conditions::ReadySummary;
use seedbed_planner::machine::Outage;
use seedbed_planner::node_pool::{self, DeletionProgress, PoolMachine, PoolPlan, Rollout};
use seedbed_planner::{hibernation, local_volumes, names, node_names};

use super::Reconciler;
use super::scope::PoolScope;
use crate::kube_ext::metadata;
use crate::reconcile::ControllerContext;
use crate::render::ClusterConfig;
use crate::resources::cluster::{hibernation_stage, is_initialized};
use crate::resources::conditions::HasConditions;
use crate::resources::{machine, timing_profile};

impl Reconciler {
    /// Decides which machines to create and delete. Returns the summary for the status if a problem prevents
    /// a decision.
    pub(super) fn decide(&self, scope: &PoolScope) -> Result<PoolPlan, ReadySummary> {
        let ctx = &*self.ctx;
        let pool = &scope.pool;
        let cluster = usable_cluster(scope, ctx)?;
        let replicas = u32::try_from(pool.spec.replicas).unwrap_or(0);
        let strategy = &pool.spec.strategy;
        let rollout = Rollout::resolve(&strategy.max_surge, &strategy.max_unavailable, replicas);
        let active_upgrade = ctx.caches.active_upgrade(cluster);
        let name = metadata::name(pool);
        let now = ctx.clock.elapsed();
        let with_volumes = zones_with_volumes(scope, cluster, ctx);
        let machines: Vec<PoolMachine> = scope
            .machines
            .iter()
            .map(|m| PoolMachine {
                name: m.name_any(),
                index: names::machine_index(&m.name_any(), &name),
                zone: m.spec.zone.clone(),
                zone_has_volumes: m.spec.zone.as_ref().is_some_and(|zone| with_volumes.contains(zone)),
                // No machine is replaced during an upgrade.
                up_to_date: active_upgrade.is_some() || scope.is_up_to_date(cluster, m),
                protected: scope.protection(m).is_some(),
                size: scope.size(m),
                has_outage: Outage::of(&m.spec).is_some(),
                ready: machine::is_ready(m),
                deletion: if m.metadata.deletion_timestamp.is_some() {
                    DeletionProgress::Started
                } else if self.unconfirmed_deletions.get(&metadata::uid(m), now).is_some() {
                    DeletionProgress::Unconfirmed
                } else {
                    DeletionProgress::NotStarted
                },
            })
            .collect();
        let mut reserved = local_volumes::reserved_indices(&scope.volumes, &name);
        if cluster.spec.source.is_some() {
            // The nodes of a clone keep the names that they had in the snapshot.
            let others = ctx.caches.machines_of_cluster(cluster);
            reserved.extend(others.iter().filter_map(|other| names::machine_index(other.node_name(), &name)));
        }
        let mut plan = node_pool::decide(replicas, rollout, &machines, &reserved);
        if let Some(upgrade) = active_upgrade {
            if !plan.create.is_empty() {
                plan.blocked_by_upgrade = Some(upgrade.name_any());
            }
            // A new machine would lack what the upgrade has prepared on the others.
            plan.create.clear();
            plan.resize.clear();
        }
        Ok(plan.spread(replicas, &pool.spec.zones, with_volumes, &machines))
    }
}

/// Returns the zones that have volumes, and no worker of another pool.
fn zones_with_volumes(scope: &PoolScope, cluster: &DevCluster, ctx: &ControllerContext) -> BTreeSet<String> {
    let Some(volumes) = scope.volumes.known() else { return BTreeSet::new() };
    let mut zones = volumes.zones.clone();
    for machine in ctx.caches.machines_of_cluster(cluster) {
        let has_other_pool = machine.spec.pool_ref.is_some_and(|pool| pool.name != scope.pool.name_any());
        if has_other_pool
            && machine.metadata.deletion_timestamp.is_none()
            && let Some(zone) = &machine.spec.zone
        {
            zones.remove(zone);
        }
    }
    zones
}

/// Returns the pool's cluster, or the summary for the status if the pool cannot have machines in it.
fn usable_cluster<'a>(scope: &'a PoolScope, ctx: &ControllerContext) -> Result<&'a DevCluster, ReadySummary> {
    let pool = &scope.pool;
    let Some(cluster) = &scope.cluster else {
        let message = format!("DevCluster \"{}\" not found in this namespace", pool.spec.cluster_ref.name);
        return Err(ReadySummary::Stalled(Reason::ClusterNotFound, message));
    };
    if cluster.metadata.deletion_timestamp.is_some() {
        return Err(ReadySummary::Progressing(Reason::Deleting, "the cluster is being deleted".to_owned()));
    }
    if let Err(error) = scope.machines.iter().try_for_each(machine::check_format) {
        return Err(ReadySummary::Stalled(Reason::OperatorOutdated, error.to_string()));
    }
    if cluster.spec.paused {
        return Err(ReadySummary::Degraded(
            Reason::Paused,
            "spec.paused of the DevCluster is true".to_owned(),
        ));
    }
    if hibernation::is_resting(hibernation_stage(cluster)) {
        return Err(ReadySummary::Degraded(Reason::Hibernated, "the DevCluster is hibernated".to_owned()));
    }
    if let Some(restore) = ctx.caches.active_restore(cluster) {
        let message = format!("ClusterRestore {} is replacing the machines", restore.name_any());
        return Err(ReadySummary::Progressing(Reason::Restoring, message));
    }
    if metadata::name(pool) == names::control_plane_prefix(&metadata::name(cluster)) {
        let message = format!(
            "a NodePool cannot be named {}, because its machines would have the same names as the cluster's control plane machines: create it with another name",
            metadata::name(pool)
        );
        return Err(ReadySummary::Stalled(Reason::NameConflict, message));
    }
    if let Some(message) = node_names::conflict(pool, cluster, &ctx.caches.pools_of_cluster(cluster)) {
        return Err(ReadySummary::Stalled(Reason::NameConflict, message));
    }
    let without_host =
        || ReadySummary::Progressing(Reason::Provisioning, "the DevCluster has no host yet".to_owned());
    let name = cluster.host().ok_or_else(without_host)?;
    let Some(host) = ctx.caches.host(name) else {
        let message = format!("the DevCluster's HypervisorHost {name} does not exist");
        return Err(ReadySummary::Progressing(Reason::HostNotFound, message));
    };
    let validation = ClusterConfig::new(cluster, timing_profile::for_cluster(cluster, &host), &host.spec)
        .and_then(|plan| plan.check_pool(pool));
    if let Err(error) = validation {
        return Err(ReadySummary::Stalled(error.reason(), error.to_string()));
    }
    if let Err(message) = seedbed_planner::mounts::check(&pool.spec.machine.mounts, &host) {
        return Err(ReadySummary::Stalled(Reason::InvalidSpec, format!("spec.{message}")));
    }
    if let Some(invalid) = cluster.condition(condition::SPEC_VALID).filter(|c| c.status == "False") {
        let message = format!("the spec of the DevCluster is invalid: {}", invalid.message);
        return Err(ReadySummary::Progressing(Reason::InvalidSpec, message));
    }
    if let Err(message) = &scope.contents {
        return Err(ReadySummary::Stalled(Reason::SecretNotFound, message.clone()));
    }
    // A machine cannot follow a corrected `spec.hostRef`.
    if cluster.assigned_host().is_none() && scope.machines.is_empty() && !is_initialized(cluster, None) {
        return Err(without_host());
    }
    Ok(cluster)
}
