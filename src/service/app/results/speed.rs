//! Works out how fast a sale sold, by replaying its orders and its changes of stock in order of time.

use std::collections::{BTreeMap, VecDeque};

use super::periods::SalePeriod;
use super::summary::{OrderSummary, Pace, SellOut};
use crate::domain::activity::Activity;
use crate::domain::error::Refusal;
use crate::store::{Movement, Movements, Store};

const SECOND_MS: i64 = 1_000;

/// A summary of a sale up to some time. Its size is bounded. Times are in Unix milliseconds.
#[derive(Debug, Clone, Default)]
pub(super) struct Replay {
    /// Everything before this time is included.
    end_ms: i64,
    /// The total and the available stock of all SKUs, until the sale has sold out.
    stock: i64,
    units_left: i64,
    first_order_ms: Option<i64>,
    whole: LastSecond,
    periods: Vec<(SalePeriod, LastSecond)>,
    /// It lacks the paid orders, which cannot be counted by their time.
    pub summary: OrderSummary,
}

/// The bookings within a second of the latest one.
#[derive(Debug, Clone, Default)]
struct LastSecond {
    bookings: VecDeque<Movement>,
    orders: u64,
}

impl LastSecond {
    /// Adds the next booking to `pace`.
    fn count(&mut self, booking: Movement, pace: &mut Pace) {
        let is_old = |earlier: &mut Movement| earlier.at_ms <= booking.at_ms - SECOND_MS;
        while let Some(old) = self.bookings.pop_front_if(is_old) {
            self.orders -= old.orders;
        }
        self.bookings.push_back(booking);
        self.orders += booking.orders;

        pace.orders += booking.orders;
        pace.peak_orders_per_s = pace.peak_orders_per_s.max(self.orders);
    }
}

/// What happened to the stock in one millisecond.
#[derive(Default)]
struct StockChange {
    units: i64,
    /// The part of `units` that an operator has added or removed.
    adjustment: i64,
    has_deduction: bool,
}

impl Replay {
    /// `activity` must have its initial stock.
    pub(super) fn start(activity: &Activity, periods: &[SalePeriod]) -> Self {
        let stock = activity.skus.iter().map(|line| line.stock).sum();
        let periods = periods.iter().map(|it| (it.clone(), LastSecond::default()));
        Self {
            stock,
            units_left: stock,
            periods: periods.collect(),
            ..Self::default()
        }
    }

    /// Includes everything before `end_ms`. If this fails or is cancelled, the progress is kept.
    pub(super) async fn advance(
        &mut self,
        store: &Store,
        activity: &Activity,
        end_ms: i64,
    ) -> Result<(), Refusal> {
        while self.end_ms < end_ms {
            self.read_span(store, activity, end_ms).await?;
        }
        Ok(())
    }

    async fn read_span(
        &mut self,
        store: &Store,
        activity: &Activity,
        end_ms: i64,
    ) -> Result<(), Refusal> {
        let id = activity.id;
        let deductions = Movements::deductions(activity.deduct);
        let releases = Movements::releases(activity.deduct);
        let follows_stock = self.summary.sell_out.is_none();

        let mut kinds = vec![Movements::Booked, Movements::Closed];
        if follows_stock && deductions != Movements::Booked {
            kinds.extend([deductions, releases]);
        }
        let mut span = self.end_ms..end_ms;
        for kind in kinds {
            span = store.readable_span(id, kind, span).await?;
        }

        let closings = store.closings(id, &span).await?;
        let booked = store.movements(id, Movements::Booked, &span).await?;
        let mut stock_changes = BTreeMap::new();
        if follows_stock {
            let deducted = match deductions {
                Movements::Booked => booked.clone(),
                _ => store.movements(id, deductions, &span).await?,
            };
            // These are read last, so that no deduction is seen without the units that it took.
            let released = store.movements(id, releases, &span).await?;
            let adjusted = store.adjustments(id, &span).await?;
            stock_changes = by_time(&deducted, &released, &adjusted);
        }

        self.count_orders(booked);
        self.follow_stock(stock_changes);
        for (reason, orders) in closings {
            *self.summary.closed.entry(reason).or_default() += orders;
        }
        self.end_ms = span.end;
        Ok(())
    }

    fn count_orders(&mut self, mut booked: Vec<Movement>) {
        let summary = &mut self.summary;
        booked.sort_unstable_by_key(|booking| booking.at_ms);
        for booking in booked {
            self.first_order_ms.get_or_insert(booking.at_ms);
            summary.timeline.add(booking.at_ms, booking.orders);
            self.whole.count(booking, &mut summary.whole);

            let mut periods = self.periods.iter_mut();
            if let Some((period, second)) = periods.find(|(it, _)| it.includes(booking.at_ms)) {
                second.count(booking, summary.periods.entry(period.number()).or_default());
            }
        }
    }

    fn follow_stock(&mut self, changes: BTreeMap<i64, StockChange>) {
        for (at_ms, change) in changes {
            self.units_left += change.units;
            self.stock += change.adjustment;
            // An operator who removes the last units has not sold them.
            if self.units_left <= 0 && change.has_deduction {
                self.summary.sell_out = Some(SellOut {
                    after_ms: at_ms - self.first_order_ms.unwrap_or(at_ms),
                    stock: self.stock,
                });
                return;
            }
        }
    }
}

fn by_time(
    deducted: &[Movement],
    released: &[Movement],
    adjusted: &[Movement],
) -> BTreeMap<i64, StockChange> {
    let mut changes = BTreeMap::<i64, StockChange>::new();
    for deduction in deducted {
        let change = changes.entry(deduction.at_ms).or_default();
        change.units -= deduction.units;
        change.has_deduction = true;
    }
    for release in released {
        changes.entry(release.at_ms).or_default().units += release.units;
    }
    for adjustment in adjusted {
        let change = changes.entry(adjustment.at_ms).or_default();
        change.units += adjustment.units;
        change.adjustment += adjustment.units;
    }
    changes
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each pair is a time and a number of orders of one unit.
    fn movements(pairs: &[(i64, i64)]) -> Vec<Movement> {
        let movement = |&(at_ms, units): &(i64, i64)| Movement {
            at_ms,
            orders: units.unsigned_abs(),
            units,
        };
        pairs.iter().map(movement).collect()
    }

    /// Returns the time until the sell-out of three units and `added`, and the stock at that time.
    fn sell_out(booked: &[(i64, i64)], added: &[(i64, i64)]) -> Option<[i64; 2]> {
        let mut replay = Replay {
            stock: 3,
            units_left: 3,
            ..Replay::default()
        };
        replay.count_orders(movements(booked));
        replay.follow_stock(by_time(&movements(booked), &[], &movements(added)));
        replay.summary.sell_out.map(|it| [it.after_ms, it.stock])
    }

    #[test]
    fn a_sale_sells_out_when_its_stock_first_runs_out() {
        let booked = [(10, 2), (20, 1), (90, 1)];
        assert_eq!(sell_out(&booked, &[(50, 1)]), Some([10, 3]));
        assert_eq!(sell_out(&booked, &[(15, 1)]), Some([80, 4]));
        assert_eq!(sell_out(&booked, &[(5, 2)]), None);
        assert_eq!(sell_out(&booked[..1], &[(15, -1)]), None);
    }

    #[test]
    fn the_peak_does_not_depend_on_where_a_second_begins() {
        for start_ms in [0, 300, 999] {
            let mut replay = Replay::default();
            for (after_ms, orders) in [(0, 5), (400, 10), (1_000, 20), (1_399, 1), (2_400, 30)] {
                replay.count_orders(movements(&[(start_ms + after_ms, orders)]));
            }
            let pace = replay.summary.whole;
            assert_eq!([pace.orders, pace.peak_orders_per_s], [66, 31]);
        }
    }
}
