//! State of the health checks `/livez` and `/readyz`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use crate::runtime::Clock;

/// Duration after which a reconcile counts as stuck. A reconcile never waits for a guest.
const MAX_RECONCILE_DURATION: Duration = Duration::from_mins(10);
/// Maximum time between two checks of the Lease. The election checks it every two seconds, and a check takes
/// at most ten.
const MAX_ELECTION_PAUSE: Duration = Duration::from_mins(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// The instance connects to the API server and checks the CRDs.
    Starting,
    /// Another instance is the leader. This one is ready to take over.
    Standby,
    /// The instance holds the Lease and runs the controllers.
    Leader,
    /// The instance is shutting down.
    Stopping,
}

#[derive(Debug)]
pub struct Health {
    clock: Arc<dyn Clock>,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    role: Role,
    /// Time of the last check of the Lease.
    election_checked: Option<Duration>,
    /// Whether the cache is filled, by controller.
    synced: BTreeMap<&'static str, bool>,
    /// Object and start time of each running reconcile.
    reconciles: BTreeMap<u64, (String, Duration)>,
    next_id: u64,
}

impl Health {
    /// Creates the state of a starting operator.
    pub fn new(clock: Arc<dyn Clock>) -> Self {
        let state = State {
            role: Role::Starting,
            election_checked: None,
            synced: BTreeMap::new(),
            reconciles: BTreeMap::new(),
            next_id: 0,
        };
        Self { clock, state: Mutex::new(state) }
    }

    pub fn set_role(&self, role: Role) {
        self.lock().role = role;
    }

    /// Records a check of the Lease, whatever its result is.
    pub fn record_election_check(&self) {
        let now = self.clock.elapsed();
        self.lock().election_checked = Some(now);
    }

    /// Records whether a controller's cache is filled. A leader is ready after all caches are filled.
    pub fn set_synced(&self, controller: &'static str, synced: bool) {
        self.lock().synced.insert(controller, synced);
    }

    /// Records a reconcile that runs until the guard is dropped.
    pub fn start_reconcile(self: &Arc<Self>, object: String) -> ReconcileGuard {
        let now = self.clock.elapsed();
        let mut state = self.lock();
        let id = state.next_id;
        state.next_id += 1;
        state.reconciles.insert(id, (object, now));
        ReconcileGuard { health: self.clone(), id }
    }

    /// Returns an error if a reconcile or the leader election is stuck.
    pub fn live(&self) -> Result<(), String> {
        let now = self.clock.elapsed();
        let state = self.lock();
        let is_stuck = |start: &Duration| now.saturating_sub(*start) > MAX_RECONCILE_DURATION;
        if let Some((object, start)) = state.reconciles.values().find(|(_, start)| is_stuck(start)) {
            return Err(format!(
                "the reconcile of {object} has been running for {} s",
                now.saturating_sub(*start).as_secs()
            ));
        }
        let in_election = matches!(state.role, Role::Standby | Role::Leader);
        match state.election_checked {
            Some(at) if in_election && now.saturating_sub(at) > MAX_ELECTION_PAUSE => Err(format!(
                "leader election has not checked its Lease for {} s",
                now.saturating_sub(at).as_secs()
            )),
            _ => Ok(()),
        }
    }

    /// Returns the role if this instance works or can take over, otherwise what it waits for.
    pub fn ready(&self) -> Result<&'static str, String> {
        let state = self.lock();
        match state.role {
            Role::Starting => Err("starting: waiting for the API server and the CRDs".to_owned()),
            Role::Stopping => Err("stopping".to_owned()),
            Role::Standby => Ok("standby: another replica holds the Lease"),
            Role::Leader => match state.synced.iter().find(|(_, synced)| !**synced) {
                Some((controller, _)) => {
                    Err(format!("the cache of controller {controller} is not filled yet"))
                }
                None => Ok("leader"),
            },
        }
    }

    fn lock(&self) -> parking_lot::MutexGuard<'_, State> {
        self.state.lock()
    }
}

/// Marks a reconcile as running until it is dropped.
#[derive(Debug)]
pub struct ReconcileGuard {
    health: Arc<Health>,
    id: u64,
}

impl Drop for ReconcileGuard {
    fn drop(&mut self) {
        self.health.lock().reconciles.remove(&self.id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::virtual_clock;

    #[tokio::test(start_paused = true)]
    async fn stuck_reconcile_is_not_live() {
        let health = Arc::new(Health::new(virtual_clock()));
        let guard = health.start_reconcile("DevCluster default/demo".into());
        assert_eq!(health.live(), Ok(()));
        tokio::time::advance(MAX_RECONCILE_DURATION + Duration::from_secs(1)).await;
        assert!(health.live().unwrap_err().contains("DevCluster default/demo"));
        drop(guard);
        assert_eq!(health.live(), Ok(()));
    }

    #[tokio::test(start_paused = true)]
    async fn leader_is_ready_when_all_caches_are_filled() {
        let health = Health::new(virtual_clock());
        assert!(health.ready().is_err());
        health.set_role(Role::Standby);
        assert!(health.ready().is_ok());
        health.set_synced("devcluster", false);
        health.set_synced("nodepool", true);
        health.set_role(Role::Leader);
        assert!(health.ready().unwrap_err().contains("devcluster"));
        health.set_synced("devcluster", true);
        assert_eq!(health.ready(), Ok("leader"));
    }

    #[tokio::test(start_paused = true)]
    async fn stuck_election_is_not_live() {
        let health = Health::new(virtual_clock());
        health.set_role(Role::Leader);
        health.record_election_check();
        tokio::time::advance(MAX_ELECTION_PAUSE + Duration::from_secs(1)).await;
        assert!(health.live().is_err());
        health.record_election_check();
        assert_eq!(health.live(), Ok(()));
    }
}
