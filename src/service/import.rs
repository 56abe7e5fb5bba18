//! Imports a database in the schema of commit cc06ec7, and keeps its order ids valid.
//!
//! `docs/upgrading.md` describes the conversion for operators.

mod convert;
mod error;
mod order_id;
mod schema;

pub use convert::convert;
pub(crate) use order_id::OrderIds;
