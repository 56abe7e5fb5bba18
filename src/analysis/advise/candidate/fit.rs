//! Decides whether a configuration *holds* a sale: it sells what was asked for, nobody gives up, and
//! 99% of the winners and of the losers have their answer in time.
//!
//! A real sale of that size decides if the run has one. Otherwise, the queueing model does, unless a
//! harder sale has held or an easier one has not. An ordinary design must also hold with the margin for the
//! reader's code, because the run measures it in Rust.

use flashlock_trial::definition::{Front, Transactions};
use flashlock_trial::metric;
use flashlock_trial::queueing::{Margin, Queue, Waits};
use flashlock_trial::spike::{PATIENCE, SALE_LIMIT};
use serde::Serialize;

use super::Candidate;
use crate::plan::Servers;
use crate::requirements::Requirements;
use crate::run::{Condition, Rate, Rates, Row};

/// The longest predicted wait without `p99_ms`. After this time, requests are refused and retried,
/// which the model leaves out.
pub(super) const WAIT_MAX_S: f64 = 5.0;
/// What the run did not measure may be worse than its estimate by this factor: the rates of another deployment,
/// and the delay beyond the longest measured one.
const ROOM_FOR_ESTIMATES: f64 = 2.0;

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
    /// A harder real sale that held, if it overruled the model.
    pub harder_sale: Option<&'a Row>,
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
        harder_sale: None,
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
        let measured = self.assess_measured_code();
        if self.row.trial.transactions() == Transactions::Flashlock
            || self.row.trial.workload.is_own_sale()
        {
            return measured;
        }
        let readers = self.predict(Margin::readers_code(
            self.row.is_batched() && !self.has_statements_per_order(),
        ));
        if readers.waits.is_none() {
            return measured;
        }
        let fit = readers.fit.min(Fit::Marginal);
        let mut assessment = if fit > measured.fit {
            Assessment { fit, ..readers }
        } else {
            measured
        };
        assessment.distance_s = measured.distance_s.max(readers.distance_s);
        assessment
    }

    /// Judges the code that the run measured, which for an ordinary design is not the reader's.
    pub(crate) fn assess_measured_code(&self) -> Assessment<'a> {
        if self.row.trial.workload.is_own_sale() {
            let is_same = self.requirements.differences_from_sale(self.run).is_empty()
                && !self.is_other_deployment()
                && self.is_no_slower_than(self.row);
            return if is_same {
                self.judge(self.row)
            } else {
                Assessment::UNMEASURED
            };
        }

        let mut assessment = self.predict(Margin::SAME_CODE);
        let mut doubt = Fit::Holds;
        for sale in self.real_sales() {
            let measured = self.judge(sale);
            // A sale ends too early to refute a longer limit than the default.
            let refutes = self.is_at_least_as_hard_as(sale) && self.limit_s() <= WAIT_MAX_S;
            let covers = self.is_at_most_as_hard_as(sale);
            if refutes {
                doubt = doubt.max(measured.fit.min(Fit::Marginal));
            }
            if refutes && covers && !self.is_easier_than_measured() {
                assessment = measured;
            } else if covers
                && assessment.sale.is_none()
                && measured.fit < assessment.fit.min(Fit::Marginal)
            {
                assessment = Assessment {
                    sale: None,
                    harder_sale: Some(sale),
                    ..measured
                };
            }
        }
        Assessment {
            fit: assessment.fit.max(doubt),
            ..assessment
        }
    }

    /// Applies the model, whatever real sales the run has.
    pub(crate) fn predict(&self, margin: Margin) -> Assessment<'a> {
        let Some(rates) = self.speed().map(|it| it.rates) else {
            return Assessment::UNMEASURED;
        };
        let demand = self.requirements.demand();
        let queue = self.queue(rates);
        let at_best = Queue {
            orders: rates.orders.ceiling,
            acceptances: None,
            refusals: self.refusals(rates).ceiling,
            ..queue
        };
        let unmeasured_ms = self.unmeasured_rtt_ms();
        let mut waits = queue.waits(demand);
        waits.winners_s = waits.winners_s.max(self.own_time_s(unmeasured_ms));
        let cautious_s = self.cautious_wait_s(rates, margin, unmeasured_ms);

        let fit = if at_best.waits(demand).longest_s() > self.limit_s() {
            Fit::Fails
        } else if waits.longest_s() > self.limit_s() {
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
            ignores_losers: rates.refusals.is_none() && demand.losers() > 0.0,
            distance_s: cautious_s,
            ..Assessment::UNMEASURED
        }
    }

    fn cautious_wait_s(&self, mut rates: Rates, mut margin: Margin, unmeasured_ms: f64) -> f64 {
        if self.is_other_deployment() {
            margin.orders /= ROOM_FOR_ESTIMATES;
            margin.refusals /= ROOM_FOR_ESTIMATES;
        }
        let room_ms = (ROOM_FOR_ESTIMATES - 1.0) * unmeasured_ms;
        if room_ms > 0.0 {
            let requirements = &Requirements {
                rtt_ms: Some(self.rtt_ms() + room_ms),
                ..self.requirements.clone()
            };
            let further = Candidate {
                requirements,
                ..*self
            };
            rates = further.speed().map_or(rates, |it| it.rates);
        }
        let demand = self.requirements.demand();
        self.queue(rates)
            .cautious_wait_s(demand, self.run.requests_per_s(), margin)
            + self.own_time_s(self.rtt_ms() + room_ms)
    }

    fn queue(&self, rates: Rates) -> Queue {
        Queue {
            has_flag: self.row.trial.front() == Some(Front::Flag),
            orders: rates.orders.per_s,
            acceptances: rates.acceptances.map(|it| it.max(rates.orders.per_s)),
            refusals: self.refusals(rates).per_s,
        }
    }

    /// Falls back on the refusals on loopback, because a delay can only lower them.
    fn refusals(&self, rates: Rates) -> Rate {
        let on_loopback = || self.run.rates(self.row, Condition::BASE)?.refusals;
        rates
            .refusals
            .or_else(on_loopback)
            .unwrap_or(Rate::at_least(f64::INFINITY))
    }

    /// Even a winner who meets no queue waits for their own transaction, and for a batch that is in progress.
    pub(super) fn own_time_s(&self, rtt_ms: f64) -> f64 {
        let transactions = if self.row.is_batched() { 2.0 } else { 1.0 };
        let delay_ms = transactions * self.round_trips(self.has_standby()).total * rtt_ms;
        (delay_ms + self.measured().trial.conditions.hold_ms + self.unmeasured_work_ms()) / 1e3
    }

    /// Returns whether it sells its units in time, although buyers may give up.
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
            winners_s: seconds(metric::WINNER_P99_MS),
            losers_s: seconds(metric::LOSER_P99_MS),
        };
        let is_served = sell_out_s(sale).is_some() && gave_up(sale) == 0.0;
        let fit = match is_served && self.meets_p99(sale) {
            true if waits.longest_s() <= self.requirements.target_s() => Fit::Holds,
            true => Fit::Slow,
            false if sale.is_client_bound() => Fit::Unmeasured,
            false => Fit::Fails,
        };

        // Once buyers give up, the p99 is only their patience, so the time to sell out counts too.
        let sold_share = sale.figure(metric::UNITS_SOLD).unwrap_or_default()
            / f64::from(sale.trial.load.stock.max(1));
        let selling_s = sell_out_s(sale).unwrap_or(SALE_LIMIT.as_secs_f64() / sold_share);
        let distance_s = waits.longest_s() + if is_served { 0.0 } else { selling_s };
        Assessment {
            fit,
            waits: Some(waits),
            sale: Some(sale),
            harder_sale: None,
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
    pub(super) fn limit_s(&self) -> f64 {
        let limit_s = self.requirements.p99_ms.map_or(WAIT_MAX_S, |ms| ms / 1e3);
        limit_s.min(PATIENCE.as_secs_f64())
    }

    fn real_sales(&self) -> impl Iterator<Item = &'a Row> {
        self.run.loads().iter().filter(|sale| {
            sale.trial.workload.checks_model()
                && sale.has_configuration_of(self.row)
                && !sale.is_disturbed
                && !self.is_other_deployment()
        })
    }

    /// Returns whether the reader's network and transaction are at least as fast as those of `sale`.
    fn is_no_slower_than(&self, sale: &Row) -> bool {
        // Servers that the lab did not start have their real delay, whatever the requirements say.
        let has_real_delay = self.run.plan.servers == Servers::Config;
        (has_real_delay || self.rtt_ms() <= self.run.added_rtt_ms(Condition::of(sale)))
            && self.unmeasured_work_ms() == 0.0
            && self.split() == 1.0
    }

    fn is_at_most_as_hard_as(&self, sale: &Row) -> bool {
        let is_larger = sale
            .trial
            .demand()
            .is_some_and(|size| self.requirements.demand().is_within(size));
        is_larger && self.is_no_slower_than(sale)
    }

    fn is_at_least_as_hard_as(&self, sale: &Row) -> bool {
        let is_smaller = sale
            .trial
            .demand()
            .is_some_and(|size| size.is_within(self.requirements.demand()));
        is_smaller && self.rtt_ms() >= self.run.added_rtt_ms(Condition::of(sale))
    }
}

pub(super) fn sell_out_s(sale: &Row) -> Option<f64> {
    sale.figure(metric::TIME_TO_SELL_OUT_S)
}

pub(super) fn gave_up(sale: &Row) -> f64 {
    sale.figure(metric::UNDECIDED_BUYERS).unwrap_or_default()
}
