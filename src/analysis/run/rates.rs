//! The rates of a configuration. The summary prints them, and the map and the advice predict from them.

use flashlock_trial::definition::{Parameter, Transactions};
use flashlock_trial::metrics::SATURATION_GAIN_MIN;
use flashlock_trial::ordinary::CONNECTIONS_MAX;
use flashlock_trial::stats;

use super::{ACCEPTANCE, Condition, Row, Run};

/// What a configuration does per second, under one condition.
#[derive(Debug, Clone, Copy)]
pub struct Rates {
    pub orders: Rate,
    /// The purchases that async booking accepts.
    pub acceptances: Option<f64>,
    /// `None` if the run did not measure them under this condition.
    pub refusals: Option<Rate>,
}

#[derive(Debug, Clone, Copy)]
pub struct Rate {
    /// The rate at the run's usual number of clients. Only this can show that a design holds a sale.
    pub per_s: f64,
    /// A rate that more clients would not exceed, or infinity. Only this can rule a design out.
    pub ceiling: f64,
}

impl Rate {
    pub fn at_least(per_s: f64) -> Self {
        Self {
            per_s,
            ceiling: f64::INFINITY,
        }
    }

    fn limit(per_s: f64) -> Self {
        Self {
            per_s,
            ceiling: per_s,
        }
    }

    /// Returns whether more clients would not raise the rate noticeably.
    pub(crate) fn is_limit(self) -> bool {
        self.ceiling <= self.per_s * SATURATION_GAIN_MIN
    }

    /// Changes the milliseconds that each operation takes.
    pub(crate) fn map_ms(self, change: impl Fn(f64) -> f64) -> Self {
        let apply = |rate: f64| {
            if rate.is_finite() {
                1e3 / change(1e3 / rate)
            } else {
                rate
            }
        };
        Self {
            per_s: apply(self.per_s),
            ceiling: apply(self.ceiling),
        }
    }

    /// An unknown ceiling stays unknown, and changes no other.
    fn combine(self, other: Self, merge: impl Fn(f64, f64) -> f64) -> Self {
        let mut rate = Self::at_least(merge(self.per_s, other.per_s));
        if self.ceiling.is_finite() {
            let ceiling = if other.ceiling.is_finite() {
                merge(self.ceiling, other.ceiling)
            } else {
                self.ceiling
            };
            rate.ceiling = ceiling.max(rate.per_s);
        }
        rate
    }
}

impl Rates {
    /// Returns the rates `share` of the way to those at a `longer` delay. The time per operation is
    /// linear in the delay.
    pub(crate) fn interpolate(self, longer: Self, share: f64) -> Self {
        self.combine(longer, |near, far| {
            1.0 / ((1.0 - share) / near + share / far)
        })
    }

    /// Merges each rate that `other` has too.
    fn combine(self, other: Self, merge: impl Fn(f64, f64) -> f64 + Copy) -> Self {
        Self {
            orders: self.orders.combine(other.orders, merge),
            acceptances: self
                .acceptances
                .map(|own| other.acceptances.map_or(own, |it| merge(own, it))),
            refusals: self
                .refusals
                .map(|own| other.refusals.map_or(own, |it| own.combine(it, merge))),
        }
    }
}

impl Run {
    /// Returns the rates of `row`'s configuration under `condition`.
    ///
    /// Noise can make a longer delay look faster. The summary's delay has the most careful measurement,
    /// so shorter delays are raised to the rates up to it, and longer ones are lowered.
    pub fn rates(&self, row: &Row, condition: Condition) -> Option<Rates> {
        let mut rates = self.measured_rates(self.at(row, condition)?)?;
        let own_ms = self.added_rtt_ms(condition);
        let headline_ms = self.added_rtt_ms(self.headline_condition());
        for other in self.delays(condition) {
            let ms = self.added_rtt_ms(other);
            let merge = if own_ms < ms && ms <= headline_ms {
                f64::max
            } else if headline_ms <= ms && ms < own_ms {
                f64::min
            } else {
                continue;
            };
            if let Some(bound) = self.at(row, other).and_then(|it| self.measured_rates(it)) {
                rates = rates.combine(bound, merge);
            }
        }
        Some(rates)
    }

    /// Returns the conditions that differ from `condition` at most in their delay, from the shortest.
    pub(crate) fn delays(&self, condition: Condition) -> Vec<Condition> {
        if self.varied_parameter() != Some(Parameter::RttMs) {
            return vec![condition];
        }
        let mut delays = self.measured_conditions();
        if self.added_rtt_ms(delays[0]) > 0.0 {
            delays.insert(0, Condition::BASE);
        }
        delays
    }

    /// Returns how many requests the machine can serve, as the fastest refusals under the summary's
    /// condition show. It is infinite if the run measured none.
    pub fn requests_per_s(&self) -> f64 {
        let rates = self
            .rows_at(self.headline_condition())
            .filter_map(Row::refusals);
        rates
            .map(|rate| rate.value)
            .reduce(f64::max)
            .unwrap_or(f64::INFINITY)
    }

    fn measured_rates(&self, row: &Row) -> Option<Rates> {
        let per_s = row.throughput()?.value;
        let ceiling = self
            .orders_ceiling(row)
            .map_or(f64::INFINITY, |it| it.max(per_s));
        Some(Rates {
            orders: Rate { per_s, ceiling },
            acceptances: row.figure(ACCEPTANCE),
            refusals: self.refusals(row),
        })
    }

    fn orders_ceiling(&self, row: &Row) -> Option<f64> {
        // A run without slices has only sell-out trials, which are too short to show a limit.
        let capacity = || {
            self.capacity(row)
                .filter(|_| row.slices == 0 && !self.is_capacity_refuted(row))
        };
        let ceiling = match self.saturation(row) {
            Some(saturation) => saturation
                .row
                .throughput()
                .filter(|_| !saturation.is_lower_bound),
            None => capacity().or(row.throughput().filter(|_| self.has_enough_clients(row))),
        };
        ceiling.map(|it| it.value)
    }

    /// Returns whether more clients could not raise the rate of orders.
    fn has_enough_clients(&self, row: &Row) -> bool {
        if row.trial.is_ordinary_batch() {
            // Larger batches gain nothing once each order has round trips of its own.
            return self.plan.extra_statements > 0 && fills_pools(row);
        }
        row.is_serial() || fills_pools(row)
    }

    /// A refusal joins no batch, so the rows of all batch sizes measure the same rate.
    fn refusals(&self, row: &Row) -> Option<Rate> {
        let refuses_alike = |other: &&Row| {
            let (own, other) = (&row.trial, &other.trial);
            own.subject.has_mechanism_of(&other.subject)
                && own.booking() == other.booking()
                && own.is_twin == other.is_twin
        };
        let alike = self.rows_at(Condition::of(row)).filter(refuses_alike);
        let samples: Vec<_> = alike.filter_map(|it| Some(it.refusals()?.value)).collect();
        let per_s = (!samples.is_empty()).then(|| stats::mean(&samples))?;

        // The load of a slice exhausts only a design whose losers each need a connection.
        let needs_connection = row
            .trial
            .front()
            .is_some_and(|it| it.facts().losers_need_connection);
        Some(if needs_connection && fills_pools(row) {
            Rate::limit(per_s)
        } else {
            Rate::at_least(per_s)
        })
    }
}

/// Returns whether an ordinary transaction had a client for each of its connections.
fn fills_pools(row: &Row) -> bool {
    row.trial.transactions() == Transactions::Ordinary
        && usize::from(row.trial.load.crowd) >= row.processes * CONNECTIONS_MAX
        && !row.is_client_bound()
}
