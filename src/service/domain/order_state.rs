//! The order state machine, and the effect of each transition on the stock.

use serde::{Deserialize, Serialize};

/// The state of an order.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, strum::Display, utoipa::ToSchema,
)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[strum(serialize_all = "SCREAMING_SNAKE_CASE")]
pub enum OrderState {
    /// Reserved in Redis, and not yet written to the database.
    Accepted,
    /// Written to the database, and waiting for its payment.
    PendingPayment,
    /// Paid. Only a refund can close it.
    Paid,
    /// Cancelled, expired or refunded. It no longer holds units.
    Closed,
    /// Accepted with 202, and then refused by the database.
    Rejected,
}

/// When an order's units are deducted from the stock.
#[derive(
    Debug,
    Clone,
    Copy,
    Default,
    PartialEq,
    Eq,
    Serialize,
    Deserialize,
    strum::Display,
    utoipa::ToSchema,
)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Deduct {
    /// An unpaid order holds its units until it is cancelled or expires.
    #[default]
    OnOrder,
    /// An unpaid order holds nothing. A payment that finds no stock has to be refunded.
    OnPayment,
}

/// A change of an order's state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Transition {
    Book,
    Reject,
    Pay,
    Close,
    Refund,
}

impl OrderState {
    /// Returns whether an order's units are deducted from the database's available stock.
    const fn holds_stock(self, deduct: Deduct) -> bool {
        match self {
            Self::PendingPayment => matches!(deduct, Deduct::OnOrder),
            Self::Paid => true,
            Self::Accepted | Self::Closed | Self::Rejected => false,
        }
    }
}

impl Transition {
    /// Returns the state that the order must be in. An order without a row counts as accepted.
    pub(crate) const fn source(self) -> OrderState {
        match self {
            Self::Book | Self::Reject => OrderState::Accepted,
            Self::Pay | Self::Close => OrderState::PendingPayment,
            Self::Refund => OrderState::Paid,
        }
    }

    pub(crate) const fn target(self) -> OrderState {
        match self {
            Self::Book => OrderState::PendingPayment,
            Self::Reject => OrderState::Rejected,
            Self::Pay => OrderState::Paid,
            Self::Close | Self::Refund => OrderState::Closed,
        }
    }

    /// Returns the change to the available stock for an order line of `quantity` units.
    pub(crate) const fn stock_effect(self, quantity: i64, deduct: Deduct) -> i64 {
        match (
            self.source().holds_stock(deduct),
            self.target().holds_stock(deduct),
        ) {
            (false, true) => -quantity,
            (true, false) => quantity,
            (true, true) | (false, false) => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_move_at_the_order_or_at_the_payment() {
        for (transition, on_order, on_payment) in [
            (Transition::Book, -3, 0),
            (Transition::Close, 3, 0),
            (Transition::Pay, 0, -3),
            (Transition::Refund, 3, 3),
            (Transition::Reject, 0, 0),
        ] {
            assert_eq!(transition.stock_effect(3, Deduct::OnOrder), on_order);
            assert_eq!(transition.stock_effect(3, Deduct::OnPayment), on_payment);
        }
    }
}
