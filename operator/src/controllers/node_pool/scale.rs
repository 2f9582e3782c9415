//! Decides which machines a pool needs, and creates, resizes or deletes them.

use kube::api::PostParams;
use kube::{Api, ResourceExt};
use seedbed_crds::conditions::{Reason, condition};
use seedbed_crds::{
    DesiredPowerState, DevCluster, DevMachine, DevMachineSpec, LocalReference, MachineRole, MachineSize,
    NetworkConnection,
};
use seedbed_planner::conditions::ReadySummary;
use seedbed_planner::hibernation;
use seedbed_planner::machine::Outage;
use seedbed_planner::node_pool::{self, DeletionProgress, Effect, PoolMachine, PoolPlan, Rollout};
use seedbed_planner::upgrade::worker_version::format_versions;
use seedbed_planner::{local_volumes, machine_template, names};
use serde_json::json;

use super::{PoolScope, Reconciler};
use crate::cache::live;
use crate::cluster_state::lock;
use crate::error::ReconcileError;
use crate::kube_ext::metadata;
use crate::kube_ext::metadata::describe;
use crate::reconcile::ControllerContext;
use crate::reconcile::delete::delete;
use crate::render::ClusterConfig;
use crate::resources::cluster::{hibernation_stage, host_ref, is_initialized};
use crate::resources::conditions::HasConditions;
use crate::resources::{machine, timing_profile, worker_version};
use crate::runtime::effect;

impl Reconciler {
    /// Decides which machines to create and delete. Returns the summary for the status if a problem prevents
    /// a decision.
    pub(super) fn decide(&self, scope: &PoolScope) -> Result<PoolPlan, ReadySummary> {
        let (ctx, pool) = (&*self.ctx, &scope.pool);
        let cluster = usable_cluster(scope, ctx)?;
        let replicas = u32::try_from(pool.spec.replicas).unwrap_or(0);
        let strategy = &pool.spec.strategy;
        let rollout = Rollout::resolve(&strategy.max_surge, &strategy.max_unavailable, replicas);
        let active_upgrade = ctx.caches.active_upgrade(cluster);
        let (name, now) = (metadata::name(pool), ctx.clock.elapsed());
        let machines: Vec<PoolMachine> = scope
            .machines
            .iter()
            .map(|m| PoolMachine {
                name: m.name_any(),
                index: names::machine_index(&m.name_any(), &name),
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
        Ok(plan)
    }

    /// Creates, resizes and deletes the machines of the plan.
    pub(super) async fn execute(
        &self,
        plan: &PoolPlan,
        scope: &PoolScope,
        cluster: &DevCluster,
    ) -> Result<(), ReconcileError> {
        let (ctx, pool) = (&*self.ctx, &scope.pool);
        let api = Api::<DevMachine>::namespaced(ctx.client.clone(), &metadata::namespace(pool));
        if !plan.create.is_empty() || !plan.resize.is_empty() {
            ensure_cluster_exists(cluster, ctx).await?;
            // The cache may lack an active upgrade, for example one whose status was just lost.
            if lock::is_locked(&ctx.client, cluster).await? {
                let object = describe(cluster);
                return Err(ReconcileError::Conflict { object });
            }
        }
        let version = version_of_new_workers(scope, cluster, ctx);
        let Some(template) = scope.template(cluster) else {
            return Ok(());
        };
        let hash = machine_template::worker_hash(&cluster.spec, &pool.spec, &version, template.contents);
        let release = ctx.caches.release_ref(cluster, &version);
        for index in &plan.create {
            let spec = DevMachineSpec {
                cluster_ref: LocalReference { name: metadata::name(cluster) },
                pool_ref: Some(LocalReference { name: metadata::name(pool) }),
                host_ref: host_ref(cluster),
                role: MachineRole::Worker,
                version: version.clone(),
                release_ref: release.clone(),
                source: None,
                machine: pool.spec.machine.clone(),
                template_hash: hash.clone(),
                power_state: DesiredPowerState::default(),
                network: NetworkConnection::default(),
            };
            let machine = machine::new(cluster, Some(pool), *index, spec, template.annotations());
            let name = machine.name_any();
            // A machine with this name may exist: it was created after the list was read, or by a user. The
            // next reconcile finds it.
            let work = async {
                let created = api.create(&PostParams::default(), &machine).await;
                created.map_err(|error| ReconcileError::api(format!("DevMachine {name}: create"), error))
            };
            effect::execute(describe(&machine), Effect::CreateMachine, work).await?;
        }
        for machine in scope.machines.iter().filter(|m| plan.resize.contains(&m.name_any())) {
            let size = json!(MachineSize::from(&pool.spec.machine)).to_string();
            let work = ctx.writes.annotate(&ctx.client, machine, json!({names::SIZE_ANNOTATION: size}));
            effect::execute(describe(machine), Effect::ResizeMachine, work).await?;
        }
        for machine in scope.machines.iter().filter(|m| plan.delete.contains(&m.name_any())) {
            let uid = metadata::uid(machine);
            self.unconfirmed_deletions.insert(&uid, (), ctx.clock.elapsed());
            effect::execute(describe(machine), Effect::DeleteMachine, delete(&ctx.client, machine)).await?;
            self.unconfirmed_deletions.remove(&uid);
        }
        Ok(())
    }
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

/// Returns the version that the status reports: that of the pool's nodes, or of its next machine.
pub fn pool_version(scope: &PoolScope, cluster: &DevCluster, ctx: &ControllerContext) -> String {
    format_versions(worker_version::kubelets(&scope.machines))
        .unwrap_or_else(|| version_of_new_workers(scope, cluster, ctx))
}

fn version_of_new_workers(scope: &PoolScope, cluster: &DevCluster, ctx: &ControllerContext) -> String {
    let machines = ctx.caches.machines_of_cluster(cluster);
    worker_version::for_new_workers(&scope.pool, cluster, &scope.machines, &machines)
}

/// Fails with a conflict if the cluster no longer exists or is being deleted. A stale cache entry would cause
/// new machines for a cluster that deletes them again.
async fn ensure_cluster_exists(cluster: &DevCluster, ctx: &ControllerContext) -> Result<(), ReconcileError> {
    let (namespace, name) = (metadata::namespace(cluster), metadata::name(cluster));
    let found = live::metadata::<DevCluster>(&ctx.client, &namespace, &name).await?;
    if found.is_some_and(|found| found.uid == cluster.uid() && found.deletion_timestamp.is_none()) {
        return Ok(());
    }
    let object = describe(cluster);
    Err(ReconcileError::Conflict { object })
}
