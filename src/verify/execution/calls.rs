//! The calls that the owners of a sequence make.

use std::pin::pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::observer::acquire_until;
use super::{Execution, Progress, SETTLE, join};
use crate::history::{Answer, Call, CallId, Fact, LockId, NEVER, NOTICE_WAIT, Request, duration};
use crate::record::Process::{self, A, B};
use crate::recorder::Caller;
use crate::sequence::{Condition, Name};
use crate::storage;
use crate::testbed::{Damage, Stop, inconclusive, untested};

/// After this time, the next step starts although a call has not returned.
const STEP_WAIT: Duration = Duration::from_millis(300);

impl Execution<'_> {
    pub(super) fn caller(&self, owner: Process) -> Caller {
        if owner.is_victim() {
            self.recorder.persistent(owner, format!("{owner:?}"))
        } else {
            owner.into()
        }
    }

    /// Returns the holds that have been granted and not released, from the oldest to the newest.
    pub(super) fn holds(&self) -> Vec<(CallId, Call)> {
        let calls = self.acquisitions.iter();
        let calls = calls.map(|id| (*id, self.recorder.call(*id)));
        calls.filter(|(_, call)| call.is_grant()).collect()
    }

    fn newest_hold(&self, owner: Process, lock: LockId) -> Option<CallId> {
        let mut holds = self.holds().into_iter();
        let newest = holds.rfind(|(_, call)| call.process == owner && call.lock == lock);
        newest.map(|(id, _)| id)
    }

    pub(super) fn is_lost(&self, hold: CallId) -> bool {
        self.recorder.read(|it| it.successor(hold).is_some())
    }

    fn last_call(&self, owner: Process) -> Option<(CallId, Call)> {
        let (_, id) = self.last_calls.iter().rfind(|(it, _)| *it == owner)?;
        Some((*id, self.recorder.call(*id)))
    }

    /// Makes `call` the unfinished call of its owner.
    fn track(&mut self, call: CallId) {
        let Call {
            process, request, ..
        } = self.recorder.call(call);
        let recorder = self.recorder.clone();
        let defers_repetition = self.defers_repetition;
        let task = tokio::spawn(async move {
            match request {
                Request::Release(hold) if !defers_repetition => {
                    recorder.finish_release(hold, call).await
                }
                _ => recorder.answer(call).await.map(drop),
            }
        });
        self.last_calls.push((process, call));
        self.unfinished.push((process, task));
    }

    pub(super) fn is_busy(&self, owner: Process) -> bool {
        let mut tasks = self.unfinished.iter();
        tasks.any(|(it, task)| *it == owner && !task.is_finished())
    }

    /// Waits for the owner's call. A delayed message may block it, so that is delivered first.
    pub(super) async fn await_owner(&mut self, owner: Process) -> Result<(), Stop> {
        let is_sender = self
            .delayed
            .is_some_and(|(_, sender)| sender == Some(owner));
        if is_sender || self.is_busy(owner) {
            self.deliver().await;
        }
        self.await_up_to(owner, Duration::MAX).await
    }

    pub(super) async fn await_briefly(&mut self, owner: Option<Process>) -> Result<(), Stop> {
        let is_sender = self.delayed.is_some_and(|(_, sender)| sender == owner);
        match owner {
            Some(owner) if !is_sender => self.await_up_to(owner, STEP_WAIT).await,
            _ => Ok(()),
        }
    }

    pub(super) async fn await_up_to(
        &mut self,
        owner: Process,
        limit: Duration,
    ) -> Result<(), Stop> {
        let Some(index) = self.unfinished.iter().position(|(it, _)| *it == owner) else {
            return Ok(());
        };
        if let Ok(result) = timeout(limit, join(&mut self.unfinished[index].1)).await {
            drop(self.unfinished.remove(index));
            result?;
        }
        Ok(())
    }

    fn may_acquire(&self, owner: Process, lock: LockId) -> bool {
        (owner.is_victim() && self.contract.capabilities.reentrancy)
            || self.newest_hold(owner, lock).is_none()
    }

    pub(super) fn acquire(&mut self, owner: Process, lock: LockId, wait_ms: u64) -> bool {
        if !self.may_acquire(owner, lock) {
            return false;
        }
        let call = self
            .recorder
            .send_acquire(&self.caller(owner), lock, wait_ms);
        self.acquisitions.push(call);
        self.track(call);
        true
    }

    pub(super) async fn release(&mut self, owner: Process, lock: LockId) -> Result<bool, Stop> {
        let Some(hold) = self.newest_hold(owner, lock) else {
            return Ok(false);
        };
        self.start_release(hold).await?;
        Ok(true)
    }

    /// An owner without faults that has lost its lock is first asked whether it knows.
    pub(super) async fn start_release(&mut self, hold: CallId) -> Result<(), Stop> {
        self.acquisitions.retain(|id| *id != hold);
        let recorder = &self.recorder;
        if !recorder.call(hold).process.is_victim() && self.is_lost(hold) {
            recorder
                .answer(recorder.send_on(hold, Request::IsHeld))
                .await?;
        }
        self.track(self.recorder.send_on(hold, Request::Release));
        Ok(())
    }

    pub(super) fn repeat_release(&mut self, owner: Process, lock: LockId) {
        let failed = self.recorder.read(|history| {
            let mut calls = history.calls.iter().rev();
            calls.find_map(|call| match call.request {
                Request::Release(hold) if call.process == owner && call.lock == lock => {
                    Some(call.has_failed().then_some(hold))
                }
                _ => None,
            })
        });
        if let Some(hold) = failed.flatten() {
            self.track(self.recorder.send_on(hold, Request::Release));
        }
    }

    pub(super) fn extend(&mut self, owner: Process, lock: LockId) -> bool {
        self.send_on_newest(owner, lock, Request::Extend)
    }

    pub(super) fn is_held(&mut self, owner: Process, lock: LockId) -> bool {
        self.send_on_newest(owner, lock, Request::IsHeld)
    }

    fn send_on_newest(
        &mut self,
        owner: Process,
        lock: LockId,
        request: fn(CallId) -> Request,
    ) -> bool {
        let hold = self.newest_hold(owner, lock);
        let call = hold.map(|hold| self.recorder.send_on(hold, request));
        call.map(|call| self.track(call)).is_some()
    }

    pub(super) async fn notice(&mut self, owner: Process, lock: LockId) -> Result<(), Stop> {
        let hold = self.newest_hold(owner, lock);
        let Some(hold) = hold.filter(|hold| self.is_lost(*hold)) else {
            return Ok(());
        };
        self.deliver().await;
        let recorder = &self.recorder;
        let capabilities = self.contract.capabilities;
        let is_aware = capabilities.is_held || capabilities.loss_notification;
        let deadline = recorder.now() + NOTICE_WAIT;
        loop {
            let is_last = !is_aware || recorder.now() > deadline;
            let answer = recorder.answer(recorder.send_on(hold, Request::IsHeld));
            let denies = answer.await? != Answer::Yes;
            recorder.note_losses();
            let has_reported = recorder.read(|history| {
                let mut entries = history.entries.iter();
                entries.any(|entry| matches!(entry.fact, Fact::Lost(lost) if lost == hold))
            });
            if is_last || has_reported || (denies && !capabilities.loss_notification) {
                return Ok(());
            }
            sleep(SETTLE).await;
        }
    }

    pub(super) async fn cancel(&mut self, owner: Process) -> Result<(), Stop> {
        let last = self.last_call(owner);
        if let Some((id, _)) = last.filter(|(_, it)| it.wait().is_some() && it.reply.is_none()) {
            let recorder = &self.recorder;
            recorder
                .answer(recorder.send_on(id, Request::Cancel))
                .await?;
            sleep(SETTLE).await;
        }
        Ok(())
    }

    /// Retries until `owner` has the lock. Otherwise it gathers the evidence of why it has not.
    pub(super) async fn take(&mut self, owner: Process, lock: LockId) -> Result<(), Stop> {
        if !self.may_acquire(owner, lock) {
            return Ok(());
        }
        let mut hold = if owner.is_victim() {
            self.take_as_victim(owner, lock).await?
        } else {
            self.take_as_rival(owner, lock).await?
        };

        // Nobody knows when the lease of a grant began that took long, so the owner gets a new one.
        let call = self.recorder.call(hold);
        if call.returned() - call.sent > self.contract.leases(0.25) {
            self.recorder.release(hold).await?;
            let caller = self.caller(owner);
            let deadline = self.recorder.now() + self.contract.leases(1.0);
            let fresh = acquire_until(&self.recorder, &caller, lock, || deadline).await?;
            hold = fresh.ok_or_else(|| inconclusive("a free lock could not be acquired"))?;
        }
        self.acquisitions.push(hold);
        self.last_calls.push((owner, hold));
        Ok(())
    }

    async fn take_as_victim(&mut self, owner: Process, lock: LockId) -> Result<CallId, Stop> {
        self.deliver().await;
        let contract = self.contract;
        let recorder = self.recorder.clone();
        let caller = self.caller(owner);
        let acquire_for = async |time| {
            let deadline = recorder.now() + time;
            acquire_until(&recorder, &caller, lock, || deadline).await
        };

        let mut holds = self.holds().into_iter();
        if let Some((other, _)) = holds.rfind(|(_, it)| it.lock == lock) {
            let (time, reason) = if self.is_lost(other) {
                (0, "the library needs the release of a lost lock")
            } else {
                (contract.overdue(), "the previous owner kept the lock")
            };
            let hold = acquire_for(time + contract.leases(0.125)).await?;
            return hold.ok_or_else(|| untested(reason));
        }

        if let Some(hold) = acquire_for(contract.patience()).await? {
            return Ok(hold);
        }
        // C shows whether the lock is taken, or A is broken.
        if self.await_expiry(lock).await?
            && let Some(hold) = acquire_for(contract.leases(1.0)).await?
        {
            return Ok(hold);
        }
        self.give_up(lock);
        Err(inconclusive("a free lock could not be acquired"))
    }

    /// If a pause does not end the previous hold, A is killed. That tells a lock that never expires
    /// from one that ends with its process, or that A extends for another owner.
    async fn take_as_rival(&mut self, owner: Process, lock: LockId) -> Result<CallId, Stop> {
        let contract = self.contract;
        let recorder = self.recorder.clone();
        let caller = owner.into();
        let deadline = AtomicU64::new(NEVER);
        let mut grant = pin!(acquire_until(&recorder, &caller, lock, || {
            deadline.load(Ordering::Relaxed)
        }));

        let mut overdue = contract.overdue() + contract.leases(0.5);
        if self.paused.contains(&B) {
            overdue = contract.patience() + contract.leases(3.0);
        }
        let mut has_killed = false;
        let hold = match timeout(duration(overdue), &mut grant).await {
            Ok(hold) => hold?,
            Err(_elapsed) => {
                has_killed = !self.paused.is_empty() && !self.is_victim_gone;
                let mut rest = contract.patience() + contract.leases(1.0);
                if has_killed {
                    self.kill_victim().await?;
                } else {
                    self.deliver().await;
                    rest -= overdue.min(rest);
                }
                deadline.store(recorder.now() + rest, Ordering::Relaxed);
                grant.await?
            }
        };

        let Some(hold) = hold else {
            self.observe_storage().await?;
            self.give_up(lock);
            return Err(inconclusive(
                "the next owner did not acquire the lock in time",
            ));
        };
        if has_killed {
            self.acquisitions.push(hold);
            return Err(untested("the lock was free only after A had been killed"));
        }
        Ok(hold)
    }

    pub(super) async fn require(
        &mut self,
        owner: Process,
        condition: Condition,
    ) -> Result<(), Stop> {
        let last = self.last_call(owner).map(|(_, call)| call);
        let has_returned = last.as_ref().is_none_or(|call| call.reply.is_some());
        let has_succeeded = last.is_some_and(|call| call.has_succeeded());
        let (holds, otherwise) = match condition {
            Condition::Excludes => (
                self.excludes(owner).await?,
                inconclusive("the owner's lease ended before it could be tested"),
            ),
            Condition::IsWaiting => (
                !has_returned,
                untested("the library did not wait for longer than a lease"),
            ),
            Condition::HasReturned => (
                has_returned,
                inconclusive("a call kept waiting, although a declared capability should end it"),
            ),
            Condition::HasSucceeded => (
                has_succeeded,
                inconclusive("a call failed, although a declared capability should allow it"),
            ),
            Condition::WasServed => (
                has_succeeded,
                untested("the library did not pass the lock on to this waiter"),
            ),
            Condition::ReadsClock => (
                self.testbed
                    .clock
                    .as_ref()
                    .is_some_and(|clock| clock.is_read_by(self.testbed.adapter(A))),
                untested("the adapter does not read the time through the C library"),
            ),
            Condition::ReachedMinority => (
                self.has_reached_minority(),
                inconclusive("no command reached either minority"),
            ),
        };
        if holds { Ok(()) } else { Err(otherwise) }
    }

    /// Returns whether C is refused the owner's lock, if it has one, before a pause can have ended it.
    async fn excludes(&mut self, owner: Process) -> Result<bool, Stop> {
        let lock = self.lock(Name::First);
        let Some(hold) = self.newest_hold(owner, lock) else {
            return Ok(true);
        };
        let expiry = self.recorder.call(hold).sent + self.contract.validity();
        Ok(self.is_refused(lock).await?
            && (!self.paused.contains(&owner) || self.recorder.now() < expiry))
    }

    /// Has every process use each first lock once, to connect, load scripts and create parent nodes.
    pub(super) async fn warm_up(&mut self, parts: usize) -> Result<(), Stop> {
        for part in 0..parts {
            let lock = LockId { part, number: 0 };
            for owner in [A, B, Process::C] {
                let caller = self.caller(owner);
                let deadline = self.recorder.now() + self.contract.patience();
                let hold = acquire_until(&self.recorder, &caller, lock, || deadline).await?;
                let hold = hold.ok_or_else(|| inconclusive("a free lock could not be acquired"))?;
                self.recorder.release(hold).await?;
            }
        }
        sleep(SETTLE).await;
        self.idle_keys = storage::keys(&self.testbed.redis).await?;
        self.note_commands();
        self.recorder = self.recorder.restart();
        self.commands_noted = 0;
        Ok(())
    }

    /// Ends the part of a lock that stays taken.
    pub(super) fn give_up(&mut self, lock: LockId) {
        self.advance(lock.part..lock.part + 1, Progress::Over);
        self.damage = self.damage.max(Damage::Victim);
    }
}
