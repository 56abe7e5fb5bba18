//! The rules of a sale, without I/O.

pub mod activity;
pub mod busy;
pub mod error;
mod id;
pub mod order;
mod order_state;
pub(crate) mod outcome;
pub mod strategy;
pub(crate) mod time;
