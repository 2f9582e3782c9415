//! A cache whose entries expire after a fixed time.
//!
//! Callers pass the time, so that the simulation controls it. `moka` and similar crates read the system
//! clock. The operator caches only
//! objects that nobody else writes, and never data that decides whether something may be destroyed. After the
//! time to live it reads the
//! object again and finds what somebody else changed.

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::Mutex;

/// Time to live of an entry, unless the cache has its own.
const DEFAULT_TTL: Duration = Duration::from_mins(10);

/// Values by a UID or name. Entries expire after a time to live.
#[derive(Debug)]
pub struct TtlCache<T> {
    ttl: Duration,
    entries: Mutex<Entries<T>>,
}

#[derive(Debug)]
struct Entries<T> {
    /// Each value with the time of its insertion.
    values: HashMap<String, (Duration, T)>,
    last_sweep: Duration,
}

impl<T> Default for TtlCache<T> {
    fn default() -> Self {
        Self::with_ttl(DEFAULT_TTL)
    }
}

impl<T> TtlCache<T> {
    /// Creates a cache whose entries expire after `ttl`.
    pub fn with_ttl(ttl: Duration) -> Self {
        Self { ttl, entries: Mutex::new(Entries { values: HashMap::new(), last_sweep: Duration::ZERO }) }
    }

    /// Inserts the value, or replaces the old one. `now` is the time since a fixed moment.
    pub fn insert(&self, key: &str, value: T, now: Duration) {
        let mut entries = self.lock();
        if now.saturating_sub(entries.last_sweep) > self.ttl {
            entries.last_sweep = now;
            let ttl = self.ttl;
            entries.values.retain(|_, (at, _)| now.saturating_sub(*at) < ttl);
        }
        entries.values.insert(key.to_owned(), (now, value));
    }

    pub fn remove(&self, key: &str) {
        self.lock().values.remove(key);
    }

    fn lock(&self) -> parking_lot::MutexGuard<'_, Entries<T>> {
        self.entries.lock()
    }
}

impl<T: Clone> TtlCache<T> {
    /// Returns the value unless it has expired.
    pub fn get(&self, key: &str, now: Duration) -> Option<T> {
        let entries = self.lock();
        let (at, value) = entries.values.get(key)?;
        (now.saturating_sub(*at) < self.ttl).then(|| value.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_expire_after_their_time_to_live() {
        let cache = TtlCache::with_ttl(Duration::from_secs(10));
        let at = Duration::from_secs;
        cache.insert("a", 1, at(100));
        assert_eq!(cache.get("a", at(109)), Some(1));
        assert_eq!(cache.get("a", at(110)), None);
        assert_eq!(cache.get("b", at(100)), None);
        cache.insert("b", 2, at(111));
        assert_eq!(cache.lock().values.len(), 1, "an insertion removes expired entries");
        assert_eq!(cache.get("b", at(111)), Some(2));
        cache.remove("b");
        assert_eq!(cache.get("b", at(111)), None);
    }
}
