//! A concurrency limit that keeps one activity from taking all of a shared resource.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use tokio::sync::{AcquireError, OwnedSemaphorePermit, Semaphore};

/// Permits that all keys share, plus a reserve for each key that no other key can take.
#[derive(Debug)]
pub(crate) struct Bulkhead<K> {
    shared: Arc<Semaphore>,
    reserved_per_key: usize,
    /// A reserve lives only as long as one of its permits is held or awaited.
    reserves: Mutex<HashMap<K, Weak<Semaphore>>>,
}

impl<K: Eq + Hash> Bulkhead<K> {
    pub(crate) fn new(shared: usize, reserved_per_key: usize) -> Self {
        Self {
            shared: Arc::new(Semaphore::new(shared)),
            reserved_per_key,
            reserves: Mutex::default(),
        }
    }

    /// Waits for a shared permit or for one of the key's own, whichever is free first. Cancel safe.
    pub(crate) async fn acquire(&self, key: K) -> Result<OwnedSemaphorePermit, AcquireError> {
        tokio::select! {
            biased;
            permit = Arc::clone(&self.shared).acquire_owned() => permit,
            permit = async { self.reserve(key).acquire_owned().await } => permit,
        }
    }

    /// Takes a permit without waiting. `key` is evaluated only when the shared permits have run
    /// out.
    pub(crate) fn try_acquire(&self, key: impl FnOnce() -> K) -> Option<OwnedSemaphorePermit> {
        Arc::clone(&self.shared)
            .try_acquire_owned()
            .or_else(|_none| self.reserve(key()).try_acquire_owned())
            .ok()
    }

    fn reserve(&self, key: K) -> Arc<Semaphore> {
        let mut reserves = self.reserves.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(reserve) = reserves.get(&key).and_then(Weak::upgrade) {
            return reserve;
        }

        reserves.retain(|_, reserve| reserve.strong_count() > 0);
        let reserve = Arc::new(Semaphore::new(self.reserved_per_key));
        reserves.insert(key, Arc::downgrade(&reserve));
        reserve
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_saturated_key_leaves_other_keys_their_reserve() {
        let bulkhead = Bulkhead::new(3, 2);
        let take_all =
            |key| std::iter::from_fn(|| bulkhead.try_acquire(|| key)).collect::<Vec<_>>();
        let held = take_all("a");
        assert_eq!((held.len(), take_all("b").len()), (5, 2));

        drop(held);
        assert_eq!(take_all("c").len(), 5);
        assert_eq!(bulkhead.reserves.lock().unwrap().len(), 1);
    }
}
