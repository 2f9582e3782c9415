//! The stages of hibernation in which the memory of the machines is saved or loaded.

use kube::ResourceExt;
use seedbed_crds::conditions::{Reason, condition};
use seedbed_crds::{DesiredPowerState, DevCluster, DevMachine, HibernationStage};
use seedbed_planner::decision::{Decision, Wait};
use seedbed_planner::hibernation::{self, Effect};

use crate::error::ReconcileError;
use crate::kube_ext::metadata;
use crate::reconcile::{ControllerContext, saved_memory};
use crate::resources::cluster::missing_host;
use crate::resources::conditions::HasConditions;
use crate::resources::machine;

/// Returns true if the cluster, which begins to hibernate, saves its memory. Publishes why not if its spec asks for that.
pub async fn is_to_be_saved(cluster: &DevCluster, ctx: &ControllerContext) -> bool {
    if !cluster.spec.keeps_memory() {
        return false;
    }
    let of_host =
        ctx.caches.host_of(cluster).and_then(|host| host.spec.machine_type().check_keep_memory().err());
    let machines = ctx.caches.machines_of_cluster(cluster);
    let Some(why) = of_host.map(str::to_owned).or_else(|| saved_memory::obstacle(&machines)) else {
        return !machines.is_empty();
    };
    report_shutdown(cluster, &why, ctx).await;
    false
}

/// Returns the disk space that the memory of all machines takes at most.
pub fn bytes(cluster: &DevCluster, ctx: &ControllerContext) -> i64 {
    let machines = ctx.caches.machines_of_cluster(cluster);
    let bytes: u64 = machines.iter().map(|found| machine::current_size(found).memory_bytes()).sum();
    i64::try_from(bytes).unwrap_or(i64::MAX)
}

pub fn decide(effect: Effect, cluster: &DevCluster, ctx: &ControllerContext) -> Decision<Effect> {
    if ctx.caches.host_of(cluster).is_none() {
        return Decision::Wait(Wait::stalled(Reason::HostNotFound, missing_host(cluster)));
    }
    let waits = |found: &DevMachine| {
        found.condition(condition::READY).is_some_and(|ready| ready.reason == effect.reason().as_str())
    };
    hibernation::decide_memory(effect, machines(cluster, ctx).iter().all(waits))
}

/// Returns the next stage.
pub async fn execute(
    effect: Effect,
    cluster: &DevCluster,
    ctx: &ControllerContext,
) -> Result<HibernationStage, ReconcileError> {
    let host = ctx
        .caches
        .host_of(cluster)
        .ok_or_else(|| ReconcileError::Conflict { object: metadata::describe(cluster) })?;
    let hypervisor = ctx.hosts.hypervisor(&host);
    let machines = machines(cluster, ctx);
    let _lock = ctx.volume_locks.lock(&metadata::uid(cluster)).await;
    match effect {
        Effect::SaveMemory => {
            let domains: Vec<_> =
                machines.iter().map(|found| saved_memory::domain_of(found, cluster)).collect();
            let Some(why) = saved_memory::refusal(hypervisor.save_memory(&domains).await)? else {
                return Ok(HibernationStage::StoppingControlPlanes);
            };
            report_shutdown(cluster, &why, ctx).await;
            Ok(HibernationStage::StoppingWorkers)
        }
        Effect::LoadMemory => {
            for found in &machines {
                let domain = saved_memory::domain_of(found, cluster);
                // A machine that was halted in its sleep still has to shut down.
                let is_halted = found.spec.power_state == DesiredPowerState::Halted;
                if !is_halted
                    || hypervisor.domain(&domain.name).await?.is_some_and(|info| info.has_saved_memory)
                {
                    saved_memory::load(&domain, hypervisor.as_ref(), cluster, ctx).await?;
                }
            }
            Ok(HibernationStage::Waking)
        }
    }
}

fn machines(cluster: &DevCluster, ctx: &ControllerContext) -> Vec<DevMachine> {
    let mut machines = ctx.caches.machines_of_cluster(cluster);
    machines.retain(|found| found.metadata.deletion_timestamp.is_none());
    machines.sort_by_key(ResourceExt::name_any);
    machines
}

async fn report_shutdown(cluster: &DevCluster, why: &str, ctx: &ControllerContext) {
    saved_memory::report(
        cluster,
        format!("the machines shut down, because their memory cannot be saved: {why}"),
        ctx,
    )
    .await;
}
