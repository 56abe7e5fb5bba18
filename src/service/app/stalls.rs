//! Tracks whether background work makes progress, and raises an alarm for work that does not.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};

use jiff::Timestamp;
use uuid::Uuid;

use super::lock;
use crate::metric;

/// This outlasts a failover, and the deadlines of a statement and of a lock's wait.
const STALL_AFTER: Duration = Duration::from_secs(15);
/// Work that has not been attempted for this long has been done elsewhere, or is no longer due.
const FORGET_AFTER: Duration = Duration::from_secs(40);
/// The same for events, whose attempts can be more than a minute apart.
const FORGET_EVENTS_AFTER: Duration = Duration::from_secs(120);

/// A job's steps, or its work for one activity. Events have the nil id.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Work {
    Step(&'static str),
    For(&'static str, Uuid),
}

/// The work that has been attempted since it last succeeded.
#[derive(Debug, Default)]
pub(super) struct Stalls(Mutex<BTreeMap<Work, Attempts>>);

#[derive(Debug)]
struct Attempts {
    first_at: Instant,
    /// `None` while an attempt is running.
    failed_at: Option<Instant>,
    cause: String,
}

/// Work that is due, and has not succeeded for a long time.
pub(crate) struct Stall {
    pub job: &'static str,
    pub activity: Uuid,
    pub cause: String,
}

impl Work {
    fn job(self) -> &'static str {
        let (Self::Step(job) | Self::For(job, _)) = self;
        job
    }
}

impl Attempts {
    fn new() -> Self {
        Self {
            first_at: Instant::now(),
            failed_at: None,
            cause: "a step has not returned".to_string(),
        }
    }
}

impl Stalls {
    /// Notes an attempt, so that one which never returns also counts as a stall.
    pub(crate) fn begin(&self, work: Work) {
        lock(&self.0)
            .entry(work)
            .or_insert_with(Attempts::new)
            .failed_at = None;
    }

    pub(crate) fn record<T>(&self, work: Work, result: &Result<T, impl Display>) {
        let mut all = self.recent();
        match result {
            Ok(_) => drop(all.remove(&work)),
            Err(cause) => {
                let attempts = all.entry(work).or_insert_with(Attempts::new);
                attempts.failed_at = Some(Instant::now());
                attempts.cause = cause.to_string();
            }
        }

        if matches!(work, Work::Step(_)) && all.keys().all(|failing| failing.job() != work.job()) {
            metrics::gauge!(metric::JOB_LAST_SUCCESS_TIMESTAMP_SECONDS, "name" => work.job())
                .set(Timestamp::now().as_millisecond() as f64 / 1000.0);
        }
    }

    /// Returns whether `work` has been attempted since it last succeeded.
    pub(crate) fn is_failing(&self, work: Work) -> bool {
        self.recent().contains_key(&work)
    }

    /// Forgets `work`, because it has been done elsewhere.
    pub(crate) fn forget(&self, work: Work) {
        lock(&self.0).remove(&work);
    }

    /// Forgets the work of `job` for the activities that are not `is_current`.
    pub(crate) fn retain(&self, job: &'static str, is_current: impl Fn(Uuid) -> bool) {
        lock(&self.0).retain(|work, _| match *work {
            Work::For(name, activity) if name == job => is_current(activity),
            _ => true,
        });
    }

    pub(crate) fn current(&self) -> Vec<Stall> {
        let all = self.recent();
        // One failure that is not retried for a while, such as a lone event's, is no stall yet.
        let stalled = all.iter().filter(|(_, attempts)| {
            let latest = attempts.failed_at.unwrap_or_else(Instant::now);
            latest - attempts.first_at >= STALL_AFTER
        });
        let stalls = stalled.map(|(work, attempts)| Stall {
            job: work.job(),
            activity: match work {
                Work::Step(_) => Uuid::nil(),
                Work::For(_, activity) => *activity,
            },
            cause: attempts.cause.clone(),
        });
        stalls.collect()
    }

    fn recent(&self) -> MutexGuard<'_, BTreeMap<Work, Attempts>> {
        let mut all = lock(&self.0);
        all.retain(|work, attempts| {
            let limit = match work {
                Work::For(_, activity) if activity.is_nil() => FORGET_EVENTS_AFTER,
                _ => FORGET_AFTER,
            };
            attempts.failed_at.is_none_or(|at| at.elapsed() < limit)
        });
        all
    }
}
