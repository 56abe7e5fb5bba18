//! Returns the units of closed and refunded orders, and applies the changes of operators.

pub(super) mod change;
pub(super) mod close;
mod refund;
