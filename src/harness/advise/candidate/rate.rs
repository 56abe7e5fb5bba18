//! Derives the rates of a configuration for the reader's sale from the rates that a run measured.

use super::Candidate;
use crate::harness::bench::ordinary::CONNECTIONS_MAX;
use crate::harness::bench::plan::{Contention, Deduction, Front};
use crate::harness::run::{Row, format_number};
use crate::harness::text::{Text, text};

/// The round trips for which `update-first` holds a row, with no extra statement.
const BUCKET_ROUND_TRIPS: f64 = 3.0;
/// The round trips in which `update-last` refuses a loser, with no extra statement.
const LOSER_ROUND_TRIPS: f64 = 6.0;
/// The time of a simple statement on loopback.
const STATEMENT_MS: f64 = 0.1;

/// The orders per second that a configuration can book.
#[derive(Clone, Copy)]
pub(crate) struct Rate {
    pub per_s: f64,
    pub basis: Basis,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Basis {
    /// More clients would not raise it.
    Limit,
    LowerBound,
    /// The model extrapolated it to this round-trip time.
    Estimate {
        rtt_ms: f64,
    },
    /// It was measured at another round-trip time, and the model does not apply.
    OtherDelay {
        measured_ms: f64,
    },
}

impl Candidate<'_> {
    /// Returns the rate that best matches the requirements.
    pub(crate) fn rate(&self) -> Option<Rate> {
        let measured_ms = self.run.added_rtt_ms(self.condition);
        let wanted_ms = self.requirements.rtt_ms.filter(|_| !self.run.is_remote());
        let mut rate = match wanted_ms.filter(|ms| *ms != measured_ms) {
            Some(rtt_ms) => self.rate_at(rtt_ms, measured_ms)?,
            None => self.measured_rate()?,
        };
        let is_other_delay = matches!(rate.basis, Basis::OtherDelay { .. });
        if !is_other_delay {
            rate = self.with_extra_statements(rate, wanted_ms.unwrap_or(measured_ms));
        }
        // Buyers of different products need not wait for each other.
        if !is_other_delay && self.requirements.skus > Some(self.measured().trial.skus.max(1)) {
            rate.basis = Basis::LowerBound;
        }
        Some(rate)
    }

    /// Returns the refusals per second that can be counted on, if the run measured them under its condition.
    pub(crate) fn refusals_per_s(&self) -> Option<f64> {
        let trial = &self.row.trial;
        let mut per_s = self.measured().refusals()?.value;
        let measured_ms = self.run.added_rtt_ms(self.condition);
        // At worst, a refusal consists of round trips alone. A flag makes none.
        if self.rtt_ms() > measured_ms && trial.front() != Some(Front::Flag) {
            per_s *= (measured_ms + STATEMENT_MS) / (self.rtt_ms() + STATEMENT_MS);
        }
        if trial.front() == Some(Front::None) && trial.deduction() == Some(Deduction::UpdateLast) {
            per_s /= 1.0 + self.unmeasured_statements() / LOSER_ROUND_TRIPS;
        }
        Some(per_s)
    }

    /// Returns a rate of refusals that more clients would not exceed. There is one if each loser needs
    /// a connection to the database. The load of a slice does not exhaust other designs.
    pub(super) fn refusal_limit_per_s(&self) -> Option<f64> {
        let needs_connection = matches!(self.row.trial.front()?, Front::None | Front::Read);
        // Earlier releases measured refusals only on loopback, and a delay can only lower them.
        let rows = [self.measured(), self.row].into_iter();
        rows.filter(|row| needs_connection && fills_pools(row) && row.trial.rtt_ms <= self.rtt_ms())
            .find_map(Row::refusals)
            .map(|rate| rate.value)
    }

    /// Returns the delay of the reader's sale.
    pub(super) fn rtt_ms(&self) -> f64 {
        let wanted_ms = self.requirements.rtt_ms.filter(|_| !self.run.is_remote());
        wanted_ms.unwrap_or_else(|| self.run.added_rtt_ms(self.condition))
    }

    /// Counts the statements that the reader's transaction has beyond those of the run.
    pub(super) fn unmeasured_statements(&self) -> f64 {
        self.requirements
            .extra_statements
            .saturating_sub(self.run.extra_statements())
            .into()
    }

    /// Returns the rate at another delay than that of the candidate's condition.
    fn rate_at(&self, rtt_ms: f64, measured_ms: f64) -> Option<Rate> {
        let model = self.run.model(self.row);
        if let Some(per_s) = model.and_then(|model| model.estimate(rtt_ms)) {
            let basis = Basis::Estimate { rtt_ms };
            return Some(Rate { per_s, basis });
        }

        // A longer delay can only lower a rate.
        let conditions = self.run.measured_conditions().into_iter();
        let longer = conditions
            .filter(|condition| rtt_ms > measured_ms && condition.rtt_ms() >= Some(rtt_ms))
            .find_map(|condition| self.run.at(self.row, condition));
        let (row, basis): (&Row, _) = match longer {
            Some(row) => (row, Basis::LowerBound),
            None => (self.measured(), Basis::OtherDelay { measured_ms }),
        };
        let per_s = row.throughput()?.value;
        Some(Rate { per_s, basis })
    }

    /// Adds the statements that the reader's transaction has beyond those of the run.
    fn with_extra_statements(&self, rate: Rate, rtt_ms: f64) -> Rate {
        let measured = self.run.extra_statements();
        let extra = self.unmeasured_statements();
        let order_ms = 1e3 / rate.per_s;
        let contention = self.row.trial.deduction().map(|it| it.facts().contention);
        let order_ms = match contention.filter(|_| extra > 0.0) {
            None | Some(Contention::Commit) => return rate,
            Some(Contention::Spread) => {
                order_ms * (1.0 + extra / (BUCKET_ROUND_TRIPS + f64::from(measured)))
            }
            Some(Contention::Whole) => order_ms + extra * (rtt_ms + STATEMENT_MS),
        };
        Rate {
            per_s: 1e3 / order_ms,
            basis: Basis::Estimate { rtt_ms },
        }
    }

    fn measured_rate(&self) -> Option<Rate> {
        let measured = self.measured();
        let rate = |per_s, basis| Some(Rate { per_s, basis });
        if let Some(saturation) = self.run.saturation(measured) {
            let is_limit = !saturation.is_lower_bound;
            return rate(saturation.row.throughput()?.value, basis(is_limit));
        }
        // A run without slices has only sell-out trials, which are too short to show a limit.
        if let Some(capacity) = self
            .run
            .capacity(measured)
            .filter(|_| !self.run.is_capacity_refuted(measured))
            .filter(|_| measured.slices == 0 && measured.trial.rate.is_none())
        {
            return rate(capacity.value, Basis::Limit);
        }
        rate(
            measured.throughput()?.value,
            basis(measured.is_serial() || fills_pools(measured)),
        )
    }
}

impl Rate {
    /// Formats the rate with its unit and its basis.
    pub(crate) fn label(self) -> Text {
        let rate = format_number(self.per_s);
        match self.basis {
            Basis::Limit => text!("rate-limit", rate = rate),
            Basis::LowerBound => text!("rate-lower-bound", rate = rate),
            Basis::Estimate { rtt_ms } => text!("rate-estimate", rate = rate, ms = rtt_ms),
            Basis::OtherDelay { measured_ms } => {
                text!("rate-other-delay", rate = rate, ms = measured_ms)
            }
        }
    }
}

/// Returns whether an ordinary transaction had a client for each of its connections.
fn fills_pools(row: &Row) -> bool {
    row.trial.is_ordinary()
        && usize::from(row.trial.crowd) >= row.processes * CONNECTIONS_MAX
        && !row.is_client_bound()
}

fn basis(is_limit: bool) -> Basis {
    if is_limit {
        Basis::Limit
    } else {
        Basis::LowerBound
    }
}
