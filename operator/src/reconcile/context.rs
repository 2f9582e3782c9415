//! The context of the controllers.
//!
//! A controller reads the clock, sleeps, spawns tasks and draws random numbers only through its context, so
//! that the simulation can replace all of that.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use seedbed_hypervisor::Owner;
use seedbed_planner::conditions::ConditionUpdate;

use crate::cache::ObjectCaches;
use crate::child::ChildClusters;
use crate::cluster_state::ClusterState;
use crate::cluster_state::access::ChildClients;
use crate::health::Health;
use crate::hosts::Hosts;
use crate::hosts::uploads::Uploads;
use crate::kube_ext::events::EventRecorder;
use crate::metrics::Metrics;
use crate::reconcile::backoff::Backoff;
use crate::reconcile::status_writer::StatusWriter;
use crate::reconcile::write_tracker::WriteTracker;
use crate::resources::component_error::ComponentError;
use crate::resources::volumes::VolumeReport;
use crate::runtime::broadcaster::Broadcaster;
use crate::runtime::keyed_mutex::KeyedMutex;
use crate::runtime::ttl_cache::TtlCache;
use crate::runtime::uptime::Uptime;
use crate::runtime::{Clock, Randomness, Settings, Tasks};

/// The services that start-up, or the simulation, creates for the controllers.
#[derive(Clone)]
pub struct Services {
    pub client: kube::Client,
    /// The UID of the seed cluster. It is stored on hosts, which several seed clusters can use.
    pub seed_uid: String,
    /// Wall clock and monotonic clock.
    pub clock: Arc<dyn Clock>,
    /// Source of randomness; seeded in simulations.
    pub random: Arc<dyn Randomness>,
    /// Starts background tasks.
    pub tasks: Arc<dyn Tasks>,
    /// Connections to hosts.
    pub hosts: Arc<dyn Hosts>,
    /// Uploads of release files to hosts.
    pub uploads: Arc<Uploads>,
    /// Clients and watches of child clusters.
    pub child_clusters: Arc<dyn ChildClusters>,
    /// Publishes Kubernetes events.
    pub events: EventRecorder,
    pub metrics: Arc<Metrics>,
    /// State of `/livez` and `/readyz`.
    pub health: Arc<Health>,
    /// Delays after failures.
    pub backoff: Arc<Backoff>,
    /// Settings from the command line.
    pub settings: Settings,
}

/// The services, and the state that the controllers of several kinds share.
pub struct ControllerContext {
    pub client: kube::Client,
    /// The UID of the seed cluster. It is stored on hosts, which several seed clusters can use.
    pub seed_uid: String,
    /// Wall clock and monotonic clock.
    pub clock: Arc<dyn Clock>,
    /// Source of randomness; seeded in simulations.
    pub random: Arc<dyn Randomness>,
    /// Connections to hosts.
    pub hosts: Arc<dyn Hosts>,
    /// Uploads of release files to hosts.
    pub uploads: Arc<Uploads>,
    /// Clients and watches of child clusters.
    pub child_clusters: Arc<dyn ChildClusters>,
    /// Publishes Kubernetes events.
    pub events: EventRecorder,
    pub metrics: Arc<Metrics>,
    /// State of `/livez` and `/readyz`.
    pub health: Arc<Health>,
    /// Delays after failures.
    pub backoff: Arc<Backoff>,
    /// Settings from the command line.
    pub settings: Settings,
    pub uptime: Uptime,
    /// Watched objects of all kinds.
    pub caches: ObjectCaches,
    pub cluster_state: Arc<ClusterState>,
    pub child_clients: ChildClients,
    /// Latest written versions of objects.
    pub writes: Arc<WriteTracker>,
    /// Writes statuses and publishes changed conditions as events.
    pub statuses: StatusWriter,
    /// Owners of domains and networks that changed on a host without an event. The host controller sends,
    /// others subscribe.
    pub host_changes: Broadcaster<Owner>,
    /// When each machine's guest was last asked for errors of its components, and its answer.
    pub component_errors: TtlCache<(Duration, Option<ComponentError>)>,
    /// When the API server of each cluster was last asked about its OIDC issuers, and the result.
    pub issuer_checks: TtlCache<(Duration, ConditionUpdate)>,
    /// What the controller of volumes last found, by the cluster's UID. The cluster's own controller writes it to the status.
    pub volume_reports: TtlCache<Arc<VolumeReport>>,
    /// Locked by the cluster's UID while its volumes are changed or copied.
    pub volume_locks: KeyedMutex<()>,
    /// Locked by the cluster's UID while a snapshot has paused its guests to save their memory.
    pub paused_guests: KeyedMutex<()>,
    /// When each cluster without a host was first seen, and the host that was chosen for it, which the cache may not show yet.
    pub placements: Mutex<TtlCache<(Duration, Option<String>)>>,
    /// The clusters that have just got their memory back, which the cache may not show yet.
    pub waking: Mutex<TtlCache<()>>,
}

impl ControllerContext {
    /// Creates the shared state of all controllers.
    pub fn new(services: &Services, caches: ObjectCaches) -> Self {
        let Services {
            client,
            seed_uid,
            clock,
            random,
            tasks: _,
            hosts,
            uploads,
            child_clusters,
            events,
            metrics,
            health,
            backoff,
            settings,
        } = services.clone();
        let cluster_state = Arc::new(ClusterState::new(client.clone(), clock.clone()));
        let writes = Arc::new(WriteTracker::new(clock.clone()));
        Self {
            child_clients: ChildClients::new(cluster_state.clone(), child_clusters.clone(), clock.clone()),
            statuses: StatusWriter::new(clock.clone(), events.clone(), writes.clone()),
            uptime: Uptime::new(clock.now(), clock.elapsed()),
            host_changes: Broadcaster::default(),
            component_errors: TtlCache::default(),
            issuer_checks: TtlCache::default(),
            volume_reports: TtlCache::default(),
            volume_locks: KeyedMutex::default(),
            paused_guests: KeyedMutex::default(),
            placements: Mutex::default(),
            waking: Mutex::default(),
            cluster_state,
            writes,
            caches,
            client,
            seed_uid,
            clock,
            random,
            hosts,
            uploads,
            child_clusters,
            events,
            metrics,
            health,
            backoff,
            settings,
        }
    }
}
