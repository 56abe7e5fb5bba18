//! What a session knows about the replicas of its master.

use std::sync::{Mutex, MutexGuard, PoisonError};

use redis::aio::MultiplexedConnection;
use tokio::time::Instant;

use super::replication::Replication;

#[derive(Debug)]
pub(super) struct ReplicaState {
    count: Mutex<Count>,
    /// Held during a `WAIT`.
    pub(super) waiter: tokio::sync::Mutex<Waiter>,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Count {
    pub(super) online: usize,
    pub(super) read_at: Instant,
}

#[derive(Debug, Default)]
pub(super) struct Waiter {
    pub(super) connection: Option<MultiplexedConnection>,
    pub(super) last: Option<Acknowledgement>,
}

/// The writes that the master had before `began_at` are on this many replicas.
#[derive(Debug, Clone, Copy)]
pub(super) struct Acknowledgement {
    pub(super) began_at: Instant,
    pub(super) replicas: usize,
}

impl ReplicaState {
    /// Starts with the replicas in the master's `info`.
    pub(super) fn new(info: &str) -> Self {
        Self {
            count: Mutex::new(Count::of(info)),
            waiter: tokio::sync::Mutex::default(),
        }
    }

    pub(super) fn count(&self) -> MutexGuard<'_, Count> {
        self.count.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Count {
    pub(super) fn of(info: &str) -> Self {
        Self {
            online: Replication::of_master(info).map_or(0, |it| it.online),
            read_at: Instant::now(),
        }
    }
}
