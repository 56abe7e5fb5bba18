//! Notices writes that the database keeps refusing, although it still responds.
//!
//! It only observes the writes that happen anyway. While none fails, each costs one atomic read.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::Store;
use super::error::of_response;
use crate::store::{Outage, StoreError};

const FAILURES_MIN: u64 = 3;
/// This leaves time for a smaller batch or a new primary to succeed.
const ALARM_AFTER: Duration = Duration::from_secs(5);
/// Without any attempt for this long, it is unknown whether writes still fail.
const FORGET_AFTER: Duration = Duration::from_secs(300);
const CAUSE_CHARS_MAX: usize = 300;

/// Writes that are tracked separately. A privilege, a trigger or a full table can stop one kind, while
/// the others keep succeeding.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum WriteKind {
    /// Books orders whose buyers are waiting.
    Purchase,
    /// Acquires a lock in the lock table.
    Lock,
    FenceClaim,
    Payment,
    /// Leases due orders or events.
    Lease,
    /// This includes the booking of accepted orders. One may be refused for good and then cancelled,
    /// after which no further booking need follow.
    Other,
}

#[derive(Debug, Default)]
pub(super) struct WriteFailures {
    has_streaks: AtomicBool,
    streaks: Mutex<BTreeMap<WriteKind, Streak>>,
}

/// The failures of one kind since its last success.
#[derive(Debug)]
struct Streak {
    count: u64,
    first_at: Instant,
    last_at: Instant,
    cause: String,
    /// Whether the server was read-only or out of space.
    is_server_wide: bool,
}

impl Store {
    /// Returns the alarm about writes of this process that keep failing, if there are any.
    pub(crate) fn write_alarm(&self) -> Option<String> {
        self.connector().write_failures().alarm(Instant::now())
    }
}

impl WriteFailures {
    /// Counts a write that the database has refused. Conflicts and timeouts come from load, and the
    /// health check reports an outage, so neither counts.
    pub(super) fn record_error(&self, kind: WriteKind, error: &sqlx::Error) {
        if let Some(response) = error.as_database_error() {
            self.record_failure(
                kind,
                &of_response(response),
                response.message(),
                Instant::now(),
            );
        }
    }

    fn record_failure(&self, kind: WriteKind, error: &StoreError, message: &str, now: Instant) {
        let is_server_wide = match error {
            StoreError::Unavailable(Outage::WriteAccess | Outage::Storage) => true,
            StoreError::Internal => false,
            _ => return,
        };

        let mut streaks = self.recent(now);
        let earlier = streaks.remove(&kind);
        let streak = Streak {
            count: earlier.as_ref().map_or(1, |streak| streak.count + 1),
            first_at: earlier.map_or(now, |streak| streak.first_at),
            last_at: now,
            cause: message.chars().take(CAUSE_CHARS_MAX).collect(),
            is_server_wide,
        };
        streaks.insert(kind, streak);
        self.has_streaks.store(true, Ordering::Relaxed);
    }

    /// Ends the streak of `kind`. A purchase also proves that the server as a whole accepts writes.
    pub(super) fn record_success(&self, kind: WriteKind) {
        if !self.has_streaks.load(Ordering::Relaxed) {
            return;
        }
        let mut streaks = self.recent(Instant::now());
        streaks.remove(&kind);
        if kind == WriteKind::Purchase {
            streaks.retain(|_, streak| !streak.is_server_wide);
        }
        self.has_streaks
            .store(!streaks.is_empty(), Ordering::Relaxed);
    }

    fn alarm(&self, now: Instant) -> Option<String> {
        let streaks = self.recent(now);
        let lasting = streaks
            .values()
            .filter(|streak| streak.count >= FAILURES_MIN && now - streak.first_at >= ALARM_AFTER);
        let mut causes = Vec::from_iter(lasting.map(|streak| streak.cause.as_str()));
        causes.sort_unstable();
        causes.dedup();
        (!causes.is_empty())
            .then(|| format!("writes to the database keep failing: {}", causes.join("; ")))
    }

    fn recent(&self, now: Instant) -> MutexGuard<'_, BTreeMap<WriteKind, Streak>> {
        let mut streaks = self.streaks.lock().unwrap_or_else(PoisonError::into_inner);
        streaks.retain(|_, streak| now - streak.last_at < FORGET_AFTER);
        streaks
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::busy::BusyCause;

    fn after_failures(count: u64, kind: WriteKind, error: &StoreError) -> (WriteFailures, Instant) {
        let failures = WriteFailures::default();
        let start = Instant::now();
        for _ in 0..count {
            failures.record_failure(kind, error, "no", start);
        }
        (failures, start)
    }

    #[test]
    fn only_repeated_and_lasting_failures_raise_the_alarm() {
        let (failures, start) = after_failures(3, WriteKind::Purchase, &StoreError::Internal);
        assert_eq!(failures.alarm(start), None);
        assert_eq!(
            failures.alarm(start + ALARM_AFTER).unwrap(),
            "writes to the database keep failing: no"
        );
        assert_eq!(failures.alarm(start + FORGET_AFTER), None);

        for (count, error) in [
            (2, StoreError::Internal),
            (9, StoreError::Conflict),
            (9, StoreError::TimedOut(BusyCause::LockWait)),
        ] {
            let (failures, start) = after_failures(count, WriteKind::Purchase, &error);
            assert_eq!(failures.alarm(start + ALARM_AFTER), None, "{error:?}");
        }
    }

    #[test]
    fn only_a_write_that_disproves_the_cause_clears_the_alarm() {
        use WriteKind::{Lease, Payment, Purchase};
        let full = StoreError::Unavailable(Outage::Storage);

        for (error, success, is_cleared) in [
            (&StoreError::Internal, Payment, true),
            (&StoreError::Internal, Purchase, false),
            (&full, Purchase, true),
            (&full, Lease, false),
        ] {
            let (failures, start) = after_failures(3, Payment, error);
            failures.record_success(success);
            let alarm = failures.alarm(start + ALARM_AFTER);
            assert_eq!(alarm.is_none(), is_cleared, "{error:?} {success:?}");
        }
    }
}
