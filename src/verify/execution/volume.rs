//! The steps that repeat an operation many times, to meet races and collisions between names.

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;

use flashlock_lab::adapter::AdapterError;
use futures::future::try_join_all;
use futures::{StreamExt, TryStreamExt, stream, try_join};
use tokio::time::sleep;

use super::observer::probe;
use super::{Execution, RETRY_DELAY};
use crate::history::{Answer, CallId, LockId, MS, Micros, duration};
use crate::record::Process::{self, A, A2};
use crate::recorder::{Caller, Recorder};
use crate::sequence::{ATTEMPT_WAIT_MS, Name};
use crate::testbed::Stop;

const WAIT_MS: u64 = 1000;
const IMMEDIATE_ATTEMPTS: usize = 5;
/// The owners that pass one lock on, and the pairs of owners that pass many on.
const OWNERS: usize = 4;
/// The locks that each pair keeps together. Without `owners`, each hold may need a connection.
const KEPT_MAX: usize = 150;
const KEPT_WITHOUT_OWNERS_MAX: usize = 3;
const CHURNED_TOGETHER: usize = 12;

impl Execution<'_> {
    pub(super) fn next_volume_lock(&self) -> LockId {
        LockId {
            part: self.parts.start,
            number: Name::VOLUME + self.volume_locks.replace(self.volume_locks.get() + 1),
        }
    }

    pub(super) fn extra_owner(&self, number: usize) -> Caller {
        self.recorder.persistent(A2, format!("A{}", number + 3))
    }

    /// The owner acquires and releases new locks, and C tests that each is free afterwards. It holds
    /// several at a time, because any two of them may collide.
    pub(super) async fn churn(&self, owner: Process, names: usize, ms: u64) -> Result<(), Stop> {
        let recorder = &self.recorder;
        let caller = self.caller(owner);
        let end = recorder.now() + ms * MS;
        let together = self.kept_max().min(CHURNED_TOGETHER);
        let is_stuck = Cell::new(false);
        let is_running = || recorder.now() < end && !is_stuck.get();

        let cycle = async |count: usize| {
            // A lock that is left behind must not expire before C has tested it.
            let due = recorder.now() + self.contract.leases(0.125);
            let mut holds = Vec::new();
            for _ in (0..count).take_while(|_| recorder.now() < due) {
                let lock = self.next_volume_lock();
                holds.extend(recorder.acquire(&caller, lock, ATTEMPT_WAIT_MS).await?);
            }
            for hold in &holds {
                recorder.release(*hold).await?;
            }
            Ok::<_, AdapterError>(stream::iter(holds).map(Ok::<_, AdapterError>))
        };
        let counts = (0..names)
            .step_by(together)
            .map(|done| together.min(names - done));
        let released = stream::iter(counts.take_while(|_| is_running())).then(cycle);
        released
            .try_flatten()
            .try_for_each_concurrent(OWNERS, async |hold| {
                let is_free = is_soon_free(recorder, recorder.call(hold).lock).await?;
                is_stuck.set(is_stuck.get() || !is_free);
                Ok(())
            })
            .await?;
        Ok(())
    }

    pub(super) fn kept_max(&self) -> usize {
        if self.contract.capabilities.owners {
            KEPT_MAX
        } else {
            KEPT_WITHOUT_OWNERS_MAX
        }
    }

    pub(super) async fn hand_over(&mut self, ms: u64) -> Result<(), Stop> {
        let recorder = &self.recorder;
        let lock = self.lock(Name::First);
        let end = recorder.now() + ms * MS;
        let kept = RefCell::new(Vec::new());
        let work = async |caller: Caller| {
            while recorder.now() < end {
                match recorder.acquire(&caller, lock, WAIT_MS).await? {
                    Some(hold) if recorder.now() < end => recorder.release(hold).await?,
                    Some(hold) => kept.borrow_mut().push(hold),
                    None => sleep(RETRY_DELAY).await,
                }
            }
            Ok::<_, AdapterError>(())
        };
        let others = (1..OWNERS).map(|number| self.extra_owner(number));
        try_join_all(others.chain([self.caller(A)]).map(work)).await?;

        let kept = kept.into_inner();
        if kept.is_empty() {
            return self.take(A, lock).await;
        }
        self.acquisitions.extend(kept);
        Ok(())
    }

    /// A race may spoil only the hold that it hits, and only a wait for a lease reveals that. So each
    /// hand-over has its own lock, and the waits overlap.
    pub(super) async fn hand_over_many(&self, ms: u64) -> Result<(), Stop> {
        let end = self.recorder.now() + ms * MS;
        let pairs = (0..OWNERS).map(|pair| {
            let owners = [2 * pair, 2 * pair + 1].map(|number| self.extra_owner(number));
            self.hand_over_until(end, owners)
        });
        try_join_all(pairs).await?;
        Ok(())
    }

    async fn hand_over_until(
        &self,
        end: Micros,
        [giver, taker]: [Caller; 2],
    ) -> Result<(), AdapterError> {
        let recorder = &self.recorder;
        let kept_max = self.kept_max();
        let mut kept: VecDeque<(CallId, Micros)> = VecDeque::new();
        while recorder.now() < end || !kept.is_empty() {
            let is_full = kept.len() == kept_max || recorder.now() >= end;
            let is_due = |(_, due): &mut (CallId, Micros)| is_full || *due <= recorder.now();
            if let Some((hold, due)) = kept.pop_front_if(is_due) {
                sleep(duration(due.saturating_sub(recorder.now()))).await;
                probe(recorder, recorder.call(hold).lock).await?;
                recorder.release(hold).await?;
                continue;
            }

            let lock = self.next_volume_lock();
            let Some(first) = recorder.acquire(&giver, lock, WAIT_MS).await? else {
                sleep(RETRY_DELAY).await;
                continue;
            };
            let ((), second) = try_join!(recorder.release(first), snatch(recorder, &taker, lock))?;
            let due = recorder.now() + self.contract.leases(1.1);
            kept.extend(second.map(|hold| (hold, due)));
        }
        Ok(())
    }
}

/// Acquires `lock` as soon after its release as the library allows. A waiter would be woken later.
async fn snatch(
    recorder: &Recorder,
    caller: &Caller,
    lock: LockId,
) -> Result<Option<CallId>, AdapterError> {
    if recorder.contract.capabilities.try_once {
        for _ in 0..IMMEDIATE_ATTEMPTS {
            if let Some(hold) = recorder.acquire(caller, lock, 0).await? {
                return Ok(Some(hold));
            }
        }
    }
    recorder.acquire(caller, lock, WAIT_MS).await
}

/// Has C try a released lock until it is granted, or has been refused long enough to prove a defect.
async fn is_soon_free(recorder: &Recorder, lock: LockId) -> Result<bool, AdapterError> {
    let overdue = recorder.now() + recorder.contract.leases(0.25);
    let mut late_attempts = 0;
    while late_attempts < 2 {
        late_attempts += usize::from(recorder.now() > overdue);
        if probe(recorder, lock).await? == Answer::Yes {
            return Ok(true);
        }
        sleep(RETRY_DELAY).await;
    }
    Ok(false)
}
