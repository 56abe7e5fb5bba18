//! The line in which purchases wait for their booking.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::{OwnedRwLockReadGuard, OwnedSemaphorePermit, RwLock, Semaphore};
use tokio::time::{Instant, timeout_at};

use super::caller::START_TIME;
use super::retry::{Outlook, RETRY_MIN, RetrySchedule};
use crate::app::batch::{Batcher, QUEUE_MAX};
use crate::app::lock;
use crate::domain::busy::BusyCause;
use crate::domain::error::Refusal;
use crate::store::{StoreError, Ticket};

/// A line is full once its first waiter has used this share of the longest wait. The rest is for the purchases that
/// have joined behind that one.
const FULL_SHARE: f64 = 1.0 / 3.0;
/// In a lasting overload, the wait settles at this share of the longest one.
const TARGET_SHARE: f64 = 2.0 / 3.0;
/// With batching, one transaction inserts its orders while the other commits.
const BATCHED_WORKERS: usize = 2;
const UNBATCHED_WORKERS: usize = 16;

/// The purchases `T` of one process that contend for the same stock. Booking one yields an `R`.
#[derive(Debug)]
pub(crate) struct Line<T, R> {
    head: Arc<Semaphore>,
    waiters: Mutex<Waiters>,
    batcher: Batcher<Entry<T>, Option<R>>,
    retries: Mutex<RetrySchedule>,
    wait_max: Duration,
}

/// An item of a batch.
#[derive(Debug, Clone)]
pub(crate) struct Entry<T> {
    pub purchase: T,
    pub ticket: Ticket,
}

/// The purchases behind the head.
#[derive(Debug, Default)]
struct Waiters {
    arrivals: BTreeSet<Arrival>,
    joined: u64,
    /// The newcomers that a full line still takes. Each booking adds the ratio of the target to the measured wait, so
    /// the line grows or shrinks towards the target. The bookings before it became full count too.
    vacancies: f64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Arrival {
    at: Instant,
    number: u64,
}

/// A place behind the head. Dropping it leaves the line.
struct Waiter<'a, T, R> {
    line: &'a Line<T, R>,
    arrival: Arrival,
}

/// A place at the head. Dropping it passes it to the next purchase.
#[derive(Debug)]
pub(crate) struct Place<T, R> {
    _line: Arc<Line<T, R>>,
    _permit: OwnedSemaphorePermit,
}

/// The turns of a line whose batches need a distributed lock. They take none at the pool, because nobody may hold a
/// connection while waiting for that lock.
#[derive(Debug, Clone, Default)]
pub(crate) struct LockTurns(Arc<RwLock<()>>);

impl LockTurns {
    /// Returns what the next batch holds until it ends. At a busy pool, the batch before it keeps the lock for long,
    /// so this waits for that one. A batch that was formed earlier would be small, and partly expire.
    pub(crate) async fn next(self, is_pool_busy: bool) -> OwnedRwLockReadGuard<()> {
        if is_pool_busy {
            drop(self.0.write().await);
        }
        self.0.read_owned().await
    }
}

/// Returns how many transactions of one line run concurrently.
pub(crate) fn workers(batch_size: usize) -> usize {
    if batch_size > 1 {
        BATCHED_WORKERS
    } else {
        UNBATCHED_WORKERS
    }
}

impl<T: Clone + Send + 'static, R: Send + 'static> Line<T, R> {
    /// Starts the line's workers. `wait_for_turn` returns the function that books the next batch.
    pub(crate) fn start<W, C, F>(
        batch_size: usize,
        wait_max: Duration,
        wait_for_turn: impl Fn() -> W + Clone + Send + 'static,
    ) -> Self
    where
        W: Future<Output = C> + Send,
        C: Fn(Vec<Entry<T>>) -> F + Send + Sync,
        F: Future<Output = Result<Vec<Option<R>>, StoreError>> + Send + 'static,
    {
        let workers = workers(batch_size);
        // Each worker has one batch in progress and one ready.
        let head = 2 * UNBATCHED_WORKERS.max(workers * batch_size);
        Self {
            head: Arc::new(Semaphore::new(head)),
            waiters: Mutex::default(),
            batcher: Batcher::taking_turns("booking", batch_size, workers, wait_for_turn),
            retries: Mutex::default(),
            wait_max,
        }
    }

    /// Waits for a place at the head. Returns `Busy` if the line takes no newcomer, or once a purchase that
    /// `arrived` then has waited too long. Cancel safe.
    pub(crate) async fn reach_head(
        self: Arc<Self>,
        arrived: Instant,
    ) -> Result<Place<T, R>, Refusal> {
        let permit = match Arc::clone(&self.head).try_acquire_owned() {
            Ok(permit) => permit,
            Err(_full) => {
                let _waiter = self.join(arrived).ok_or(BusyCause::QueueFull)?;
                let permit = timeout_at(
                    arrived + self.wait_max,
                    Arc::clone(&self.head).acquire_owned(),
                )
                .await;
                permit
                    .ok()
                    .and_then(Result::ok)
                    .ok_or(BusyCause::QueueWait)?
            }
        };
        Ok(Place {
            _line: self,
            _permit: permit,
        })
    }

    /// Books a purchase in the next batch, or returns `Busy` unless its transaction begins by `deadline`.
    /// `None` means that the transaction left it out for another reason.
    pub(crate) async fn book(&self, purchase: T, deadline: Instant) -> Result<Option<R>, Refusal> {
        let ticket = Ticket::new(deadline);
        let entry = Entry {
            purchase,
            ticket: ticket.clone(),
        };
        // Under overload, every purchase joins its batch at the last moment. Without time for the read
        // before the write, the pool would be spent on reads for purchases that then expire.
        let mut booking = std::pin::pin!(self.batcher.submit_by(entry, deadline - START_TIME / 2));
        let booked = match timeout_at(deadline, &mut booking).await {
            Ok(booked) => booked?,
            Err(_elapsed) if ticket.withdraw() => return Err(BusyCause::QueueWait.into()),
            Err(_elapsed) => booking.await?,
        };

        let now = Instant::now();
        if booked.is_some() {
            lock(&self.retries).record_booking(now);
            let mut waiters = lock(&self.waiters);
            waiters.vacancies += TARGET_SHARE / self.used_share(&waiters).max(FULL_SHARE);
        } else if now >= deadline && ticket.withdraw() {
            return Err(BusyCause::QueueWait.into());
        }
        Ok(booked)
    }

    /// Returns how long a purchase beyond its sale's concurrency limit should wait for room: as long as the shortest
    /// `Retry-After`, if the wait in this line or the time until the sell-out is shorter than that.
    pub(crate) fn patience(&self, sells_out_in: Duration) -> Option<Duration> {
        (lock(&self.waiters).wait().min(sells_out_in) < RETRY_MIN).then_some(RETRY_MIN)
    }

    /// Schedules the retry of a refused purchase, and returns the seconds until then. `outlook` receives this
    /// line's bookings per second, and `jitter` is a random number from 0 to 1.
    ///
    /// The wait for the sell-out counts from when the purchase `arrived`, or those that expired in line would be the
    /// last to receive `sold-out`. Their turns count from now, so that they do not all return together.
    pub(crate) fn schedule_retry(
        &self,
        arrived: Instant,
        outlook: impl FnOnce(f64) -> Outlook,
        jitter: f64,
    ) -> u64 {
        let now = Instant::now();
        let since_arrival = |rate_per_s| {
            let mut outlook = outlook(rate_per_s);
            outlook.sells_out_in = outlook.sells_out_in.saturating_sub(now - arrived);
            outlook
        };
        let delay = lock(&self.retries).schedule(now, since_arrival, jitter);
        (delay.as_secs_f64().ceil() as u64).max(1)
    }

    /// Returns the share of the longest wait that the first waiter has used.
    fn used_share(&self, waiters: &Waiters) -> f64 {
        waiters.wait().div_duration_f64(self.wait_max)
    }

    fn join(&self, arrived: Instant) -> Option<Waiter<'_, T, R>> {
        let mut waiters = lock(&self.waiters);
        if waiters.arrivals.is_empty() {
            *waiters = Waiters::default();
            lock(&self.retries).begin_overload(Instant::now());
        }
        if waiters.arrivals.len() >= QUEUE_MAX {
            return None;
        }
        if self.used_share(&waiters) < FULL_SHARE {
            // Hours of short waits must not pay for a later spike.
            waiters.vacancies = waiters.vacancies.min(waiters.arrivals.len() as f64);
        } else if waiters.vacancies >= 1.0 {
            waiters.vacancies -= 1.0;
        } else {
            return None;
        }

        waiters.joined += 1;
        let arrival = Arrival {
            at: arrived,
            number: waiters.joined,
        };
        waiters.arrivals.insert(arrival);
        Some(Waiter {
            line: self,
            arrival,
        })
    }
}

impl Waiters {
    fn wait(&self) -> Duration {
        self.arrivals
            .first()
            .map_or(Duration::ZERO, |first| first.at.elapsed())
    }
}

impl<T, R> Drop for Waiter<'_, T, R> {
    fn drop(&mut self) {
        let mut waiters = lock(&self.line.waiters);
        waiters.arrivals.remove(&self.arrival);
        if waiters.arrivals.is_empty() {
            lock(&self.line.retries).end_overload(Instant::now());
        }
    }
}
