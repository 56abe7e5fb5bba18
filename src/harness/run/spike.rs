//! Decides from the spike whether a sale needs Redis in front of its database.

use serde::Serialize;

use super::{Row, Run, format_number};
use crate::harness::text::{Text, text};

pub(crate) const LOSER_P99: &str = "loser_p99_ms";
/// A database that answers 99% of the losers within this time needs nothing in front of it.
const PROMPT_MS: f64 = 1000.0;
/// Each sale runs once, so only this large a factor justifies another server.
const GAIN_MIN: f64 = 2.0;

/// The best sales with and without Redis in front, for one kind of transaction.
#[derive(Clone, Copy)]
pub(crate) struct RedisInFront<'a> {
    pub with: &'a Row,
    pub without: &'a Row,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Need {
    /// The database alone answered the losers promptly.
    No,
    /// The losers waited long, and Redis cut that by at least [`GAIN_MIN`].
    Yes,
    /// The losers waited long with Redis too.
    NoGain,
    /// A sale lacks a result, or the load generator may have caused the wait.
    Unknown,
}

impl Run {
    /// Returns the sales of the spike: the ordinary transactions first, and each kind from the simplest.
    pub(crate) fn spikes(&self) -> Vec<&Row> {
        let mut rows: Vec<_> = self
            .loads
            .iter()
            .filter(|row| row.trial.is_spike())
            .collect();
        rows.sort_by_key(|row| (row.is_batched(), row.trial.complexity()));
        rows
    }

    /// Returns a comparison for each kind of transaction in the spike, if the run is ranked.
    pub(crate) fn redis_in_front(&self) -> Vec<RedisInFront<'_>> {
        let spikes = self.spikes();
        if spikes.is_empty() || !self.is_ranked() {
            return Vec::new();
        }
        let kinds = spikes.chunk_by(|a, b| a.is_batched() == b.is_batched());
        kinds.filter_map(RedisInFront::among).collect()
    }
}

impl<'a> RedisInFront<'a> {
    fn among(sales: &[&'a Row]) -> Option<Self> {
        let mut sales = sales.to_vec();
        sales.sort_by(|a, b| loser_p99_ms(a).total_cmp(&loser_p99_ms(b)));
        Some(Self {
            with: sales.iter().find(|row| row.trial.server().is_some())?,
            without: sales.iter().find(|row| row.trial.server().is_none())?,
        })
    }

    pub(crate) fn need(self) -> Need {
        let is_doubtful = |row: &Row| row.is_client_bound() || row.figure(LOSER_P99).is_none();
        let has_sold_out = |row: &Row| row.figure("time_to_sell_out_s").is_some();
        let without_ms = loser_p99_ms(self.without);

        if without_ms <= PROMPT_MS && has_sold_out(self.without) {
            Need::No
        } else if is_doubtful(self.without) || is_doubtful(self.with) || !has_sold_out(self.with) {
            Need::Unknown
        } else if without_ms >= GAIN_MIN * loser_p99_ms(self.with) {
            Need::Yes
        } else {
            Need::NoGain
        }
    }

    /// Answers in one sentence for all `comparisons`, which share their load.
    pub(crate) fn answer(run: &Run, comparisons: &[Self]) -> Option<Text> {
        let trial = &comparisons.first()?.with.trial;
        Some(text!(
            "spike-answer",
            units = format_number(trial.stock.into()),
            rate = format_number(trial.rate?),
            answers = Text::Clauses(comparisons.iter().map(|it| it.clause(run)).collect())
        ))
    }

    fn clause(self, run: &Run) -> Text {
        let kind = if self.with.is_batched() {
            text!("spike-batched")
        } else {
            text!("spike-ordinary")
        };
        let seconds = PROMPT_MS / 1e3;
        let clause = match self.need() {
            Need::No => text!(
                "spike-no",
                kind = kind,
                row = self.without.design_label(),
                seconds = seconds
            ),
            Need::Yes => text!(
                "spike-yes",
                kind = kind,
                row = self.with.design_label(),
                without = format_number(loser_p99_ms(self.without)),
                with = format_number(loser_p99_ms(self.with))
            ),
            Need::NoGain => text!("spike-no-gain", kind = kind),
            Need::Unknown => text!("spike-unknown", kind = kind),
        };
        if self.need() == Need::Yes && run.is_processor_bound(self.without) {
            return text!("spike-processor-bound", answer = clause);
        }
        clause
    }
}

fn loser_p99_ms(row: &Row) -> f64 {
    row.figure(LOSER_P99).unwrap_or(f64::INFINITY)
}
