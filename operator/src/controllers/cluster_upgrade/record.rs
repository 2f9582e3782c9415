//! The record of a started upgrade: one copy in its status, and one in the upgrade journal of its cluster.

use kube::Client;
use seedbed_crds::ClusterUpgrade;

use crate::cluster_state::lock::{self, LockState};
use crate::error::ReconcileError;
use crate::resources::upgrade::JournalEntry;

/// What is recorded of an upgrade.
pub enum UpgradeRecord {
    /// Nothing; with the operation that holds the cluster's lock.
    None(Option<String>),
    /// The upgrade has completed.
    Finished(JournalEntry),
    /// The upgrade was started and has not completed.
    Active(ActiveUpgrade),
}

/// An upgrade that was started and has not completed.
pub struct ActiveUpgrade {
    /// The newer copy.
    pub entry: JournalEntry,
    /// The state of the other copy.
    pub journal: JournalState,
}

/// State of the upgrade journal for an active upgrade.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum JournalState {
    Ours {
        /// Resource version of the journal.
        version: Option<String>,
        /// False if the status is newer.
        is_latest: bool,
    },
    /// The journal was deleted.
    Missing,
    /// That other operation holds the lock.
    HeldBy(String),
}

/// Loads the newer of the two copies. A backup may have restored an old status, a status may be lost, and a
/// user can delete the journal.
pub async fn load(upgrade: &ClusterUpgrade, client: &Client) -> Result<UpgradeRecord, ReconcileError> {
    let status = JournalEntry::from_status(upgrade);
    if let Some(entry) = status.clone().filter(|entry| entry.upgrade_state().outcome().is_some()) {
        return Ok(UpgradeRecord::Finished(entry));
    }
    let (entry, journal) = match (status, lock::state(client, upgrade).await?) {
        (status, LockState::Ours(entry, version)) => {
            let newer = status.filter(|status| status.transitions > entry.transitions);
            let is_latest = newer.is_none();
            (newer.unwrap_or(*entry), JournalState::Ours { version, is_latest })
        }
        (None, LockState::Free) => return Ok(UpgradeRecord::None(None)),
        (None, LockState::HeldBy(other)) => return Ok(UpgradeRecord::None(Some(other))),
        (Some(status), LockState::Free) => (status, JournalState::Missing),
        (Some(status), LockState::HeldBy(other)) => (status, JournalState::HeldBy(other)),
    };
    Ok(UpgradeRecord::Active(ActiveUpgrade { entry, journal }))
}
