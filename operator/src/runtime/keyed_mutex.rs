//! One asynchronous lock for each key.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::OwnedMutexGuard;

/// A value for each key. One task at a time can hold the value of a key.
#[derive(Debug)]
pub struct KeyedMutex<T>(Mutex<HashMap<String, Arc<tokio::sync::Mutex<T>>>>);

impl<T> Default for KeyedMutex<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T: Default> KeyedMutex<T> {
    /// Locks the value of the key. Waits while another task holds it.
    pub async fn lock(&self, key: &str) -> OwnedMutexGuard<T> {
        let value = {
            let mut values = self.0.lock();
            values.entry(key.to_owned()).or_default().clone()
        };
        value.lock_owned().await
    }

    pub fn is_locked(&self, key: &str) -> bool {
        self.0.lock().get(key).is_some_and(|value| value.try_lock().is_err())
    }

    /// Removes the value of a deleted object.
    pub fn remove(&self, key: &str) {
        self.0.lock().remove(key);
    }
}
