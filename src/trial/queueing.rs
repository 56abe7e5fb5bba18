//! Predicts how long the buyers of a sale wait, from two rates of a design.
//!
//! This is a fluid model of one queue: the design books winners while the stock lasts, and then
//! refuses losers. It is optimistic, because it leaves out the service time, retries, and the processor
//! time that arrivals take from bookings. [`Queue::cautious_wait_s`] adds a margin for those.

/// Without a limit of the reader's, a design should answer within this time.
pub const PROMPT_S: f64 = 1.0;
/// The margin counts on this share of each measured rate, and adds a service time.
pub const USABLE_SHARE: f64 = 0.7;
/// Ordinary designs are measured in Rust. This is the share with which the margin covers every sale of the Java and
/// Spring shops in `docs/results/java-sales.csv`, given the rates of the same machine.
pub const USABLE_SHARE_IN_JAVA: f64 = 0.25;
pub const SERVICE_TIME_S: f64 = 0.1;
/// At the sell-out, each of the shop's request threads may hold a loser who has passed the flag. Such
/// a loser costs about as much as an order.
const PAST_THE_FLAG_MAX: f64 = 200.0;

/// The time for which buyers arrive in a spike, and in each cell of the map.
pub const ARRIVALS_S: f64 = 5.0;
/// The rows and columns of the map. Its first cell is the sale of the spike.
pub const MAP_UNITS: [f64; 5] = [100.0, 300.0, 1000.0, 3000.0, 10_000.0];
pub const MAP_RATES: [f64; 4] = [1000.0, 3000.0, 10_000.0, 30_000.0];

/// The size of a sale, in which each buyer wants one unit.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Demand {
    pub units: f64,
    pub buyers: f64,
    pub buyers_per_s: f64,
}

/// A design as one queue, with what it serves per second.
#[derive(Debug, Clone, Copy)]
pub struct Queue {
    pub orders: f64,
    /// With async booking, losers wait only until the winners have been accepted.
    pub acceptances: Option<f64>,
    pub refusals: f64,
    /// Whether a sold-out flag refuses the losers.
    pub has_flag: bool,
}

/// The shares of the measured rates that a prediction counts on.
#[derive(Debug, Clone, Copy)]
pub struct Margin {
    pub orders: f64,
    pub refusals: f64,
    /// The share of the requests that the machine can serve at all.
    pub requests: f64,
}

impl Margin {
    /// The margin for the code that was measured.
    pub const SAME_CODE: Self = Self {
        orders: USABLE_SHARE,
        refusals: USABLE_SHARE,
        requests: 1.0,
    };

    /// Returns the margin for the reader's own code. A batch spends its time in the database, in any language.
    pub fn readers_code(is_batched: bool) -> Self {
        Self {
            orders: if is_batched {
                USABLE_SHARE
            } else {
                USABLE_SHARE_IN_JAVA
            },
            refusals: USABLE_SHARE_IN_JAVA,
            requests: USABLE_SHARE_IN_JAVA,
        }
    }
}

/// The longest waits of a sale.
#[derive(Debug, Clone, Copy)]
pub struct Waits {
    pub winners_s: f64,
    pub losers_s: f64,
}

impl Demand {
    /// The sale that a recommendation is for if nobody has described one.
    pub const DEFAULT: Self = Self::spike(MAP_UNITS[0], MAP_RATES[0]);

    pub const fn spike(units: f64, buyers_per_s: f64) -> Self {
        Self {
            units,
            buyers: buyers_per_s * ARRIVALS_S,
            buyers_per_s,
        }
    }

    pub fn winners(self) -> f64 {
        self.units.min(self.buyers)
    }

    pub fn losers(self) -> f64 {
        self.buyers - self.winners()
    }

    /// Returns whether this sale is in no respect larger than `other`.
    pub fn is_within(self, other: Self) -> bool {
        self.units <= other.units
            && self.buyers <= other.buyers
            && self.buyers_per_s <= other.buyers_per_s
    }
}

impl Queue {
    /// Returns the waits of the last winner and of the last loser.
    pub fn waits(self, demand: Demand) -> Waits {
        let backlog_s = |count: f64, rate: f64| count / rate - count / demand.buyers_per_s;
        let winners_s = backlog_s(demand.winners(), self.orders).max(0.0);
        if demand.losers() == 0.0 {
            return Waits {
                winners_s,
                losers_s: 0.0,
            };
        }
        let first_loser_s =
            backlog_s(demand.winners(), self.acceptances.unwrap_or(self.orders)).max(0.0);
        let losers_s = (first_loser_s + backlog_s(demand.losers(), self.refusals)).max(0.0);
        Waits {
            winners_s,
            losers_s,
        }
    }

    /// Returns the longest wait, with the margin.
    ///
    /// `requests_per_s` is what the machine can serve at all: the highest rate of refusals of any design.
    pub fn cautious_wait_s(self, mut demand: Demand, requests_per_s: f64, margin: Margin) -> f64 {
        if self.has_flag {
            let overload = demand.buyers_per_s / (self.orders * margin.orders) - 1.0;
            demand.units += (demand.winners() * overload).clamp(0.0, PAST_THE_FLAG_MAX);
        }
        let usable = |rate: f64| {
            amid_arrivals(
                rate * margin.orders,
                demand,
                requests_per_s * margin.requests,
            )
        };
        let rates = Self {
            orders: usable(self.orders),
            acceptances: self.acceptances.map(usable),
            refusals: self.refusals * margin.refusals,
            ..self
        };
        rates.waits(demand).longest_s() + SERVICE_TIME_S
    }
}

/// Returns the orders per second that remain if each other buyer who arrives meanwhile takes the machine
/// for one request's time. That goes on until the stock is sold, or until all have arrived.
fn amid_arrivals(orders_per_s: f64, demand: Demand, requests_per_s: f64) -> f64 {
    if demand.buyers_per_s <= orders_per_s || requests_per_s <= orders_per_s {
        return orders_per_s;
    }
    let idle_share = |rate: f64| 1.0 - rate / requests_per_s;
    let while_arriving = orders_per_s * idle_share(demand.buyers_per_s) / idle_share(orders_per_s);
    let after_all_s = demand.winners() / orders_per_s + demand.losers() / requests_per_s;
    while_arriving.max(demand.winners() / after_all_s)
}

impl Waits {
    pub fn longest_s(self) -> f64 {
        self.winners_s.max(self.losers_s)
    }

    /// Returns whether most of the longest wait is due to refusing losers. The rest is due to
    /// booking the winners, behind whom they queue.
    pub fn are_losers_the_limit(self) -> bool {
        self.losers_s > 2.0 * self.winners_s
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The orders and refusals per second of `buckets`, `read-first` and `lua-gate`, on PostgreSQL at 1 ms.
    const RATES: [(f64, f64); 3] = [(1189.0, 1458.0), (424.0, 3086.0), (443.0, 10_698.0)];

    #[test]
    fn the_model_puts_measured_sales_on_the_right_side_of_one_second() {
        for (units, rate, predicted, measured) in [
            (100.0, 1000.0, [0.0, 0.1, 0.1], [0.1, 0.3, 0.3]),
            (100.0, 3000.0, [5.3, 0.2, 0.2], [5.8, 0.35, 0.3]),
            (100.0, 6000.0, [15.6, 4.9, 0.2], [19.3, 5.0, 0.5]),
            (1500.0, 1000.0, [0.0, 2.0, 1.9], [0.3, 3.5, 2.8]),
        ] {
            let demand = Demand::spike(units, rate);
            for (design, (orders, refusals)) in RATES.into_iter().enumerate() {
                let rates = Queue {
                    orders,
                    acceptances: None,
                    refusals,
                    has_flag: false,
                };
                let wait_s = rates.waits(demand).longest_s();
                assert!(
                    (wait_s - predicted[design]).abs() < 0.05,
                    "{demand:?}: {wait_s}"
                );
                assert_eq!(wait_s <= PROMPT_S, measured[design] <= PROMPT_S);
                assert!(
                    rates.cautious_wait_s(demand, 10_698.0, Margin::SAME_CODE)
                        > 0.8 * measured[design]
                );
            }
        }
    }

    /// These sales of `flag-buckets` took two to seven times as long as the model says without a margin.
    #[test]
    fn the_margin_covers_arrivals_and_the_losers_who_have_passed_the_flag() {
        let rates = Queue {
            orders: 907.0,
            acceptances: None,
            refusals: 15_530.0,
            has_flag: true,
        };
        for (units, rate, measured_s) in [
            (300.0, 3000.0, 0.94),
            (1000.0, 3000.0, 1.89),
            (400.0, 5000.0, 1.14),
            (300.0, 9000.0, 1.99),
        ] {
            let ratio = measured_s
                / rates.cautious_wait_s(
                    Demand::spike(units, rate),
                    rates.refusals,
                    Margin::SAME_CODE,
                );
            assert!((0.8..1.2).contains(&ratio), "{units} at {rate}: {ratio}");
        }
    }

    #[test]
    fn a_queue_shortens_only_the_wait_of_the_losers() {
        let rates = Queue {
            orders: 500.0,
            acceptances: Some(2000.0),
            refusals: 1000.0,
            has_flag: false,
        };
        let waits = rates.waits(Demand::spike(1000.0, 1000.0));
        assert_eq!((waits.winners_s, waits.losers_s), (1.0, 0.0));
    }

    #[test]
    fn units_that_nobody_wants_cause_no_wait() {
        let rates = Queue {
            orders: 500.0,
            acceptances: None,
            refusals: 1.0,
            has_flag: false,
        };
        assert_eq!(rates.waits(Demand::spike(1e6, 1000.0)).longest_s(), 5.0);
    }
}
