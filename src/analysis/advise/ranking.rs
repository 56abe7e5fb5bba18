//! Orders a run's configurations for a set of requirements, under the condition that matches them.
//!
//! The summary, `advise` and `--requirements` share this rule: among the safe configurations that hold
//! the sale and meet the other requirements, take the fewest new servers, and then the simplest.

use flashlock_document::text::{Text, text};
use flashlock_trial::definition::{Parameter, Transactions};

use super::candidate::{Assessment, Candidate, Fit};
use crate::by_id;
use crate::requirements::Requirements;
use crate::run::{Condition, Row, Run};

/// Among configurations that miss the target, a simpler one may be slower by this factor.
const SIMILAR_WAIT: f64 = 1.25;

pub(crate) struct Ranking<'a> {
    /// The configurations that no requirement rules out, best first.
    pub ranked: Vec<Candidate<'a>>,
    pub ruled_out: Vec<Candidate<'a>>,
    pub condition: Condition,
}

/// The configurations that one recommendation chooses among.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Field {
    /// All of flashlock's own strategies.
    All,
    Ordinary,
    Unbatched,
    Batched,
}

impl Field {
    /// Returns the field that is open to a team with these requirements.
    pub(crate) fn of(requirements: &Requirements) -> Self {
        if requirements.is_ordinary() {
            Self::Ordinary
        } else {
            Self::All
        }
    }

    pub(crate) fn contains(self, row: &Row) -> bool {
        let transactions = row.trial.transactions();
        match self {
            Self::Ordinary => transactions == Transactions::Ordinary,
            _ if transactions != Transactions::Flashlock => false,
            Self::All => true,
            Self::Unbatched => !row.is_batched(),
            Self::Batched => row.is_batched(),
        }
    }
}

impl<'a> Ranking<'a> {
    /// Ranks all configurations, under the measured condition that best matches `requirements`.
    pub(crate) fn new(run: &'a Run, requirements: &'a Requirements) -> Self {
        Self::of(
            run,
            requirements,
            Field::of(requirements),
            matching_condition(run, requirements),
        )
    }

    pub(crate) fn of(
        run: &'a Run,
        requirements: &'a Requirements,
        field: Field,
        condition: Condition,
    ) -> Self {
        let (qualified, ruled_out) = run
            .choices()
            .chain(run.ordinary())
            .filter(|row| field.contains(row))
            .map(|row| Candidate {
                run,
                row,
                requirements,
                condition,
            })
            .partition(|candidate| candidate.objections().is_empty());

        Self {
            ranked: best_first(qualified),
            ruled_out,
            condition,
        }
    }

    /// Returns the first choice, if the run is ranked and it holds the sale as far as the run can tell.
    pub(crate) fn recommended(&self) -> Option<Candidate<'a>> {
        let best = self.ranked.first().copied();
        best.filter(|best| best.run.is_ranked() && best.assess().fit <= Fit::Slow)
    }

    /// Returns the candidate that comes closest to holding, of those that meet the other requirements.
    pub(crate) fn closest(&self) -> Option<Candidate<'a>> {
        best_first(self.eligible().collect()).first().copied()
    }

    /// Puts the closest candidate that sells its units in time first, even if it fails its losers.
    pub(crate) fn with_closest_first(mut self) -> Self {
        let selling = self.eligible().filter(Candidate::sells_in_time);
        let closest = best_first(selling.collect()).first().copied();
        if let Some(closest) = closest.filter(|it| it.run.is_ranked()) {
            self.ranked.retain(|it| it.row.name != closest.row.name);
            self.ruled_out.retain(|it| it.row.name != closest.row.name);
            self.ranked.insert(0, closest);
        }
        self
    }

    /// Returns the candidates that nothing rules out, except perhaps their speed.
    pub(crate) fn eligible(&self) -> impl Iterator<Item = Candidate<'a>> {
        let is_only_slow = |it: &&Candidate| it.objections_besides_speed().is_empty();
        self.ranked
            .iter()
            .chain(self.ruled_out.iter().filter(is_only_slow))
            .copied()
    }
}

/// Puts those that hold first, from the simplest. The slow ones follow, and then the rest, each from
/// the closest. A comparison sort would not work for those, because "similar" is not transitive.
pub(crate) fn best_first(mut candidates: Vec<Candidate<'_>>) -> Vec<Candidate<'_>> {
    candidates.sort_by_key(Candidate::complexity);
    let mut remaining: Vec<_> = candidates.into_iter().map(|it| (it, it.assess())).collect();
    let tier = |it: &Assessment| (it.fit.min(Fit::Marginal), it.ignores_losers);

    let mut ranked = Vec::new();
    while let Some(best_tier) = remaining.iter().map(|(_, it)| tier(it)).min() {
        let rivals = remaining.iter().filter(|(_, it)| tier(it) == best_tier);
        let closest_s = rivals
            .map(|(_, it)| it.distance_s)
            .fold(f64::INFINITY, f64::min);
        let best = remaining.iter().position(|(_, it)| {
            tier(it) == best_tier
                && match it.fit {
                    Fit::Holds => true,
                    Fit::Slow | Fit::Marginal | Fit::Unmeasured => {
                        it.distance_s <= closest_s * SIMILAR_WAIT
                    }
                    Fit::Fails => it.distance_s <= closest_s,
                }
        });
        ranked.push(remaining.remove(best.unwrap_or(0)).0);
    }
    ranked
}

/// Returns the condition closest to the value that `requirements` give the varied parameter, or the
/// one that the run was asked for if they give none.
fn matching_condition(run: &Run, requirements: &Requirements) -> Condition {
    let Some(parameter) = run.varied_parameter() else {
        return Condition::BASE;
    };
    let mut conditions = run.conditions();
    let wanted = requirements
        .conditions()
        .fixed()
        .find_map(|(name, value)| (name == parameter).then_some(value));
    if matches!(parameter, Parameter::RttMs | Parameter::HoldMs) {
        conditions.push(Condition::BASE);
    }

    let closest = wanted.and_then(|wanted| {
        let distance = |it: &Condition| (it.value_of(parameter).unwrap_or_default() - wanted).abs();
        conditions
            .into_iter()
            .min_by(|a, b| distance(a).total_cmp(&distance(b)))
    });
    closest.unwrap_or_else(|| run.asked_condition())
}

/// Names the requirements that the run did not measure under `condition`.
pub(crate) fn unmeasured(
    run: &Run,
    requirements: &Requirements,
    condition: Condition,
) -> Option<Text> {
    let mut missing = Vec::from_iter(
        requirements
            .differences_from_sale(run)
            .into_iter()
            .map(Text::from),
    );
    if let Some(database) = requirements
        .database
        .filter(|it| Some(*it) != run.database())
    {
        missing.push(by_id::server(&database.to_string()));
    }

    let trial = &run.rows_at(condition).next()?.trial;
    let processes = run.rows_at(condition).next()?.processes;
    for (parameter, wanted) in requirements.conditions().fixed() {
        let measured = match parameter {
            Parameter::RttMs => run.added_rtt_ms(condition),
            Parameter::HoldMs => trial.conditions.hold_ms,
            Parameter::Skus => trial.load.skus.max(1).into(),
            _ => processes as f64,
        };
        let is_fitted = Condition(Some((parameter, wanted))) == Condition::FITTED
            && run.measured_conditions().contains(&Condition::FITTED);
        if wanted != measured && !is_fitted && !run.is_remote() {
            missing.push(format!("{parameter}={wanted}").into());
        }
    }
    let is_local = run.added_rtt_ms(condition) == 0.0 && !run.is_remote();
    if requirements.zones > 1 && requirements.rtt_ms.is_none() && is_local {
        missing.push(format!("zones={}", requirements.zones).into());
    }
    match requirements.replicated {
        Some(true) if run.has_single_nodes() => missing.push("replicated=true".into()),
        Some(false) if run.is_replicated() => missing.push("replicated=false".into()),
        _ => {}
    }
    let mut rows = run.choices().chain(run.ordinary());
    if !rows.any(|row| Field::of(requirements).contains(row)) {
        missing.extend(
            requirements
                .transactions
                .map(|it| format!("transactions={it}").into()),
        );
    }
    (!missing.is_empty()).then(|| text!("reason-not-measured", conditions = Text::List(missing)))
}
