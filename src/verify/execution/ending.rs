//! What follows the steps of every sequence.

use std::time::Duration;

use flashlock_lab::proxy::Proxy;
use rustix::process::Signal;
use tokio::time::Instant;

use super::observer::{becomes_free, probe};
use super::{Execution, Progress};
use crate::history::{Answer, Fact, LockId, MS, Micros, Request};
use crate::record::Process::{A, A2, B, C};
use crate::record::{Action, Finding};
use crate::sequence::{ATTEMPT_WAIT_MS, Name};
use crate::testbed::{Damage, Stop};

/// A renewed hold lasts two leases. A long lease shortens that to this time, but not below 1.25 leases.
const RENEWED_HOLD_MAX: Micros = 8000 * MS;
/// The calls of a probe have their own timeouts, which end sooner.
const PROBES_WAIT: Duration = Duration::from_secs(600);

impl Execution<'_> {
    fn open_parts(&self) -> Vec<usize> {
        let parts = self.parts.clone();
        parts
            .filter(|part| self.progress[*part] != Progress::Over)
            .collect()
    }

    /// Ends the faults of the current parts, and releases their holds. C then waits for their locks
    /// while the next round runs.
    pub(super) async fn close_round(&mut self) -> Result<(), Stop> {
        if self.damage == Damage::All {
            return Ok(());
        }
        self.resume(B).await?;
        self.resume(A).await?;
        self.deliver().await;
        self.resume_replication().await?;
        self.testbed.proxies.iter().for_each(Proxy::open);
        self.end_defective_parts();
        self.defers_repetition = false;
        for owner in [A, A2, B, C] {
            self.await_owner(owner).await?;
        }

        self.probe_held_locks().await?;
        self.end_defective_parts();
        while let Some((hold, call)) = self.holds().pop() {
            if self.progress[call.lock.part] == Progress::Over {
                self.acquisitions.retain(|id| *id != hold);
                self.discarded.push(hold);
                continue;
            }
            self.start_release(hold).await?;
            self.await_owner(call.process).await?;
            if self.held_locks().contains(&call.lock) {
                self.probe_held_locks().await?;
            }
        }
        self.await_probes(Instant::now() + PROBES_WAIT).await?;

        for lock in self.used_locks() {
            let recorder = self.recorder.clone();
            self.expiries.spawn(async move {
                let is_free = becomes_free(&recorder, lock).await?;
                Ok((!is_free).then_some(lock))
            });
        }
        Ok(())
    }

    /// Returns the named locks that the current parts have used.
    fn used_locks(&self) -> Vec<LockId> {
        let parts = self.open_parts();
        let mut locks: Vec<_> = self.recorder.read(|history| {
            let locks = history.calls.iter().map(|call| call.lock);
            locks
                .filter(|lock| parts.contains(&lock.part) && Name::is_named(lock.number))
                .collect()
        });
        locks.sort_unstable();
        locks.dedup();
        locks
    }

    async fn await_expiries(&mut self) -> Result<(), Stop> {
        let mut taken = Vec::new();
        while let Some(result) = self.expiries.join_next().await {
            taken.extend(result.expect("the task neither panics nor is aborted")?);
        }
        if !taken.is_empty() {
            self.observe_storage().await?;
        }
        for lock in taken {
            let gap = Finding::Inconclusive("the lock did not become free in time".to_string());
            self.recorder
                .note(C, lock.part..lock.part + 1, Fact::Gap(gap));
            self.give_up(lock);
        }
        self.end_defective_parts();
        Ok(())
    }

    /// Each lock must become free. After a fault, A must also be able to hold it again.
    pub(super) async fn end(&mut self) -> Result<(), Stop> {
        if self.damage == Damage::All {
            return Ok(());
        }
        self.await_expiries().await?;
        let Some(last_fault) = self.last_fault.filter(|_| !self.is_victim_gone) else {
            return Ok(());
        };

        // The model excuses a loss that follows a fault closely, so such a hold is repeated.
        let is_early = self.recorder.now() < last_fault + self.contract.leases(2.0);
        if self.hold_again().await? && is_early {
            self.hold_again().await?;
        }
        Ok(())
    }

    /// A holds each first lock and an unused one, and releases them. Returns whether it lost one.
    async fn hold_again(&mut self) -> Result<bool, Stop> {
        let all = self.parts.clone();
        let parts = self.open_parts();
        let Some(&first) = parts.first() else {
            return Ok(false);
        };
        let locks = parts.iter().map(|&part| LockId { part, number: 0 });
        let unused = LockId {
            part: first,
            number: Name::UNUSED,
        };
        for lock in locks.chain([unused]) {
            self.parts = lock.part..lock.part + 1;
            if lock != unused {
                self.note_action(A, Action::Recovered);
            }
            if !self.is_victim_gone && self.progress[lock.part] != Progress::Over {
                let result = self.take(A, lock).await;
                self.absorb(result)?;
            }
        }

        self.parts = all;
        let contract = self.contract;
        let is_renewed = contract.capabilities.renewal;
        let time = if is_renewed {
            contract
                .leases(2.0)
                .min(RENEWED_HOLD_MAX)
                .max(contract.leases(1.25))
        } else {
            contract.leases(0.25)
        };
        self.contest(time / MS).await?;
        self.probe_held_locks().await?;
        let has_lost = is_renewed && self.holds().iter().any(|(hold, _)| self.is_lost(*hold));
        self.close_round().await?;
        self.await_expiries().await?;
        Ok(has_lost)
    }

    /// A call that has met a fault may just have a long timeout. So if one hangs, another owner tries
    /// a lock that C has found free, which shows whether the whole client is stuck.
    pub(super) async fn try_unused_lock(&mut self) -> Result<(), Stop> {
        let hanging = self.recorder.read(|history| {
            let mut calls = history.calls.iter();
            let call = calls.find(|call| call.process.is_victim() && call.reply.is_none());
            call.map(|call| call.lock.part)
        });
        let is_after_fault = self.last_fault.is_some()
            && self.delayed.is_none()
            && self.paused.is_empty()
            && self.damage <= Damage::Victim
            && !self.is_victim_gone;
        let Some(part) = hanging.filter(|_| is_after_fault) else {
            return Ok(());
        };

        self.parts = part..part + 1;
        self.end_defective_parts();
        self.testbed.proxies.iter().for_each(Proxy::open);
        let lock = self.next_volume_lock();
        let recorder = &self.recorder;
        if self.progress[part] != Progress::Over && probe(recorder, lock).await? == Answer::Yes {
            recorder.acquire(&A2.into(), lock, ATTEMPT_WAIT_MS).await?;
        }
        Ok(())
    }

    /// Leaves B and C fit for the next history. What they do from now on is not part of this one.
    pub(super) fn leave(&mut self) {
        self.testbed.adapter(B).signal(Signal::CONT);
        let holds = self.holds().into_iter().map(|(hold, _)| hold);
        for hold in holds.chain(self.discarded.iter().copied()) {
            if !self.recorder.call(hold).process.is_victim() {
                self.recorder.send_on(hold, Request::Release);
            }
        }
    }
}
