//! Measures a library without faults or proxies, and checks its holds for overlaps.

use std::error::Error;
use std::time::Duration;

use futures::future::try_join_all;
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use super::record::{
    Action, Check, CheckResult, Defect, Event, Finding, Performance, Process, Record,
};
use super::testbed::{RETRY_DELAY, validity_ns};
use crate::harness::bench::holds::{Hold, overtaking};
use crate::harness::bench::journal::now;
use crate::harness::verify::adapter::protocol::{Acquired, Done, HoldState, Operation};
use crate::harness::verify::adapter::{Adapter, AdapterError, Launch, Problem};

const CLIENTS_PER_PROCESS: usize = 4;
const WARM_UP: Duration = Duration::from_millis(300);
const ROUND: Duration = Duration::from_secs(1);
/// The length of a contended hold, which gives an overlap time to occur.
const WORK: Duration = Duration::from_millis(1);
const WAIT_MS: u64 = 1000;
/// The wait of the very first `acquire`, during which a library may still be connecting.
const FIRST_WAIT_MS: u64 = 3000;
const PINGS: usize = 101;

/// One caller that acquires and releases a lock in a loop.
#[derive(Clone, Copy)]
struct Client<'a> {
    adapter: &'a Adapter,
    process: Process,
    lock: Uuid,
    work: Duration,
}

/// What one client observed.
struct History {
    process: Process,
    holds: Vec<Hold>,
    /// The longest time without a grant, including refused attempts.
    longest_wait: Duration,
    /// The last error that the library reported.
    error: Option<String>,
}

/// Starts the adapter and sends each kind of request once, so that a faulty one fails promptly.
pub(super) async fn smoke_test(launch: &Launch) -> Result<Adapter, AdapterError> {
    let adapter = Adapter::start(launch).await?;
    adapter.send(Operation::Ping).reply::<Done>().await?;

    let asked = now();
    let pending = adapter.send(Operation::acquire(Uuid::new_v4(), FIRST_WAIT_MS));
    let hold = pending.id;
    let grant: Acquired = pending.reply().await?;
    if !grant.acquired {
        return Err(adapter.reject("did not acquire a lock that was free"));
    }
    if adapter.library.capabilities.fencing_token && grant.token.is_none_or(|token| token < 1) {
        return Err(adapter.reject("declares fencing_token, but returned no positive token"));
    }

    let state: HoldState = adapter.send(Operation::IsHeld { hold }).reply().await?;
    if !state.held && now() < asked + validity_ns(launch.hello.backend, adapter.lease) {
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
    first: &Adapter,
    launch: &Launch,
    record: &mut Record,
) -> Result<(), Box<dyn Error>> {
    let second = Adapter::start(launch).await?;
    let alone = [(first, Process::A), (&second, Process::B)].map(|(adapter, process)| Client {
        adapter,
        process,
        lock: Uuid::new_v4(),
        work: Duration::ZERO,
    });
    let lock = Uuid::new_v4();
    let together = alone.map(|client| Client {
        lock,
        work: WORK,
        ..client
    });

    round(&alone, WARM_UP).await?;
    let pipe_round_trip = pipe_round_trip(first).await?;
    let (_, uncontended_per_s) = round(&alone[..1], ROUND).await?;
    let started = now();
    let (histories, contended_per_s) = round(&together.repeat(CLIENTS_PER_PROCESS), ROUND).await?;

    let longest_wait = histories.iter().map(|history| history.longest_wait).max();
    record.performance = Some(Performance {
        uncontended_per_s,
        contended_per_s,
        longest_wait_ms: longest_wait.unwrap_or_default().as_secs_f64() * 1e3,
        pipe_round_trip_us: pipe_round_trip.as_secs_f64() * 1e6,
    });

    let timeline = first_overlap(
        &histories,
        started,
        validity_ns(record.backend, first.lease),
    );
    let error = histories.iter().find_map(|history| history.error.clone());
    let holds: Vec<Hold> = histories
        .into_iter()
        .flat_map(|history| history.holds)
        .collect();
    let finding = if !timeline.is_empty() {
        Finding::Defect(Defect::Overlap)
    } else if holds.len() < 2 {
        let error = error.map_or_else(String::new, |error| format!(" ({error})"));
        Finding::Inconclusive(format!("the lock did not change hands under load{error}"))
    } else if first.library.capabilities.fencing_token && !overtaking(&holds).is_empty() {
        Finding::Inconclusive(
            "the adapter declares fencing_token, but tokens do not increase".into(),
        )
    } else {
        Finding::Pass
    };
    record.checks.push(CheckResult {
        check: Check::Load,
        finding,
        lease_ms: record.lease_ms,
        timeline,
    });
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

/// Returns the histories of the clients, and the grants per second within `duration`.
async fn round(
    clients: &[Client<'_>],
    duration: Duration,
) -> Result<(Vec<History>, f64), AdapterError> {
    let end = now() + duration.as_nanos() as u64;
    let histories = try_join_all(clients.iter().map(|client| client.run_until(end))).await?;
    let holds = histories.iter().flat_map(|history| &history.holds);
    let rate = holds.filter(|hold| hold.granted < end).count() as f64 / duration.as_secs_f64();
    Ok((histories, rate))
}

impl Client<'_> {
    /// Starts acquisitions until `end`. The last one gets two more leases to succeed.
    async fn run_until(self, end: u64) -> Result<History, AdapterError> {
        let mut history = History {
            process: self.process,
            holds: Vec::new(),
            longest_wait: Duration::ZERO,
            error: None,
        };
        let deadline = end + 2 * self.adapter.lease.as_nanos() as u64;
        while now() < end {
            let wanted = now();
            let mut hold = self.cycle(&mut history).await?;
            while hold.is_none() && now() < deadline {
                sleep(RETRY_DELAY).await;
                hold = self.cycle(&mut history).await?;
            }
            let wait = Duration::from_nanos(hold.map_or_else(now, |hold| hold.granted) - wanted);
            history.longest_wait = history.longest_wait.max(wait);
            history.holds.extend(hold);
        }
        Ok(history)
    }

    async fn cycle(self, history: &mut History) -> Result<Option<Hold>, AdapterError> {
        let asked = now();
        let pending = self.adapter.send(Operation::acquire(self.lock, WAIT_MS));
        let hold = pending.id;
        let Some(Acquired {
            acquired: true,
            token,
        }) = history.tolerate(pending.reply().await)?
        else {
            return Ok(None);
        };

        let granted = now();
        if !self.work.is_zero() {
            sleep(self.work).await;
        }
        let ended = now();
        history.tolerate::<Done>(self.adapter.send(Operation::Release { hold }).reply().await)?;
        Ok(Some(Hold {
            asked,
            granted,
            ended,
            token,
            is_late: false,
        }))
    }
}

impl History {
    /// Only remembers an error of the library, which may be its own timeout on a busy machine.
    fn tolerate<T>(&mut self, reply: Result<T, AdapterError>) -> Result<Option<T>, AdapterError> {
        match reply {
            Err(AdapterError {
                problem: Problem::Library { message, .. },
                ..
            }) => {
                self.error = Some(message);
                Ok(None)
            }
            reply => reply.map(Some),
        }
    }
}

/// Returns the timeline of the first two holds that were valid together, or an empty one.
fn first_overlap(histories: &[History], started: u64, validity_ns: u64) -> Vec<Event> {
    let certain_end = |hold: &Hold| hold.ended.min(hold.asked + validity_ns);
    let mut holds: Vec<(Process, &Hold)> = histories
        .iter()
        .flat_map(|history| history.holds.iter().map(|hold| (history.process, hold)))
        .filter(|(_, hold)| hold.granted < certain_end(hold))
        .collect();
    holds.sort_by_key(|(_, hold)| hold.granted);
    let pair = holds
        .windows(2)
        .find(|pair| pair[1].1.granted < certain_end(pair[0].1));

    let ms = |at: u64| (at - started) as f64 / 1e6;
    let mut timeline = Vec::new();
    for &(process, hold) in pair.unwrap_or_default() {
        let valid_until_ms = ms(hold.asked + validity_ns).floor();
        let steps = [
            (hold.granted, Action::Acquired { valid_until_ms }),
            (hold.ended, Action::Releasing),
        ];
        timeline.extend(steps.map(|(at, action)| Event {
            at_ms: ms(at),
            process,
            is_other_lock: false,
            action,
        }));
    }
    timeline.sort_by(|a, b| a.at_ms.total_cmp(&b.at_ms));
    timeline
}
