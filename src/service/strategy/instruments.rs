//! Everything that the harness can change inside a service process.

use std::sync::Arc;

use super::locked::journal::{JOURNAL, Journaled, LockJournal};
use super::locked::seeded_bug::{PLANTED, SeededBug, WithBug};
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
    ///
    /// A program that embeds the service can still enable both through the released statics.
    pub(super) fn under_lock(&self, lock: impl Lock + 'static) -> Arc<dyn Strategy> {
        let journal = self.journal.as_ref().or(JOURNAL.get()).cloned();
        let lock = Journaled { lock, journal };
        match self.seeded_bug.or(PLANTED.get().copied()) {
            Some(bug) => Arc::new(WithBug { lock, bug }),
            None => Arc::new(Locked(lock)),
        }
    }

    /// Sets the released statics, which a program that embeds the service may read.
    pub fn publish(&self) {
        if let Some(journal) = &self.journal {
            JOURNAL.get_or_init(|| journal.clone());
        }
        if let Some(bug) = self.seeded_bug {
            PLANTED.get_or_init(|| bug);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::strategy::no_lock::NoLock;

    #[test]
    fn the_released_statics_apply_to_a_service_without_hooks_of_its_own() {
        let describe = |seeded_bug| {
            let instruments = Instruments {
                seeded_bug,
                ..Instruments::default()
            };
            format!("{:?}", instruments.under_lock(NoLock::default()))
        };
        assert!(describe(Some(SeededBug::ReadBeforeLock)).contains("ReadBeforeLock"));
        assert!(!describe(None).contains("WithBug"));

        let file = tempfile::NamedTempFile::new().unwrap();
        JOURNAL
            .set(LockJournal::open(file.path()).unwrap())
            .unwrap();
        PLANTED.set(SeededBug::ConstantToken).unwrap();
        let strategy = describe(None);
        assert!(strategy.contains("ConstantToken") && strategy.contains("LockJournal"));
        assert!(describe(Some(SeededBug::ReadBeforeLock)).contains("ReadBeforeLock"));
    }
}
