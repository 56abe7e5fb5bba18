//! Decides whether a configuration *holds* a sale: it sells what was asked for, nobody gives up, and
//! 99% of the winners and of the losers have their answer in time.
//!
//! A real sale of that size decides if the run has one. Otherwise, the queueing model does.

use serde::Serialize;

use super::Candidate;
use super::rate::Basis;
use crate::harness::bench::plan::{Front, Parameter};
use crate::harness::bench::queueing::{Demand, Rates, Waits};
use crate::harness::bench::spike::{PATIENCE, SALE_LIMIT};
use crate::harness::run::{ACCEPTANCE, Row};

/// The longest predicted wait without `p99_ms`. After this time, requests are refused and retried,
/// which the model leaves out.
pub(super) const WAIT_MAX_S: f64 = 5.0;

/// How well a configuration serves a sale, from the best.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Fit {
    Holds,
    /// It holds because the requirements set no limit, but may take more than a second.
    Slow,
    /// It holds only without the model's margin.
    Marginal,
    /// The sale is beyond what the run could measure.
    Unmeasured,
    Fails,
}

#[derive(Clone, Copy)]
pub(crate) struct Assessment<'a> {
    pub fit: Fit,
    /// The p99 of a real sale, or else the model's waits without its margin.
    pub waits: Option<Waits>,
    /// The real sale, if one decided.
    pub sale: Option<&'a Row>,
    /// Whether the run lacks a rate of refusals, so that only the winners were judged.
    pub ignores_losers: bool,
    /// The time that orders the configurations which miss the target, from the closest.
    pub distance_s: f64,
}

impl Assessment<'_> {
    const UNMEASURED: Self = Self {
        fit: Fit::Unmeasured,
        waits: None,
        sale: None,
        ignores_losers: false,
        distance_s: f64::INFINITY,
    };

    /// Returns whether the configuration holds, or `None` if the run cannot tell.
    pub(crate) fn holds(self) -> Option<bool> {
        match self.fit {
            Fit::Holds | Fit::Slow => (!self.ignores_losers).then_some(true),
            Fit::Marginal | Fit::Unmeasured => None,
            Fit::Fails => Some(false),
        }
    }
}

impl<'a> Candidate<'a> {
    pub(crate) fn assess(&self) -> Assessment<'a> {
        if self.row.trial.workload().is_own_sale() {
            let is_same = self.requirements.differences_from_sale(self.run).is_empty();
            return if is_same {
                self.judge(self.row)
            } else {
                Assessment::UNMEASURED
            };
        }

        let demand = self.requirements.demand();
        let mut assessment = self.predict();
        for (size, sale) in self.spikes() {
            let measured = self.judge(sale);
            if size == demand {
                return measured;
            }
            // The model is not trusted where a smaller sale has refuted it.
            if size.is_within(demand) {
                assessment.fit = assessment.fit.max(measured.fit.min(Fit::Marginal));
            }
        }
        assessment
    }

    /// Applies the model, whatever real sales the run has.
    pub(crate) fn predict(&self) -> Assessment<'a> {
        let Some(rate) = self.rate() else {
            return Assessment::UNMEASURED;
        };
        let demand = self.requirements.demand();
        let refusals = self.refusals_per_s();
        let is_limit = matches!(rate.basis, Basis::Limit | Basis::Estimate { .. });
        let has_flag = self.row.trial.front() == Some(Front::Flag);
        let at_best = Rates {
            has_flag,
            orders: if is_limit { rate.per_s } else { f64::INFINITY },
            acceptances: None,
            refusals: self.refusal_limit_per_s().unwrap_or(f64::INFINITY),
        };
        let rates = Rates {
            has_flag,
            orders: rate.per_s,
            acceptances: self
                .measured()
                .figure(ACCEPTANCE)
                .map(|it| it.max(rate.per_s)),
            // Earlier releases measured refusals only on loopback.
            refusals: refusals
                .or(self.row.refusals().map(|rate| rate.value))
                .unwrap_or(f64::INFINITY),
        };

        let waits = rates.waits(demand);
        let cautious_s = rates.cautious_wait_s(demand, self.run.requests_per_s(self.condition));
        let is_harder = self.may_be_slower()
            || matches!(rate.basis, Basis::OtherDelay { measured_ms } if self.rtt_ms() > measured_ms);
        let fit = if at_best.waits(demand).longest_s() > self.limit_s() {
            Fit::Fails
        } else if is_harder || waits.longest_s() > self.limit_s() {
            Fit::Unmeasured
        } else if cautious_s > self.limit_s() {
            Fit::Marginal
        } else if cautious_s > self.requirements.target_s() {
            Fit::Slow
        } else {
            Fit::Holds
        };
        Assessment {
            fit,
            waits: Some(waits),
            sale: None,
            ignores_losers: refusals.is_none() && demand.losers() > 0.0,
            distance_s: cautious_s,
        }
    }

    /// Returns whether it sells its units in time, although buyers may give up. Released JSON fields
    /// name such a configuration even if none holds.
    pub(crate) fn sells_in_time(&self) -> bool {
        let Assessment { waits, sale, .. } = self.assess();
        match sale {
            _ if !self.requirements.describes_sale() => true,
            Some(sale) => sell_out_s(sale).is_some() && self.meets_p99(sale),
            None => waits.is_some_and(|waits| waits.winners_s <= self.limit_s()),
        }
    }

    fn judge(&self, sale: &'a Row) -> Assessment<'a> {
        let seconds = |name| sale.figure(name).unwrap_or_default() / 1e3;
        let waits = Waits {
            winners_s: seconds("winner_p99_ms"),
            losers_s: seconds("loser_p99_ms"),
        };
        let is_served = sell_out_s(sale).is_some() && gave_up(sale) == 0.0;
        let fit = match is_served && self.meets_p99(sale) {
            true if waits.longest_s() <= self.requirements.target_s() => Fit::Holds,
            true => Fit::Slow,
            false if sale.is_client_bound() => Fit::Unmeasured,
            false => Fit::Fails,
        };

        // Once buyers give up, the p99 is only their patience, so the time to sell out counts too.
        let sold_share =
            sale.figure("units_sold").unwrap_or_default() / f64::from(sale.trial.stock.max(1));
        let selling_s = sell_out_s(sale).unwrap_or(SALE_LIMIT.as_secs_f64() / sold_share);
        let distance_s = waits.longest_s() + if is_served { 0.0 } else { selling_s };
        Assessment {
            fit,
            waits: Some(waits),
            sale: Some(sale),
            ignores_losers: false,
            distance_s,
        }
    }

    pub(super) fn meets_p99(&self, sale: &Row) -> bool {
        self.requirements
            .p99_ms
            .is_none_or(|limit_ms| sale.worst_p99_ms() <= Some(limit_ms))
    }

    /// Returns the longest predicted wait with which a configuration holds.
    fn limit_s(&self) -> f64 {
        let limit_s = self.requirements.p99_ms.map_or(WAIT_MAX_S, |ms| ms / 1e3);
        limit_s.min(PATIENCE.as_secs_f64())
    }

    /// Returns whether the reader's transaction locks its stock for longer than the measured one, or
    /// runs on another database, or waits for replicas that the run did not have.
    fn may_be_slower(&self) -> bool {
        let measured_ms = self
            .condition
            .value_of(Parameter::HoldMs)
            .unwrap_or(self.measured().trial.hold_ms);
        let is_other_database = self
            .requirements
            .database
            .is_some_and(|it| it != self.row.product);
        self.requirements.hold_ms > Some(measured_ms)
            || (is_other_database && !self.run.is_remote())
            || (self.requirements.replicated == Some(true) && self.run.has_single_nodes())
    }

    /// Returns the configuration's spikes, if they ran under the reader's conditions. They end too
    /// early to test a longer limit than the default.
    fn spikes(&self) -> impl Iterator<Item = (Demand, &'a Row)> {
        let measured = self.measured();
        let applies = self.rtt_ms() == self.run.added_rtt_ms(self.condition)
            && self.unmeasured_statements() == 0.0
            && self.requirements.skus <= Some(measured.trial.skus.max(1))
            && !self.may_be_slower()
            && self.limit_s() <= WAIT_MAX_S;
        let rows = self.run.loads.iter();
        rows.filter(move |row| {
            applies
                && row.trial.workload().checks_model()
                && row.has_setting_of(measured)
                && !row.is_disturbed
        })
        .filter_map(|row| Some((row.trial.demand()?, row)))
    }
}

pub(super) fn sell_out_s(sale: &Row) -> Option<f64> {
    sale.figure("time_to_sell_out_s")
}

pub(super) fn gave_up(sale: &Row) -> f64 {
    sale.figure("undecided_buyers").unwrap_or_default()
}
