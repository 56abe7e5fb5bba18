//! The lock operations of a testbed's processes. Each leaves an event in the timeline.

use std::time::Duration;

use serde::de::DeserializeOwned;
use tokio::time::{sleep, timeout};
use uuid::Uuid;

use super::{ATTEMPT_WAIT_MS, AdapterTestbed, RETRY_DELAY, Stop, inconclusive, validity_ns};
use crate::harness::bench::journal::now;
use crate::harness::verify::adapter::protocol::{Acquired, Done, Extended, HoldState, Operation};
use crate::harness::verify::adapter::{AdapterError, Pending, Problem};
use crate::harness::verify::record::{Action, Defect, Process};

const FREE_LOCK_TIMEOUT: Duration = Duration::from_secs(10);
const PROBE_ATTEMPTS: usize = 3;

/// An `acquire` whose reply has not been read.
pub(crate) struct Attempt {
    process: Process,
    lock: Uuid,
    asked: u64,
    pending: Pending,
}

/// A granted lock. The server granted it no later than `granted`, and may not expire it before
/// `valid_until`. Delays only shorten this interval, so they cannot produce a false overlap.
#[derive(Clone, Copy)]
pub(crate) struct Hold {
    pub process: Process,
    pub lock: Uuid,
    pub id: u64,
    pub granted: u64,
    pub valid_until: u64,
}

pub(crate) enum Reply {
    Granted(Hold),
    Refused,
    Failed,
}

impl AdapterTestbed<'_> {
    pub(crate) fn send_acquire(&self, process: Process, wait_ms: u64) -> Attempt {
        self.send_acquire_on(self.lock, process, wait_ms)
    }

    pub(crate) fn send_acquire_on(&self, lock: Uuid, process: Process, wait_ms: u64) -> Attempt {
        let is_persistent = process.is_victim() && self.reuses_owner.get();
        let operation = Operation::Acquire {
            name: lock.to_string(),
            wait_ms,
            owner: is_persistent.then(|| format!("{process:?}")),
        };
        Attempt {
            process,
            lock,
            asked: now(),
            pending: self.adapter(process).send(operation),
        }
    }

    pub(crate) async fn finish(&self, attempt: Attempt) -> Result<Reply, Stop> {
        let Attempt {
            process,
            lock,
            asked,
            pending,
        } = attempt;
        let id = pending.id;
        let Some(Acquired { acquired, .. }) = self.reply(process, pending).await? else {
            return Ok(Reply::Failed);
        };
        if !acquired {
            self.last_refusal.set(asked);
            self.note_on(lock, process, Action::Refused);
            return Ok(Reply::Refused);
        }

        let valid_until = self.valid_until(asked);
        let valid_until_ms = self.elapsed_ms(valid_until);
        self.note_on(lock, process, Action::Acquired { valid_until_ms });
        Ok(Reply::Granted(Hold {
            process,
            lock,
            id,
            granted: now(),
            valid_until,
        }))
    }

    /// Returns the time until which a lease is certainly valid if it began after `start`.
    pub(crate) fn valid_until(&self, start: u64) -> u64 {
        start + validity_ns(self.backend(), self.lease)
    }

    pub(crate) async fn attempt(&self, process: Process) -> Result<Reply, Stop> {
        self.attempt_on(self.lock, process).await
    }

    pub(crate) async fn attempt_on(&self, lock: Uuid, process: Process) -> Result<Reply, Stop> {
        self.finish(self.send_acquire_on(lock, process, ATTEMPT_WAIT_MS))
            .await
    }

    /// Has C try `lock`, and returns `None` if it is refused. An error shows nothing, so C retries.
    pub(crate) async fn probe(&self, lock: Uuid) -> Result<Option<Hold>, Stop> {
        for _ in 0..PROBE_ATTEMPTS {
            match self.attempt_on(lock, Process::C).await? {
                Reply::Granted(hold) => return Ok(Some(hold)),
                Reply::Refused => return Ok(None),
                Reply::Failed => sleep(RETRY_DELAY).await,
            }
        }
        Err(inconclusive("C could not test whether the lock is free"))
    }

    /// Retries until the lock is granted. The caller sets the deadline.
    pub(crate) async fn acquire(&self, process: Process) -> Result<Hold, Stop> {
        self.acquire_on(self.lock, process).await
    }

    async fn acquire_on(&self, lock: Uuid, process: Process) -> Result<Hold, Stop> {
        loop {
            if let Reply::Granted(hold) = self.attempt_on(lock, process).await? {
                return Ok(hold);
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Acquires the lock when nobody should hold it.
    pub(crate) async fn acquire_free(&self, process: Process) -> Result<Hold, Stop> {
        self.acquire_soon(self.lock, process).await
    }

    /// Acquires a lock that nobody has used.
    pub(crate) async fn acquire_other(&self, process: Process) -> Result<Hold, Stop> {
        self.acquire_soon(Uuid::new_v4(), process).await
    }

    async fn acquire_soon(&self, lock: Uuid, process: Process) -> Result<Hold, Stop> {
        let hold = timeout(FREE_LOCK_TIMEOUT, self.acquire_on(lock, process)).await;
        hold.unwrap_or_else(|_| Err(inconclusive("a free lock could not be acquired")))
    }

    /// Returns whether `process` can acquire an unrelated lock, which shows that it still works.
    /// Only errors appear in the timeline.
    pub(crate) async fn is_working(&self, process: Process) -> Result<bool, Stop> {
        let adapter = self.adapter(process);
        let pending = adapter.send(Operation::acquire(Uuid::new_v4(), ATTEMPT_WAIT_MS));
        let hold = pending.id;
        let reply = self.reply::<Acquired>(process, pending).await?;
        let is_granted = reply.is_some_and(|reply| reply.acquired);
        if is_granted {
            let pending = adapter.send(Operation::Release { hold });
            self.reply::<Done>(process, pending).await?;
        }
        Ok(is_granted)
    }

    pub(crate) async fn ping(&self, process: Process) -> Result<(), Stop> {
        let pending = self.adapter(process).send(Operation::Ping);
        self.reply::<Done>(process, pending).await.map(drop)
    }

    pub(crate) async fn cancel(&self, attempt: &Attempt) -> Result<(), Stop> {
        self.cancel_request(attempt.lock, attempt.process, attempt.id())
            .await
    }

    pub(crate) async fn cancel_request(
        &self,
        lock: Uuid,
        process: Process,
        hold: u64,
    ) -> Result<(), Stop> {
        self.note_on(lock, process, Action::Cancelled);
        let pending = self.adapter(process).send(Operation::Cancel { hold });
        self.reply::<Done>(process, pending).await.map(drop)
    }

    pub(crate) fn send_release(&self, hold: Hold) -> Pending {
        self.note_on(hold.lock, hold.process, Action::Releasing);
        self.adapter(hold.process)
            .send(Operation::Release { hold: hold.id })
    }

    pub(crate) async fn release(&self, hold: Hold) -> Result<(), Stop> {
        self.try_release(hold).await.map(drop)
    }

    /// Returns whether the library reported success.
    pub(crate) async fn try_release(&self, hold: Hold) -> Result<bool, Stop> {
        self.finish_release(hold, self.send_release(hold)).await
    }

    /// Awaits a release, and repeats a failed one if the library expects that of its callers.
    /// Returns whether the first succeeded.
    pub(crate) async fn finish_release(&self, hold: Hold, pending: Pending) -> Result<bool, Stop> {
        let is_released = self.reply::<Done>(hold.process, pending).await?.is_some();
        if !is_released && self.capabilities().repeat_release {
            self.reply::<Done>(hold.process, self.send_release(hold))
                .await?;
        }
        Ok(is_released)
    }

    /// Returns whether the library reported success.
    pub(crate) async fn extend(&self, hold: Hold) -> Result<bool, Stop> {
        let pending = self
            .adapter(hold.process)
            .send(Operation::Extend { hold: hold.id });
        let reply = self.reply::<Extended>(hold.process, pending).await?;
        let extended = reply.is_some_and(|reply| reply.extended);
        self.note_on(hold.lock, hold.process, Action::Extended { extended });
        Ok(extended)
    }

    /// Returns the answer of `is_held`, or `None` if the library reported an error.
    pub(crate) async fn is_held(&self, hold: Hold) -> Result<Option<bool>, Stop> {
        let pending = self
            .adapter(hold.process)
            .send(Operation::IsHeld { hold: hold.id });
        let state = self.reply::<HoldState>(hold.process, pending).await?;
        if let Some(HoldState { held }) = state {
            self.note_on(hold.lock, hold.process, Action::IsHeld { held });
        }
        Ok(state.map(|state| state.held))
    }

    pub(crate) fn has_reported_loss(&self, hold: Hold) -> bool {
        let has_reported = self.adapter(hold.process).has_reported_loss(hold.id);
        if has_reported {
            self.note_on(hold.lock, hold.process, Action::LossReported);
        }
        has_reported
    }

    /// Returns whether the library tells its caller that `hold` is intact.
    pub(crate) async fn claims(&self, hold: Hold) -> Result<bool, Stop> {
        Ok(self.is_held(hold).await? == Some(true) && !self.has_reported_loss(hold))
    }

    /// Waits for a reply. Returns `None` if the library reported an error, as it may under a fault.
    pub(crate) async fn reply<T: DeserializeOwned>(
        &self,
        process: Process,
        pending: Pending,
    ) -> Result<Option<T>, Stop> {
        match pending.reply().await {
            Ok(reply) => Ok(Some(reply)),
            Err(AdapterError {
                problem: Problem::Library { message, .. },
                ..
            }) => {
                self.note(process, Action::Failed { error: message });
                Ok(None)
            }
            Err(error) => Err(error.into()),
        }
    }
}

impl Attempt {
    pub(crate) fn id(&self) -> u64 {
        self.pending.id
    }
}

impl Hold {
    /// Fails if both leases were valid at the same time. Neither may have been released.
    pub(crate) fn check_excludes(self, other: Self) -> Result<(), Stop> {
        if self.overlaps(other) {
            return Err(Defect::Overlap.into());
        }
        Ok(())
    }

    pub(crate) fn overlaps(self, other: Self) -> bool {
        self.granted.max(other.granted) < self.valid_until.min(other.valid_until)
    }
}
