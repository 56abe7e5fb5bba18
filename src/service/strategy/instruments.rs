//! Everything that the harness can change inside a service process.

use std::sync::Arc;

use super::locked::journal::{Journaled, LockJournal};
use super::locked::seeded_bug::WithBug;
use super::locked::{Lock, Locked};
use super::{Flaw, Strategy, Substitute};

/// The test hooks of one service. The default has none, as in production.
#[derive(Debug, Clone, Default)]
pub struct Instruments {
    /// A bug in the critical section of the lock strategies.
    pub lock_bug: Option<Flaw>,
    /// Records every lock event.
    pub journal: Option<LockJournal>,
    /// Replaces the lock of every lock strategy.
    pub lock: Option<Arc<dyn Lock>>,
    /// Replaces the handler of purchases.
    pub substitute: Option<Arc<dyn Substitute>>,
}

impl Instruments {
    /// Builds the critical section under `lock`, with the journal and the seeded bug, if any.
    pub(super) fn under_lock(&self, lock: impl Lock + 'static) -> Arc<dyn Strategy> {
        let journal = self.journal.clone();
        let lock = Journaled { lock, journal };
        match self.lock_bug {
            Some(bug) => Arc::new(WithBug { lock, bug }),
            None => Arc::new(Locked(lock)),
        }
    }
}
