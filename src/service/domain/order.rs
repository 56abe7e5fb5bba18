//! Orders, and the changes that move stock.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

pub use super::id::OrderId;
pub use super::order_state::OrderState;
pub(crate) use super::order_state::Transition;
use crate::domain::activity::{Sku, UserId, is_units};
use crate::domain::error::Refusal;

/// A quantity of one SKU.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Line {
    pub sku: Sku,
    #[schema(minimum = 1, maximum = 100_000_000)]
    pub quantity: i64,
}

/// A purchase that has not been written to the database yet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, utoipa::ToSchema)]
pub struct NewOrder {
    pub id: OrderId,
    #[serde(rename = "user_id")]
    pub user: UserId,
    /// Sorted by SKU, with each SKU once.
    pub lines: Vec<Line>,
}

/// An order, as it appears in responses and events.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Order {
    pub id: OrderId,
    pub activity_id: Uuid,
    pub user_id: UserId,
    pub status: OrderState,
    /// Why the order was closed or rejected.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub reason: Option<String>,
    pub lines: Vec<Line>,
    #[serde(with = "crate::domain::time")]
    pub created_at: Timestamp,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    #[serde(default, with = "crate::domain::time::optional")]
    pub pay_deadline: Option<Timestamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    #[serde(default, with = "crate::domain::time::optional")]
    pub closed_at: Option<Timestamp>,
    /// When the order's payment was recorded. A refunded order keeps it, with `provider` and `provider_txn`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    #[serde(default, with = "crate::domain::time::optional")]
    pub paid_at: Option<Timestamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub provider: Option<String>,
    /// The provider's transaction that has paid the order.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub provider_txn: Option<String>,
}

/// A change that moves stock. It is committed in one transaction with the new stock counts.
#[derive(Debug)]
pub enum Change<'a> {
    /// Creates orders in sequence while stock lasts, at most one per user.
    Book(&'a [Arc<NewOrder>]),
    /// Closes the orders that are still unpaid, and returns their units.
    Close(&'a [Order], CloseReason),
    /// Adjusts a SKU's stock count without an order.
    Correct(&'a Correction),
    /// Applies corrections to distinct SKUs, in ascending order of SKU: all of them or none.
    CorrectAll(&'a [Correction]),
    /// Closes the order if it is paid, and makes its payment a due refund.
    Refund(&'a Order, RefundedUnits),
    /// Pays unpaid orders in sequence, with `deduct: on-payment`. An order that the stock cannot
    /// cover is closed, and its payment becomes a due refund.
    Pay(&'a [(Order, Payment)]),
}

/// What a critical section did with one purchase, payment or closing.
#[derive(Debug, Clone)]
#[expect(
    clippy::large_enum_variant,
    reason = "nearly every verdict has an order"
)]
pub enum Verdict {
    /// The change is committed, and this is the order afterwards.
    Written(Order),
    /// The purchase was withdrawn, or reached its deadline, before the transaction began.
    Expired,
    /// The stock did not cover the purchase.
    SoldOut,
    /// The order exists already, or its user has another.
    Duplicate,
    /// Another transaction was faster, or has locked the order.
    Conflict,
    /// The whole batch was rejected, usually because the activity does not sell now.
    Rejected,
}

impl Verdict {
    /// Returns the order, if it was written.
    pub fn order(&self) -> Option<&Order> {
        match self {
            Self::Written(order) => Some(order),
            _ => None,
        }
    }
}

impl Change<'_> {
    /// Returns the SKUs whose stock the change may move.
    pub fn skus(&self) -> BTreeSet<&Sku> {
        fn of(lines: &[Line]) -> impl Iterator<Item = &Sku> {
            lines.iter().map(|line| &line.sku)
        }
        match self {
            Self::Book(purchases) => purchases.iter().flat_map(|new| of(&new.lines)).collect(),
            Self::Close(orders, _) => orders.iter().flat_map(|order| of(&order.lines)).collect(),
            Self::Correct(correction) => BTreeSet::from([&correction.sku]),
            Self::CorrectAll(all) => all.iter().map(|correction| &correction.sku).collect(),
            Self::Refund(order, _) => of(&order.lines).collect(),
            Self::Pay(payments) => payments
                .iter()
                .flat_map(|(order, _)| of(&order.lines))
                .collect(),
        }
    }
}

/// A transaction of a payment provider.
#[derive(Debug, Clone, Deserialize)]
pub struct Payment {
    pub provider: String,
    pub provider_txn: String,
}

/// What happens to the units of a refunded order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RefundedUnits {
    /// They are for sale again.
    Restock,
    /// They are removed from the total stock.
    WriteOff,
}

/// The `reason` of an order that was closed by a refund.
pub(crate) const REFUND_REASON: &str = "refund";
/// The `reason` of an order whose payment found no stock.
pub(crate) const SOLD_OUT_REASON: &str = "sold-out";

#[derive(Debug, Clone, Copy, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub enum CloseReason {
    Timeout,
    User,
}

/// A recorded change to a stock count that no order caused.
#[derive(Debug, Clone, Serialize, utoipa::ToSchema)]
pub struct Correction {
    /// Makes the correction idempotent.
    #[serde(skip)]
    pub id: Uuid,
    pub kind: CorrectionKind,
    pub sku: Sku,
    /// The previous count, if there was one.
    pub was: Option<i64>,
    pub became: i64,
    /// The number of live orders from which the new count was computed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub live_orders: Option<i64>,
    #[serde(with = "crate::domain::time")]
    pub at: Timestamp,
}

#[derive(
    Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, strum::Display, utoipa::ToSchema,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum CorrectionKind {
    /// An operator has added units to a running sale.
    Added,
    /// The stock in the database did not match the orders.
    Stock,
    /// The stock count in Redis did not match the database.
    Gate,
    /// An operator has removed units, or has refunded an order without restocking.
    Removed,
}

impl Correction {
    /// Returns the change to the SKU's total stock. Reconciliation only repairs a count, and so
    /// has none.
    pub(crate) fn total_effect(&self) -> i64 {
        match self.kind {
            CorrectionKind::Added | CorrectionKind::Removed => self.difference(),
            CorrectionKind::Stock | CorrectionKind::Gate => 0,
        }
    }

    pub fn difference(&self) -> i64 {
        self.became - self.was.unwrap_or_default()
    }
}

impl NewOrder {
    /// Validates the quantities, and merges lines that have the same SKU.
    pub fn new(id: OrderId, user: UserId, lines: Vec<Line>) -> Result<Self, Refusal> {
        let mut sums: BTreeMap<Sku, i64> = BTreeMap::new();
        for (index, line) in lines.into_iter().enumerate() {
            let sum = sums.entry(line.sku).or_default();
            *sum = sum.saturating_add(line.quantity.max(0));
            if !is_units(line.quantity) || !is_units(*sum) {
                return Err(Refusal::invalid_field(
                    &format!("/lines/{index}/quantity"),
                    "lines[].quantity must be 1 to 100,000,000",
                ));
            }
        }
        if sums.is_empty() {
            return Err(Refusal::invalid_field("/lines", "lines must not be empty"));
        }
        let lines = sums.into_iter();
        let lines = lines.map(|(sku, quantity)| Line { sku, quantity });
        Ok(Self {
            id,
            user,
            lines: lines.collect(),
        })
    }

    /// Returns `original`, which has this purchase's id, unless it was ordered with a different body.
    pub(crate) fn replay_of(&self, original: Order) -> Result<Order, Refusal> {
        if original.lines != self.lines {
            return Err(Refusal::IdempotencyKeyReused);
        }
        Ok(original)
    }

    /// Returns the total quantity of all lines.
    pub fn units(&self) -> i64 {
        self.lines.iter().map(|line| line.quantity).sum()
    }

    /// Builds the order for this purchase, without a payment deadline.
    pub fn into_order(&self, status: OrderState, created_at: Timestamp) -> Order {
        Order {
            id: self.id,
            activity_id: self.id.activity,
            user_id: self.user.clone(),
            status,
            reason: None,
            lines: self.lines.clone(),
            created_at,
            pay_deadline: None,
            closed_at: None,
            paid_at: None,
            provider: None,
            provider_txn: None,
        }
    }
}

impl From<&Order> for NewOrder {
    fn from(order: &Order) -> Self {
        Self {
            id: order.id,
            user: order.user_id.clone(),
            lines: order.lines.clone(),
        }
    }
}

impl Order {
    /// Returns this ended order with only the units that it has certainly given back. A refund may
    /// have written them off, and a rejection may mean that they never existed.
    pub(crate) fn to_release(&self) -> NewOrder {
        let mut release = NewOrder::from(self);
        if self.status == OrderState::Rejected || self.reason.as_deref() == Some(REFUND_REASON) {
            release.lines.clear();
        }
        release
    }

    /// Returns whether the order has been paid, even if it was refunded since.
    pub(crate) fn was_paid(&self) -> bool {
        self.status == OrderState::Paid || self.reason.as_deref() == Some(REFUND_REASON)
    }

    /// Names the payment that has paid the order.
    pub(crate) fn set_payment(&mut self, payment: Payment, at: Timestamp) {
        self.paid_at = Some(at);
        self.provider = Some(payment.provider);
        self.provider_txn = Some(payment.provider_txn);
    }

    pub fn close(&mut self, reason: &str, at: Timestamp) {
        self.status = OrderState::Closed;
        self.reason = Some(reason.to_string());
        self.closed_at = Some(at);
    }

    /// Returns whether the order prevents its user from buying again.
    pub fn is_live(&self) -> bool {
        match self.status {
            OrderState::Accepted | OrderState::PendingPayment | OrderState::Paid => true,
            OrderState::Closed | OrderState::Rejected => false,
        }
    }
}
