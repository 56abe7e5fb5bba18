//! The fields of `report.json` and `advise --json` that no summary shows: the named recommendations,
//! their ties, and `redis_in_front`.

use flashlock_trial::definition::Transactions;
use flashlock_trial::metric;
use serde::Serialize;
use serde_json::{Value as Json, json};

use super::candidate::Candidate;
use super::ranking::{Field, Ranking, SIMILAR_WAIT, best_first};
use crate::requirements::Requirements;
use crate::run::{Condition, Row, Run, Standing};

/// A database that answers 99% of the losers within this time needs nothing in front of it.
const PROMPT_MS: f64 = 1000.0;
/// Each sale runs once, so only this large a factor justifies another server.
const GAIN_MIN: f64 = 2.0;

/// The best sales with and without Redis in front, for one kind of transaction.
#[derive(Clone, Copy)]
struct RedisInFront<'a> {
    with: &'a Row,
    without: &'a Row,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Need {
    /// The database alone answered the losers promptly.
    No,
    /// The losers waited long, and Redis cut that by at least [`GAIN_MIN`].
    Yes,
    /// The losers waited long with Redis too.
    NoGain,
    /// A sale lacks a result, or the load generator may have caused the wait.
    Unknown,
}

/// Adds the fields to the content of `report.json`.
pub(crate) fn add_to_report(report: &mut Json, run: &Run) {
    let requirements = Requirements::of(run);
    for (name, field) in [
        ("recommendation", Field::of(&requirements)),
        ("unbatched_recommendation", Field::Unbatched),
    ] {
        let named = Ranking::of(run, &requirements, field, run.asked_condition()).named();
        report[name] = json!(named.map(|it| &it.row.name));
        report[format!("{name}_holds")] = json!(named.and_then(|it| it.assess().holds()));
    }
    let conditions = run.conditions().into_iter();
    report["recommendations"] = conditions
        .map(|it| recommendations(run, &requirements, it))
        .collect();
    report["redis_in_front"] = redis_in_front(run)
        .into_iter()
        .map(RedisInFront::to_json)
        .collect();
}

/// Adds the spike's comparison for the reader's kind of transaction to the output of `advise --json`.
pub(crate) fn add_to_advice(advice: &mut Json, run: &Run, sale: &Requirements) {
    let comparison = redis_in_front(run).into_iter().find(|it| {
        if sale.is_ordinary() {
            it.with.trial.transactions() == Transactions::Ordinary
        } else {
            it.with.is_batched() && sale.batching != Some(false)
        }
    });
    advice["redis_in_front"] = json!(comparison.map(RedisInFront::to_json));
}

fn recommendations(run: &Run, requirements: &Requirements, condition: Condition) -> Json {
    let choice = |field| {
        let ranking = Ranking::of(run, requirements, field, condition).with_named_first();
        let best = ranking.named()?;
        let tied: Vec<_> = ranking.tied().iter().map(|other| &other.row.name).collect();
        Some(json!({"name": best.row.name, "holds": best.assess().holds(), "tied_with": tied}))
    };
    json!({
        "varied": condition.0.map(|(parameter, value)| (parameter.to_string(), value)),
        "ordinary": choice(Field::Ordinary),
        "unbatched": choice(Field::Unbatched),
        "batched": choice(Field::Batched),
        "lock": choice(Field::Locks),
    })
}

impl<'a> Ranking<'a> {
    /// Returns the candidate that these fields name, which need not hold.
    fn named(&self) -> Option<Candidate<'a>> {
        let selling = self.eligible().filter(Candidate::sells_in_time);
        best_first(selling.collect())
            .first()
            .copied()
            .filter(|best| best.run.is_ranked())
    }

    /// Makes [`Self::named`] the first of `ranked`, as `advise --json` documents it.
    pub(crate) fn with_named_first(mut self) -> Self {
        if let Some(named) = self.named() {
            self.ranked.retain(|it| it.row.name != named.row.name);
            self.ruled_out.retain(|it| it.row.name != named.row.name);
            self.ranked.insert(0, named);
        }
        self
    }

    /// Returns the less simple candidates that are as fast as the first, and need no more servers.
    fn tied(&self) -> Vec<Candidate<'a>> {
        let Some((best, others)) = self.ranked.split_first() else {
            return Vec::new();
        };
        let is_as_fast = |other: &Candidate| {
            if best.row.trial.workload.is_own_sale() {
                let ratio = other.assess().distance_s / best.assess().distance_s;
                (1.0 / SIMILAR_WAIT..=SIMILAR_WAIT).contains(&ratio)
            } else {
                best.run.standing(best.measured(), other.measured()) == Standing::Tied
            }
        };
        others
            .iter()
            .copied()
            .filter(|other| other.extra_servers().len() == best.extra_servers().len())
            .filter(|other| {
                other.complexity() > best.complexity() && other.assess().fit == best.assess().fit
            })
            .filter(is_as_fast)
            .collect()
    }
}

/// Returns a comparison for each kind of transaction in the spike, if the run is ranked.
fn redis_in_front(run: &Run) -> Vec<RedisInFront<'_>> {
    let spikes = run.spikes();
    let kinds = spikes.chunk_by(|a, b| a.trial.transactions() == b.trial.transactions());
    kinds
        .filter(|_| run.is_ranked())
        .filter_map(RedisInFront::among)
        .collect()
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

    fn to_json(self) -> Json {
        json!({
            "transactions": if self.with.is_batched() { "flashlock" } else { "ordinary" },
            "need": self.need(),
            "with": self.with.name,
            "without": self.without.name,
        })
    }

    fn need(self) -> Need {
        let is_doubtful =
            |row: &Row| row.is_client_bound() || row.figure(metric::LOSER_P99_MS).is_none();
        let has_sold_out = |row: &Row| row.figure(metric::TIME_TO_SELL_OUT_S).is_some();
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
    row.figure(metric::LOSER_P99_MS).unwrap_or(f64::INFINITY)
}
