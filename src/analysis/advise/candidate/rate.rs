//! Adapts the rates that a run measured to the reader's delay and transaction.

use flashlock_document::format_number;
use flashlock_document::text::{Text, text};
use flashlock_lab::server::DatabaseKind;
use flashlock_service::domain::strategy::StrategyKind;
use flashlock_trial::definition::{Contention, Front};
use flashlock_trial::metrics::ROUND_TRIP;
use flashlock_trial::ordinary::{CONNECTIONS_MAX, EXTRA_STATEMENTS_TIME};

use super::Candidate;
use crate::run::{Condition, Rate, Rates};

/// The round trips of an ordinary transaction with no extra statement. It holds a bucket for all but one.
const ORDER_ROUND_TRIPS: f64 = 4.0;
/// The round trips in which `update-last` refuses a loser, with no extra statement.
const LOSER_ROUND_TRIPS: f64 = 6.0;
/// The round trips that the orders of a batch share: two for its read, and four for its transaction.
const BATCH_ROUND_TRIPS: f64 = 6.0;
/// With `n` times as many queues, batches are smaller, and their rates fall by `n` to this power. That fits the runs with
/// 20 products and with 8 processes in `docs/results/benchmarks.md`.
const SPLIT_EXPONENT: f64 = 0.25;
/// The time of a simple statement on loopback.
const STATEMENT_MS: f64 = 0.1;

/// The rates of a configuration in the reader's sale.
#[derive(Clone, Copy)]
pub(crate) struct Speed {
    pub rates: Rates,
    /// What the rate of orders rests on.
    pub basis: Basis,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Basis {
    /// More clients would not raise it.
    Limit,
    LowerBound,
    /// It was derived for this round-trip time, and for the reader's deployment.
    Estimate {
        rtt_ms: f64,
    },
    /// It was measured only at a longer round-trip time.
    OtherDelay {
        measured_ms: f64,
    },
}

impl Candidate<'_> {
    /// Returns `None` if the run has no rate.
    pub(crate) fn speed(&self) -> Option<Speed> {
        let Speed { mut rates, basis } = self.speed_at_delay()?;
        self.adapt_to_deployment(&mut rates);
        self.add_statements(&mut rates);
        self.add_hold(&mut rates.orders);
        if self.is_easier_than_measured() {
            rates.orders = Rate::at_least(rates.orders.per_s);
        }

        let basis = match basis {
            _ if self.is_other_deployment()
                || self.unmeasured_rtt_ms() > 0.0
                || self.split() > 1.0
                || self.requirements.are_statements_batched =>
            {
                Basis::Estimate {
                    rtt_ms: self.rtt_ms(),
                }
            }
            Basis::OtherDelay { .. } => basis,
            _ if !rates.orders.is_limit() => Basis::LowerBound,
            _ if self.unmeasured_work_ms() > 0.0 => Basis::Estimate {
                rtt_ms: self.rtt_ms(),
            },
            _ => basis,
        };
        Some(Speed { rates, basis })
    }

    /// Returns the delay of the reader's sale.
    pub(crate) fn rtt_ms(&self) -> f64 {
        let wanted_ms = self.requirements.rtt_ms.filter(|_| !self.run.is_remote());
        wanted_ms.unwrap_or_else(|| self.run.added_rtt_ms(self.condition))
    }

    /// Returns how much longer the reader's transaction takes than the measured one, at their delay.
    pub(super) fn unmeasured_work_ms(&self) -> f64 {
        self.unmeasured_hold_ms().max(0.0) + self.unmeasured_statements() * self.statement_ms()
    }

    /// Returns whether the reader has another database, replicas that the run lacked, or fewer products.
    pub(super) fn is_other_deployment(&self) -> bool {
        self.other_database().is_some() || self.lacks_standby() || self.products_ratio() < 1.0
    }

    pub(super) fn other_database(&self) -> Option<DatabaseKind> {
        let stands_in = |it| it == DatabaseKind::Mysql && self.run.has_stand_in();
        self.requirements
            .database
            .filter(|it| *it != self.row.database() && !stands_in(*it) && !self.run.is_remote())
    }

    pub(super) fn lacks_standby(&self) -> bool {
        self.requirements.replicated == Some(true) && self.run.has_single_nodes()
    }

    pub(super) fn has_standby(&self) -> bool {
        self.run.is_replicated() || self.lacks_standby()
    }

    /// Returns the reader's products for each one of the run.
    pub(super) fn products_ratio(&self) -> f64 {
        self.requirements.skus.map_or(1.0, |skus| {
            f64::from(skus) / f64::from(self.measured().trial.load.skus.max(1))
        })
    }

    /// Returns over how many queues the reader splits each queue of a batched design. The service batches
    /// all products together.
    pub(super) fn split(&self) -> f64 {
        let processes = self.requirements.processes.map_or(1.0, |count| {
            f64::from(count) / self.measured().processes.max(1) as f64
        });
        let split = match self.row.trial.batch_max() {
            _ if self.row.trial.is_ordinary_batch() => processes * self.products_ratio(),
            ..=1 => 1.0,
            _ => processes,
        };
        split.max(1.0)
    }

    /// Returns by how much the reader's delay exceeds the longest one at which the configuration ran.
    pub(super) fn unmeasured_rtt_ms(&self) -> f64 {
        if self.rtt_ms() <= self.run.added_rtt_ms(Condition::of(self.measured())) {
            return 0.0;
        }
        let delays = self.run.delays(self.condition).into_iter();
        let measured = delays.filter(|it| self.run.at(self.row, *it).is_some());
        let longest_ms = measured
            .map(|it| self.run.added_rtt_ms(it))
            .fold(0.0, f64::max);
        (self.rtt_ms() - longest_ms).max(0.0)
    }

    fn adapt_to_deployment(&self, rates: &mut Rates) {
        if self.lacks_standby() {
            let added = self.round_trips_per_order(true) - self.round_trips_per_order(false);
            rates.orders = rates.orders.map_ms(|ms| ms + added * self.statement_ms());
        }
        let share = self.split().powf(-SPLIT_EXPONENT) * self.products_ratio().min(1.0);
        for rate in std::iter::once(&mut rates.orders).chain(&mut rates.refusals) {
            rate.per_s *= share;
            if self.other_database().is_some() {
                *rate = Rate::at_least(rate.per_s);
            }
        }
    }

    /// Returns whether the reader has more products, less work under the lock, or no standby.
    pub(super) fn is_easier_than_measured(&self) -> bool {
        self.requirements.skus > Some(self.measured().trial.load.skus.max(1))
            || self.unmeasured_hold_ms() < 0.0
            || (self.requirements.replicated == Some(false) && self.run.is_replicated())
    }

    fn unmeasured_hold_ms(&self) -> f64 {
        self.requirements
            .hold_ms
            .map_or(0.0, |ms| ms - self.measured().trial.conditions.hold_ms)
    }

    fn unmeasured_statements(&self) -> f64 {
        self.requirements
            .extra_statements
            .saturating_sub(self.run.plan.extra_statements)
            .into()
    }

    pub(super) fn has_statements_per_order(&self) -> bool {
        self.requirements.extra_statements > 0 && !self.requirements.are_statements_batched
    }

    fn statement_ms(&self) -> f64 {
        self.rtt_ms() + STATEMENT_MS
    }

    /// Returns the rates at the reader's delay. Between two measured delays, they lie between theirs.
    fn speed_at_delay(&self) -> Option<Speed> {
        let rtt_ms = self.rtt_ms();
        let delays = self.run.delays(self.condition).into_iter();
        let measured: Vec<_> = delays
            .filter_map(|it| Some((self.run.added_rtt_ms(it), self.run.rates(self.row, it)?)))
            .collect();
        let (shorter, longer) =
            measured.split_at(measured.partition_point(|(ms, _)| *ms <= rtt_ms));

        let Some(&(near_ms, mut rates)) = shorter.last() else {
            let &(measured_ms, mut rates) = longer.first()?;
            rates.orders = Rate::at_least(rates.orders.per_s);
            rates.refusals = rates.refusals.map(|it| Rate::at_least(it.per_s));
            return Some(Speed {
                rates,
                basis: Basis::OtherDelay { measured_ms },
            });
        };

        let mut basis = Basis::Estimate { rtt_ms };
        if near_ms == rtt_ms {
            basis = Basis::Limit;
        } else if let Some(&(far_ms, far)) = longer.first() {
            rates = rates.interpolate(far, (rtt_ms - near_ms) / (far_ms - near_ms));
        } else {
            let counted = self.round_trips_per_order(self.run.is_replicated());
            let model = self.run.model(self.row).filter(|it| it.gives_estimates);
            let round_trips = model.map_or(counted, |it| it.round_trips.max(counted));
            let slower = rates
                .orders
                .map_ms(|ms| ms + round_trips * (rtt_ms - near_ms));
            // A count alone rules no design out.
            rates.orders = model.map_or(
                Rate {
                    ceiling: rates.orders.ceiling,
                    ..slower
                },
                |_| slower,
            );
        }

        if longer.iter().all(|(_, it)| it.refusals.is_none()) {
            rates.refusals = self.extrapolated_refusals(shorter);
        }
        Some(Speed { rates, basis })
    }

    /// At worst, a refusal on a connection of its own consists of round trips alone.
    fn extrapolated_refusals(&self, shorter: &[(f64, Rates)]) -> Option<Rate> {
        // Refusals that were measured only on loopback say too little about a delay.
        self.measured().refusals()?;
        let (measured_ms, mut rate) = shorter
            .iter()
            .rev()
            .find_map(|(ms, it)| Some((ms, it.refusals?)))?;
        if self
            .row
            .trial
            .front()
            .is_some_and(|it| it.facts().losers_need_connection)
        {
            rate.per_s *= (measured_ms + STATEMENT_MS) / self.statement_ms();
        } else if self.rtt_ms() > *measured_ms {
            rate = rate.map_ms(|ms| {
                ms + self.round_trips_per_shared_refusal() * (self.rtt_ms() - measured_ms)
            });
        }
        Some(rate)
    }

    fn add_statements(&self, rates: &mut Rates) {
        let extra = self.unmeasured_statements();
        let Some(design) = self.row.trial.design().filter(|_| extra > 0.0) else {
            return;
        };
        let round_trips = ORDER_ROUND_TRIPS + f64::from(self.run.plan.extra_statements);
        let connections = (self.measured().processes.max(1) * CONNECTIONS_MAX) as f64;
        let contention = design.deduction.facts().contention;
        rates.orders = rates.orders.map_ms(|ms| match contention {
            Contention::Whole => ms + extra * self.statement_ms(),
            // The statements run before the row is locked, but they occupy a connection.
            Contention::Commit => ms.max((round_trips + extra) * self.statement_ms() / connections),
            Contention::Spread => ms * (1.0 + extra / (round_trips - 1.0)),
            Contention::Batch if self.requirements.are_statements_batched => {
                ms * (1.0 + extra / BATCH_ROUND_TRIPS)
            }
            Contention::Batch => ms + self.batched_statements_ms(extra),
        });
        if contention == Contention::Batch && !self.requirements.are_statements_batched {
            // Each process that the reader adds has a queue of its own.
            let processes = self
                .requirements
                .processes
                .map_or(self.measured().processes, usize::from);
            let ceiling = 1e3 * self.queues(processes) / (extra * self.statement_ms());
            rates.orders.ceiling = ceiling.max(rates.orders.per_s);
        }
        if let (Front::None, Contention::Commit, Some(refusals)) =
            (design.front, contention, &mut rates.refusals)
        {
            refusals.per_s /= 1.0 + extra / LOSER_ROUND_TRIPS;
        }
    }

    /// Returns the time per order that `extra` statements add to batches. They also make each
    /// transaction smaller, because its duration is bounded.
    fn batched_statements_ms(&self, extra: f64) -> f64 {
        // Nothing overlaps these statements, so the whole measured round trip counts.
        let condition = self.run.headline_condition();
        let round_trip_ms = self
            .run
            .at(self.row, condition)
            .and_then(|it| it.figure(ROUND_TRIP.name));
        let overhead_ms = round_trip_ms.unwrap_or_default() - self.run.added_rtt_ms(condition);
        let statement_ms = self.rtt_ms() + overhead_ms.max(STATEMENT_MS);
        let own_ms = extra * statement_ms;
        let orders = (EXTRA_STATEMENTS_TIME.as_secs_f64() * 1e3 / own_ms).max(1.0);
        let shared_ms = BATCH_ROUND_TRIPS * statement_ms / orders;
        (own_ms + shared_ms) / self.queues(self.processes_counted())
    }

    /// Returns how many batches run concurrently.
    fn queues(&self, processes: usize) -> f64 {
        (processes.max(1) * usize::from(self.measured().trial.load.skus).clamp(1, CONNECTIONS_MAX))
            as f64
    }

    /// Each order pays for the work, also in a batch. The result is only a lower bound if orders can
    /// overlap it.
    fn add_hold(&self, orders: &mut Rate) {
        let hold_ms = self.unmeasured_hold_ms();
        if hold_ms <= 0.0 {
            return;
        }
        let rows = match self.row.trial.design() {
            Some(_) => self.busy_rows(),
            None => 1.0,
        };
        *orders = orders.map_ms(|ms| ms + hold_ms / rows);
        if !self.measured().is_serial() {
            *orders = Rate::at_least(orders.per_s);
        }
        // However large the batches are, the orders of a product take turns on its row.
        if self.row.is_batched() && self.row.strategy() != StrategyKind::DbBuckets {
            let products = f64::from(self.measured().trial.load.skus.max(1));
            orders.ceiling = orders.ceiling.min(products * 1e3 / hold_ms);
        }
    }
}

impl Speed {
    pub(crate) fn refusals_per_s(self) -> Option<f64> {
        self.rates.refusals.map(|it| it.per_s)
    }

    /// Formats the rate of orders with its unit and its basis.
    pub(crate) fn label(self) -> Text {
        let rate = format_number(self.rates.orders.per_s);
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
