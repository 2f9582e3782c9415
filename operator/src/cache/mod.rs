//! Cached objects of all kinds that the operator watches.

mod cluster_pools;
pub mod index;
pub mod live;
mod relist;
pub mod watch;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use index::{
    Index, NO_HOST, cluster_key, cluster_pool_key, host_key, peer_groups_key, pool_key, release_key,
};
use kube::core::DeserializeGuard;
use kube::runtime::reflector::{ObjectRef, Store};
use kube::{Client, Resource, ResourceExt};
use seedbed_crds::{
    ClusterClaim, ClusterPool, ClusterRestore, ClusterSnapshot, ClusterUpgrade, DevCluster, DevMachine,
    DevMachineSpec, HypervisorHost, Kind, KubernetesRelease, LocalReference, NodePool,
};
use watch::SharedWatch;

use crate::error::{ReconcileError, StepKind};
use crate::health::Health;
use crate::kube_ext::metadata;
use crate::resources::{cluster, member, release, restore, snapshot, upgrade};

pub struct SharedWatches {
    pub clusters: SharedWatch<DevCluster>,
    pub pools: SharedWatch<NodePool>,
    pub machines: SharedWatch<DevMachine>,
    pub hosts: SharedWatch<HypervisorHost>,
    pub releases: SharedWatch<KubernetesRelease>,
    /// All upgrades, by their cluster and the version of their target.
    pub upgrades: SharedWatch<ClusterUpgrade>,
    pub snapshots: SharedWatch<ClusterSnapshot>,
    pub restores: SharedWatch<ClusterRestore>,
    pub cluster_pools: SharedWatch<ClusterPool>,
    pub claims: SharedWatch<ClusterClaim>,
}

impl SharedWatches {
    /// Creates all watches, and the future that runs them. It never completes by itself.
    pub fn new(client: &Client) -> (Self, impl Future<Output = ()> + Send + use<>) {
        let (clusters, watch_clusters) = SharedWatch::new(client, |cluster: &DevCluster| {
            let peers = cluster.peers().map(|(namespace, name)| cluster_key(namespace, name));
            let pool =
                member::pool(cluster).map(|pool| cluster_pool_key(&metadata::namespace(cluster), pool));
            let group = cluster
                .spec
                .network
                .peer_group
                .as_ref()
                .map(|_| peer_groups_key(&metadata::namespace(cluster)));
            peers.chain([host_key(cluster.host().unwrap_or(NO_HOST))]).chain(pool).chain(group).collect()
        });
        let (pools, watch_pools) = SharedWatch::new(client, |pool: &NodePool| {
            vec![cluster_key(&metadata::namespace(pool), &pool.spec.cluster_ref.name)]
        });
        let (machines, watch_machines) = SharedWatch::new(client, machine_index_keys);
        let (hosts, watch_hosts) = SharedWatch::new(client, |_| Vec::new());
        let (releases, watch_releases) = SharedWatch::new(client, |_| Vec::new());
        let (upgrades, watch_upgrades) = SharedWatch::new(client, upgrade_index_keys);
        let (snapshots, watch_snapshots) = SharedWatch::new(client, |snapshot: &ClusterSnapshot| {
            let cluster = snapshot.spec.cluster_ref.as_ref();
            let cluster = cluster.map(|cluster| cluster_key(&metadata::namespace(snapshot), &cluster.name));
            snapshot::host(snapshot).map(host_key).into_iter().chain(cluster).collect()
        });
        let (restores, watch_restores) = SharedWatch::new(client, |restore: &ClusterRestore| {
            vec![cluster_key(&metadata::namespace(restore), &restore.spec.cluster_ref.name)]
        });
        let (cluster_pools, watch_cluster_pools) = SharedWatch::new(client, |_| Vec::new());
        let (claims, watch_claims) = SharedWatch::new(client, |claim: &ClusterClaim| {
            vec![cluster_pool_key(&metadata::namespace(claim), &claim.spec.pool_ref.name)]
        });
        let run = async {
            futures::join!(
                watch_clusters,
                watch_pools,
                watch_machines,
                watch_hosts,
                watch_releases,
                watch_upgrades,
                watch_snapshots,
                watch_restores,
                watch_cluster_pools,
                watch_claims,
            );
        };
        (
            Self {
                clusters,
                pools,
                machines,
                hosts,
                releases,
                upgrades,
                snapshots,
                restores,
                cluster_pools,
                claims,
            },
            run,
        )
    }
}

fn machine_index_keys(machine: &DevMachine) -> Vec<String> {
    let namespace = metadata::namespace(machine);
    let spec = &machine.spec;
    let mut keys = vec![cluster_key(&namespace, &spec.cluster_ref.name), host_key(&spec.host_ref.name)];
    keys.extend(spec.pool_ref.as_ref().map(|pool| pool_key(&namespace, &pool.name)));
    keys
}

fn upgrade_index_keys(upgrade: &ClusterUpgrade) -> Vec<String> {
    let spec = &upgrade.spec;
    vec![cluster_key(&metadata::namespace(upgrade), &spec.cluster_ref.name), release_key(&spec.version)]
}

/// The caches of all kinds, with lookups across kinds. An object that does not match its schema is skipped.
pub struct ObjectCaches {
    pub clusters: Store<DeserializeGuard<DevCluster>>,
    pub pools: Store<DeserializeGuard<NodePool>>,
    pub machines: Store<DeserializeGuard<DevMachine>>,
    pub hosts: Store<DeserializeGuard<HypervisorHost>>,
    pub releases: Store<DeserializeGuard<KubernetesRelease>>,
    pub upgrades: Store<DeserializeGuard<ClusterUpgrade>>,
    pub snapshots: Store<DeserializeGuard<ClusterSnapshot>>,
    pub restores: Store<DeserializeGuard<ClusterRestore>>,
    pub cluster_pools: Store<DeserializeGuard<ClusterPool>>,
    pub claims: Store<DeserializeGuard<ClusterClaim>>,
    pub claim_index: Index,
    pub snapshot_index: Index,
    pub restore_index: Index,
    pub cluster_index: Index,
    pub pool_index: Index,
    pub machine_index: Index,
    /// Upgrades by their cluster and the version of their target.
    pub upgrade_index: Index,
    synced: tokio::sync::watch::Sender<bool>,
}

impl ObjectCaches {
    /// Returns the caches that the watches fill.
    pub fn new(watches: &SharedWatches) -> Self {
        Self {
            clusters: watches.clusters.store(),
            pools: watches.pools.store(),
            machines: watches.machines.store(),
            hosts: watches.hosts.store(),
            releases: watches.releases.store(),
            upgrades: watches.upgrades.store(),
            snapshots: watches.snapshots.store(),
            restores: watches.restores.store(),
            cluster_pools: watches.cluster_pools.store(),
            claims: watches.claims.store(),
            claim_index: watches.claims.index(),
            snapshot_index: watches.snapshots.index(),
            restore_index: watches.restores.index(),
            cluster_index: watches.clusters.index(),
            pool_index: watches.pools.index(),
            machine_index: watches.machines.index(),
            upgrade_index: watches.upgrades.index(),
            synced: tokio::sync::watch::Sender::new(false),
        }
    }

    /// Waits until every cache has its first list. Before that, an object that is not in a cache may exist.
    pub async fn wait_for_sync(&self) -> Result<(), ReconcileError> {
        let mut synced = self.synced.subscribe();
        synced
            .wait_for(|synced| *synced)
            .await
            .map(drop)
            .map_err(|e| ReconcileError::step(StepKind::Cache, e))
    }

    /// Returns true if every cache has its first list.
    pub fn is_synced(&self) -> bool {
        *self.synced.borrow()
    }

    /// Waits for the first list of every cache, reports it to `health`, and wakes all callers of
    /// [`Self::wait_for_sync`]. Only this function waits for the stores, because a store wakes only one of
    /// its waiting tasks.
    pub async fn run_sync(&self, health: &Health) {
        let stores: [_; Kind::ALL.len()] = [
            (Kind::DevCluster, self.clusters.wait_until_ready().await.is_ok()),
            (Kind::NodePool, self.pools.wait_until_ready().await.is_ok()),
            (Kind::DevMachine, self.machines.wait_until_ready().await.is_ok()),
            (Kind::HypervisorHost, self.hosts.wait_until_ready().await.is_ok()),
            (Kind::KubernetesRelease, self.releases.wait_until_ready().await.is_ok()),
            (Kind::ClusterUpgrade, self.upgrades.wait_until_ready().await.is_ok()),
            (Kind::ClusterSnapshot, self.snapshots.wait_until_ready().await.is_ok()),
            (Kind::ClusterRestore, self.restores.wait_until_ready().await.is_ok()),
            (Kind::ClusterPool, self.cluster_pools.wait_until_ready().await.is_ok()),
            (Kind::ClusterClaim, self.claims.wait_until_ready().await.is_ok()),
        ];
        let mut all = true;
        for (kind, ready) in stores {
            health.set_synced(kind.singular(), ready);
            all &= ready;
        }
        self.synced.send_replace(all);
    }

    pub fn cluster(&self, namespace: &str, name: &str) -> Option<DevCluster> {
        find(&self.clusters, Some(namespace), name)
    }

    pub fn cluster_uid(&self, namespace: &str, name: &str) -> Option<String> {
        uid_of(&self.clusters, namespace, name)
    }

    pub fn pool_uid(&self, namespace: &str, name: &str) -> Option<String> {
        uid_of(&self.pools, namespace, name)
    }

    pub fn machine_uid(&self, namespace: &str, name: &str) -> Option<String> {
        uid_of(&self.machines, namespace, name)
    }

    pub fn runs_on_host(&self, namespace: &str, machine: &str, host: &str) -> bool {
        let reference = ObjectRef::new(machine).within(namespace);
        self.machines
            .get(&reference)
            .is_some_and(|machine| machine.0.as_ref().is_ok_and(|m| m.spec.host_ref.name == host))
    }

    /// Returns true unless the machine's cluster is hibernated.
    pub fn holds_memory(&self, machine: &DevMachine) -> bool {
        let reference = ObjectRef::new(&machine.spec.cluster_ref.name).within(&metadata::namespace(machine));
        !self.clusters.get(&reference).is_some_and(|found| found.0.as_ref().is_ok_and(cluster::is_hibernated))
    }

    pub fn pool(&self, namespace: &str, name: &str) -> Option<NodePool> {
        find(&self.pools, Some(namespace), name)
    }

    pub fn host(&self, name: &str) -> Option<HypervisorHost> {
        find(&self.hosts, None, name)
    }

    pub fn host_of(&self, cluster: &DevCluster) -> Option<HypervisorHost> {
        self.host(cluster.host()?)
    }

    pub fn all_hosts(&self) -> Vec<HypervisorHost> {
        self.hosts.state().iter().filter_map(|h| h.0.as_ref().ok().cloned()).collect()
    }

    pub fn release(&self, name: &str) -> Option<KubernetesRelease> {
        find(&self.releases, None, name)
    }

    /// Returns the release that the cluster uses for that version: the one in `spec.releaseRef` if it has that
    /// version, else the oldest one. See [`release::find`].
    pub fn release_for(&self, cluster: &DevCluster, version: &str) -> Option<KubernetesRelease> {
        let releases = self.releases.state();
        let preferred = cluster.spec.release_ref.as_ref().map(|release| release.name.as_str());
        release::find(releases.iter().filter_map(|r| r.0.as_ref().ok()), version, preferred).cloned()
    }

    /// Returns the release from which a machine of the cluster boots.
    pub fn release_of_machine(
        &self,
        cluster: &DevCluster,
        spec: &DevMachineSpec,
    ) -> Option<KubernetesRelease> {
        match &spec.release_ref {
            // Its disk and its kernel have to be of the same release.
            Some(release) => self.release(&release.name).filter(|found| found.spec.version == spec.version),
            None => self.release_for(cluster, &spec.version),
        }
    }

    /// Returns a reference to the release that the cluster uses for that version.
    pub fn release_ref(&self, cluster: &DevCluster, version: &str) -> Option<LocalReference> {
        self.release_for(cluster, version).map(|release| LocalReference { name: release.name_any() })
    }

    /// Returns the versions of all releases for the architecture of the hosts, sorted.
    pub fn release_versions(&self) -> Vec<String> {
        let releases = self.releases.state();
        let specs = releases.iter().filter_map(|r| r.0.as_ref().ok()).map(|release| &release.spec);
        let usable = specs.filter(|spec| spec.architecture == release::HOST_ARCHITECTURE);
        let versions: BTreeSet<&String> = usable.map(|spec| &spec.version).collect();
        versions.into_iter().cloned().collect()
    }

    /// Returns the machines that the cluster owns by its UID. Machines of a deleted cluster with the same
    /// name are not among them.
    pub fn machines_of_cluster(&self, cluster: &DevCluster) -> Vec<DevMachine> {
        let uid = metadata::uid(cluster);
        let key = cluster_key(&metadata::namespace(cluster), &metadata::name(cluster));
        self.machines_with_key(&key).filter(|m| metadata::cluster_uid(m) == Some(&uid)).collect()
    }

    /// Returns the machines that the pool owns by its UID.
    pub fn machines_of_pool(&self, pool: &NodePool) -> Vec<DevMachine> {
        let uid = metadata::uid(pool);
        let key = pool_key(&metadata::namespace(pool), &metadata::name(pool));
        self.machines_with_key(&key).filter(|machine| metadata::is_owned_by_pool(machine, &uid)).collect()
    }

    pub fn machines_on_host(&self, host: &str) -> impl Iterator<Item = DevMachine> + use<'_> {
        self.machines_with_key(&host_key(host))
    }

    fn machines_with_key(&self, key: &str) -> impl Iterator<Item = DevMachine> + use<'_> {
        let names = self.machine_index.get(key).into_iter();
        names.filter_map(|(namespace, name)| find(&self.machines, Some(&namespace), &name))
    }

    pub fn clusters_in_peer_groups(&self, namespace: &str) -> Vec<DevCluster> {
        let names = self.cluster_index.get(&peer_groups_key(namespace)).into_iter();
        names.filter_map(|(namespace, name)| self.cluster(&namespace, &name)).collect()
    }

    pub fn pools_of_cluster(&self, cluster: &DevCluster) -> Vec<NodePool> {
        let key = cluster_key(&metadata::namespace(cluster), &metadata::name(cluster));
        let names = self.pool_index.get(&key).into_iter();
        names.filter_map(|(namespace, name)| self.pool(&namespace, &name)).collect()
    }

    /// Returns the names of the nodes in those pools of the cluster that match `filter`, each with the
    /// name of its pool.
    pub fn nodes_by_pool(
        &self,
        cluster: &DevCluster,
        filter: impl Fn(&NodePool) -> bool,
    ) -> BTreeMap<String, String> {
        let mut pools = self.pools_of_cluster(cluster);
        pools.retain(filter);
        let names_of =
            |pool: &NodePool| self.machines_of_pool(pool).into_iter().map(|m| m.node_name().to_owned());
        pools.iter().flat_map(|pool| names_of(pool).map(|machine| (machine, pool.name_any()))).collect()
    }

    pub fn upgrades_of(
        &self,
        namespace: &str,
        cluster: &str,
    ) -> impl Iterator<Item = ClusterUpgrade> + use<'_> {
        let names = self.upgrade_index.get(&cluster_key(namespace, cluster)).into_iter();
        names.filter_map(|(namespace, name)| find(&self.upgrades, Some(&namespace), &name))
    }

    /// Returns true if the name is taken, even by an upgrade that cannot be deserialized.
    pub fn has_upgrade(&self, namespace: &str, name: &str) -> bool {
        self.upgrades.get(&ObjectRef::new(name).within(namespace)).is_some()
    }

    /// Returns the cluster's upgrade that was started and has not completed, as far as the cache knows.
    pub fn active_upgrade(&self, cluster: &DevCluster) -> Option<ClusterUpgrade> {
        self.upgrades_of(&metadata::namespace(cluster), &metadata::name(cluster))
            .find(|found| upgrade::is_active(found, &metadata::uid(cluster)))
    }

    pub fn snapshot(&self, namespace: &str, name: &str) -> Option<ClusterSnapshot> {
        find(&self.snapshots, Some(namespace), name)
    }

    /// Returns the final snapshots of this cluster and of earlier ones with its name that are not being deleted, the newest first.
    pub fn final_snapshots(&self, cluster: &DevCluster) -> Vec<ClusterSnapshot> {
        let key = cluster_key(&metadata::namespace(cluster), &metadata::name(cluster));
        let names = self.snapshot_index.get(&key).into_iter();
        let mut found: Vec<_> =
            names.filter_map(|(namespace, name)| self.snapshot(&namespace, &name)).collect();
        found.retain(|found| snapshot::is_final(found) && found.metadata.deletion_timestamp.is_none());
        found.sort_by_key(|found| std::cmp::Reverse(found.creation_timestamp()));
        found
    }

    /// Returns the bytes that all snapshots on the host count for.
    pub fn snapshot_bytes(&self, host: &str) -> u64 {
        let names = self.snapshot_index.get(&host_key(host)).into_iter();
        names.filter_map(|(namespace, name)| snapshot::size_bytes(&self.snapshot(&namespace, &name)?)).sum()
    }

    pub fn restores_of(&self, cluster: &DevCluster) -> impl Iterator<Item = ClusterRestore> + use<'_> {
        let key = cluster_key(&metadata::namespace(cluster), &metadata::name(cluster));
        let names = self.restore_index.get(&key).into_iter();
        names.filter_map(|(namespace, name)| find(&self.restores, Some(&namespace), &name))
    }

    /// Returns a restore that could start, and waits for another operation on the cluster.
    pub fn queued_restore(&self, cluster: &DevCluster) -> Option<ClusterRestore> {
        self.restores_of(cluster).find(restore::is_queued)
    }

    /// Returns the restores that have started and not ended on the host, each with its cluster.
    pub fn active_restores_on(&self, host: &str) -> Vec<(ClusterRestore, DevCluster)> {
        let all = self.restores.state();
        let active = all
            .iter()
            .filter_map(|found| found.0.as_ref().ok())
            .filter(|found| restore::stage(found).is_some());
        let with_cluster = active.filter_map(|found| {
            let cluster = self.cluster(&metadata::namespace(found), &found.spec.cluster_ref.name)?;
            (cluster.host() == Some(host)).then(|| (found.clone(), cluster))
        });
        with_cluster.collect()
    }

    /// Returns the cluster's restore that has started and not ended, as far as the cache knows.
    pub fn active_restore(&self, cluster: &DevCluster) -> Option<ClusterRestore> {
        self.restores_of(cluster).find(|found| {
            restore::stage(found).is_some() && restore::started_on(found) == cluster.metadata.uid.as_deref()
        })
    }
}

/// A cached object that is not copied.
pub type Shared<K> = Arc<DeserializeGuard<K>>;

pub fn readable<K>(objects: &[Shared<K>]) -> impl Iterator<Item = &K> + Clone {
    objects.iter().filter_map(|object| object.0.as_ref().ok())
}

fn find<K>(store: &Store<DeserializeGuard<K>>, namespace: Option<&str>, name: &str) -> Option<K>
where
    K: Resource<DynamicType = ()> + Clone + 'static,
{
    let mut reference = ObjectRef::<DeserializeGuard<K>>::new(name);
    if let Some(namespace) = namespace {
        reference = reference.within(namespace);
    }
    store.get(&reference).and_then(|object| object.0.as_ref().ok().cloned())
}

fn uid_of<K>(store: &Store<DeserializeGuard<K>>, namespace: &str, name: &str) -> Option<String>
where
    K: Resource<DynamicType = ()> + Clone + 'static,
{
    let reference = ObjectRef::<DeserializeGuard<K>>::new(name).within(namespace);
    store.get(&reference)?.meta().uid.clone()
}
