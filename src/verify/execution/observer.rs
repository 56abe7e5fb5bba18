//! What C does to find out whether locks are free.

use std::time::Duration;

use flashlock_lab::adapter::AdapterError;
use futures::future::try_join_all;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

use super::{Execution, Progress, RETRY_DELAY, SETTLE, join};
use crate::history::{Answer, CallId, ERRORS_MAX, LockId, MS, Micros};
use crate::record::Process::{self, A, B, C};
use crate::recorder::{Caller, Recorder};
use crate::sequence::{ATTEMPT_WAIT_MS, Name};
use crate::testbed::{Stop, inconclusive};

/// An open transaction of A can block C, so the next step starts after this time anyway.
const PROBE_WAIT: Duration = Duration::from_millis(500);

/// Retries until the lock is granted, or until an attempt that was sent after `deadline` fails.
///
/// Some libraries take over an abandoned lock only within one call that waits for a whole lease.
/// So once a lease should have ended, the attempts wait for that long.
pub(super) async fn acquire_until(
    recorder: &Recorder,
    caller: &Caller,
    lock: LockId,
    deadline: impl Fn() -> Micros,
) -> Result<Option<CallId>, AdapterError> {
    let contract = recorder.contract;
    let mut expired = recorder.now() + contract.leases(1.25);
    loop {
        let sent = recorder.now();
        let is_last = sent > deadline();
        let wait_ms = if sent > expired && !is_last {
            contract.leases(1.5) / MS
        } else {
            ATTEMPT_WAIT_MS
        };
        let hold = recorder.acquire(caller, lock, wait_ms).await?;
        if hold.is_some() || is_last {
            return Ok(hold);
        }
        // Short attempts gain nothing if the library makes them long anyway.
        if recorder.now() > sent + contract.leases(0.5) {
            expired = sent;
        }
        sleep(RETRY_DELAY).await;
    }
}

/// Has C acquire and release a lock that nobody claims. Returns whether it could.
pub(super) async fn becomes_free(recorder: &Recorder, lock: LockId) -> Result<bool, AdapterError> {
    // A queue may keep a failed waiter for another lease.
    let deadline = recorder.now() + recorder.contract.patience() + recorder.contract.leases(1.0);
    let Some(hold) = acquire_until(recorder, &C.into(), lock, || deadline).await? else {
        return Ok(false);
    };
    recorder.release(hold).await?;
    Ok(true)
}

/// Has C try `lock` once, and release it again. An error shows nothing, so C then retries.
pub(super) async fn probe(recorder: &Recorder, lock: LockId) -> Result<Answer, AdapterError> {
    let wait_ms = if recorder.contract.capabilities.try_once {
        0
    } else {
        ATTEMPT_WAIT_MS
    };
    let mut errors = 0;
    loop {
        let call = recorder.send_acquire(&C.into(), lock, wait_ms);
        let answer = recorder.answer(call).await?;
        errors += 1;
        match answer {
            Answer::Yes => recorder.release(call).await?,
            Answer::Error(_) if errors < ERRORS_MAX => {
                sleep(SETTLE).await;
                continue;
            }
            _ => {}
        }
        return Ok(answer);
    }
}

/// Has C wait for `lock` until `end`, or until it is granted.
async fn wait_for(recorder: &Recorder, lock: LockId, end: Instant) -> Result<(), AdapterError> {
    loop {
        let wait_ms = end.saturating_duration_since(Instant::now()).as_millis() as u64;
        if wait_ms < ATTEMPT_WAIT_MS {
            return Ok(());
        }
        if let Some(hold) = recorder
            .acquire(&C.into(), lock, wait_ms.min(20_000))
            .await?
        {
            return recorder.release(hold).await;
        }
        sleep(SETTLE).await;
    }
}

impl Execution<'_> {
    /// Returns the locks of the current parts that some owner has not released.
    pub(super) fn held_locks(&self) -> Vec<LockId> {
        let mut locks: Vec<_> = self.holds().iter().map(|(_, call)| call.lock).collect();
        locks
            .retain(|it| self.parts.contains(&it.part) && self.progress[it.part] != Progress::Over);
        locks.sort_unstable();
        locks.dedup();
        locks
    }

    pub(super) async fn probe_held_locks(&mut self) -> Result<(), Stop> {
        for lock in self.held_locks() {
            if self.probes.iter().all(|(probed, _)| *probed != lock) {
                let recorder = self.recorder.clone();
                let task = tokio::spawn(async move { probe(&recorder, lock).await.map(drop) });
                self.probes.push((lock, task));
            }
        }
        self.await_probes(Instant::now() + PROBE_WAIT).await
    }

    pub(super) async fn await_probes(&mut self, deadline: Instant) -> Result<(), Stop> {
        for (lock, mut task) in std::mem::take(&mut self.probes) {
            match timeout_at(deadline, join(&mut task)).await {
                Ok(result) => result?,
                Err(_elapsed) => self.probes.push((lock, task)),
            }
        }
        Ok(())
    }

    pub(super) async fn is_refused(&mut self, lock: LockId) -> Result<bool, Stop> {
        match probe(&self.recorder, lock).await? {
            Answer::Error(_) => Err(inconclusive("C could not test whether the lock is free")),
            answer => Ok(answer == Answer::No),
        }
    }

    /// C waits for every held lock for `ms`. If that needs renewals, B holds a lock for comparison.
    pub(super) async fn contest(&mut self, ms: u64) -> Result<(), Stop> {
        let locks = self.held_locks();
        if locks.is_empty() {
            return Ok(());
        }
        let control = self.acquire_control(ms).await?;
        let recorder = self.recorder.clone();
        let end = Instant::now() + Duration::from_millis(ms);
        let waiting = locks.iter().map(|lock| wait_for(&recorder, *lock, end));
        // A delayed message can block C for longer.
        let patience = Duration::from_millis(ms + self.contract.lease_ms);
        let mut waiting = std::pin::pin!(try_join_all(waiting));
        match timeout(patience, &mut waiting).await {
            Ok(result) => result?,
            Err(_elapsed) => {
                self.resume(A).await?;
                self.deliver().await;
                waiting.await?
            }
        };
        sleep_until(end).await;

        if let Some(control) = control {
            probe(&recorder, recorder.call(control).lock).await?;
            self.await_owner(B).await?;
            self.start_release(control).await?;
        }
        Ok(())
    }

    async fn acquire_control(&mut self, ms: u64) -> Result<Option<CallId>, Stop> {
        if !self.contract.capabilities.renewal
            || ms <= self.contract.lease_ms
            || self.paused.contains(&B)
        {
            return Ok(None);
        }
        let lock = LockId {
            part: self.parts.start,
            number: Name::CONTROL,
        };
        let caller = Process::B.into();
        Ok(self
            .recorder
            .acquire(&caller, lock, 10 * ATTEMPT_WAIT_MS)
            .await?)
    }

    /// Returns whether `lock` becomes free. If it does not, the history shows what the server stores.
    pub(super) async fn await_expiry(&mut self, lock: LockId) -> Result<bool, Stop> {
        let is_free = becomes_free(&self.recorder, lock).await?;
        if !is_free {
            self.observe_storage().await?;
        }
        Ok(is_free)
    }
}
