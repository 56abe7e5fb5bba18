//! Allocates stock to a batch of purchases. Each database family then books it in one round trip.
//!
//! | | PostgreSQL | MariaDB and MySQL |
//! |---|---|---|
//! | The write | One statement. Behind PgBouncer, `BEGIN` and `COMMIT` are separate requests | Several statements in one request. A proxy must allow multi-statement queries, and return each statement's result |
//! | What keeps it atomic | The statement | Autocommit is off. `COMMIT` runs only if a savepoint from before the first insert still exists, and the orders are counted after it |
//! | The stock condition | `SET available = CASE WHEN available >= n THEN available - n ELSE -1 END` | `SET available = available - n WHERE available >= n`, followed by a check of `ROW_COUNT()` |
//! | A failed condition | Violates `activity_sku_available_check` or `stock_bucket_available_check`, which the server logs | Raises error 1690. The service then sends `ROLLBACK` |
//! | A duplicate order | Is skipped | Raises error 1062 in the insert of the orders. The transaction continues without the duplicates, which takes two to four more requests |
//! | `db-for-update`, `db-advisory` | Write and `COMMIT` are separate requests | Write and `COMMIT` are one request. `db-advisory` then releases its lock |

mod mysql;
mod postgres;

use std::collections::HashSet;
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use uuid::Uuid;

use super::rehearsal::NEVER_DUE;
use super::ticket::Tickets;
use super::transaction::Commit;
use super::{Stock, TRANSACTION_MAX};
use crate::domain::activity::{Activity, Deduct};
use crate::domain::order::{NewOrder, Order, Transition, Verdict};
use crate::store::StoreError;

/// No idle transaction timeout stops a process that pauses just before a request that commits by
/// itself, so the server checks the age of the stock read.
const AGE_MAX_MS: i64 = 2 * TRANSACTION_MAX.as_millis() as i64;

/// The orders that the stock covers, before they are written.
pub(super) struct BookingBatch<'a> {
    activity: Uuid,
    deduct: Deduct,
    buckets: i64,
    /// When the events of the orders are due, in Unix milliseconds.
    events_due_ms: i64,
    stock: &'a Stock,
    pay_deadline: Timestamp,
    /// One for each purchase.
    pub verdicts: Vec<Verdict>,
}

impl<'a> BookingBatch<'a> {
    /// Allocates stock to the purchases in order of arrival, at most one per user, and to none that has expired.
    /// Fails unless the activity is open.
    pub(crate) fn allocate(
        activity: &Activity,
        purchases: &[Arc<NewOrder>],
        stock: &'a Stock,
        tickets: &Tickets,
    ) -> Result<Self, StoreError> {
        stock.check_open()?;
        let pay_deadline = stock.now + SignedDuration::from_secs(activity.pay_window_s);
        let mut remaining = stock.clone();
        let mut users = HashSet::with_capacity(purchases.len());
        let mut verdicts = Vec::with_capacity(purchases.len());

        for (index, purchase) in purchases.iter().enumerate() {
            verdicts.push(if !tickets.claim(index) {
                Verdict::Expired
            } else if remaining.short_of(&purchase.lines).is_some() {
                Verdict::SoldOut
            } else if !users.insert(&purchase.user) {
                Verdict::Duplicate
            } else {
                remaining.record(Transition::Book, activity.deduct, &purchase.lines);
                Verdict::Written(Order {
                    pay_deadline: Some(pay_deadline),
                    ..purchase.into_order(Transition::Book.target(), stock.now)
                })
            });
        }
        Ok(Self {
            activity: activity.id,
            deduct: activity.deduct,
            buckets: activity.bucket_count(),
            events_due_ms: if activity.rehearsal {
                NEVER_DUE
            } else {
                stock.now.as_millisecond()
            },
            stock,
            pay_deadline,
            verdicts,
        })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.verdicts
            .iter()
            .all(|verdict| verdict.order().is_none())
    }
}

/// Sorts orders for an insert. A fixed order prevents deadlocks between batches that contain the
/// same users.
pub(super) fn in_insertion_order(verdicts: &[Verdict]) -> Vec<&Order> {
    let mut sorted: Vec<&Order> = verdicts.iter().filter_map(Verdict::order).collect();
    sorted.sort_by_key(|order| &order.user_id);
    sorted
}

/// Marks each order as a duplicate unless its purchase id is in `inserted`.
pub(super) fn keep_inserted(mut verdicts: Vec<Verdict>, inserted: &HashSet<Uuid>) -> Vec<Verdict> {
    for verdict in &mut verdicts {
        if verdict
            .order()
            .is_some_and(|order| !inserted.contains(&order.id.purchase))
        {
            *verdict = Verdict::Duplicate;
        }
    }
    verdicts
}
