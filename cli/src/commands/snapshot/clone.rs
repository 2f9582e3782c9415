//! The command `cluster clone`.

use ipnet::Ipv4Net;
use kube::ResourceExt;
use seedbed_crds::{
    ClusterSource, DeletionPolicy, DevCluster, LocalReference, NodePool, NodePoolSpec, PoolSource,
    conditions::condition,
};
use seedbed_planner::snapshot::Contents;

use super::objects::{contents, create, delete, take, with_time};
use crate::{
    args::CloneArgs, console::Console, error::Error, objects::Key, seed_cluster::SeedCluster, waiting::Waiter,
};

pub(crate) async fn clone(seed: &SeedCluster, args: &CloneArgs, console: &Console) -> Result<(), Error> {
    console.go_live();
    let name = &args.name;
    if seed.api::<DevCluster>().get_opt(name).await.map_err(seed.failed("read the cluster"))?.is_some() {
        return Err(Error::unexpected(
            "the name of the clone",
            format!("DevCluster {}/{name}", seed.namespace()),
            "a name that is free",
        ));
    }
    let given = args.source.strip_prefix("snapshot/");
    let snapshot = match given {
        Some(snapshot) => seed.get(snapshot).await?,
        None => take(seed, &args.source, &with_time(&args.source), args.wait, console).await?,
    };
    let created = async {
        let (contents, _) = contents(seed, &snapshot).await?;
        let cluster = cluster(&contents, &snapshot.name_any(), name, args.node_cidr);
        if let Some(why) = contents.mismatch(&cluster.spec, &contents.host) {
            let (object, message) = if contents.is_partial() {
                (Key::of(&snapshot).for_kubectl(), why)
            } else {
                (format!("the clone {name}"), format!("{why}: set --node-cidr"))
            };
            return Err(Error::Unfinished { object, message });
        }
        let pools: Vec<_> =
            contents.pools.iter().map(|(old, spec)| pool(&contents, old, spec, name)).collect();
        for pool in &pools {
            if seed
                .api::<NodePool>()
                .get_opt(&pool.name_any())
                .await
                .map_err(seed.failed("read a pool"))?
                .is_some()
            {
                let found = format!("NodePool {}, which the clone needs", pool.name_any());
                return Err(Error::unexpected(
                    "the name of the clone",
                    found,
                    "another name, or that you delete this pool",
                ));
            }
        }
        Ok((create(seed, &cluster).await?, pools))
    };
    let created = created.await;
    let is_temporary = given.is_none() && !args.keep_snapshot;
    if created.is_err() && is_temporary {
        delete(seed, &snapshot.name_any(), args.wait, console).await?;
    }
    let (cluster, pools) = created?;
    let mut objects = vec![format!("DevCluster {name}")];
    for pool in &pools {
        objects.push(format!("NodePool {}", create(seed, pool).await?.name_any()));
    }
    console.print_step("created", &objects.join(", "));
    let key = Key::of(&cluster);
    let pools = pools.iter().map(|pool| Key::new::<NodePool>(&key.namespace, &pool.name_any()));
    let keys: Vec<Key> = pools.chain([key.clone()]).collect();
    Waiter { seed, minutes: args.wait.timeout.into(), console }.until(&keys, condition::READY).await?;
    if is_temporary {
        delete(seed, &snapshot.name_any(), args.wait, console).await?;
    }
    console.print_step(
        "ready",
        &format!("{}; `kubectl seedbed contexts` adds the context {}", key.qualified(), key.context()),
    );
    Ok(())
}

/// Returns the cluster of the snapshot without what only one cluster can have, and without requests that were meant for the source.
fn cluster(contents: &Contents, snapshot: &str, name: &str, node_cidr: Option<Ipv4Net>) -> DevCluster {
    let mut spec = contents.cluster.clone();
    spec.source = Some(ClusterSource { snapshot_ref: LocalReference { name: snapshot.to_owned() } });
    (spec.host_ref, spec.host_selector) = (Some(LocalReference { name: contents.host.clone() }), None);
    (spec.network.node_cidr, spec.control_plane_endpoint) = (node_cidr.map(|cidr| cidr.to_string()), None);
    (spec.paused, spec.power_state, spec.control_plane.recover_from) = (false, None, None);
    spec.ports.clear();
    spec.network.peers.clear();
    spec.deletion_policy = DeletionPolicy::Delete;
    if spec.version != contents.version {
        (spec.version, spec.release_ref) = (contents.version.clone(), None);
    }
    DevCluster::new(name, spec)
}

/// Returns the pool of the clone that takes the workers of this pool of the snapshot.
pub(super) fn pool(contents: &Contents, old: &str, spec: &NodePoolSpec, cluster: &str) -> NodePool {
    let suffix = old.strip_prefix(&format!("{}-", contents.name)).unwrap_or(old);
    let source = Some(PoolSource { pool: old.to_owned() });
    NodePool::new(
        &format!("{cluster}-{suffix}"),
        NodePoolSpec { cluster_ref: LocalReference { name: cluster.to_owned() }, source, ..spec.clone() },
    )
}
