//! Judges whether a configuration is fast enough, and how sure that is.

use super::Candidate;
use crate::harness::bench::spike::SALE_LIMIT;
use crate::harness::run::{Row, SPEED_UP_MIN, format_number};
use crate::harness::text::{Text, text};

/// The longest acceptable wait for a unit. The service stops waiting for a lock after this time.
const WAIT_MAX_S: f64 = 5.0;
/// A reader's own sale runs once per candidate, so only this large a speed-up counts.
const SINGLE_RUN_SPEED_UP_MIN: f64 = 1.25;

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
        let measured = self.measured();
        let measured_ms = self.run.added_rtt_ms(self.condition);
        let rate = |per_s, basis| Some(Rate { per_s, basis });

        let wanted_ms = self.requirements.rtt_ms.filter(|_| !self.run.is_remote());
        if let Some(rtt_ms) = wanted_ms.filter(|ms| *ms != measured_ms) {
            return match self
                .run
                .model(self.row)
                .and_then(|model| model.estimate(rtt_ms))
            {
                Some(per_s) => rate(per_s, Basis::Estimate { rtt_ms }),
                None => rate(
                    measured.throughput()?.value,
                    Basis::OtherDelay { measured_ms },
                ),
            };
        }
        if let Some(saturation) = self.run.saturation(measured) {
            let is_limit = !saturation.is_lower_bound;
            return rate(saturation.row.throughput()?.value, basis(is_limit));
        }
        // A run without slices has only sell-out trials, which are too short to show a limit.
        if let Some(capacity) = self
            .run
            .capacity(measured)
            .filter(|_| measured.slices == 0 && measured.trial.rate.is_none())
        {
            return rate(capacity.value, Basis::Limit);
        }
        rate(measured.throughput()?.value, basis(measured.is_serial()))
    }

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
        self.shortfall().is_none() && self.applies()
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
        if wait_s <= WAIT_MAX_S {
            return None;
        }

        let mut sentences = vec![text!(
            "objection-too-slow",
            wait = format_number(wait_s),
            rate = rate.label()
        )];
        if !self.run.choices().any(Row::is_batched) {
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
        if self.row.trial.is_own_sale() {
            let times = sell_out_s(self.row).zip(sell_out_s(other.row));
            return times.is_some_and(|(own, other)| own * SINGLE_RUN_SPEED_UP_MIN <= other);
        }
        self.run.is_faster(self.measured(), other.measured())
    }

    /// Returns whether another run could well have preferred `other` to this, the first choice.
    ///
    /// That is so unless this is significantly faster. Against a simpler strategy, even the low end
    /// of its lead must be large enough to matter.
    pub(crate) fn is_tied_with(&self, other: &Self) -> bool {
        let lead_min = if other.complexity() < self.complexity() {
            SPEED_UP_MIN
        } else {
            1.0
        };
        let ratio = self.run.tested_ratio(self.measured(), other.measured());
        let is_close =
            ratio.is_ok_and(|ratio| ratio.interval.is_some_and(|[low, _]| low < lead_min));
        is_close && self.extra_servers().len() == other.extra_servers().len()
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

fn basis(is_limit: bool) -> Basis {
    if is_limit {
        Basis::Limit
    } else {
        Basis::LowerBound
    }
}

fn sell_out_s(row: &Row) -> Option<f64> {
    row.figure("time_to_sell_out_s")
}
