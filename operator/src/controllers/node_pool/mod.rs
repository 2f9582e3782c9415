//! `NodePool`: maintains the desired number of workers that match the current template.

mod machines;
mod scale;
mod source;
mod status;
mod version_skew;
mod watches;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use kube::Api;
use kube::runtime::controller::Action;
use seedbed_crds::conditions::Reason;
use seedbed_crds::{DevCluster, DevMachine, MachineSize, NodePool};
use seedbed_planner::Observed;
use seedbed_planner::conditions::ReadySummary;
use seedbed_planner::decision::Wait;
use seedbed_planner::local_volumes::LocalVolumes;
use seedbed_planner::machine_template::{self, FileContents, Template};
use seedbed_planner::node_pool::{Effect, PoolPlan, Size};

use crate::cache::SharedWatches;
use crate::error::ReconcileError;
use crate::kube_ext::client::MAX_REQUEST_LIFETIME;
use crate::kube_ext::events::EventType;
use crate::kube_ext::metadata;
use crate::kube_ext::metadata::describe;
use crate::reconcile::decision::RETRY_INTERVAL;
use crate::reconcile::delete::delete;
use crate::reconcile::runner::run_controller;
use crate::reconcile::write_status::write_status;
use crate::reconcile::{ControllerContext, file_contents, finalizer, local_volumes};
use crate::resources::cluster::{applied_settings, as_applied};
use crate::resources::deletion::blocked_machines;
use crate::resources::machine;
use crate::runtime::ttl_cache::TtlCache;
use crate::runtime::{effect, jitter};

/// Interval while machines are being deleted.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Interval when nothing is left to do.
const RESYNC_INTERVAL: Duration = Duration::from_mins(5);

/// Runs the controller until `shutdown` is ready.
pub async fn run(
    ctx: &Arc<ControllerContext>,
    watches: &SharedWatches,
    shutdown: impl Future<Output = ()> + Send + Sync + 'static,
) {
    let controller = watches::controller(ctx, watches);
    let reconciler = Arc::new(Reconciler {
        ctx: ctx.clone(),
        unconfirmed_deletions: TtlCache::with_ttl(MAX_REQUEST_LIFETIME),
    });
    run_controller(controller, "nodepool", ctx.clone(), shutdown, move |pool| {
        let reconciler = reconciler.clone();
        async move { Box::pin(reconciler.reconcile(&pool)).await }
    })
    .await;
}

/// Reconciles the pools of all clusters.
struct Reconciler {
    ctx: Arc<ControllerContext>,
    /// UIDs of workers whose deletion was requested without a response. The API server may still execute the
    /// request.
    unconfirmed_deletions: TtlCache<()>,
}

/// A pool with everything that its reconcile loads for it.
struct PoolScope {
    pool: NodePool,
    cluster: Option<DevCluster>,
    machines: Vec<DevMachine>,
    /// Contents of the workers' files, or a message about a missing Secret.
    contents: Result<FileContents, String>,
    /// UIDs of workers to replace because of their version.
    skewed: BTreeSet<String>,
    /// The volumes on the cluster's nodes. They are read only if they can matter.
    volumes: Observed<LocalVolumes>,
}

impl PoolScope {
    /// Returns the current template; none if a Secret is missing.
    fn template<'a>(&'a self, cluster: &'a DevCluster) -> Option<Template<'a>> {
        Some(Template {
            cluster: &cluster.spec,
            pool: Some(&self.pool.spec),
            contents: self.contents.as_ref().ok()?,
        })
    }

    /// Returns true if the machine needs no replacement, as far as it is known. The template has no
    /// version, because upgrades change that in place. Workers that no upgrade brings to the version of the
    /// control plane are in `skewed`. A worker that never became a node reports itself that new workers have
    /// another version.
    fn is_up_to_date(&self, cluster: &DevCluster, machine: &DevMachine) -> bool {
        let matches = |template: Template<'_>| {
            if machine::is_bootstrapped(machine) || machine::can_still_join(machine) {
                return template.matches(machine);
            }
            // kubeadm has failed for good. Any change may be the correction, and only a new machine tries again.
            let (pool, version) = (&self.pool.spec, &machine.spec.version);
            machine_template::worker_hash(&cluster.spec, pool, version, template.contents)
                == machine.spec.template_hash
        };
        self.template(cluster).is_none_or(matches)
            && !machine::awaits_replacement(machine)
            && !self.skewed.contains(&metadata::uid(machine))
    }

    /// Compares the machine's processors and memory with those of the pool.
    fn size(&self, machine: &DevMachine) -> Size {
        let desired = machine::desired_size(machine);
        let is_pools = desired == MachineSize::from(&self.pool.spec.machine);
        match (machine::current_size(machine) == desired, is_pools) {
            (true, true) => Size::Current,
            (true, false) => Size::Outdated,
            (false, _) => Size::Changing(is_pools),
        }
    }

    /// Returns why the machine must not be deleted.
    fn protection(&self, machine: &DevMachine) -> Option<Wait> {
        local_volumes::protection(&self.volumes, machine, self.cluster.as_ref()?, Some(&self.pool))
    }
}

impl Reconciler {
    /// Creates or deletes machines as the pool needs, and updates the status.
    async fn reconcile(&self, cached: &NodePool) -> Result<Action, ReconcileError> {
        let ctx = &*self.ctx;
        let namespace = metadata::namespace(cached);
        let api = Api::<NodePool>::namespaced(ctx.client.clone(), &namespace);
        let Some(pool) = ctx.writes.get_latest(&api, cached).await? else {
            return Ok(Action::await_change());
        };
        if pool.metadata.deletion_timestamp.is_some() {
            return reconcile_delete(&api, pool, ctx).await;
        }
        if !finalizer::is_set(&pool) {
            let work = finalizer::add(&ctx.client, &pool);
            effect::execute(describe(&pool), Effect::AddFinalizer, work).await?;
            return Ok(Action::requeue(Duration::ZERO));
        }
        let cluster = cluster_of(&pool, ctx).await?;
        let machines = ctx.caches.machines_of_pool(&pool);
        let skewed = match &cluster {
            Some(cluster) => version_skew::machines_with_version_skew(&pool, cluster, &machines, ctx).await?,
            None => BTreeSet::new(),
        };
        let contents = match &cluster {
            Some(cluster) => {
                let files = file_contents::read(cluster, Some(&pool), ctx).await?;
                if let Some(warning) = &files.warning {
                    let reason = Reason::UnsupportedSetting.as_str();
                    ctx.events.publish(&pool, EventType::Warning, reason, "Reconcile", warning).await;
                }
                files.contents
            }
            None => Ok(FileContents::new()),
        };
        let mut scope = PoolScope { pool, cluster, machines, contents, skewed, volumes: Observed::NOT_READ };
        let mut decision = self.decide(&scope);
        let mut waits_for_source = false;
        if decision.is_ok()
            && let Some(summary) = source::reconcile(&scope, ctx).await?
        {
            (decision, waits_for_source) = (Err(summary), true);
        }
        if let (Some(cluster), Ok(plan)) = (&scope.cluster, &decision)
            && (plan.has_changes() || !plan.kept.is_empty())
        {
            decision = match local_volumes::read(cluster, ctx).await {
                Ok(volumes) => {
                    scope.volumes = volumes;
                    self.decide(&scope)
                }
                Err(error) => Err(ReadySummary::Stalled(Reason::OperatorOutdated, error.to_string())),
            };
        }
        if machines::has_orphaned(&scope) || decision.as_ref().is_ok_and(PoolPlan::has_changes) {
            scope.machines = machines::list(&scope.pool, ctx).await?;
            if machines::delete_orphaned(&scope, ctx).await? {
                return Ok(Action::requeue(POLL_INTERVAL));
            }
            decision = decision.and_then(|_| self.decide(&scope));
        }
        let (plan, mut problem) = match decision {
            Ok(plan) => (plan, None),
            Err(summary) => (PoolPlan::default(), Some(summary)),
        };
        let error = match &scope.cluster {
            Some(cluster) => self.execute(&plan, &scope, cluster).await.err(),
            None => None,
        };
        if let Some(error) = &error {
            problem = failed(&scope.pool, error, ctx).await.or(problem);
        }
        let version = scope.cluster.as_ref().map(|cluster| scale::pool_version(&scope, cluster, ctx));
        let status = status::build(&scope, &plan, problem, version, ctx.clock.now());
        let postponed = ctx.statuses.write_throttled(&api, &scope.pool, status).await?;
        if let Some(error) = error {
            return Err(error);
        }
        // No watch reports that the Secret exists, or that a volume no longer does.
        let interval = if scope.contents.is_ok() && plan.kept.is_empty() && !waits_for_source {
            RESYNC_INTERVAL
        } else {
            RETRY_INTERVAL
        };
        let interval = jitter(&*ctx.random, interval);
        Ok(Action::requeue(postponed.map_or(interval, |postponed| postponed.min(interval))))
    }
}

/// Returns the pool's cluster with the settings that it runs with.
async fn cluster_of(pool: &NodePool, ctx: &ControllerContext) -> Result<Option<DevCluster>, ReconcileError> {
    let Some(cluster) = ctx.caches.cluster(&metadata::namespace(pool), &pool.spec.cluster_ref.name) else {
        return Ok(None);
    };
    if applied_settings(&cluster, None).is_some() {
        return Ok(Some(as_applied(cluster, None)));
    }
    // The cluster reports unusable allocations.
    let stored = ctx
        .cluster_state
        .allocations(&cluster)
        .await
        .or_else(|error| if error.is_permanent() { Ok(None) } else { Err(error) })?;
    Ok(Some(as_applied(cluster, stored.as_ref().map(|stored| &stored.allocations))))
}

/// Publishes that machines could not be created or deleted, and returns the summary for the status; none for a conflict.
async fn failed(pool: &NodePool, error: &ReconcileError, ctx: &ControllerContext) -> Option<ReadySummary> {
    let failure = ctx.statuses.publish_failure(pool, "creating or deleting machines", error).await?;
    Some(ReadySummary::Progressing(failure.reason, failure.message))
}

/// Deletes the machines of the pool, and then its finalizer.
async fn reconcile_delete(
    api: &Api<NodePool>,
    pool: NodePool,
    ctx: &ControllerContext,
) -> Result<Action, ReconcileError> {
    if !finalizer::is_set(&pool) {
        return Ok(Action::await_change());
    }
    let machines = machines::list(&pool, ctx).await?;
    if machines.is_empty() {
        let work = ctx.writes.remove_finalizer(&ctx.client, &pool);
        effect::execute(describe(&pool), Effect::RemoveFinalizer, work).await?;
        return Ok(Action::await_change());
    }
    let mut error = None;
    for machine in machines.iter().filter(|m| m.metadata.deletion_timestamp.is_none()) {
        let work = delete(&ctx.client, machine);
        error = effect::execute(describe(machine), Effect::DeleteMachine, work).await.err().or(error);
    }
    let failure = match &error {
        Some(error) => failed(&pool, error, ctx).await,
        None => None,
    };
    let summary = failure.unwrap_or_else(|| {
        let mut parts = vec![format!(
            "waiting for the deletion of {}",
            seedbed_planner::message::count(machines.len(), "machine")
        )];
        parts.extend(blocked_machines(&machines));
        ReadySummary::Progressing(Reason::Deleting, parts.join("; "))
    });
    let scope = PoolScope {
        pool,
        cluster: None,
        machines,
        contents: Ok(FileContents::new()),
        skewed: BTreeSet::new(),
        volumes: Observed::NOT_READ,
    };
    let status = status::build(&scope, &PoolPlan::default(), Some(summary), None, ctx.clock.now());
    write_status(api, &scope.pool, status).await?;
    match error {
        Some(error) => Err(error),
        None => Ok(Action::requeue(RESYNC_INTERVAL)),
    }
}
