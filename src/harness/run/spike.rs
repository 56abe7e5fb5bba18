//! The spikes of a run, and the released field `redis_in_front` of the JSON formats.

use serde::Serialize;

use super::{Row, Run};
use crate::harness::bench::plan::{Purpose, Workload};

const LOSER_P99: &str = "loser_p99_ms";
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
            .filter(|row| row.trial.workload() == Workload::Sale(Purpose::Spike))
            .collect();
        rows.sort_by_key(|row| (row.is_batched(), row.trial.complexity()));
        rows
    }

    /// Returns the further sales that check the map.
    pub(crate) fn map_checks(&self) -> Vec<&Row> {
        self.loads
            .iter()
            .filter(|row| row.trial.workload() == Workload::Sale(Purpose::MapCheck))
            .collect()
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
}

fn loser_p99_ms(row: &Row) -> f64 {
    row.figure(LOSER_P99).unwrap_or(f64::INFINITY)
}
