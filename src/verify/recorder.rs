//! Sends requests to adapters, and records each with its reply in a history.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::{Arc, Mutex, Weak};

use flashlock_lab::adapter::protocol::{Acquired, Done, Extended, HoldState, Operation};
use flashlock_lab::adapter::{Adapter, AdapterError, Pending, Problem};
use flashlock_trial::journal::now;
use tokio::sync::watch;
use tokio::time::sleep;
use uuid::Uuid;

use super::history::{
    Answer, Call, CallId, Contract, Entry, Fact, History, LockId, Micros, Reply, Request,
    SAMPLE_INTERVAL, duration,
};
use super::record::{Action, Process};
use super::sequence::ATTEMPT_WAIT_MS;

/// A handle to one history, and to the adapters of A, B and C.
#[derive(Clone)]
pub(super) struct Recorder {
    pub contract: Contract,
    adapters: [Arc<Adapter>; 3],
    started_ns: u64,
    history: watch::Sender<History>,
    names: Arc<Mutex<HashMap<LockId, Uuid>>>,
}

/// Who acquires a lock.
#[derive(Debug, Clone)]
pub(super) struct Caller {
    pub process: Process,
    /// Absent if each acquisition is by a new owner.
    pub owner: Option<String>,
}

impl From<Process> for Caller {
    fn from(process: Process) -> Self {
        Self {
            process,
            owner: None,
        }
    }
}

impl Recorder {
    pub(super) fn new(contract: Contract, adapters: [Arc<Adapter>; 3]) -> Self {
        Self {
            contract,
            adapters,
            started_ns: now(),
            history: watch::Sender::new(History::new(contract)),
            names: Arc::default(),
        }
    }

    /// Returns a recorder with an empty history, and with the same lock names.
    pub(super) fn restart(&self) -> Self {
        Self {
            names: Arc::clone(&self.names),
            ..Self::new(self.contract, self.adapters.clone())
        }
    }

    pub(super) fn now(&self) -> Micros {
        elapsed(self.started_ns)
    }

    pub(super) fn adapter(&self, process: Process) -> &Adapter {
        &self.adapters[process.index()]
    }

    pub(super) fn name(&self, lock: LockId) -> Uuid {
        let mut names = self.names.lock().expect("the mutex is not poisoned");
        *names.entry(lock).or_insert_with(Uuid::new_v4)
    }

    /// Returns a caller in the process of A that is the same owner each time, if the library allows.
    pub(super) fn persistent(&self, process: Process, name: String) -> Caller {
        Caller {
            process,
            owner: self.contract.capabilities.owners.then_some(name),
        }
    }

    /// `read` must not use the recorder.
    pub(super) fn read<T>(&self, read: impl FnOnce(&History) -> T) -> T {
        read(&self.history.borrow())
    }

    pub(super) fn call(&self, call: CallId) -> Call {
        self.read(|history| history.calls[call].clone())
    }

    pub(super) fn note(&self, process: Process, parts: Range<usize>, fact: Fact) {
        self.history.send_modify(|history| {
            history.entries.push(Entry {
                at: self.now(),
                process,
                parts,
                fact,
            });
        });
    }

    /// Moves the loss notifications that have arrived into the history.
    pub(super) fn note_losses(&self) {
        for (index, adapter) in self.adapters.iter().enumerate() {
            for (id, at_ns) in adapter.take_losses() {
                let at = at_ns.saturating_sub(self.started_ns) / 1000;
                self.history.send_modify(|history| {
                    let is_hold = |call: &Call| call.id == id && call.process.index() == index;
                    let Some(hold) = history.calls.iter().rposition(is_hold) else {
                        return;
                    };
                    let Call { process, lock, .. } = history.calls[hold];
                    let entry = Entry {
                        at,
                        process,
                        parts: lock.part..lock.part + 1,
                        fact: Fact::Lost(hold),
                    };
                    let position = history.entries.partition_point(|other| other.at <= at);
                    history.entries.insert(position, entry);
                });
            }
        }
    }

    pub(super) fn send_acquire(&self, caller: &Caller, lock: LockId, wait_ms: u64) -> CallId {
        self.send(caller.clone(), lock, Request::Acquire { wait_ms })
    }

    /// Sends a request that concerns `hold`.
    pub(super) fn send_on(&self, hold: CallId, request: fn(CallId) -> Request) -> CallId {
        let Call {
            process,
            owner,
            lock,
            ..
        } = self.call(hold);
        self.send(Caller { process, owner }, lock, request(hold))
    }

    fn send(&self, Caller { process, owner }: Caller, lock: LockId, request: Request) -> CallId {
        let id = |hold| self.call(hold).id;
        let operation = match request {
            Request::Acquire { wait_ms } => Operation::Acquire {
                name: self.name(lock).to_string(),
                wait_ms,
                owner: owner.clone(),
            },
            Request::Release(hold) => Operation::Release { hold: id(hold) },
            Request::Extend(hold) => Operation::Extend { hold: id(hold) },
            Request::IsHeld(hold) => Operation::IsHeld { hold: id(hold) },
            Request::Cancel(hold) => Operation::Cancel { hold: id(hold) },
        };

        let mut sent = None;
        self.history.send_modify(|history| {
            let at = self.now();
            let pending = self.adapter(process).send(operation);
            history.calls.push(Call {
                id: pending.id,
                process,
                owner,
                lock,
                request,
                sent: at,
                reply: None,
            });
            sent = Some((history.calls.len() - 1, pending));
        });
        let (call, pending) = sent.expect("the request has been sent");

        // Runs in a spawned task so that the reply is recorded even if nobody waits for it.
        let history = self.history.clone();
        let started_ns = self.started_ns;
        tokio::spawn(async move {
            if let Some((answer, token)) = receive(request, pending.without_deadline()).await {
                let at = elapsed(started_ns);
                let reply = Reply { at, answer, token };
                history.send_modify(|history| history.calls[call].reply = Some(reply));
            }
        });
        call
    }

    /// Waits for the reply to `call`. A pause of its process restarts the timeout.
    pub(super) async fn answer(&self, call: CallId) -> Result<Answer, AdapterError> {
        let sent = self.call(call);
        let adapter = self.adapter(sent.process);
        let wait = duration(sent.wait().unwrap_or_default());
        let mut changes = self.history.subscribe();
        loop {
            let since = self.now();
            let answered = async {
                let history = changes.wait_for(|history| history.calls[call].reply.is_some());
                let history = history.await.expect("the sender is borrowed");
                history.calls[call].answer().cloned()
            };
            let silence = tokio::select! {
                biased;
                Some(answer) = answered => return Ok(answer),
                error = adapter.failed() => return Err(error),
                error = adapter.silence(operation_name(sent.request), wait) => error,
            };
            if !self.was_paused(sent.process, since) {
                return Err(silence);
            }
        }
    }

    fn was_paused(&self, process: Process, since: Micros) -> bool {
        self.read(|history| {
            let changes = history.actions().filter(|(entry, action)| {
                entry.process.index() == process.index()
                    && matches!(action, Action::Paused | Action::Resumed)
            });
            let last = changes.last();
            last.is_some_and(|(entry, action)| entry.at > since || *action == Action::Paused)
        })
    }

    /// Returns the hold, if the lock is granted.
    pub(super) async fn acquire(
        &self,
        caller: &Caller,
        lock: LockId,
        wait_ms: u64,
    ) -> Result<Option<CallId>, AdapterError> {
        let call = self.send_acquire(caller, lock, wait_ms);
        Ok((self.answer(call).await? == Answer::Yes).then_some(call))
    }

    pub(super) async fn release(&self, hold: CallId) -> Result<(), AdapterError> {
        self.finish_release(hold, self.send_on(hold, Request::Release))
            .await
    }

    /// Awaits a release, and repeats a failed one if the library expects that of its callers.
    pub(super) async fn finish_release(
        &self,
        hold: CallId,
        release: CallId,
    ) -> Result<(), AdapterError> {
        if self.answer(release).await? != Answer::Yes && self.contract.capabilities.repeat_release {
            self.answer(self.send_on(hold, Request::Release)).await?;
        }
        Ok(())
    }

    /// Samples whether `process` responds, for as long as `run` exists. C also needs the server, on
    /// which it uses the lock `canary`.
    pub(super) async fn monitor(
        self,
        process: Process,
        canary: Uuid,
        run: Weak<()>,
    ) -> Result<(), AdapterError> {
        let adapter = self.adapter(process);
        let send = |operation| adapter.send(operation).without_deadline();
        while run.strong_count() > 0 {
            let responds = if process == Process::C {
                let pending = send(Operation::acquire(canary, ATTEMPT_WAIT_MS));
                let hold = pending.id;
                let reply = tolerate(pending.reply::<Acquired>().await)?;
                reply.is_some_and(|reply| reply.acquired)
                    && tolerate(send(Operation::Release { hold }).reply::<Done>().await)?.is_some()
            } else {
                tolerate(send(Operation::Ping).reply::<Done>().await)?.is_some()
            };
            if responds {
                self.history
                    .send_modify(|history| history.samples[process.index()].push(self.now()));
            }
            sleep(duration(SAMPLE_INTERVAL)).await;
        }
        Ok(())
    }

    /// Waits until each of `processes` has responded once more.
    pub(super) async fn next_samples(&self, processes: &[Process]) {
        let since = self.now();
        let mut changes = self.history.subscribe();
        let sampled = changes.wait_for(|history| {
            let mut latest = processes
                .iter()
                .map(|it| history.samples[it.index()].last());
            latest.all(|at| at > Some(&since))
        });
        drop(sampled.await);
    }
}

fn elapsed(started_ns: u64) -> Micros {
    (now() - started_ns) / 1000
}

fn operation_name(request: Request) -> &'static str {
    match request {
        Request::Acquire { .. } => "acquire",
        Request::Release(_) => "release",
        Request::Extend(_) => "extend",
        Request::IsHeld(_) => "is_held",
        Request::Cancel(_) => "cancel",
    }
}

/// Returns the answer and the fencing token, or `None` if the adapter fails first.
async fn receive(request: Request, pending: Pending) -> Option<(Answer, Option<i64>)> {
    let reply = match request {
        Request::Acquire { .. } => {
            let reply = pending.reply::<Acquired>().await;
            reply.map(|reply| (reply.acquired, reply.token))
        }
        Request::Extend(_) => {
            let reply = pending.reply::<Extended>().await;
            reply.map(|reply| (reply.extended, None))
        }
        Request::IsHeld(_) => {
            let reply = pending.reply::<HoldState>().await;
            reply.map(|reply| (reply.held, None))
        }
        Request::Release(_) | Request::Cancel(_) => {
            pending.reply::<Done>().await.map(|_| (true, None))
        }
    };
    match reply.map_err(|error| error.problem) {
        Ok((true, token)) => Some((Answer::Yes, token)),
        Ok((false, _)) => Some((Answer::No, None)),
        Err(Problem::Library { message, .. }) => Some((Answer::Error(message), None)),
        Err(_) => None,
    }
}

/// Turns an error of the library into `None`.
fn tolerate<T>(reply: Result<T, AdapterError>) -> Result<Option<T>, AdapterError> {
    match reply {
        Err(error) if matches!(error.problem, Problem::Library { .. }) => Ok(None),
        reply => reply.map(Some),
    }
}
