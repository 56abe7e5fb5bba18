//! Sends the requests of buyers, for every load of a trial.
//!
//! A load chooses a [`Schedule`] on which buyers arrive, a rule for stopping them, and a [`Retry`]
//! policy for their requests.

mod accepted;
mod retry;

use std::ops::ControlFlow;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::channel::mpsc;
use futures::future::ready;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, Stream, StreamExt};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

pub(crate) use self::accepted::{Accepted, AcceptedOrders, poll_accepted};
pub use self::retry::{Backoff, GiveUp, Retry};
pub(crate) use self::retry::{Retryable, deadline};
use crate::definition::{Arrivals, Trial};
use crate::journal::now;

/// The duration of one step of a ramp ([`Arrivals::Stairs`]).
pub(crate) const STAIR: Duration = Duration::from_secs(1);
/// The factor by which each step of a ramp raises the rate.
const RAMP_FACTOR: f64 = 1.2;

/// When buyers arrive.
#[derive(Debug, Clone, Copy)]
pub enum Schedule {
    /// Each client serves a new buyer as soon as its last one is done.
    Closed { clients: usize },
    /// Buyers arrive whatever the responses are, each with a client of their own.
    Open {
        arrivals: Arrivals,
        rate: f64,
        seed: u64,
        buyers: usize,
        in_flight_max: Option<usize>,
    },
}

impl Schedule {
    /// Returns an open loop with the arrivals of `trial`, which ends with the last of its `buyers`.
    pub fn open(trial: &Trial, buyers: usize, in_flight_max: Option<usize>) -> Self {
        Self::Open {
            arrivals: trial.load.arrivals,
            rate: trial.load.rate.unwrap_or(1.0),
            seed: trial.seed,
            buyers,
            in_flight_max,
        }
    }
}

/// A simulated user.
#[derive(Debug, Clone, Copy)]
pub struct Buyer {
    /// Counts the buyers of all runs of a driver, from 0.
    pub number: usize,
    pub client: usize,
    /// When the buyer was scheduled to arrive.
    pub due: u64,
}

/// Lets buyers arrive on a schedule.
#[derive(Debug)]
pub struct Driver {
    schedule: Schedule,
    next_buyer: AtomicUsize,
}

impl Driver {
    pub fn new(schedule: Schedule) -> Self {
        Self {
            schedule,
            next_buyer: AtomicUsize::new(0),
        }
    }

    /// Returns the number of buyers who have arrived so far.
    pub fn arrived(&self) -> usize {
        self.next_buyer.load(Ordering::Relaxed)
    }

    /// Calls `visit` for each buyer who arrives while `should_continue` returns true, and then waits for
    /// all visits. A visit that breaks is the last of its client.
    pub async fn run<F>(&self, should_continue: impl Fn() -> bool, visit: impl Fn(Buyer) -> F)
    where
        F: Future<Output = ControlFlow<()>>,
    {
        let should_continue = &should_continue;
        let visit = &|client, due| {
            let number = self.next_buyer.fetch_add(1, Ordering::Relaxed);
            visit(Buyer {
                number,
                client,
                due,
            })
        };

        match self.schedule {
            Schedule::Closed { clients } => {
                let run_client = |client| async move {
                    while should_continue() && visit(client, now()).await.is_continue() {}
                };
                let clients: FuturesUnordered<_> = (0..clients).map(run_client).collect();
                clients.collect().await
            }
            Schedule::Open {
                arrivals: pattern,
                rate,
                seed,
                buyers,
                in_flight_max,
            } => {
                arrivals(pattern, rate, seed)
                    .take(buyers)
                    .take_while(|_| ready(should_continue()))
                    .enumerate()
                    .for_each_concurrent(in_flight_max, |(client, due)| {
                        visit(client, due).map(drop)
                    })
                    .await;
            }
        }
    }
}

/// Returns the arrivals per second at the time `since` after the first, for a base rate of `rate`.
pub(crate) fn rate_at(arrivals: Arrivals, rate: f64, since: Duration) -> f64 {
    let step = (since.as_nanos() / STAIR.as_nanos()) as i32;
    match arrivals {
        Arrivals::Constant | Arrivals::Poisson => rate,
        Arrivals::Step if step == 0 => rate / 10.0,
        Arrivals::Step => rate,
        Arrivals::Stairs => rate * RAMP_FACTOR.powi(step),
    }
}

/// Yields the scheduled time of each purchase when that time arrives.
///
/// The schedule runs on a dedicated thread, because Tokio's timers can be a millisecond late.
pub(crate) fn arrivals(arrivals: Arrivals, rate: f64, seed: u64) -> impl Stream<Item = u64> {
    let (sender, receiver) = mpsc::unbounded();
    std::thread::spawn(move || {
        let mut rng = StdRng::seed_from_u64(seed);
        let started = now();
        let mut due = started;
        while sender.unbounded_send(due).is_ok() {
            // Exponentially distributed gaps give a Poisson process.
            let gap = if arrivals == Arrivals::Constant {
                1.0
            } else {
                -rng.random::<f64>().ln()
            };
            due +=
                (gap / rate_at(arrivals, rate, Duration::from_nanos(due - started)) * 1e9) as u64;
            std::thread::sleep(Duration::from_nanos(due.saturating_sub(now())));
        }
    });
    receiver
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use tokio::sync::Barrier;
    use tokio::time::{Instant, sleep};

    use super::*;
    use crate::definition::Load;

    #[tokio::test(start_paused = true)]
    async fn each_client_of_a_closed_loop_continues_until_it_breaks_or_the_load_stops() {
        let start = Instant::now();
        let seconds = || start.elapsed().as_secs();
        let visits = RefCell::new(Vec::new());
        let visit = async |buyer: Buyer| {
            visits
                .borrow_mut()
                .push((seconds(), buyer.client, buyer.number));
            sleep(Duration::from_secs(2)).await;
            match buyer.client {
                0 => ControlFlow::Break(()),
                _ => ControlFlow::Continue(()),
            }
        };

        let driver = Driver::new(Schedule::Closed { clients: 2 });
        driver.run(|| seconds() < 3, &visit).await;
        assert_eq!(visits.take(), [(0, 0, 0), (0, 1, 1), (2, 1, 2)]);
        assert_eq!(seconds(), 4, "the last visit completes");

        driver.run(|| seconds() < 5, &visit).await;
        assert_eq!(
            visits.take(),
            [(4, 0, 3), (4, 1, 4)],
            "the numbers continue"
        );
    }

    #[tokio::test]
    async fn an_open_loop_keeps_its_schedule_while_no_visit_completes() {
        let trial = Trial {
            load: Load {
                arrivals: Arrivals::Constant,
                rate: Some(1000.0),
                ..Load::default()
            },
            ..Trial::default()
        };
        let all_arrived = Barrier::new(3);
        let due = RefCell::new(Vec::new());
        let visit = async |buyer: Buyer| {
            due.borrow_mut().push(buyer.due);
            all_arrived.wait().await;
            ControlFlow::Continue(())
        };

        let driver = Driver::new(Schedule::open(&trial, 3, None));
        driver.run(|| false, &visit).await;
        driver.run(|| true, &visit).await;
        let due = due.take();
        let after_ns: Vec<_> = due.iter().map(|at| at - due[0]).collect();
        assert_eq!(after_ns, [0, 1_000_000, 2_000_000]);
    }
}
