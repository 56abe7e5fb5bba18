//! Imports a database in the schema of commit cc06ec7, and keeps its order ids valid.
//!
//! `docs/upgrading.md` describes the conversion for operators.

mod convert;
mod converted;
mod error;
mod schema;

pub use convert::convert;
pub(crate) use converted::converted_activities;
