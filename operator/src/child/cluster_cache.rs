//! Caches one client and one set of watches for each child cluster.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use futures::StreamExt;
use futures::future::{AbortHandle, abortable};
use futures::stream::BoxStream;
use kube::Client;
use tokio::sync::Notify;

use crate::child::kube_child_cluster::KubeChildCluster;
use crate::child::watch::{ClusterWatcher, WatchState};
use crate::child::{
    ChildCluster, ChildClusterError, ChildClusters, ClusterCredentials, ClusterKey, EtcdClient,
};
use crate::runtime::broadcaster::Broadcaster;
use crate::runtime::{Clock, Tasks};

/// Creates a client of a child cluster.
type Connect =
    Box<dyn Fn(&ClusterKey, &ClusterCredentials) -> Result<Client, ChildClusterError> + Send + Sync>;

/// One client and one set of watches for each child cluster, created on first use.
pub struct ClusterCache {
    clock: Arc<dyn Clock>,
    tasks: Arc<dyn Tasks>,
    connect: Connect,
    connections: Mutex<HashMap<ClusterKey, Connection>>,
    triggers: Broadcaster<ClusterKey>,
}

struct Connection {
    credentials: ClusterCredentials,
    cluster: Arc<KubeChildCluster>,
    watcher: AbortHandle,
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.watcher.abort();
    }
}

impl ClusterCache {
    /// Creates an empty cache. The clients that `connect` returns must have a timeout.
    pub fn new(
        clock: Arc<dyn Clock>,
        tasks: Arc<dyn Tasks>,
        connect: impl Fn(&ClusterKey, &ClusterCredentials) -> Result<Client, ChildClusterError>
        + Send
        + Sync
        + 'static,
    ) -> Self {
        Self {
            clock,
            tasks,
            connect: Box::new(connect),
            connections: Mutex::default(),
            triggers: Broadcaster::default(),
        }
    }

    fn connect(
        &self,
        key: &ClusterKey,
        credentials: &ClusterCredentials,
    ) -> Result<Connection, ChildClusterError> {
        let client = (self.connect)(key, credentials)?;
        let state = Arc::new(Mutex::new(WatchState::default()));
        let resync = Arc::new(Notify::new());
        let watcher = ClusterWatcher {
            key: key.clone(),
            client: client.clone(),
            state: state.clone(),
            resync: resync.clone(),
            clock: self.clock.clone(),
            triggers: self.triggers.clone(),
        };
        let (work, watcher) = abortable(watcher.run());
        self.tasks.spawn(
            "child-watch",
            Box::pin(async move {
                // An error means that the watches were aborted, because the cluster was disconnected.
                let _ = work.await;
            }),
        );
        let cluster = Arc::new(KubeChildCluster::new(key.clone(), client, state, resync));
        Ok(Connection { credentials: credentials.clone(), cluster, watcher })
    }
}

impl ChildClusters for ClusterCache {
    fn cluster(
        &self,
        key: &ClusterKey,
        credentials: &ClusterCredentials,
    ) -> Result<Arc<dyn ChildCluster>, ChildClusterError> {
        let mut connections = self.connections.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = connections.get(key).filter(|known| known.credentials == *credentials) {
            return Ok(known.cluster.clone());
        }
        let connection = self.connect(key, credentials)?;
        let cluster = connection.cluster.clone();
        connections.insert(key.clone(), connection);
        Ok(cluster)
    }

    fn etcd(
        &self,
        key: &ClusterKey,
        members: &[(String, ClusterCredentials)],
    ) -> Result<EtcdClient, ChildClusterError> {
        let connect = |(address, credentials): &(String, ClusterCredentials)| {
            Ok((address.clone(), (self.connect)(key, credentials)?))
        };
        Ok(EtcdClient::new(key.clone(), members.iter().map(connect).collect::<Result<_, _>>()?))
    }

    fn disconnect(&self, key: &ClusterKey) {
        self.connections.lock().unwrap_or_else(PoisonError::into_inner).remove(key);
    }

    fn triggers(&self) -> BoxStream<'static, ClusterKey> {
        self.triggers.subscribe().boxed()
    }
}
