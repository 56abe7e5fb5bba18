//! Everything that the harness can change inside a service process.

use std::sync::Arc;

use super::locked::journal::{Journaled, LockJournal};
use super::locked::seeded_bug::{SeededBug, WithBug};
use super::locked::{Lock, Locked};
use super::{Strategy, Substitute};

/// The test hooks of one service. The default has none, as in production.
#[derive(Debug, Clone, Default)]
pub struct Instruments {
    /// A bug in the critical section of the lock strategies.
    pub seeded_bug: Option<SeededBug>,
    /// Records every lock event.
    pub journal: Option<LockJournal>,
    /// Replaces the lock of every lock strategy.
    pub lock: Option<Arc<dyn Lock>>,
    /// Replaces the handler of purchases.
    pub substitute: Option<Arc<dyn Substitute>>,
}

/// A flawed way to handle every purchase, whatever the activity's strategy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum, strum::Display)]
#[strum(serialize_all = "kebab-case")]
pub enum Flaw {
    /// Redis is the only stock check, with `GET` and then `DECRBY`.
    CheckThenDecrement,
    /// Redis is the only stock check, with one Lua script.
    TrustRedis,
    /// Every request takes a connection from the common pool to wait for `FOR UPDATE`.
    UnboundedWaiters,
    /// Every request makes one version check, and leaves the retry to its client.
    ClientRetries,
    /// Every request reserves in the gate under a new id, which its order then never confirms.
    LeakReservation,
}

impl Instruments {
    /// Builds the critical section under `lock`, with the journal and the seeded bug, if any.
    pub(super) fn under_lock(&self, lock: impl Lock + 'static) -> Arc<dyn Strategy> {
        let journal = self.journal.clone();
        let lock = Journaled { lock, journal };
        match self.seeded_bug {
            Some(bug) => Arc::new(WithBug { lock, bug }),
            None => Arc::new(Locked(lock)),
        }
    }
}
