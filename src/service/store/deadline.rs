//! Keeps a transaction from booking the purchases whose deadlines have passed before it began.

use std::time::Duration;

use tokio::time::Instant;

use super::Store;
use super::ticket::Tickets;
use crate::domain::busy::BusyCause;
use crate::store::StoreError;

impl Store {
    /// Returns a handle for the batch that has these tickets.
    pub(crate) fn with_tickets(&self, tickets: Tickets) -> Self {
        Self {
            tickets,
            ..self.clone()
        }
    }

    /// Shortens a wait, so that it ends by the last deadline of this handle's batch.
    pub(crate) fn limit_wait(&self, wait: Duration) -> Duration {
        self.tickets
            .last_deadline()
            .map_or(wait, |deadline| wait.min(deadline - Instant::now()))
    }

    /// Begins the critical section for the purchases that are still in time, or returns `Busy` if none is.
    ///
    /// The holder of a distributed lock calls this as soon as it has the lock. A later deadline would waste the
    /// lock's time under overload. It would also stop a paused holder, which is the job of the activity's guard.
    pub(crate) fn claim_tickets(&self) -> Result<(), StoreError> {
        self.tickets
            .claim_all()
            .then_some(())
            .ok_or(StoreError::TimedOut(BusyCause::SlowDatabase))
    }
}
