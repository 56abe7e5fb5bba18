//! Works out how fast a sale sold, by replaying its orders and its changes of stock in order of time.

use std::collections::{BTreeMap, VecDeque};

use crate::domain::activity::Activity;
use crate::domain::error::Refusal;
use crate::store::{Movement, Movements, Store};
use crate::tally::Timeline;

const SECOND_MS: i64 = 1_000;

/// A summary of a sale up to some time. Its size is bounded. Times are in Unix milliseconds.
#[derive(Debug, Clone, Default)]
pub(super) struct Replay {
    /// Everything before this time is included.
    end_ms: i64,
    /// The available stock of all SKUs, until the sale has sold out.
    units_left: i64,
    first_order_ms: Option<i64>,
    sold_out_ms: Option<i64>,
    /// The bookings within a second of the latest one, and the number of their orders.
    last_second: VecDeque<Movement>,
    orders_in_last_second: u64,
    pub orders: u64,
    pub peak_orders_per_s: u64,
    pub timeline: Timeline,
}

/// What happened to the stock in one millisecond.
#[derive(Default)]
struct StockChange {
    units: i64,
    has_deduction: bool,
}

impl Replay {
    /// `activity` must have its initial stock.
    pub(super) fn start(activity: &Activity) -> Self {
        Self {
            units_left: activity.skus.iter().map(|line| line.stock).sum(),
            ..Self::default()
        }
    }

    /// Returns the time from the first order to the one with which the stock first ran out.
    pub(super) fn time_to_sell_out_ms(&self) -> Option<i64> {
        Some(self.sold_out_ms? - self.first_order_ms?)
    }

    /// Includes everything before `end_ms`. If this fails or is cancelled, the progress is kept.
    pub(super) async fn advance(
        &mut self,
        store: &Store,
        activity: &Activity,
        end_ms: i64,
    ) -> Result<(), Refusal> {
        while self.end_ms < end_ms {
            self.read_period(store, activity, end_ms).await?;
        }
        Ok(())
    }

    async fn read_period(
        &mut self,
        store: &Store,
        activity: &Activity,
        end_ms: i64,
    ) -> Result<(), Refusal> {
        let id = activity.id;
        let deductions = Movements::deductions(activity.deduct);
        let releases = Movements::releases(activity.deduct);
        let follows_stock = self.sold_out_ms.is_none();

        let mut kinds = vec![Movements::Booked];
        if follows_stock {
            kinds.extend([deductions, releases]);
            kinds.dedup();
        }
        let mut period = self.end_ms..end_ms;
        for kind in kinds {
            period = store.readable_period(id, kind, period).await?;
        }

        let booked = store.movements(id, Movements::Booked, &period).await?;
        if follows_stock {
            let deducted = match deductions {
                Movements::Booked => booked.clone(),
                _ => store.movements(id, deductions, &period).await?,
            };
            // These are read last, so that no deduction is seen without the units that it took.
            let mut supplied = store.movements(id, releases, &period).await?;
            supplied.extend(store.adjustments(id, &period).await?);
            self.follow_stock(&deducted, &supplied);
        }
        self.count_orders(booked);
        self.end_ms = period.end;
        Ok(())
    }

    fn count_orders(&mut self, mut booked: Vec<Movement>) {
        booked.sort_unstable_by_key(|booking| booking.at_ms);
        for booking in booked {
            self.first_order_ms.get_or_insert(booking.at_ms);
            self.orders += booking.orders;
            self.timeline.add(booking.at_ms, booking.orders);

            let is_old = |earlier: &mut Movement| earlier.at_ms <= booking.at_ms - SECOND_MS;
            while let Some(old) = self.last_second.pop_front_if(is_old) {
                self.orders_in_last_second -= old.orders;
            }
            self.last_second.push_back(booking);
            self.orders_in_last_second += booking.orders;
            self.peak_orders_per_s = self.peak_orders_per_s.max(self.orders_in_last_second);
        }
    }

    fn follow_stock(&mut self, deducted: &[Movement], supplied: &[Movement]) {
        let mut changes = BTreeMap::<i64, StockChange>::new();
        for deduction in deducted {
            let change = changes.entry(deduction.at_ms).or_default();
            change.units -= deduction.units;
            change.has_deduction = true;
        }
        for supply in supplied {
            changes.entry(supply.at_ms).or_default().units += supply.units;
        }

        for (at_ms, change) in changes {
            self.units_left += change.units;
            // An operator who removes the last units has not sold them.
            if self.units_left <= 0 && change.has_deduction {
                self.sold_out_ms = Some(at_ms);
                return;
            }
        }
    }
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

    fn time_to_sell_out(booked: &[(i64, i64)], supplied: &[(i64, i64)]) -> Option<i64> {
        let mut replay = Replay {
            units_left: 3,
            ..Replay::default()
        };
        replay.follow_stock(&movements(booked), &movements(supplied));
        replay.count_orders(movements(booked));
        replay.time_to_sell_out_ms()
    }

    #[test]
    fn a_sale_sells_out_when_its_stock_first_runs_out() {
        let booked = [(10, 2), (20, 1), (90, 1)];
        assert_eq!(time_to_sell_out(&booked, &[(50, 1)]), Some(10));
        assert_eq!(time_to_sell_out(&booked, &[(15, 1)]), Some(80));
        assert_eq!(time_to_sell_out(&booked, &[(5, 2)]), None);
        assert_eq!(time_to_sell_out(&booked[..1], &[(15, -1)]), None);
    }

    #[test]
    fn the_peak_does_not_depend_on_where_a_second_begins() {
        for start_ms in [0, 300, 999] {
            let mut replay = Replay::default();
            for (after_ms, orders) in [(0, 5), (400, 10), (1_000, 20), (1_399, 1), (2_400, 30)] {
                replay.count_orders(movements(&[(start_ms + after_ms, orders)]));
            }
            assert_eq!([replay.orders, replay.peak_orders_per_s], [66, 31]);
        }
    }
}
