//! An order, its states, and the changes that move units.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::activity::{Sku, UserId, is_units};
use crate::error::Refusal;

/// The public name of an order: `<activity>.<purchase>`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct OrderId {
    pub activity: Uuid,
    /// Made of activity, user and Idempotency-Key: the same purchase has the same id in every process.
    pub purchase: Uuid,
}

/// So many units of one SKU.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Line {
    pub sku: Sku,
    #[schema(minimum = 1, maximum = 100_000_000)]
    pub quantity: i64,
}

/// What a buyer asks for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, utoipa::ToSchema)]
pub struct NewOrder {
    pub id: OrderId,
    #[serde(rename = "user_id")]
    pub user: UserId,
    /// Ascending, each SKU once.
    pub lines: Vec<Line>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, strum::Display, utoipa::ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[strum(serialize_all = "SCREAMING_SNAKE_CASE")]
pub enum OrderState {
    /// Admitted by the gate, and not in the database yet.
    Accepted,
    PendingPayment,
    Paid,
    /// Its units are for sale again.
    Closed,
    /// It was accepted (202), and then the database refused it.
    Rejected,
}

/// An order as it stands; the same in answers and in events.
#[derive(Debug, Clone, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Order {
    pub id: OrderId,
    pub activity_id: Uuid,
    pub user_id: UserId,
    pub status: OrderState,
    /// Why it was closed or rejected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    pub lines: Vec<Line>,
    pub created_at: Timestamp,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pay_deadline: Option<Timestamp>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub closed_at: Option<Timestamp>,
}

/// What moves units. It and the stock's figure are written together or not at all.
#[derive(Debug)]
pub enum Change<'a> {
    /// First come, first served, one order for each user.
    Book(&'a [Arc<NewOrder>]),
    /// Those that still wait for payment; their units come back.
    Close(&'a [Order], CloseReason),
    /// Moves the figure of a SKU without an order.
    Correct(&'a Correction),
}

#[derive(Debug, Clone, Copy, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub enum CloseReason {
    Timeout,
    User,
}

/// A change of a figure that no order explains, as it is recorded.
#[derive(Debug, Clone, Serialize, utoipa::ToSchema)]
pub struct Correction {
    /// The same correction is made once.
    #[serde(skip)]
    pub id: Uuid,
    pub kind: CorrectionKind,
    pub sku: Sku,
    /// `None`: there was no figure.
    pub was: Option<i64>,
    pub became: i64,
    /// How many live orders with this SKU the right figure follows from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub live_orders: Option<i64>,
    pub at: Timestamp,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, strum::Display, utoipa::ToSchema)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum CorrectionKind {
    /// An operator has added units to a running sale.
    Added,
    /// The stock in the database did not fit the orders.
    Stock,
    /// The gate in Redis did not fit the database.
    Gate,
}

// === impl OrderId ===

impl OrderId {
    /// A zero byte keeps user and key apart: neither can have one.
    pub fn new(activity: Uuid, user: &UserId, key: &str) -> Self {
        let purchase = Uuid::new_v5(&activity, format!("{user}\0{key}").as_bytes());
        Self { activity, purchase }
    }
}

impl fmt::Display for OrderId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.activity, self.purchase)
    }
}

impl From<OrderId> for String {
    fn from(id: OrderId) -> String {
        id.to_string()
    }
}

impl TryFrom<String> for OrderId {
    type Error = uuid::Error;

    fn try_from(text: String) -> Result<Self, uuid::Error> {
        let (activity, purchase) = text.split_once('.').unwrap_or((&text, ""));
        Ok(Self { activity: activity.parse()?, purchase: purchase.parse()? })
    }
}

/// In the API's description it is a text.
impl utoipa::ToSchema for OrderId {}
impl utoipa::PartialSchema for OrderId {
    fn schema() -> utoipa::openapi::RefOr<utoipa::openapi::Schema> {
        String::schema()
    }
}

// === impl NewOrder ===

impl NewOrder {
    pub fn new(id: OrderId, user: UserId, lines: Vec<Line>) -> Result<Self, Refusal> {
        let mut sums: BTreeMap<Sku, i64> = BTreeMap::new();
        for line in lines {
            let sum = sums.entry(line.sku).or_default();
            *sum = sum.saturating_add(line.quantity.max(0));
            if !is_units(line.quantity) || !is_units(*sum) {
                return Err(Refusal::invalid("lines[].quantity must be 1 to 100,000,000"));
            }
        }
        if sums.is_empty() {
            return Err(Refusal::invalid("lines must have entries"));
        }
        let lines = sums.into_iter();
        let lines = lines.map(|(sku, quantity)| Line { sku, quantity });
        Ok(Self { id, user, lines: lines.collect() })
    }

    pub fn units(&self) -> i64 {
        self.lines.iter().map(|line| line.quantity).sum()
    }

    /// The order that this becomes.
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
        }
    }
}

/// What an order takes, as it was asked for.
impl From<&Order> for NewOrder {
    fn from(order: &Order) -> Self {
        Self { id: order.id, user: order.user_id.clone(), lines: order.lines.clone() }
    }
}

// === impl Order ===

impl Order {
    /// Whether it keeps its units, and its user from another order.
    pub fn is_live(&self) -> bool {
        match self.status {
            OrderState::Accepted | OrderState::PendingPayment | OrderState::Paid => true,
            OrderState::Closed | OrderState::Rejected => false,
        }
    }
}
