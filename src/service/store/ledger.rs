//! The stock ledger of an activity. It is derived from the settings, the orders and the
//! corrections, and so costs a purchase nothing.

use std::cmp::Ordering;
use std::fmt;

use jiff::Timestamp;
use serde::Serialize;
use uuid::Uuid;

use super::correction::{self, CORRECTION};
use super::order::{self, ORDER};
use super::page::{Direction, TimeList, TimePage};
use super::{Decoder, Dialect, Lane, Plan, Store, time};
use crate::domain::activity::{Deduct, Sku};
use crate::domain::order::{Correction, Order, OrderId};
use crate::store::StoreError;

/// An order, and the time at which it moved stock.
const MOVEMENT: Decoder<(Order, Timestamp)> = Decoder {
    table: ORDER.table,
    decode: |row| Ok(((ORDER.decode)(row)?, time(row, "entry_at")?)),
};

/// One change to the available stock of a SKU.
#[derive(Debug, Serialize, utoipa::ToSchema)]
pub struct LedgerEntry {
    kind: LedgerKind,
    sku: Sku,
    /// The signed effect on the available stock.
    units: i64,
    /// Absent for the initial stock.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[serde(with = "crate::domain::time::optional")]
    at: Option<Timestamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    order_id: Option<OrderId>,
    /// Why the order was closed, or the `kind` of the adjustment or correction.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    #[serde(skip)]
    pub position: LedgerPosition,
}

#[derive(Debug, Serialize, utoipa::ToSchema)]
#[serde(rename_all = "lowercase")]
enum LedgerKind {
    /// The stock with which the activity was created.
    Initial,
    /// An order was booked or, with `deduct: on-payment`, paid.
    Deduction,
    /// An order that held units was closed.
    Release,
    /// An operator added or removed units.
    Adjustment,
    /// Reconciliation repaired a count. This has no effect on the sum.
    Correction,
}

/// The sort key of the ledger. Its text form is the cursor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct LedgerPosition {
    at_ms: i64,
    source: Source,
    row: Uuid,
    line: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::FromRepr)]
enum Source {
    Settings,
    BookedOrders,
    ClosedOrders,
    Corrections,
}

impl LedgerPosition {
    const FIRST: Self = Self {
        at_ms: 0,
        source: Source::Settings,
        row: Uuid::nil(),
        line: 0,
    };

    pub fn parse(cursor: &str) -> Option<Self> {
        let [at_ms, source, row, line] = Vec::from_iter(cursor.split('.')).try_into().ok()?;
        Some(Self {
            at_ms: at_ms.parse().ok()?,
            source: Source::from_repr(source.parse().ok()?)?,
            row: row.parse().ok()?,
            line: line.parse().ok()?,
        })
    }

    /// Returns the id after which `source` continues within this position's millisecond.
    fn last_finished_row(self, source: Source) -> Uuid {
        match source.cmp(&self.source) {
            Ordering::Less => Uuid::max(),
            // The position's own row may have further lines.
            Ordering::Equal => Uuid::from_u128(self.row.as_u128().saturating_sub(1)),
            Ordering::Greater => Uuid::nil(),
        }
    }
}

impl fmt::Display for LedgerPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let source = self.source as usize;
        write!(f, "{}.{source}.{}.{}", self.at_ms, self.row, self.line)
    }
}

/// Reads one page of each source.
struct PageReader<'a> {
    store: &'a Store,
    activity: Uuid,
    deduct: Deduct,
    start: LedgerPosition,
    limit: i64,
}

impl Store {
    /// Returns up to `limit` entries that follow `after`, oldest first.
    pub async fn ledger(
        &self,
        activity: Uuid,
        after: Option<LedgerPosition>,
        limit: i64,
    ) -> Result<Vec<LedgerEntry>, StoreError> {
        let (settings, _) = self.activity_in(Lane::Report, activity).await?;
        let initial = settings
            .skus
            .into_iter()
            .enumerate()
            .map(|(line, stock)| LedgerEntry {
                kind: LedgerKind::Initial,
                sku: stock.sku,
                units: stock.stock,
                at: None,
                order_id: None,
                reason: None,
                position: LedgerPosition {
                    line,
                    ..LedgerPosition::FIRST
                },
            });
        let mut entries: Vec<LedgerEntry> = initial.collect();

        let reader = PageReader {
            store: self,
            activity,
            deduct: settings.deduct,
            start: after.unwrap_or(LedgerPosition::FIRST),
            limit,
        };
        entries.extend(reader.read_order_entries().await?);
        let corrections = reader.read(Source::Corrections, &CORRECTION, correction::COLUMNS, None);
        entries.extend(corrections.await?.into_iter().map(correction_entry));

        entries.retain(|entry| Some(entry.position) > after);
        entries.sort_unstable_by_key(|entry| entry.position);
        entries.truncate(limit as usize);
        Ok(entries)
    }
}

impl PageReader<'_> {
    async fn read_order_entries(&self) -> Result<Vec<LedgerEntry>, StoreError> {
        let read = |source, end_ms| self.read(source, &MOVEMENT, order::COLUMNS, end_ms);

        // If deductions fill the page, the search for releases ends with them. It would otherwise
        // pass over all later rejected orders, for every page.
        let mut booked = read(Source::BookedOrders, None).await?;
        let overflow = booked.get(self.limit as usize);
        let end_ms = overflow.map(|(_, at)| at.as_millisecond());
        let closed = read(Source::ClosedOrders, end_ms).await?;
        if end_ms.is_none() {
            // An order may have been booked and closed meanwhile, and no release may appear without
            // its deduction.
            booked = read(Source::BookedOrders, None).await?;
        }

        let mut entries = Vec::new();
        for (source, orders) in [
            (Source::BookedOrders, booked),
            (Source::ClosedOrders, closed),
        ] {
            for (order, at) in orders {
                entries.extend(order_entries(source, &order, at));
            }
        }
        Ok(entries)
    }

    async fn read<T>(
        &self,
        source: Source,
        decoder: &Decoder<T>,
        columns: &str,
        end_ms: Option<i64>,
    ) -> Result<Vec<T>, StoreError> {
        let dialect = self.store.dialect;
        let (table, time, filter) = match (source, self.deduct) {
            (Source::BookedOrders, Deduct::OnOrder) => (
                dialect.through_index("orders", "orders_created"),
                "created_at",
                "state <> 'REJECTED'",
            ),
            (Source::BookedOrders, Deduct::OnPayment) => (
                deducted_orders(dialect, "deduction_activity"),
                "deducted_at",
                "TRUE",
            ),
            (Source::ClosedOrders, Deduct::OnOrder) => (
                dialect.through_index("orders", "orders_closed"),
                "closed_at",
                "state = 'CLOSED'",
            ),
            (Source::ClosedOrders, Deduct::OnPayment) => (
                deducted_orders(dialect, "deduction_released"),
                "released_at",
                "TRUE",
            ),
            (Source::Settings | Source::Corrections, _) => (
                dialect.through_index("correction", "correction_activity"),
                "created_at",
                "TRUE",
            ),
        };
        let list = TimeList {
            columns,
            table: &table,
            key: "activity_id",
            filter,
            time,
            direction: Direction::OldestFirst,
        };
        let page = TimePage {
            key: self.activity.to_string(),
            after_ms: self.start.at_ms,
            after_id: self.start.last_finished_row(source).to_string(),
            end_ms,
            // The first row may belong entirely to the previous page.
            limit: self.limit + 1,
        };
        self.store
            .read_time_page(Lane::Report, Plan::IndexOrder, decoder, &list, &page)
            .await
    }
}

/// Returns the join of the deductions with their orders. It starts with `index` of the deductions,
/// because a plan from before the sale could start with all of its orders.
fn deducted_orders(dialect: Dialect, index: &str) -> String {
    let join = match dialect {
        Dialect::Postgres => {
            "JOIN LATERAL (SELECT user_id, state, reason, cart, created_at, pay_deadline, closed_at \
             FROM orders WHERE id = d.id LIMIT 1) o ON TRUE"
        }
        Dialect::Sqlite => "CROSS JOIN orders USING (id, activity_id)",
        Dialect::Mariadb | Dialect::Mysql => {
            "STRAIGHT_JOIN orders FORCE INDEX (PRIMARY) USING (id, activity_id)"
        }
    };
    let deductions = dialect.through_index("deduction", index);
    format!(
        "(SELECT order_id AS id, activity_id, deducted_at, released_at FROM {deductions}) d {join}"
    )
}

fn order_entries(
    source: Source,
    order: &Order,
    at: Timestamp,
) -> impl Iterator<Item = LedgerEntry> {
    let closed_at = order.closed_at.filter(|_| source == Source::ClosedOrders);
    order.lines.iter().enumerate().map(move |(index, line)| {
        let (kind, units) = match closed_at {
            Some(_) => (LedgerKind::Release, line.quantity),
            None => (LedgerKind::Deduction, -line.quantity),
        };
        LedgerEntry {
            kind,
            sku: line.sku.clone(),
            units,
            at: Some(at),
            order_id: Some(order.id),
            reason: closed_at.and(order.reason.clone()),
            position: LedgerPosition {
                at_ms: at.as_millisecond(),
                source,
                row: order.id.purchase,
                line: index,
            },
        }
    })
}

fn correction_entry(correction: Correction) -> LedgerEntry {
    let units = correction.total_effect();
    LedgerEntry {
        kind: if units == 0 {
            LedgerKind::Correction
        } else {
            LedgerKind::Adjustment
        },
        sku: correction.sku,
        units,
        at: Some(correction.at),
        order_id: None,
        reason: Some(correction.kind.to_string()),
        position: LedgerPosition {
            at_ms: correction.at.as_millisecond(),
            source: Source::Corrections,
            row: correction.id,
            line: 0,
        },
    }
}
