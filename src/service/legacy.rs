//! Compatibility with commit cc06ec7, whose schema, API and command line differ from today's.
//!
//! The rest of the crate knows that version only through the hooks exported here, and through the
//! route aliases in `http/deprecated.rs`. `docs/upgrading/cc06ec7.md` describes the behaviour for
//! operators.

mod api;
mod arguments;
mod convert;
mod error;
mod order_id;
mod reconcile;
mod schema;

pub(crate) use api::{translate_settings, with_optional_body};
pub(crate) use arguments::log_filter;
pub use arguments::{arguments, warn_about_ignored_variables};
pub use convert::convert;
pub(crate) use order_id::OrderIds;
pub use reconcile::ReconcileCommand;
pub(crate) use reconcile::ReconcileOptions;
