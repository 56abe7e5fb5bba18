//! Keeps a write from beginning after the deadline of the purchases that it books.

use std::time::{Duration, Instant};

use super::Store;
use crate::domain::error::Refusal;

impl Store {
    /// Returns a handle whose writes fail with `Busy` unless they begin by `deadline`.
    pub(crate) fn with_deadline(&self, deadline: Option<Instant>) -> Self {
        Self {
            deadline,
            ..self.clone()
        }
    }

    /// Returns a handle for a critical section that has begun, because it holds a distributed lock.
    /// After the deadline, it writes only if it does not have to queue behind other writes.
    ///
    /// Failing it outright would waste the lock's time under overload. It would also stop a paused
    /// holder, which is the job of the activity's guard.
    pub(crate) fn under_lock(&self) -> Self {
        Self {
            holds_lock: true,
            ..self.clone()
        }
    }

    /// Shortens a wait, so that it ends by this handle's deadline.
    pub(crate) fn limit_wait(&self, wait: Duration) -> Duration {
        self.deadline
            .map_or(wait, |deadline| wait.min(deadline - Instant::now()))
    }

    /// Fails if it is too late to begin a write.
    pub(super) fn check_deadline(&self) -> Result<(), Refusal> {
        if !self.holds_lock
            && self
                .deadline
                .is_some_and(|deadline| deadline < Instant::now())
        {
            return Err(Refusal::Busy);
        }
        Ok(())
    }
}
