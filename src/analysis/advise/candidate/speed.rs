//! Explains how a configuration serves the sale, and what limits it.

use flashlock_document::format_number;
use flashlock_document::text::{Text, text};
use flashlock_lab::server::DatabaseKind;
use flashlock_trial::definition::{Front, Transactions};
use flashlock_trial::metric;
use flashlock_trial::spike::time_limit;

use super::Candidate;
use super::fit::{Assessment, Fit, WAIT_MAX_S, gave_up, sell_out_s};
use crate::by_id;
use crate::run::Row;

impl Candidate<'_> {
    /// The default sale only orders the configurations, because nobody has required it.
    pub(super) fn speed_objection(&self) -> Option<Text> {
        let fails = self.requirements.describes_sale() && self.assess().fit == Fit::Fails;
        fails.then(|| Text::Sentences(self.speed_reasons()))
    }

    /// States the measured or predicted waits, and why they are too long if they are.
    pub(crate) fn speed_reasons(&self) -> Vec<Text> {
        let assessment = self.assess();
        let mut reasons = match (assessment.sale, assessment.harder_sale) {
            (Some(sale), _) => self.describe_sale(sale),
            (None, Some(sale)) => [
                vec![text!("reason-harder-sale", row = sale.label())],
                self.describe_sale(sale),
            ]
            .concat(),
            (None, None) => self.describe_prediction(assessment),
        };
        if self.row.trial.transactions() == Transactions::Ordinary && assessment.waits.is_some() {
            reasons.push(if self.run.is_own_sale() {
                text!("reason-rust-sale")
            } else {
                text!("reason-rust-rates")
            });
        }
        if assessment.fit != Fit::Holds {
            reasons.extend(self.excess());
            reasons.extend(self.bottleneck(assessment));
        }
        reasons.extend(match assessment.fit {
            Fit::Marginal => Some(text!("reason-marginal")),
            Fit::Unmeasured => Some(text!("reason-not-shown")),
            Fit::Holds | Fit::Slow | Fit::Fails => None,
        });
        reasons
    }

    /// Says in one line what the estimate assumes about the parts of the deployment that the run lacked.
    pub(crate) fn assumed(&self) -> Option<Text> {
        self.speed().filter(|_| !self.run.is_own_sale())?;
        let name = |product: DatabaseKind| by_id::server(&product.to_string());
        let assumptions = [
            self.other_database().map(|it| {
                text!(
                    "assumed-database",
                    wanted = name(it),
                    measured = name(self.row.database())
                )
            }),
            self.lacks_standby().then(|| text!("assumed-standby")),
            (self.unmeasured_rtt_ms() > 0.0).then(|| text!("assumed-delay", ms = self.rtt_ms())),
            (self.products_ratio() < 1.0).then(|| text!("assumed-products")),
            (self.split() > 1.0).then(|| text!("assumed-smaller-batches")),
        ];
        let assumptions = Vec::from_iter(assumptions.into_iter().flatten());
        (!assumptions.is_empty())
            .then(|| text!("assumed", assumptions = Text::Clauses(assumptions)))
    }

    /// Says by what factor the winners or the losers need more than the rates, even without a margin.
    fn excess(&self) -> Vec<Text> {
        let Some(speed) = self.speed().filter(|_| !self.run.is_own_sale()) else {
            return Vec::new();
        };
        let demand = self.requirements.demand();
        let factor = |buyers: f64, rate: Option<f64>| {
            let factor = buyers / (buyers / demand.buyers_per_s + self.limit_s()) / rate?;
            (factor > 1.0).then(|| format!("{:.1}", factor.max(1.1)))
        };
        let winners = factor(demand.winners(), Some(speed.rates.orders.per_s));
        let losers = factor(demand.losers(), speed.refusals_per_s());
        let sentences = [
            winners.map(|it| text!("reason-winners-excess", factor = it)),
            losers.map(|it| text!("reason-losers-excess", factor = it)),
        ];
        sentences.into_iter().flatten().collect()
    }

    fn describe_sale(&self, sale: &Row) -> Vec<Text> {
        let mut sentences = vec![match sell_out_s(sale) {
            Some(seconds) => text!("own-sale-sold-out", seconds = format_number(seconds)),
            None => text!(
                "objection-stopped",
                units = format_number(sale.figure(metric::UNITS_SOLD).unwrap_or_default()),
                seconds = time_limit(&sale.trial).as_secs()
            ),
        }];
        if gave_up(sale) > 0.0 {
            sentences.push(text!(
                "own-sale-gave-up",
                count = format_number(gave_up(sale).round().max(1.0))
            ));
            return sentences;
        }

        let p99_ms = sale.worst_p99_ms().unwrap_or_default();
        let seconds = format_number(p99_ms / 1e3);
        sentences.push(match self.requirements.p99_ms.map(format_number) {
            Some(limit) if self.meets_p99(sale) => text!("own-sale-met-p99", limit = limit),
            Some(limit) => text!("objection-p99", p99 = format_number(p99_ms), limit = limit),
            None if p99_ms / 1e3 > self.requirements.target_s() => {
                text!("own-sale-slow", seconds = seconds)
            }
            None => text!("own-sale-prompt", seconds = seconds),
        });
        sentences
    }

    fn describe_prediction(&self, assessment: Assessment) -> Vec<Text> {
        let Some(speed) = self.speed() else {
            return vec![text!("objection-not-measured")];
        };
        let mut sentences = vec![match speed.refusals_per_s() {
            Some(refusals) => text!(
                "reason-rates",
                rate = speed.label(),
                refusals = format_number(refusals)
            ),
            None => text!("reason-throughput", rate = speed.label()),
        }];
        let Some(waits) = assessment.waits else {
            return sentences;
        };
        let wait = format_number(waits.longest_s());
        if assessment.fit == Fit::Fails {
            sentences.push(match self.requirements.p99_ms {
                Some(limit_ms) => text!(
                    "objection-queue",
                    wait = wait,
                    limit = format_number(limit_ms)
                ),
                None => text!("objection-default-wait", wait = wait, seconds = WAIT_MAX_S),
            });
            if !self.run.choices().any(Row::is_batched)
                && self.row.trial.transactions() == Transactions::Flashlock
            {
                sentences.push(text!("objection-unbatched"));
            }
        } else {
            sentences.push(text!(
                "reason-wait",
                wait = wait,
                cautious = format_number(assessment.distance_s)
            ));
            // Even their rate on loopback can show that the losers are the limit.
            if assessment.ignores_losers
                && (assessment.fit == Fit::Holds || !waits.are_losers_the_limit())
            {
                sentences.push(text!("reason-losers-unknown"));
            }
        }
        sentences
    }

    /// Says whether winners or losers are the limit. Only a flag scales with the processes, because
    /// every other design shares a database or a Redis.
    fn bottleneck(&self, assessment: Assessment) -> Option<Text> {
        // If only the margin makes the wait long, the waits without it do not show its cause.
        let waits = assessment.waits.filter(|it| {
            it.longest_s()
                > self
                    .requirements
                    .target_s()
                    .max(self.own_time_s(self.rtt_ms()))
        })?;
        let has_unsold_units = assessment
            .sale
            .is_some_and(|sale| sell_out_s(sale).is_none());
        let are_winners_the_limit = has_unsold_units || !waits.are_losers_the_limit();
        let has_own_statements =
            self.row.trial.is_ordinary_batch() && self.has_statements_per_order();
        Some(if are_winners_the_limit && has_own_statements {
            text!("reason-batch-limit")
        } else if are_winners_the_limit {
            text!("reason-winners-limit")
        } else if self.row.trial.front() == Some(Front::Flag) {
            text!("reason-flag-limit")
        } else {
            text!("reason-losers-limit")
        })
    }
}
