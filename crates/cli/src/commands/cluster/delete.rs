//! The command `cluster delete`. It also removes what an earlier deletion has left: pools and a context without their cluster.

use kube::ResourceExt as _;
use seedbed_crds::{ClusterClaim, DeletionPolicy, DevCluster, NodePool, lifetime};
use seedbed_instance::kubeconfig::read_contexts;

use crate::{
    args::{DeleteArgs, Timeout},
    commands::{contexts, snapshot},
    console::Console,
    error::Error,
    interrupt, members,
    objects::Key,
    seed_cluster::SeedCluster,
    waiting::until_deleted,
};

/// What exists of a cluster.
struct Parts {
    key: Key,
    cluster: Option<DevCluster>,
    pools: Vec<NodePool>,
    claim: Option<ClusterClaim>,
}

pub(crate) async fn delete(seed: &SeedCluster, args: &DeleteArgs, console: &Console) -> Result<(), Error> {
    let seed = &seed.in_own_namespace();
    let timeout = args.clusters.wait.timeout();
    let mut all = find(seed, args, console).await?;
    if all.is_empty() {
        console.print_step(
            "unchanged",
            &format!("no matching clusters found in namespace \"{}\"", seed.namespace()),
        );
        return contexts::update(seed, console).await;
    }
    if let Some(parts) = all.iter().find(|parts| parts.is_retained() && timeout.is_none()) {
        return Err(parts.unfinished(
            "not deleted: to retain its machines, this command must wait and delete the node pools after the cluster. Run it without --timeout 0",
        ));
    }
    for parts in all.iter().filter(|_| !args.yes) {
        if let Some(question) = parts.question()
            && console.confirm(&question, false)? == Some(false)
        {
            return Err(parts.unfinished("nothing was deleted"));
        }
    }
    let hold = interrupt::hold();
    for parts in &mut all {
        parts.request(seed).await?;
    }
    interrupt::explain(
        console,
        "the operator continues the deletion. To wait for it and remove the context, run the command again",
    );
    drop(hold);
    console.go_live();
    for parts in all.iter().filter(|_| !timeout.is_none()) {
        parts.wait(seed, timeout, console).await?;
    }
    contexts::update(seed, console).await?;
    for parts in &all {
        console.print_step(if timeout.is_none() { "requested" } else { "deleted" }, &parts.names());
        if let Some(pool) = parts.cluster.as_ref().and_then(members::pool) {
            let text = format!(
                "ClusterPool {0} replaces its deleted members; `kubectl seedbed pool delete {0}` removes them for good",
                pool.name
            );
            console.print_step("note", &text);
        }
        if parts.policy() == Some(DeletionPolicy::Snapshot)
            && !timeout.is_none()
            && let Some(text) = snapshot::final_snapshots(seed, &parts.key.name, &[]).await.first()
        {
            console.print(text);
        }
    }
    Ok(())
}

async fn find(seed: &SeedCluster, args: &DeleteArgs, console: &Console) -> Result<Vec<Parts>, Error> {
    let mut clusters = seed.list::<DevCluster>().await?;
    let pools = seed.list::<NodePool>().await?;
    let contexts = seed.instance.as_ref().map(read_contexts).transpose()?.unwrap_or_default();
    let mut names = args.clusters.names.clone();
    if args.clusters.all {
        let kept =
            members::take_unclaimed(&mut clusters, "`kubectl seedbed pool delete` deletes them", console);
        names.extend(clusters.iter().map(kube::ResourceExt::name_any));
        names.extend(pools.iter().map(|pool| pool.spec.cluster_ref.name.clone()));
        names.retain(|name| !kept.contains(name));
    }
    names.sort();
    names.dedup();
    let mut all = Vec::new();
    for name in names {
        let mut parts = Parts {
            key: Key::new::<DevCluster>(seed.namespace(), &name),
            cluster: clusters.iter().find(|cluster| cluster.name_any() == name).cloned(),
            pools: pools.iter().filter(|pool| pool.spec.cluster_ref.name == name).cloned().collect(),
            claim: None,
        };
        if parts.cluster.is_none()
            && parts.pools.is_empty()
            && !has_own_context(seed, &parts.key, &contexts).await?
        {
            if args.ignore_not_found {
                continue;
            }
            parts.cluster = Some(seed.get(&name).await?);
        }
        if let Some(owner) = parts.cluster.as_ref().and_then(members::claim) {
            let found = seed.api::<ClusterClaim>().get_opt(&owner.name).await;
            let found = found.map_err(seed.failed("read the claim of the cluster"))?;
            parts.claim = found.filter(|claim| claim.metadata.uid.as_ref() == Some(&owner.uid));
        }
        all.push(parts);
    }
    Ok(all)
}

/// Returns true if the instance still has a context of a cluster that does not exist. Another cluster can have one of the same name.
async fn has_own_context(seed: &SeedCluster, key: &Key, contexts: &[String]) -> Result<bool, Error> {
    Ok(contexts.contains(&key.context())
        && seed
            .in_all_namespaces()
            .list::<DevCluster>()
            .await?
            .iter()
            .all(|other| Key::of(other).context() != key.context()))
}

impl Parts {
    fn policy(&self) -> Option<DeletionPolicy> {
        self.cluster.as_ref().map(|cluster| cluster.spec.deletion_policy)
    }

    fn is_retained(&self) -> bool {
        self.policy() == Some(DeletionPolicy::Retain)
    }

    fn unfinished(&self, message: &str) -> Error {
        Error::Unfinished { object: self.key.for_kubectl(), message: message.to_owned() }
    }

    fn names(&self) -> String {
        let cluster = self.cluster.iter().map(|cluster| format!("DevCluster {}", cluster.name_any()));
        let pools = self.pools.iter().map(|pool| format!("NodePool {}", pool.name_any()));
        let claim = self.claim.iter().map(|claim| format!("ClusterClaim {}", claim.name_any()));
        let names: Vec<_> = cluster.chain(pools).chain(claim).collect();
        if names.is_empty() {
            format!("the context of {}, which was all that was left", self.key.name)
        } else {
            names.join(", ")
        }
    }

    /// Returns none if there is nothing to decide any more.
    fn question(&self) -> Option<String> {
        let Some(cluster) = &self.cluster else {
            let is_open = self.pools.iter().any(|pool| pool.metadata.deletion_timestamp.is_none());
            return is_open
                .then(|| format!("{} does not exist. Delete {}?", self.key.qualified(), self.names()));
        };
        let data = match cluster.spec.deletion_policy {
            DeletionPolicy::Delete => "The data in its volumes will be lost".to_owned(),
            DeletionPolicy::Retain if cluster.status.as_ref().is_some_and(|status| !status.volumes.is_empty()) => {
                "Its machines keep running, but a pod that moves or a node that restarts will not get its volumes of seedbed-csi again".to_owned()
            }
            DeletionPolicy::Retain => "Its machines keep running".to_owned(),
            DeletionPolicy::Snapshot => {
                format!(
                    "A final snapshot keeps its volumes for {}",
                    lifetime::display(cluster.spec.final_snapshot_lifetime())
                )
            }
        };
        let claim = self.claim.as_ref().map(|claim| format!(" with its ClusterClaim {}", claim.name_any()));
        cluster
            .metadata
            .deletion_timestamp
            .is_none()
            .then(|| format!("Delete {}{}? {data}.", self.key.qualified(), claim.unwrap_or_default()))
    }

    /// The cluster comes before its node pools, because one that is deleted earlier would drain its nodes.
    async fn request(&mut self, seed: &SeedCluster) -> Result<(), Error> {
        if self.cluster.as_ref().is_some_and(members::is_unclaimed) {
            let latest = seed.api::<DevCluster>().get_opt(&self.key.name).await;
            if latest.map_err(seed.failed("read the cluster"))?.as_ref().and_then(members::claim).is_some() {
                return Err(self.unfinished("not deleted, because it was claimed in the meantime"));
            }
        }
        // A claim without its cluster would be stalled forever. If the command ends here, the cluster follows its claim.
        if let Some(claim) = &self.claim {
            seed.delete(claim).await?;
        }
        // The question can stay open for a long time, in which the policy can change.
        if let Some(cluster) = &mut self.cluster
            && let Some(latest) = seed.delete(cluster).await?
        {
            *cluster = latest;
        }
        if self.is_retained() { Ok(()) } else { self.delete_pools(seed).await }
    }

    async fn delete_pools(&self, seed: &SeedCluster) -> Result<(), Error> {
        for pool in &self.pools {
            seed.delete(pool).await?;
        }
        Ok(())
    }

    async fn wait(&self, seed: &SeedCluster, timeout: Timeout, console: &Console) -> Result<(), Error> {
        if let Some(cluster) = &self.cluster {
            until_deleted(seed, cluster, timeout, console).await?;
        }
        if self.is_retained() {
            self.delete_pools(seed).await?;
        }
        for pool in &self.pools {
            until_deleted(seed, pool, timeout, console).await?;
        }
        Ok(())
    }
}
