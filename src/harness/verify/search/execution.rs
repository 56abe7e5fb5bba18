//! Runs one sequence on a testbed, and checks its history after every step.

mod injection;

use std::cell::{Cell, RefCell};
use std::pin::pin;
use std::time::Duration;

use futures::future::LocalBoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep, timeout};
use uuid::Uuid;

use super::model::{Answer, Call, History, HoldId, Kind, Model};
use super::sequence::{Name, Op, Sequence, Step};
use crate::harness::bench::journal::now;
use crate::harness::lab::proxy::Proxy;
use crate::harness::verify::adapter::Problem;
use crate::harness::verify::check::{Responsiveness, explain_taken, patience};
use crate::harness::verify::record::Process::{A, A2, B, C};
use crate::harness::verify::record::{Action, Limit, Process};
use crate::harness::verify::testbed::{
    ATTEMPT_WAIT_MS, AdapterTestbed, Hold, RETRY_DELAY, Reply, SETTLE, Stop, validity_ns,
};

/// After this time, the next step starts although an operation has not returned.
const STEP_WAIT: Duration = Duration::from_millis(300);
const RETURN_POLL: Duration = Duration::from_millis(5);
const NAMES: [Name; 2] = [Name::First, Name::Second];

/// The end of the call at an index of the history.
struct Return {
    index: usize,
    result: Answer,
    grant: Option<Hold>,
}

struct Execution<'a> {
    testbed: &'a AdapterTestbed<'a>,
    second_lock: Uuid,
    history: History,
    unfinished: FuturesUnordered<LocalBoxFuture<'a, Result<Return, Stop>>>,
    /// The holds that have not been released, from the oldest to the newest.
    holds: Vec<(HoldId, Hold)>,
    grants: Vec<(HoldId, Hold)>,
    /// The latest `acquire` of each owner, as its index in the history and its request's id.
    acquires: Vec<(usize, u64)>,
    cancelled: Vec<usize>,
    /// The step whose message a proxy is delaying.
    delayed: Option<Op>,
    /// Locked while A is paused, so that it is not pinged.
    running: &'a Mutex<()>,
    pause: Option<MutexGuard<'a, ()>>,
    responsiveness: &'a Cell<bool>,
}

/// Runs `sequence`. `started` counts the steps that have begun.
pub(super) async fn run(
    testbed: &AdapterTestbed<'_>,
    sequence: &Sequence,
    started: &RefCell<Sequence>,
) -> Result<(), Stop> {
    let running = Mutex::default();
    let is_responsive = Cell::new(true);
    let mut execution = Execution {
        testbed,
        second_lock: Uuid::new_v4(),
        history: History::default(),
        unfinished: FuturesUnordered::new(),
        holds: Vec::new(),
        grants: Vec::new(),
        acquires: Vec::new(),
        cancelled: Vec::new(),
        delayed: None,
        running: &running,
        pause: None,
        responsiveness: &is_responsive,
    };
    let steps = async {
        for step in &sequence.0 {
            started.borrow_mut().0.push(step.clone());
            execution.step(step).await?;
            execution.probe_held_locks().await?;
        }
        execution.finish().await
    };
    let result = tokio::select! {
        result = steps => result,
        result = monitor(testbed, &running, &is_responsive) => result,
    };
    match result {
        Err(Stop::Adapter(error))
            if matches!(error.problem, Problem::Exited(_)) && sequence.fault_count() > 0 =>
        {
            let error = error.to_string();
            testbed.note(A, Action::Failed { error });
            Err(Limit::ExitsOnFailure.into())
        }
        result => result,
    }
}

/// Clears `is_responsive` if B, the server, or A while it runs, is ever too slow to renew.
async fn monitor(
    testbed: &AdapterTestbed<'_>,
    running: &Mutex<()>,
    is_responsive: &Cell<bool>,
) -> Result<(), Stop> {
    let mut responsiveness = Responsiveness::of(testbed, B);
    loop {
        responsiveness.watch(SETTLE).await?;
        if let Ok(_not_paused) = running.try_lock() {
            testbed.ping(A).await?;
        }
        responsiveness.sample().await?;
        is_responsive.set(responsiveness.is_sufficient());
    }
}

impl<'a> Execution<'a> {
    async fn step(&mut self, step: &Step) -> Result<(), Stop> {
        let owner = step.op.owner();
        if owner.is_some_and(Process::is_victim) || step.op == Op::Renew {
            self.resume();
        }
        if let Op::Cancel { owner } = step.op {
            return self.cancel(owner).await;
        }
        let is_owner_delayed =
            owner.is_some() && self.delayed.is_some_and(|op| op.owner() == owner);
        if is_owner_delayed || !step.faults.is_empty() {
            self.deliver().await?;
        }
        if let Some(owner) = owner {
            self.await_return(owner).await?;
        }

        let first_hit = step.faults.first().map(|fault| self.arm(*fault));
        let has_begun = self.begin(step.op).await?;
        match first_hit {
            Some(hit) if has_begun => self.inject(step, hit).await?,
            Some(_) => self.testbed.proxies.iter().for_each(Proxy::open),
            None => {}
        }
        if let Some(owner) = owner {
            let deadline = Instant::now() + STEP_WAIT;
            while self.is_busy(owner) && Instant::now() < deadline {
                self.during(sleep(RETURN_POLL)).await?;
            }
        }
        Ok(())
    }

    /// Starts an operation, and returns whether it applies.
    async fn begin(&mut self, op: Op) -> Result<bool, Stop> {
        match op {
            Op::Acquire {
                owner,
                lock,
                wait_ms,
            } => {
                let is_reentry = self.newest_hold(owner, lock).is_some();
                if is_reentry && !self.testbed.capabilities().reentrancy {
                    return Ok(false);
                }
                let kind = if is_reentry {
                    Kind::Reenter
                } else {
                    Kind::Acquire
                };
                self.acquire(kind, owner, lock, wait_ms);
            }
            Op::Release { owner, lock } => {
                let Some(position) = self.newest_hold(owner, lock) else {
                    return Ok(false);
                };
                self.release(position);
            }
            Op::Extend { owner, lock } => {
                let Some(position) = self.newest_hold(owner, lock) else {
                    return Ok(false);
                };
                let (id, hold) = self.holds[position];
                let testbed = self.testbed;
                self.call(Kind::Extend, owner, lock, id, async move {
                    let is_extended = testbed.extend(hold).await?;
                    Ok((
                        if is_extended {
                            Answer::Yes
                        } else {
                            Answer::Unknown
                        },
                        None,
                    ))
                });
            }
            Op::Pause => self.pause().await?,
            Op::Sleep { ms } => self.during(sleep(Duration::from_millis(ms))).await?,
            Op::Renew | Op::Cancel { .. } => {}
        }
        Ok(true)
    }

    fn acquire(&mut self, kind: Kind, owner: Process, lock: Name, wait_ms: u64) {
        let testbed = self.testbed;
        let id = self.history.calls.len();
        let sent = now();
        if wait_ms > ATTEMPT_WAIT_MS {
            testbed.note_on(self.uuid(lock), owner, Action::Waiting);
        }
        let attempt = testbed.send_acquire_on(self.uuid(lock), owner, wait_ms);
        self.acquires.push((id, attempt.id()));
        self.call(kind, owner, lock, id, async move {
            Ok(match testbed.finish(attempt).await? {
                Reply::Granted(hold) => (Answer::Yes, Some(hold)),
                Reply::Refused => (Answer::No, None),
                Reply::Failed => (Answer::Unknown, None),
            })
        });
        self.history.calls[id].sent = sent;
    }

    fn release(&mut self, position: usize) {
        let testbed = self.testbed;
        let (id, hold) = self.holds.remove(position);
        self.call(
            Kind::Release,
            hold.process,
            self.history.calls[id].lock,
            id,
            async move {
                let is_released = testbed.try_release(hold).await?;
                Ok((
                    if is_released {
                        Answer::Yes
                    } else {
                        Answer::Unknown
                    },
                    None,
                ))
            },
        );
    }

    async fn cancel(&mut self, owner: Process) -> Result<(), Stop> {
        let is_waiting = |call: &Call| call.owner == owner && call.returned == u64::MAX;
        let mut acquires = self.acquires.iter().copied();
        let Some((index, request)) =
            acquires.find(|(index, _)| is_waiting(&self.history.calls[*index]))
        else {
            return Ok(());
        };
        self.cancelled.push(index);
        let lock = self.uuid(self.history.calls[index].lock);
        let testbed = self.testbed;
        self.during(testbed.cancel_request(lock, owner, request))
            .await??;
        self.during(sleep(SETTLE)).await
    }

    /// Adds a call to the history. It makes progress whenever [`Self::during`] runs.
    fn call(
        &mut self,
        kind: Kind,
        owner: Process,
        lock: Name,
        hold: HoldId,
        reply: impl Future<Output = Result<(Answer, Option<Hold>), Stop>> + 'a,
    ) {
        let index = self.history.calls.len();
        self.history.calls.push(Call {
            kind,
            owner,
            lock,
            hold,
            sent: now(),
            returned: u64::MAX,
            result: Answer::Unknown,
        });
        let reply = reply.map(move |reply| {
            reply.map(|(result, grant)| Return {
                index,
                result,
                grant,
            })
        });
        self.unfinished.push(reply.boxed_local());
    }

    /// Awaits `future`, and records the calls that return in the meantime.
    async fn during<T>(&mut self, future: impl Future<Output = T>) -> Result<T, Stop> {
        let mut future = pin!(future);
        loop {
            tokio::select! {
                biased;
                Some(end) = self.unfinished.next() => self.record(end?),
                output = &mut future => return Ok(output),
            }
        }
    }

    fn record(
        &mut self,
        Return {
            index,
            result,
            grant,
        }: Return,
    ) {
        let call = &mut self.history.calls[index];
        call.returned = now();
        if result == Answer::Yes || !self.cancelled.contains(&index) {
            call.result = result;
        }
        self.holds.extend(grant.map(|hold| (index, hold)));
        self.grants.extend(grant.map(|hold| (index, hold)));
    }

    /// Waits for the owner's call. A delayed message may block it, so that is delivered first.
    async fn await_return(&mut self, owner: Process) -> Result<(), Stop> {
        if self.is_busy(owner) && owner.is_victim() {
            self.deliver().await?;
        }
        while self.is_busy(owner) {
            if let Some(end) = self.unfinished.next().await {
                self.record(end?);
            }
        }
        Ok(())
    }

    fn is_busy(&self, owner: Process) -> bool {
        let mut calls = self.history.calls.iter();
        calls.any(|call| call.owner == owner && call.returned == u64::MAX)
    }

    fn newest_hold(&self, owner: Process, lock: Name) -> Option<usize> {
        let mut holds = self.holds.iter();
        holds.rposition(|(_, hold)| hold.process == owner && hold.lock == self.uuid(lock))
    }

    fn uuid(&self, lock: Name) -> Uuid {
        match lock {
            Name::First => self.testbed.lock,
            Name::Second => self.second_lock,
        }
    }

    /// Has C try each lock that some owner has not released, and then checks the history.
    async fn probe_held_locks(&mut self) -> Result<(), Stop> {
        for lock in NAMES {
            if [A, A2, B]
                .iter()
                .any(|owner| self.newest_hold(*owner, lock).is_some())
            {
                self.probe(lock).await?;
            }
        }
        self.check()
    }

    /// Returns whether C could acquire `lock`, which it then releases.
    async fn probe(&mut self, lock: Name) -> Result<bool, Stop> {
        let wait_ms = if self.testbed.capabilities().try_once {
            0
        } else {
            ATTEMPT_WAIT_MS
        };
        self.acquire(Kind::Acquire, C, lock, wait_ms);
        self.await_observer().await?;
        let Some(position) = self.newest_hold(C, lock) else {
            return Ok(false);
        };
        self.check()?;
        self.release(position);
        self.await_observer().await?;
        Ok(true)
    }

    /// An open transaction of A can block C, so A continues if C takes longer than a lease.
    async fn await_observer(&mut self) -> Result<(), Stop> {
        let lease = self.testbed.lease;
        if let Ok(result) = timeout(lease, self.await_return(C)).await {
            return result;
        }
        self.resume();
        self.deliver().await?;
        self.await_return(C).await
    }

    fn check(&mut self) -> Result<(), Stop> {
        let testbed = self.testbed;
        let lost = self
            .grants
            .iter()
            .filter(|(_, hold)| testbed.adapter(hold.process).has_reported_loss(hold.id));
        self.history.lost = lost.map(|(id, _)| *id).collect();
        self.history.is_responsive = self.responsiveness.get();
        self.history.end = now();
        let model = Model {
            lease: testbed.lease.as_nanos() as u64,
            validity: validity_ns(testbed.backend(), testbed.lease),
            is_renewed: testbed.capabilities().renewal,
            has_sessions: testbed.backend().has_sessions(),
        };
        model
            .check(&self.history)
            .map_or(Ok(()), |defect| Err(defect.into()))
    }

    /// Ends the faults and releases every hold. Both locks must then become free.
    async fn finish(&mut self) -> Result<(), Stop> {
        self.resume();
        self.deliver().await?;
        for owner in [A, A2, B] {
            self.await_return(owner).await?;
        }
        self.probe_held_locks().await?;
        while let Some((_, newest)) = self.holds.last() {
            let owner = newest.process;
            self.release(self.holds.len() - 1);
            self.await_return(owner).await?;
            self.probe_held_locks().await?;
        }

        // A queue may keep a failed waiter until its wait would have ended.
        let deadline = Instant::now() + patience(self.testbed) + self.testbed.lease;
        for lock in NAMES {
            while !self.probe(lock).await? {
                self.check()?;
                if Instant::now() > deadline {
                    return Err(explain_taken(self.testbed, self.uuid(lock)).await?);
                }
                sleep(RETRY_DELAY).await;
            }
        }

        // The next sequence has its own history, so it must not feel the faults of this one.
        if let Some(fault) = self
            .history
            .faults
            .last()
            .filter(|_| self.testbed.capabilities().renewal)
        {
            let since = Duration::from_nanos(now() - fault.end);
            sleep((self.testbed.lease / 2).saturating_sub(since)).await;
        }
        Ok(())
    }
}
