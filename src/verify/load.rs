//! Measures a library without faults or proxies, and records its contended holds for the model.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use flashlock_lab::adapter::protocol::{Acquired, Done, HoldState, Operation};
use flashlock_lab::adapter::{Adapter, AdapterError, Launch};
use futures::future::try_join_all;
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use super::execution::Run;
use super::history::{Contract, Fact, History, LockId, MS, Micros, duration};
use super::lane::Log;
use super::record::Process::{A, B};
use super::record::{Check, Finding, Group, Performance, Process, Record};
use super::recorder::Recorder;

const CLIENTS_PER_PROCESS: usize = 4;
const WARM_UP: Micros = 300 * MS;
const ROUND: Micros = 1000 * MS;
/// The length of a contended hold, which gives an overlap time to occur.
const WORK: Duration = Duration::from_millis(1);
const WAIT_MS: u64 = 1000;
/// The wait of the very first `acquire`, during which a library may still be connecting.
const FIRST_WAIT_MS: u64 = 3000;
const RETRY_DELAY: Duration = Duration::from_millis(30);
const PINGS: usize = 101;

/// One caller that acquires and releases a lock in a loop.
#[derive(Clone, Copy)]
struct Client {
    process: Process,
    lock: LockId,
    work: Duration,
}

/// What the clients of a round achieved.
struct Tally {
    grants_per_s: f64,
    /// The longest time without a grant, including refused attempts.
    longest_wait: Micros,
}

/// Starts the adapter and sends each kind of request once, so that a faulty one fails promptly.
pub(super) async fn smoke_test(launch: &Launch) -> Result<Adapter, AdapterError> {
    let adapter = Adapter::start(launch).await?;
    adapter.send(Operation::Ping).reply::<Done>().await?;
    let contract = Contract {
        backend: launch.hello.backend,
        lease_ms: launch.hello.lease_ms,
        capabilities: adapter.library.capabilities,
    };

    let asked = Instant::now();
    let pending = adapter.send(Operation::acquire(Uuid::new_v4(), FIRST_WAIT_MS));
    let hold = pending.id;
    let grant: Acquired = pending.reply().await?;
    if !grant.acquired {
        return Err(adapter.reject("did not acquire a lock that was free"));
    }
    if contract.capabilities.fencing_token && grant.token.is_none_or(|token| token < 1) {
        return Err(adapter.reject("declares fencing_token, but returned no positive token"));
    }

    let state: HoldState = adapter.send(Operation::IsHeld { hold }).reply().await?;
    if !state.held && asked.elapsed() < duration(contract.validity()) {
        return Err(adapter.reject("denies holding the lock that it has just acquired"));
    }
    adapter
        .send(Operation::Release { hold })
        .reply::<Done>()
        .await?;
    Ok(adapter)
}

/// Runs one client, and then several in each of two processes. Adds the results to `record`.
pub(super) async fn run(
    first: Adapter,
    launch: &Launch,
    log: &Log<'_>,
    record: &mut Record,
) -> Result<(), Box<dyn Error>> {
    let second = Arc::new(Adapter::start_patiently(launch).await?);
    let adapters = [Arc::new(first), Arc::clone(&second), second];
    let recorder = Recorder::new(Contract::of(record), adapters);
    let alone = [A, B].map(|process| Client {
        process,
        lock: LockId {
            part: 0,
            number: 1 + process.index(),
        },
        work: Duration::ZERO,
    });
    let together = alone.map(|client| Client {
        lock: LockId { part: 0, number: 0 },
        work: WORK,
        ..client
    });

    round(&recorder, &alone, WARM_UP).await?;
    let pipe_round_trip = pipe_round_trip(recorder.adapter(A)).await?;
    let uncontended = round(&recorder, &alone[..1], ROUND).await?;
    let recorder = recorder.restart();
    let contended = round(&recorder, &together.repeat(CLIENTS_PER_PROCESS), ROUND).await?;
    record.performance = Some(Performance {
        uncontended_per_s: uncontended.grants_per_s,
        contended_per_s: contended.grants_per_s,
        longest_wait_ms: contended.longest_wait as f64 / MS as f64,
        pipe_round_trip_us: pipe_round_trip.as_secs_f64() * 1e6,
    });

    if recorder.read(|history| history.calls.iter().filter(|it| it.is_grant()).count()) < 2 {
        let reason = "the lock did not change hands under load".to_string();
        recorder.note(A, 0..1, Fact::Gap(Finding::Inconclusive(reason)));
    }
    let history = recorder.read(History::clone);
    let stored = log.store(Run { history, begun: 1 })?;
    record.checks.push(stored.result(Check::Load, 0));
    record.not_run.retain(|group| *group != Group::Load);
    Ok(())
}

async fn pipe_round_trip(adapter: &Adapter) -> Result<Duration, AdapterError> {
    let mut times = Vec::new();
    for _ in 0..PINGS {
        let sent = Instant::now();
        adapter.send(Operation::Ping).reply::<Done>().await?;
        times.push(sent.elapsed());
    }
    times.sort_unstable();
    Ok(times[PINGS / 2])
}

async fn round(
    recorder: &Recorder,
    clients: &[Client],
    time: Micros,
) -> Result<Tally, AdapterError> {
    let start = recorder.now();
    let end = start + time;
    let waits = try_join_all(clients.iter().map(|client| client.run_until(recorder, end))).await?;
    let grants = recorder.read(|history| {
        let grants = history.calls.iter().filter(|call| call.is_grant());
        grants
            .filter(|call| (start..end).contains(&call.returned()))
            .count()
    });
    Ok(Tally {
        grants_per_s: grants as f64 / duration(time).as_secs_f64(),
        longest_wait: waits.into_iter().max().unwrap_or_default(),
    })
}

impl Client {
    /// Starts acquisitions until `end`, and returns the longest wait. The last one gets two more
    /// leases to succeed.
    async fn run_until(self, recorder: &Recorder, end: Micros) -> Result<Micros, AdapterError> {
        let caller = self.process.into();
        let deadline = end + recorder.contract.leases(2.0);
        let mut longest_wait = 0;
        while recorder.now() < end {
            let wanted = recorder.now();
            let mut hold = recorder.acquire(&caller, self.lock, WAIT_MS).await?;
            while hold.is_none() && recorder.now() < deadline {
                sleep(RETRY_DELAY).await;
                hold = recorder.acquire(&caller, self.lock, WAIT_MS).await?;
            }
            longest_wait = longest_wait.max(recorder.now() - wanted);
            if let Some(hold) = hold {
                if !self.work.is_zero() {
                    sleep(self.work).await;
                }
                recorder.release(hold).await?;
            }
        }
        Ok(longest_wait)
    }
}
