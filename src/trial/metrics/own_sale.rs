//! The metrics of the spike and of a reader's own sale. They describe all buyers rather than a
//! sample, so their percentiles need no minimum count.

use std::collections::HashMap;

use crate::history::History;
use crate::journal::Answer::{Accepted, Booked, Replayed, SoldOut};
use crate::journal::Phase;
use crate::metric::Part::{self, Mean};
use crate::metric::{self, Metric, row};
use crate::spike::{PATIENCE, time_limit};
use crate::{statements, stats};

pub const OWN_SALE: &[Metric] = &[
    row(metric::UNITS_SOLD, "Units sold", |history| {
        of(history, |buyers| Some(buyers.sold_at_s.len() as f64))
    }),
    row(metric::WINNER_P50_MS, "Winners p50 (ms)", |history| {
        of(history, |buyers| quantile(buyers.winners_ms, 0.50))
    }),
    row(metric::WINNER_P99_MS, "Winners p99 (ms)", |history| {
        of(history, |buyers| quantile(buyers.winners_ms, 0.99))
    }),
    row(metric::LOSER_P50_MS, "Losers p50 (ms)", |history| {
        of(history, |buyers| quantile(buyers.losers_ms, 0.50))
    }),
    row(metric::LOSER_P99_MS, "Losers p99 (ms)", |history| {
        of(history, |buyers| quantile(buyers.losers_ms, 0.99))
    }),
    row(metric::UNDECIDED_BUYERS, "Buyers who gave up", |history| {
        of(history, |buyers| Some(buyers.undecided as f64))
    }),
    row(metric::RETRIED_SHARE, "Share of 503s", |history| {
        of(history, |_| retried_share(history))
    }),
    row(
        "statements_per_buyer",
        "SQL statements per buyer",
        |history| Mean(statements_per_buyer(history)),
    ),
];

/// What the buyers experienced, each from their arrival.
struct Buyers {
    /// The time until the order was in the database.
    winners_ms: Vec<f64>,
    /// The time until a sold-out response. For a buyer who gave up, it is their patience.
    losers_ms: Vec<f64>,
    undecided: usize,
    /// When each unit was sold within the time limit, in seconds since the first arrival.
    sold_at_s: Vec<f64>,
}

impl Buyers {
    fn of(history: &History) -> Option<Self> {
        let start = history.calls().map(|(_, _, call)| call.due).min()?;
        let mut winners = HashMap::new();
        let mut losers = HashMap::new();
        for (_, at, call) in history.calls() {
            let decided = match call.answer {
                Booked | Replayed => &mut winners,
                SoldOut => &mut losers,
                _ => continue,
            };
            decided.entry(call.user.as_str()).or_insert((at, call.due));
        }
        losers.retain(|user, _| !winners.contains_key(user));

        let latency_ms = |(at, due): &(u64, u64)| at.saturating_sub(*due) as f64 / 1e6;
        let undecided = history
            .trial
            .buyers()?
            .saturating_sub(winners.len() + losers.len());
        let limit = time_limit(history.trial);
        let gave_up = std::iter::repeat_n(PATIENCE.min(limit).as_secs_f64() * 1e3, undecided);
        let sold_at_s = winners
            .values()
            .map(|(at, _)| at.saturating_sub(start) as f64 / 1e9);
        Some(Self {
            winners_ms: winners.values().map(latency_ms).collect(),
            losers_ms: losers.values().map(latency_ms).chain(gave_up).collect(),
            undecided,
            sold_at_s: sold_at_s.filter(|s| *s <= limit.as_secs_f64()).collect(),
        })
    }
}

/// Returns the seconds until the last unit was sold, or until the last buyer was served if there
/// are fewer buyers than units.
pub(super) fn sell_out_s(history: &History) -> Option<f64> {
    let demand = history
        .trial
        .buyers()?
        .min(history.trial.load.stock as usize);
    let sold_at_s = Buyers::of(history)?.sold_at_s;
    (sold_at_s.len() >= demand).then(|| sold_at_s.into_iter().fold(0.0, f64::max))
}

/// Returns when each unit was sold, in ascending seconds since the first arrival.
pub fn sales_s(history: &History) -> Vec<f64> {
    let buyers = history
        .trial
        .workload
        .is_sale()
        .then(|| Buyers::of(history));
    let mut sold_at_s = buyers.flatten().map(|it| it.sold_at_s).unwrap_or_default();
    sold_at_s.sort_unstable_by(f64::total_cmp);
    sold_at_s
}

fn of(history: &History, metric: impl Fn(Buyers) -> Option<f64>) -> Part {
    let buyers = history
        .trial
        .workload
        .is_sale()
        .then(|| Buyers::of(history));
    Mean(buyers.flatten().and_then(metric))
}

fn statements_per_buyer(history: &History) -> Option<f64> {
    let count = history.work(Phase::Selling, &[statements::OBSERVER], statements::COUNTER)?;
    Some(count / history.trial.buyers()? as f64)
}

fn quantile(samples: Vec<f64>, q: f64) -> Option<f64> {
    (!samples.is_empty()).then(|| stats::quantile(samples, q))
}

/// Returns the share of requests that had to be repeated: after a 503, a 429 or no response.
fn retried_share(history: &History) -> Option<f64> {
    // The outcome of an accepted purchase is recorded as a second call, which was no request.
    let requests = history
        .calls()
        .count()
        .saturating_sub(history.answers(Accepted));
    let retried = history
        .calls()
        .filter(|(_, _, call)| call.answer.is_retryable());
    (requests > 0).then(|| retried.count() as f64 / requests as f64)
}
