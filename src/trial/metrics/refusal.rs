//! The metrics of the slices that measure refusals.

use super::cost::{DATABASES, all_processes};
use crate::history::History;
use crate::journal::{Answer, Phase};
use crate::metric::Part::Mean;
use crate::metric::{self, Metric, row};
use crate::statements;

pub const RATE: &str = "refusals_per_s";
pub const CORES: &str = "refusal_cores";
/// The counters of the database's statements while the stock was sold, and during the slice.
pub const WINNER_STATEMENTS: &str = "winner_statements";
pub const LOSER_STATEMENTS: &str = "loser_statements";

pub const METRICS: &[Metric] = &[
    row(RATE, "Refusals/s", |history| Mean(rate(history))),
    row(CORES, "Cores while refusing", |history| {
        Mean(cores(history))
    }),
    row(
        metric::STATEMENTS_PER_WINNER,
        "Statements per winner",
        |history| {
            let count = history.counter(statements::OBSERVER, WINNER_STATEMENTS);
            Mean(count.map(|count| count as f64 / f64::from(history.trial.load.stock)))
        },
    ),
    row(
        metric::STATEMENTS_PER_LOSER,
        "Statements per loser",
        |history| {
            let count = history.counter(statements::OBSERVER, LOSER_STATEMENTS);
            Mean(count.and_then(|count| Some(count as f64 / losers(history)?)))
        },
    ),
    row(
        metric::LOSER_DATABASE_CPU_US,
        "Database CPU per loser (µs)",
        |history| {
            let cpu_us = history.work(Phase::Refusing, DATABASES, "cpu_us");
            Mean(cpu_us.and_then(|cpu_us| Some(cpu_us / losers(history)?)))
        },
    ),
];

/// Only some slices of refusals read the counters, so the others must not void their means.
pub fn measures(history: &History, metric: &Metric) -> bool {
    METRICS.iter().any(|it| it.name == metric.name) && matches!((metric.of)(history), Mean(Some(_)))
}

pub fn rate(history: &History) -> Option<f64> {
    history
        .refused_per_s()
        .filter(|_| history.is_refusal_slice())
}

fn losers(history: &History) -> Option<f64> {
    let calls = history.calls_in(Phase::Refusing);
    let count = calls
        .filter(|(_, call)| call.answer == Answer::SoldOut)
        .count();
    (count > 0 && history.is_refusal_slice()).then_some(count as f64)
}

/// Returns the cores that the servers, the services and the harness used together.
fn cores(history: &History) -> Option<f64> {
    let cpu_us = history.work(Phase::Refusing, &all_processes(), "cpu_us")?
        + history.work(Phase::Refusing, &["buyers"], "harness_cpu_us")?;
    Some(cpu_us / 1e6 / losers(history)? * rate(history)?)
}
