//! Orders a run's configurations for a set of requirements, under the condition that matches them.

use super::candidate::Candidate;
use super::requirements::SaleRequirements;
use super::spike;
use crate::harness::bench::plan::{CROSS_ZONE_RTT_MS, Parameter};
use crate::harness::run::{Condition, Row, Run};
use crate::harness::text::{Text, by_id, text};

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
    /// The locks on a server of their own, unbatched unless the run has no such results.
    Locks,
}

impl Field {
    /// Returns the field that is open to a team with these requirements.
    pub(crate) fn of(requirements: &SaleRequirements) -> Self {
        if requirements.is_ordinary() {
            Self::Ordinary
        } else {
            Self::All
        }
    }

    pub(crate) fn contains(self, run: &Run, row: &Row) -> bool {
        match self {
            Self::Ordinary => row.trial.is_ordinary(),
            _ if row.trial.is_ordinary() => false,
            Self::All => true,
            Self::Unbatched => !row.is_batched(),
            Self::Batched => row.is_batched(),
            Self::Locks => {
                let has_unbatched = run.choices().any(|row| !row.is_batched());
                row.kind().has_lock()
                    && !row.servers().is_empty()
                    && row.is_batched() != has_unbatched
            }
        }
    }
}

impl<'a> Ranking<'a> {
    /// Ranks all configurations, under the measured condition that best matches `requirements`.
    pub(crate) fn new(run: &'a Run, requirements: &'a SaleRequirements) -> Self {
        Self::of(
            run,
            requirements,
            Field::of(requirements),
            matching_condition(run, requirements),
        )
    }

    pub(crate) fn of(
        run: &'a Run,
        requirements: &'a SaleRequirements,
        field: Field,
        condition: Condition,
    ) -> Self {
        let (qualified, ruled_out) = run
            .choices()
            .chain(run.ordinary())
            .filter(|row| field.contains(run, row))
            .map(|row| Candidate {
                run,
                row,
                requirements,
                condition,
            })
            .partition(|candidate| candidate.objections().is_empty());

        // Throughput says nothing about the losers, so the spike takes precedence where it applies.
        let mut ranked = best_first(qualified);
        if let Some(winner) = spike::winner(run, requirements) {
            ranked.sort_by_key(|it| {
                (
                    !it.is_shown_fast_enough(),
                    !it.row.has_configuration_of(winner),
                )
            });
        }
        Self {
            ranked,
            ruled_out,
            condition,
        }
    }

    /// Returns the first choice, if the run is ranked and shows it to be fast enough.
    pub(crate) fn recommended(&self) -> Option<Candidate<'a>> {
        let best = self.ranked.first().copied();
        best.filter(|best| best.run.is_ranked() && best.is_shown_fast_enough())
    }

    /// Returns the fastest of the candidates that only their speed rules out.
    pub(crate) fn closest(&self) -> Option<Candidate<'a>> {
        let is_only_slow = |it: &Candidate| it.objections() == Vec::from_iter(it.shortfall());
        let slow = self.ruled_out.iter().copied().filter(is_only_slow);
        slow.min_by(Candidate::by_speed)
    }

    /// Returns the candidates that lost to the first only because it is simpler.
    pub(crate) fn tied(&self) -> Vec<Candidate<'a>> {
        let Some((best, others)) = self.ranked.split_first() else {
            return Vec::new();
        };
        others
            .iter()
            .filter(|other| best.is_tied_with(other))
            .copied()
            .collect()
    }
}

/// Orders the candidates by repeatedly taking the simplest one that no remaining one outperforms.
///
/// A comparison sort would not work, because "no significant difference" is not transitive.
fn best_first(mut candidates: Vec<Candidate<'_>>) -> Vec<Candidate<'_>> {
    candidates.sort_by_key(Candidate::complexity);
    // One that is shown to be fast enough beats any that is not.
    let (shown, unproven): (Vec<_>, Vec<_>) = candidates
        .into_iter()
        .partition(Candidate::is_shown_fast_enough);

    let mut ranked = Vec::new();
    for group in [shown, unproven] {
        let superiors: Vec<Vec<bool>> = group
            .iter()
            .map(|candidate| {
                group
                    .iter()
                    .map(|other| other.outperforms(candidate))
                    .collect()
            })
            .collect();
        let mut remaining: Vec<usize> = (0..group.len()).collect();
        while !remaining.is_empty() {
            let is_unbeaten =
                |index: &usize| !remaining.iter().any(|other| superiors[*index][*other]);
            let best = remaining.iter().position(is_unbeaten).unwrap_or(0);
            ranked.push(group[remaining.remove(best)]);
        }
    }
    ranked
}

/// Returns the condition closest to the value that `requirements` give the varied parameter, or the
/// one that the run was asked for if they give none.
fn matching_condition(run: &Run, requirements: &SaleRequirements) -> Condition {
    let Some(parameter) = run.varied_parameter() else {
        return Condition::BASE;
    };
    let mut conditions = run.conditions();
    let mut wanted = requirements
        .conditions()
        .fixed()
        .find_map(|(name, value)| (name == parameter).then_some(value));
    if matches!(parameter, Parameter::RttMs | Parameter::HoldMs) {
        conditions.push(Condition::BASE);
    }
    if parameter == Parameter::RttMs {
        wanted = wanted.or(match requirements.zones {
            0 => None,
            1 => Some(0.0),
            _ => Some(CROSS_ZONE_RTT_MS),
        });
        // Several zones are never judged on loopback if any delay was measured.
        if requirements.rtt_ms.is_none() && requirements.zones > 1 {
            conditions.retain(|condition| run.added_rtt_ms(*condition) > 0.0);
        }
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
    requirements: &SaleRequirements,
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
        .filter(|it| Some(*it) != run.product())
    {
        missing.push(by_id::server(&database.to_string()));
    }

    let trial = &run.rows_at(condition).next()?.trial;
    let processes = run.rows_at(condition).next()?.processes;
    for (parameter, wanted) in requirements.conditions().fixed() {
        let measured = match parameter {
            Parameter::RttMs => run.added_rtt_ms(condition),
            Parameter::HoldMs => trial.hold_ms,
            Parameter::Skus => trial.skus.max(1).into(),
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
    let mut rows = run.choices().chain(run.ordinary());
    if !rows.any(|row| Field::of(requirements).contains(run, row)) {
        missing.extend(
            requirements
                .transactions
                .map(|it| format!("transactions={it}").into()),
        );
    }
    if let Some(p99_ms) = requirements.p99_ms.filter(|_| !run.is_own_sale()) {
        missing.push(format!("p99_ms={p99_ms}").into());
    }
    (!missing.is_empty()).then(|| text!("reason-not-measured", conditions = Text::List(missing)))
}
