//! A countdown that several tasks can read and restart.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::Instant;

use super::lock;

/// Clones share the same countdown.
#[derive(Debug, Clone)]
pub(super) struct Timer(Arc<Mutex<Instant>>);

impl Timer {
    pub(crate) fn expired() -> Self {
        Self(Arc::new(Mutex::new(Instant::now())))
    }

    pub(crate) fn set(&self, from_now: Duration) {
        *lock(&self.0) = Instant::now() + from_now;
    }

    pub(crate) fn is_pending(&self) -> bool {
        Instant::now() < *lock(&self.0)
    }
}
