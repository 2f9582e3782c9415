//! The objects with which a run gets its cluster: a claim, or a cluster with its node pools.

use std::{
    hash::{BuildHasher as _, RandomState},
    slice,
};

use kube::Resource as _;
use seedbed_crds::{ClusterClaim, ClusterPool, CniType, DevCluster, NodePool, conditions::condition};
use seedbed_planner::{names::RUN_LABEL, snapshot::clone::CloneOptions};
use serde_json::{Value, json};

use crate::{
    args::{RunArgs, TemplateArgs, Timeout},
    blueprint::manifest,
    commands::{
        cluster::{
            preparation::{ANY_VERSION, check_mounts, check_objects, load_images, names},
            requested::{create_directories, requested},
        },
        snapshot, versions,
    },
    console::Console,
    daemons::publish_ports,
    error::Error,
    free_ports,
    objects::Key,
    releases::warn_if_untested,
    seed_cluster::SeedCluster,
    waiting::{Waiter, until_ready},
};

pub(super) struct ClusterRequest {
    /// The name of the claim or the cluster, which no other run has.
    pub(super) name: String,
    /// The claim or the cluster. Its deletion or its expiry deletes everything else.
    owner: Value,
    node_pools: Vec<Value>,
}

impl ClusterRequest {
    /// Checks and downloads what the cluster needs. It creates no object yet.
    pub(super) async fn prepare(
        seed: &SeedCluster,
        args: &RunArgs,
        console: &Console,
    ) -> Result<Self, Error> {
        let name = format!("run-{:08x}", RandomState::new().hash_one(std::process::id()) >> 32);
        let objects = match (&args.pool, &args.from) {
            (Some(pool), _) => {
                // A user who may not read cluster pools can still claim from them.
                if let Err(error @ Error::NotFound { .. }) = seed.get::<ClusterPool>(pool).await {
                    return Err(error);
                }
                vec![manifest("ClusterClaim", None, &name, &json!({"poolRef": {"name": pool}}))]
            }
            (None, Some(source)) => {
                let source = seed.get(source).await?;
                let options = CloneOptions::default();
                let (_, cluster, pools) = snapshot::checked_objects(seed, &options, &source, &name).await?;
                [json!(cluster)].into_iter().chain(pools.iter().map(|pool| json!(pool))).collect()
            }
            (None, None) => new_cluster(seed, &args.template, &name, console).await?,
        };
        let mut objects = objects.into_iter();
        let mut request =
            Self { name, owner: objects.next().unwrap_or_default(), node_pools: objects.collect() };
        request.owner["metadata"]["labels"][RUN_LABEL] = "true".into();
        Ok(request)
    }

    pub(super) fn set_in_spec(&mut self, (field, value): (&str, String)) {
        self.owner["spec"][field] = value.into();
    }

    pub(super) fn is_claim(&self) -> bool {
        self.owner["kind"] == "ClusterClaim"
    }

    pub(super) fn describe(&self) -> String {
        names(slice::from_ref(&self.owner))
    }

    /// Creates the objects. After an error, it deletes what it may have created.
    pub(super) async fn create(&self, seed: &SeedCluster, console: &Console) -> Result<(), Error> {
        let result = self.create_objects(seed).await;
        match &result {
            Ok(()) => console
                .print_step("created", &names(&[slice::from_ref(&self.owner), &self.node_pools].concat())),
            Err(Error::Exists { .. }) => {}
            Err(_) => drop(self.delete(seed).await),
        }
        result
    }

    async fn create_objects(&self, seed: &SeedCluster) -> Result<(), Error> {
        seed.create_as_applied(&self.owner, false).await?;
        for pool in &self.node_pools {
            let owners = seed.get::<DevCluster>(&self.name).await?.owner_ref(&()).map(|owner| vec![owner]);
            seed.create_changed(pool, false, |pool| pool.metadata.owner_references = owners).await?;
        }
        Ok(())
    }

    /// Waits until the cluster and its add-ons can be used, and returns its name.
    pub(super) async fn wait(
        &self,
        seed: &SeedCluster,
        timeout: Timeout,
        console: &Console,
    ) -> Result<String, Error> {
        if self.is_claim() {
            let claim: ClusterClaim = until_ready(seed, &self.name, timeout, console).await?;
            let cluster = claim.status.and_then(|status| status.cluster);
            return cluster.ok_or_else(|| {
                Error::message(format!("{} is Ready, but names no cluster", self.describe()))
            });
        }
        let waiter = Waiter { seed, timeout, console };
        // The usual remedies are for a cluster that stays.
        self.wait_for_cluster(&waiter).await.map_err(|error| match error {
            Error::Stalled { object, reason, message } => {
                Error::Unfinished { object, message: format!("{reason}: {message}") }
            }
            Error::NotReady { timeout, last, .. } => {
                Error::message(format!("the cluster was not ready within {timeout}:\n{last}"))
            }
            other => other,
        })?;
        Ok(self.name.clone())
    }

    async fn wait_for_cluster(&self, waiter: &Waiter<'_>) -> Result<(), Error> {
        let Waiter { seed, console, .. } = waiter;
        let cluster: DevCluster = seed.get(&self.name).await?;
        let key = Key::of(&cluster);
        // A clone has the pod network that was installed in its source.
        if cluster.spec.cni.type_ == CniType::None && cluster.spec.source.is_none() {
            waiter.until(slice::from_ref(&key), condition::CONTROL_PLANE_INITIALIZED).await?;
            console.print_step(
                "started",
                "the nodes become Ready when your command has installed a pod network",
            );
        } else {
            let pools = self.node_pools.iter().filter_map(|pool| pool["metadata"]["name"].as_str());
            let keys: Vec<_> =
                pools.map(|name| Key::new::<NodePool>(&key.namespace, name)).chain([key.clone()]).collect();
            waiter.until(&keys, condition::READY).await?;
            if !cluster.spec.addons.is_empty() {
                waiter.until_addons_run(&key).await?;
            }
        }
        for line in publish_ports::describe(&seed.get(&self.name).await?, seed.instance.is_some()) {
            console.print_step("port", &line);
        }
        Ok(())
    }

    /// Returns the name of the cluster, if the run has one.
    pub(super) async fn cluster(&self, seed: &SeedCluster) -> Option<String> {
        if self.is_claim() {
            seed.api::<ClusterClaim>().get(&self.name).await.ok()?.status?.cluster
        } else {
            seed.api::<DevCluster>().get(&self.name).await.ok()?.metadata.name
        }
    }

    /// Requests the deletion of the cluster.
    pub(super) async fn delete(&self, seed: &SeedCluster) -> Result<(), Error> {
        if self.is_claim() {
            seed.delete_named::<ClusterClaim>(&self.name).await
        } else {
            seed.delete_named::<DevCluster>(&self.name).await
        }
    }
}

/// Returns the cluster that the flags describe, and then its node pools.
async fn new_cluster(
    seed: &SeedCluster,
    args: &TemplateArgs,
    name: &str,
    console: &Console,
) -> Result<Vec<Value>, Error> {
    let (mut blueprint, wanted) = requested(args, seed.instance.as_ref(), console)?;
    free_ports::choose(&mut blueprint)?;
    // Getting a release can take minutes, after which no typo should appear.
    check_objects(seed, &blueprint.objects(None, name, &ANY_VERSION.to_string())).await?;
    check_mounts(seed, &blueprint).await?;
    let version = versions::provide(seed, wanted, console).await?;
    warn_if_untested(version, console);
    create_directories(&blueprint, console)?;
    load_images(seed, &blueprint, console).await?;
    Ok(blueprint.objects(None, name, &version.to_string()))
}
