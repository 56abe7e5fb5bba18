//! Judges whether a configuration is fast enough, and how sure that is.

use std::cmp::Ordering;

use super::Candidate;
use super::rate::{Basis, Rate};
use crate::harness::bench::spike::SALE_LIMIT;
use crate::harness::bench::stats::RANKED_BLOCKS_MIN;
use crate::harness::run::{Row, Standing, TYPICAL_LOAD_PERCENT, format_number};
use crate::harness::text::{Text, text};

/// The longest acceptable wait for a unit, unless the requirements set one. The service stops waiting
/// for a lock after this time.
const WAIT_MAX_S: f64 = 5.0;
/// An estimate has no interval, and neither has a reader's own sale, which runs once per candidate.
/// Only this large a speed-up counts for them.
const SINGLE_RUN_SPEED_UP_MIN: f64 = 1.25;

impl Candidate<'_> {
    /// Rules the configuration out only if a limit was reached, and not the load generator's.
    pub(super) fn speed_objection(&self) -> Option<Text> {
        let is_conclusive = if self.row.trial.is_own_sale() {
            !self.row.is_client_bound() && self.applies()
        } else {
            self.rate()
                .is_none_or(|rate| matches!(rate.basis, Basis::Limit | Basis::Estimate { .. }))
        };
        self.shortfall().filter(|_| is_conclusive)
    }

    pub(crate) fn is_shown_fast_enough(&self) -> bool {
        self.shortfall().is_none() && self.applies() && self.is_latency_shown()
    }

    /// Returns false if the requirements limit the p99, and no trial with their load measured it.
    pub(crate) fn is_latency_shown(&self) -> bool {
        let Some(limit_ms) = self.requirements.p99_ms else {
            return true;
        };
        let peak = self.requirements.peak_rate_per_s;
        let is_same_delay = self.requirements.rtt_ms <= Some(self.run.added_rtt_ms(self.condition));
        let loaded = self.run.under_load(self.measured(), TYPICAL_LOAD_PERCENT);
        let p99_ms = loaded
            .filter(|row| is_same_delay && peak > 0.0 && row.trial.rate >= Some(peak))
            .and_then(|row| row.figure("booked_p99_ms"));
        self.row.trial.is_own_sale() || p99_ms.is_some_and(|p99_ms| p99_ms <= limit_ms)
    }

    /// Orders candidates from the fastest. In a reader's own sale, that is by most units sold, and
    /// then by lowest p99.
    pub(crate) fn by_speed(&self, other: &Self) -> Ordering {
        let rate = |it: &Self| it.rate().map_or(0.0, |rate| rate.per_s);
        let sold = |it: &Self| it.row.figure("units_sold").unwrap_or_default().round();
        let p99_ms = |it: &Self| it.row.worst_p99_ms().unwrap_or(f64::INFINITY);
        (sold(other).total_cmp(&sold(self)))
            .then(p99_ms(self).total_cmp(&p99_ms(other)))
            .then(rate(other).total_cmp(&rate(self)))
    }

    /// Returns false if the speed was measured for another sale, or at a shorter delay than the
    /// required one.
    fn applies(&self) -> bool {
        let is_optimistic = self.rate().is_some_and(|rate| {
            matches!(rate.basis, Basis::OtherDelay { measured_ms } if self.requirements.rtt_ms > Some(measured_ms))
        });
        let matters = self.requirements.stock > 0.0;
        !(is_optimistic && matters) && self.requirements.differences_from_sale(self.run).is_empty()
    }

    /// Says how the measured speed falls short of the requirements, if it does.
    pub(crate) fn shortfall(&self) -> Option<Text> {
        if self.row.trial.is_own_sale() {
            return self.own_sale_shortfall();
        }

        let stock = self.requirements.stock;
        let Some(rate) = self.rate() else {
            if !self.measured().always_sold_out() {
                return Some(text!("objection-not-sold-out"));
            }
            return (stock > 0.0).then(|| text!("objection-not-measured"));
        };

        // The buyer of the last unit waits from their arrival until all units are sold.
        let peak = self.requirements.peak_rate_per_s;
        let arrival_s = if peak > 0.0 { stock / peak } else { 0.0 };
        let wait_s = stock / rate.per_s - arrival_s;
        let p99_ms = self.requirements.p99_ms;
        let is_in_time = match p99_ms {
            Some(limit_ms) => 0.99 * wait_s <= limit_ms / 1e3,
            None => wait_s <= WAIT_MAX_S,
        };
        if is_in_time {
            return None;
        }

        let mut sentences = vec![
            text!(
                "objection-too-slow",
                wait = format_number(wait_s),
                rate = rate.label()
            ),
            match p99_ms {
                Some(limit_ms) => text!("objection-queue", limit = format_number(limit_ms)),
                None => text!("objection-default-wait", seconds = WAIT_MAX_S),
            },
        ];
        if !self.run.choices().any(Row::is_batched) && !self.row.trial.is_ordinary() {
            sentences.push(text!("objection-unbatched"));
        }
        Some(Text::Sentences(sentences))
    }

    fn own_sale_shortfall(&self) -> Option<Text> {
        if sell_out_s(self.row).is_none() {
            return Some(text!(
                "objection-stopped",
                units = format_number(self.row.figure("units_sold").unwrap_or_default()),
                seconds = SALE_LIMIT.as_secs()
            ));
        }
        let (p99_ms, limit_ms) = self.row.worst_p99_ms().zip(self.requirements.p99_ms)?;
        (p99_ms > limit_ms).then(|| {
            text!(
                "objection-p99",
                p99 = format_number(p99_ms),
                limit = format_number(limit_ms)
            )
        })
    }

    pub(crate) fn is_faster(&self, other: &Self) -> bool {
        match self.untested_ratio(other) {
            Some(ratio) => ratio >= SINGLE_RUN_SPEED_UP_MIN,
            None => self.run.is_faster(self.measured(), other.measured()),
        }
    }

    /// Returns the ratio of two speeds, if they are single runs or estimates, which have no interval.
    fn untested_ratio(&self, other: &Self) -> Option<f64> {
        if self.row.trial.is_own_sale() {
            return Some(sell_out_s(other.row)? / sell_out_s(self.row)?);
        }
        if !self.row.trial.is_ordinary() || !other.row.trial.is_ordinary() {
            return None;
        }
        // A run stops measuring a design after one slice if that shows it to be far behind.
        let is_ranked = |it: &Self| it.measured().slices >= RANKED_BLOCKS_MIN;
        let is_untested = is_ranked(self) != is_ranked(other);
        let (own, other) = self.rate().zip(other.rate())?;
        let is_estimate = |rate: Rate| matches!(rate.basis, Basis::Estimate { .. });
        (is_untested || is_estimate(own) || is_estimate(other)).then_some(own.per_s / other.per_s)
    }

    /// Returns whether this, the first choice, precedes `other` only because it is simpler.
    pub(crate) fn is_tied_with(&self, other: &Self) -> bool {
        let is_tied = match self.untested_ratio(other) {
            Some(_) => !self.is_faster(other) && !other.is_faster(self),
            None => self.run.standing(self.measured(), other.measured()) == Standing::Tied,
        };
        is_tied
            && self.complexity() < other.complexity()
            && self.extra_servers().len() == other.extra_servers().len()
    }

    /// States the rate, and what limits the sale at the required peak.
    pub(crate) fn speed_reasons(&self) -> Vec<Text> {
        let mut reasons = Vec::new();
        if let Some(seconds) = sell_out_s(self.row).filter(|_| self.row.trial.is_own_sale()) {
            reasons.push(text!("own-sale-sold-out", seconds = format_number(seconds)));
        }
        if let Some(rate) = self.rate() {
            reasons.push(text!("reason-throughput", rate = rate.label()));
            reasons.extend(self.bottlenecks(rate));
        }
        if self.measured().is_client_bound() {
            reasons.push(text!("reason-client-bound"));
        }
        if self.run.is_processor_bound(self.measured()) {
            reasons.push(text!("reason-processor-bound"));
        }
        if !self.is_shown_fast_enough() {
            reasons.push(text!("reason-not-shown"));
        }
        reasons
    }

    fn bottlenecks(&self, rate: Rate) -> Vec<Text> {
        let peak = self.requirements.peak_rate_per_s;
        let stock = self.requirements.stock;
        let mut bottlenecks = Vec::new();
        if peak <= 0.0 || matches!(rate.basis, Basis::OtherDelay { .. }) {
            return bottlenecks;
        }

        if peak > rate.per_s && rate.basis == Basis::LowerBound {
            bottlenecks.push(text!("reason-beyond-lower-bound"));
        } else if peak > rate.per_s {
            let mut sentences = vec![text!("reason-booking-bound")];
            if stock > 0.0 {
                let seconds = format_number(stock / rate.per_s);
                sentences.push(text!("reason-sell-out", seconds = seconds));
            }
            bottlenecks.push(Text::Sentences(sentences));
        }
        bottlenecks.extend(self.scaling_estimate());
        if bottlenecks.is_empty() {
            bottlenecks.push(text!("reason-no-bottleneck"));
        }
        bottlenecks
    }

    /// Estimates the processes needed if buyers arrive faster than the run rejected them.
    ///
    /// Most buyers of a flash sale receive a sold-out response. Unlike orders, those do not contend
    /// for the stock, so the estimate assumes that they scale linearly with processes.
    fn scaling_estimate(&self) -> Option<Text> {
        let rejections_per_s = self
            .row
            .figure("answers_per_s_after")
            .filter(|rate| *rate > 0.0)?;
        let overload = self.requirements.peak_rate_per_s / rejections_per_s;
        let needed = (overload * self.row.processes as f64).ceil();
        (overload > 1.0 && needed > 0.0).then(|| {
            text!(
                "reason-scale-out",
                rate = format_number(rejections_per_s),
                processes = self.row.processes,
                needed = format_number(needed)
            )
        })
    }
}

fn sell_out_s(row: &Row) -> Option<f64> {
    row.figure("time_to_sell_out_s")
}
