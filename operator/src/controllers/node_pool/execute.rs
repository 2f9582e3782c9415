//! Creates, resizes and deletes the machines of a pool.

use kube::api::PostParams;
use kube::{Api, ResourceExt};
use seedbed_crds::{
    DesiredPowerState, DevCluster, DevMachine, DevMachineSpec, LocalReference, MachineRole, MachineSize,
    NetworkConnection,
};
use seedbed_planner::node_names::NodeNames;
use seedbed_planner::node_pool::{Effect, PoolPlan};
use seedbed_planner::{machine_template, names};
use serde_json::json;

use super::Reconciler;
use super::scope::{PoolScope, version_of_new_workers};
use crate::cache::live;
use crate::cluster_state::lock;
use crate::error::ReconcileError;
use crate::kube_ext::metadata;
use crate::kube_ext::metadata::describe;
use crate::reconcile::ControllerContext;
use crate::reconcile::delete::delete;
use crate::resources::cluster::host_ref;
use crate::resources::machine;
use crate::runtime::effect;

impl Reconciler {
    /// Creates, resizes and deletes the machines of the plan.
    pub(super) async fn execute(
        &self,
        plan: &PoolPlan,
        scope: &PoolScope,
        cluster: &DevCluster,
    ) -> Result<(), ReconcileError> {
        let ctx = &*self.ctx;
        let pool = &scope.pool;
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
        for (position, index) in plan.create.iter().enumerate() {
            let node_names = NodeNames {
                wanted: &pool.spec.node_names,
                machines: &ctx.caches.machines_of_cluster(cluster),
                volumes: scope.volumes.known(),
            };
            let spec = DevMachineSpec {
                cluster_ref: LocalReference { name: metadata::name(cluster) },
                pool_ref: Some(LocalReference { name: metadata::name(pool) }),
                host_ref: host_ref(cluster),
                role: MachineRole::Worker,
                zone: plan.zones.get(position).cloned(),
                node_name: node_names.choose(&names::worker(&pool.name_any(), *index), *index),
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

/// Fails with a conflict if the cluster no longer exists or is being deleted. A stale cache entry would cause
/// new machines for a cluster that deletes them again.
async fn ensure_cluster_exists(cluster: &DevCluster, ctx: &ControllerContext) -> Result<(), ReconcileError> {
    let namespace = metadata::namespace(cluster);
    let name = metadata::name(cluster);
    let found = live::metadata::<DevCluster>(&ctx.client, &namespace, &name).await?;
    if found.is_some_and(|found| found.uid == cluster.uid() && found.deletion_timestamp.is_none()) {
        return Ok(());
    }
    let object = describe(cluster);
    Err(ReconcileError::Conflict { object })
}
