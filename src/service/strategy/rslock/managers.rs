//! Replaces the crate's `LockManager` when its connections have gone silent.
//!
//! The crate reconnects only after an error that ends a connection, and a timeout is not one. It
//! hides the errors of single servers, so only the duration of a call shows that one has timed out.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use flashlock_platform::PROBE_TAG;
use redis::ConnectionInfo;
use rslock::LockManager;
use tokio::sync::Semaphore;
use uuid::Uuid;

use super::RETRY;

/// The default response timeout of the `redis` crate, which `rslock` does not let us change.
pub(super) const RESPONSE_TIMEOUT: Duration = Duration::from_millis(500);
/// The lease of a probe's lock. It outlasts the timeouts of connecting and of the response.
const PROBE_TTL: Duration = Duration::from_secs(5);

/// The manager that is in use, and the source of new ones.
#[derive(Debug)]
pub(super) struct Managers {
    nodes: Vec<ConnectionInfo>,
    current: Mutex<LockManager>,
    /// Allows one check at a time.
    checks: Arc<Semaphore>,
}

/// The result of taking and releasing a lock that nobody else wants.
struct Probe {
    is_granted: bool,
    has_timed_out: bool,
}

impl Managers {
    pub(crate) fn new(nodes: Vec<ConnectionInfo>) -> Self {
        Self {
            current: Mutex::new(manager_of(&nodes)),
            nodes,
            checks: Arc::new(Semaphore::new(1)),
        }
    }

    pub(crate) fn current(&self) -> LockManager {
        let current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        current.clone()
    }

    /// Returns a manager that will open connections of its own.
    pub(crate) fn fresh(&self) -> LockManager {
        manager_of(&self.nodes)
    }

    /// Starts to check, after a call has timed out, whether new connections work better.
    pub(crate) fn start_check(self: &Arc<Self>) {
        let Ok(permit) = Arc::clone(&self.checks).try_acquire_owned() else {
            return;
        };
        let managers = Arc::clone(self);
        tokio::spawn(async move {
            managers.replace_if_better().await;
            drop(permit);
        });
    }

    /// A hung server is no reason to replace a manager that still reaches a majority. The new one would
    /// have no connection to that server, and concurrent calls would try to open it one after another.
    async fn replace_if_better(&self) {
        let current = self.current();
        let fresh = self.fresh();
        let new = probe(&fresh).await;
        if new.is_granted && (!new.has_timed_out || !probe(&current).await.is_granted) {
            tracing::warn!("rslock has replaced its connections after a timeout");
            *self.current.lock().unwrap_or_else(PoisonError::into_inner) = fresh;
        }
    }
}

fn manager_of(nodes: &[ConnectionInfo]) -> LockManager {
    let mut manager = LockManager::new(nodes.to_vec());
    // The crate's retries have no deadline, so `acquire` does the retrying.
    manager.set_retry(1, RETRY);
    manager
}

async fn probe(manager: &LockManager) -> Probe {
    let name = format!("flashlock:rslock:{PROBE_TAG}:{}", Uuid::new_v4());
    let started = Instant::now();
    let taken = manager.lock(name.as_str(), PROBE_TTL).await;
    let result = Probe {
        is_granted: taken.is_ok(),
        has_timed_out: started.elapsed() >= RESPONSE_TIMEOUT,
    };
    if let Ok(taken) = taken {
        taken.release().await;
    }
    result
}
