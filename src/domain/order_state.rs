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
    /// Written to the database, with its units deducted.
    PendingPayment,
    /// Paid. Only a refund can close it.
    Paid,
    /// Cancelled, expired or refunded. It no longer holds units.
    Closed,
    /// Accepted with 202, and then refused by the database.
    Rejected,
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
    const fn holds_stock(self) -> bool {
        match self {
            Self::PendingPayment | Self::Paid => true,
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
    pub(crate) const fn stock_effect(self, quantity: i64) -> i64 {
        match (self.source().holds_stock(), self.target().holds_stock()) {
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
    fn only_booking_and_closing_move_stock() {
        assert_eq!(Transition::Book.stock_effect(3), -3);
        assert_eq!(Transition::Close.stock_effect(3), 3);
        assert_eq!(Transition::Pay.stock_effect(3), 0);
        assert_eq!(Transition::Reject.stock_effect(3), 0);
    }
}
