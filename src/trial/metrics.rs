//! The metrics of a report, and how each is computed from the history of a trial.

mod checkout;
mod cost;
mod flow;
pub mod lock_faults;
pub mod outage;
pub mod own_sale;
pub mod refusal;
pub mod slice;
pub mod steady;

use std::collections::{BTreeMap, HashSet};

pub use self::checkout::CHECKOUT;
pub use self::cost::COST;
pub use self::flow::FLOW;
pub use self::own_sale::OWN_SALE;
use crate::definition::Arrivals;
use crate::driver::{STAIR, rate_at};
use crate::history::History;
use crate::holds::HOLDS;
use crate::impact::IMPACT;
use crate::journal::Answer::{self, Accepted, Booked, Busy, Open, SoldOut, Unexpected};
use crate::journal::{Call, Event, EventKind, Phase};
use crate::metric::Part::{Count, Mean, Quantile};
pub(crate) use crate::metric::row;
pub use crate::metric::{self, Metric, Part};
use crate::stats;

/// The fraction of capacity at which latency is measured: busy, but not saturated.
pub const TYPICAL_LOAD_PERCENT: u8 = 70;
/// A rate has stopped rising if several times the clients raise it by less than this factor.
pub const SATURATION_GAIN_MIN: f64 = 1.1;
/// The observer and the counters under which a journal has the times of a round trip and a commit.
pub const NETWORK: &str = "network";
pub const ROUND_TRIP_COUNTER: &str = "round_trip_us";
pub const COMMIT_COUNTER: &str = "commit_us";

/// A rate is sustained only if the `SLO_QUANTILE` of latency is within this limit.
pub const SLO_LATENCY_MS: f64 = 250.0;
const SLO_QUANTILE: f64 = 0.99;
/// The fraction of a step's arrivals that must complete during it. Below this, the queue grows.
const COMPLETED_MIN: f64 = 0.95;
/// Purchases that start within this time count as simultaneous, because scheduling in the load
/// generator and the service processes can reorder them.
const SIMULTANEOUS_NS: u64 = 5_000_000;

/// The throughput metrics of closed-loop trials.
pub const SPEED: &[Metric] = &[
    row(metric::SELLING_RATE_PER_S, "Orders/s", |history| {
        Mean(throughput(history))
    }),
    row(
        metric::TIME_TO_SELL_OUT_S,
        "Time to sell out (s)",
        |history| {
            Mean(if history.trial.workload.is_sale() {
                own_sale::sell_out_s(history)
            } else {
                history.selling_s()
            })
        },
    ),
    row(metric::ACCEPTED_PER_S, "Accepted/s", |history| {
        Mean(accepted_per_s(history))
    }),
    row(
        metric::ANSWERS_PER_S_AFTER,
        "Sold-out responses/s",
        |history| Mean(history.refused_per_s()),
    ),
    row(
        metric::OVERTAKEN_BUYERS,
        "Overtaken buyers per sale",
        |history| Mean(overtaken_buyers(history)),
    ),
    row("fairness", "Jain's index of waits", |history| {
        Mean(fairness(&history.waits()))
    }),
    row("look_p50_ms", "Product page p50 (ms)", |history| {
        Quantile(0.50, page_latencies_ms(history))
    }),
];

/// The latency metrics of open-loop trials. In a closed loop, coordinated omission would hide
/// stalls.
pub const LATENCY: &[Metric] = &[
    row(metric::OFFERED_PER_S, "Buyers/s", |history| {
        Mean(offered(history))
    }),
    row(metric::BOOKED_P50_MS, "Order p50 (ms)", |history| {
        Quantile(0.50, history.waits())
    }),
    row(metric::BOOKED_P90_MS, "Order p90 (ms)", |history| {
        Quantile(0.90, history.waits())
    }),
    row(metric::BOOKED_P99_MS, "Order p99 (ms)", |history| {
        Quantile(0.99, history.waits())
    }),
    row("service_p50_ms", "Service time p50 (ms)", |history| {
        Quantile(0.50, latencies_ms(history, Booked, |call| call.sent))
    }),
    row("service_p99_ms", "Service time p99 (ms)", |history| {
        Quantile(0.99, latencies_ms(history, Booked, |call| call.sent))
    }),
    row(metric::ACCEPTED_P50_MS, "Acceptance p50 (ms)", |history| {
        Quantile(0.50, latencies_ms(history, Accepted, |call| call.due))
    }),
    row(metric::ACCEPTED_P99_MS, "Acceptance p99 (ms)", |history| {
        Quantile(0.99, latencies_ms(history, Accepted, |call| call.due))
    }),
    row("refused_p50_ms", "Rejection p50 (ms)", |history| {
        Quantile(0.50, latencies_ms(history, SoldOut, |call| call.due))
    }),
    row(metric::LATE_P50_MS, "Send delay p50 (ms)", |history| {
        Mean(Some(stats::quantile(history.late(), 0.50)))
    }),
    row(metric::LATE_P99_MS, "Send delay p99 (ms)", |history| {
        Mean(Some(stats::quantile(history.late(), 0.99)))
    }),
];

/// The highest sustained rate in a trial with a rising arrival rate.
pub const CAPACITY: Metric = row(metric::CAPACITY_PER_S, "orders/s at most", |history| {
    Mean(capacity(history))
});

/// The time of an empty query along the path from the service to the database.
pub const ROUND_TRIP: Metric = row("round_trip_ms", "Round trip (ms)", |history| {
    Mean(probe_ms(history, ROUND_TRIP_COUNTER))
});

/// The time of a `COMMIT` along that path, if the database waits for a standby.
pub const COMMIT: Metric = row("commit_ms", "Commit (ms)", |history| {
    Mean(probe_ms(history, COMMIT_COUNTER))
});

/// The CPU usage of the load generator and the delay proxy together.
pub const HARNESS_CORES: Metric = row("harness_cores", "Harness cores", |history| {
    Mean(own_cores(history, "harness_cpu_us"))
});

/// Counts of failed requests, and the CPU usage of the load generator.
pub const ANSWERS: &[Metric] = &[
    row("busy", "Busy responses", |history| {
        Count(history.answers(Busy))
    }),
    row("unknown", "Unknown outcomes", |history| {
        Count(history.answers(Open))
    }),
    row("unexpected", "Invalid responses", |history| {
        Count(history.answers(Unexpected))
    }),
    row(metric::BUYERS_CORES, "Load generator cores", |history| {
        Mean(own_cores(history, "cpu_us"))
    }),
];

/// Returns all metrics.
pub fn all() -> impl Iterator<Item = &'static Metric> {
    [
        SPEED,
        LATENCY,
        &[CAPACITY, ROUND_TRIP, COMMIT, HARNESS_CORES],
        refusal::METRICS,
        slice::METRICS,
        steady::METRICS,
        COST,
        ANSWERS,
        IMPACT,
        outage::METRICS,
        lock_faults::METRICS,
        HOLDS,
        FLOW,
        CHECKOUT,
        OWN_SALE,
    ]
    .into_iter()
    .flatten()
}

fn probe_ms(history: &History, counter: &str) -> Option<f64> {
    history.counter(NETWORK, counter).map(|us| us as f64 / 1e3)
}

/// Returns the orders per second in a slice, or until the stock sold out.
pub(crate) fn throughput(history: &History) -> Option<f64> {
    if history.trial.workload.is_slice() {
        return slice::throughput(history);
    }
    Some(history.booked() / history.selling_s()?)
}

/// Returns the rate at which buyers get a unit: acceptances with async booking, or else orders. It
/// does not need the final state.
pub fn intake(history: &History) -> Option<f64> {
    accepted_per_s(history).or_else(|| throughput(history))
}

/// Returns the average number of cores that one of this process's CPU counters shows.
fn own_cores(history: &History, counter: &str) -> Option<f64> {
    if history.trial.workload.is_slice() {
        return slice::own_cores(history, counter);
    }
    let cores = history.work(Phase::Selling, &["buyers"], counter)?
        / 1e6
        / history.lasts_s(Phase::Selling)?;
    Some(cores).filter(|cores| cores.is_finite())
}

/// Returns the latencies in milliseconds of requests with this outcome, measured from the time that
/// `from` selects.
fn latencies_ms(history: &History, answer: Answer, from: fn(&Call) -> u64) -> Vec<f64> {
    let calls = [Phase::Selling, Phase::Refusing]
        .into_iter()
        .flat_map(|phase| history.calls_in(phase));
    calls
        .filter(|(_, call)| call.answer == answer)
        .map(|(at, call)| (at - from(call)) as f64 / 1e6)
        .collect()
}

fn page_latencies_ms(history: &History) -> Vec<f64> {
    let latency_ms = |Event(at, _, kind): &Event| match kind {
        EventKind::Look { sent } => Some((at - sent) as f64 / 1e6),
        _ => None,
    };
    history.events.iter().filter_map(latency_ms).collect()
}

/// Returns the rate at which a gate accepted purchases for asynchronous booking.
fn accepted_per_s(history: &History) -> Option<f64> {
    let accepted = || {
        history
            .calls_in(Phase::Selling)
            .filter(|(_, call)| call.answer == Accepted)
    };
    let time_ns =
        accepted().map(|(at, _)| at).max()? - accepted().map(|(_, call)| call.due).min()?;
    Some(accepted().count() as f64 / time_ns as f64 * 1e9)
}

/// Counts the buyers who were told "sold out" although a buyer who arrived later got a unit.
fn overtaken_buyers(history: &History) -> Option<f64> {
    // With several SKUs, the later buyer may have wanted another one.
    if !history.is_sold_out() || history.trial.load.skus > 1 {
        return None;
    }

    let calls = || history.calls_in(Phase::Selling).map(|(_, call)| call);
    let confirmed = || calls().filter(|call| matches!(call.answer, Booked | Answer::Replayed));
    let winners: HashSet<_> = confirmed().map(|call| &call.user).collect();
    let last_arrival = confirmed().map(|call| call.due).max()?;
    let overtaken: HashSet<_> = calls()
        .filter(|call| call.answer == SoldOut && call.due + SIMULTANEOUS_NS < last_arrival)
        .map(|call| &call.user)
        .collect();
    Some(overtaken.difference(&winners).count() as f64)
}

/// Returns Jain's fairness index: 1 if all latencies are equal, and 1/n if only one of n buyers
/// waited.
fn fairness(waits: &[f64]) -> Option<f64> {
    let sum: f64 = waits.iter().sum();
    let squares: f64 = waits.iter().map(|wait| wait * wait).sum();
    Some(sum * sum / squares / waits.len() as f64).filter(|index| index.is_finite())
}

/// Returns the offered load of an open-loop trial in purchases per second.
fn offered(history: &History) -> Option<f64> {
    let due = || history.calls_in(Phase::Selling).map(|(_, call)| call.due);
    let purchases: HashSet<_> = history
        .calls_in(Phase::Selling)
        .map(|(_, call)| (&call.user, call.key))
        .collect();
    let time_s = (due().max()? - due().min()?) as f64 / 1e9;
    history
        .trial
        .load
        .rate
        .map(|_| purchases.len() as f64 / time_s)
        .filter(|rate| rate.is_finite())
}

/// Returns the highest rate of a ramp at which latency met its limit and the queue did not grow.
pub fn capacity(history: &History) -> Option<f64> {
    let rate = history
        .trial
        .load
        .rate
        .filter(|_| history.trial.load.arrivals == Arrivals::Stairs)?;
    let start = history
        .calls_in(Phase::Selling)
        .map(|(_, call)| call.due)
        .min()?;
    let step = |at: u64| ((at - start) / STAIR.as_nanos() as u64) as u32;

    let mut waits: BTreeMap<u32, Vec<f64>> = BTreeMap::new();
    let mut completed: BTreeMap<u32, f64> = BTreeMap::new();
    for (at, call) in history
        .calls_in(Phase::Selling)
        .filter(|(_, call)| call.answer == Booked)
    {
        waits
            .entry(step(call.due))
            .or_default()
            .push((at - call.due) as f64 / 1e6);
        *completed.entry(step(at)).or_default() += 1.0;
    }
    // The last step is incomplete.
    waits.pop_last();

    let is_sustained = |(step, waits): &(&u32, &Vec<f64>)| {
        let completed = completed.get(step).copied().unwrap_or_default();
        stats::quantile((*waits).clone(), SLO_QUANTILE) <= SLO_LATENCY_MS
            && completed >= COMPLETED_MIN * waits.len() as f64
    };
    // Report zero if no step was sustained. Omitting the trial would bias the mean upwards.
    let highest = waits.iter().rfind(is_sustained);
    Some(highest.map_or(0.0, |(step, _)| {
        rate_at(Arrivals::Stairs, rate, STAIR * *step)
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::definition::{Load, Trial, Workload};

    /// Builds a history from rows of user, scheduled time, response time and outcome. Times are in
    /// milliseconds.
    pub(super) fn sale(answers: &[(u64, u64, u64, Answer)]) -> Vec<Event> {
        let call = |&(user, due, at, answer): &(u64, u64, u64, Answer)| {
            let due = due * 1_000_000;
            let user = format!("u{user}");
            let order = Some(format!("activity.{user}"));
            Event(
                at * 1_000_000,
                "buyer".into(),
                EventKind::Call(Call {
                    due,
                    sent: due,
                    user,
                    key: 0,
                    answer,
                    order,
                }),
            )
        };
        let phase = |phase| Event(0, "buyers".into(), EventKind::Phase(phase));
        let start = [phase(Phase::Selling)].into_iter();
        start
            .chain(answers.iter().map(call))
            .chain([phase(Phase::Over)])
            .collect()
    }

    /// Latency includes retries, and is infinite for a purchase that never completes.
    #[test]
    fn latency_includes_retried_and_unfinished_purchases() {
        let answers = [
            (0, 0, 10, Booked),
            (1, 0, 5000, Open),
            (2, 0, 5000, Open),
            (1, 0, 5010, Answer::Replayed),
            (3, 0, 5011, SoldOut),
        ];
        let trial = Trial::default();
        let events = sale(&answers);
        let history = History::new(&trial, &events);
        let mut waits = history.waits();
        waits.sort_by(f64::total_cmp);
        assert_eq!(waits, [10.0, 5010.0, f64::INFINITY]);
        assert_eq!(history.selling_s(), Some(5.01));
    }

    /// The ramp has five steps, and latency exceeds the limit from the fourth step on.
    #[test]
    fn capacity_is_the_highest_sustained_rate() {
        let buyers = [100, 120, 144, 172, 207]
            .into_iter()
            .zip(0..)
            .flat_map(|(count, step)| {
                let wait = if step < 3 { 5 } else { 400 };
                (0..count).map(move |n| {
                    let due = step * 1000 + n * 1000 / count;
                    (step * 1000 + n, due, due + wait, Booked)
                })
            });
        let trial = Trial {
            load: Load {
                rate: Some(100.0),
                arrivals: Arrivals::Stairs,
                ..Load::default()
            },
            ..Trial::default()
        };
        let events = sale(&buyers.collect::<Vec<_>>());
        let capacity = capacity(&History::new(&trial, &events)).unwrap();
        assert!((capacity - 144.0).abs() < 1e-9, "{capacity}");
    }

    #[test]
    fn only_a_rejected_buyer_who_clearly_came_first_is_overtaken() {
        let events = sale(&[
            (0, 0, 90, Booked),
            (0, 0, 90, SoldOut),
            (1, 10, 90, SoldOut),
            (2, 48, 90, SoldOut),
            (3, 50, 60, Booked),
            (4, 70, 90, SoldOut),
        ]);
        assert_eq!(
            overtaken_buyers(&History::new(&Trial::default(), &events)),
            Some(1.0)
        );
    }

    #[test]
    fn an_async_slice_lasts_until_its_orders_are_booked() {
        let trial = Trial {
            workload: Workload::Slice,
            load: Load {
                lasts_ms: Some(100),
                ..Load::default()
            },
            ..Trial::default()
        };
        let mut events = sale(&[(0, 0, 50, Accepted), (1, 50, 100, Accepted)]);
        let stock = |ms: u64, available| {
            Event(
                ms * 1_000_000,
                "database".into(),
                EventKind::Stock {
                    total: 9,
                    available,
                },
            )
        };
        events.push(stock(500, 7));
        let history = History::new(&trial, &events);
        assert_eq!(accepted_per_s(&history).map(f64::round), Some(20.0));
        assert_eq!(throughput(&history), Some(4.0));
    }

    #[test]
    fn equal_latencies_have_a_fairness_of_one() {
        assert_eq!(fairness(&[7.0; 5]), Some(1.0));
        assert_eq!(fairness(&[0.0, 0.0, 0.0, 9.0]), Some(0.25));
    }
}
