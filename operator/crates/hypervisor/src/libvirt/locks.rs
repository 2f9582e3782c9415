//! Locks that the calls of this process share.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use parking_lot::Mutex;

/// Names of the volumes that this process is writing. Clones share the set.
#[derive(Debug, Clone, Default)]
pub(super) struct VolumeLocks(Arc<Mutex<HashSet<String>>>);

/// Prevents other calls of this process from writing the volume, until it is dropped.
#[derive(Debug)]
pub(super) struct VolumeLock {
    name: String,
    locks: VolumeLocks,
}

impl VolumeLocks {
    /// Locks the volume. Returns `None` if it is locked.
    pub(super) fn try_lock(&self, name: &str) -> Option<VolumeLock> {
        let mut names = self.0.lock();
        names.insert(name.to_owned()).then(|| VolumeLock { name: name.to_owned(), locks: self.clone() })
    }
}

impl Drop for VolumeLock {
    fn drop(&mut self) {
        let mut names = self.locks.0.lock();
        names.remove(&self.name);
    }
}

/// One lock per domain, because all responses of a guest agent arrive on the same console.
#[derive(Debug, Clone, Default)]
pub(super) struct Consoles(Arc<Mutex<HashMap<String, Arc<Mutex<()>>>>>);

impl Consoles {
    pub(super) fn of(&self, domain: &str) -> Arc<Mutex<()>> {
        let mut consoles = self.0.lock();
        // The other locks are unused if nothing else refers to them.
        consoles.retain(|name, lock| name == domain || Arc::strong_count(lock) > 1);
        Arc::clone(consoles.entry(domain.to_owned()).or_default())
    }
}
