//! Comments that identify the statements of a purchase.
//!
//! Fault injection stops a process at these tags, so the SQL itself can change freely. They also
//! appear in the database's statement logs.

pub const FIND_ORDERS: &str = "/* find_orders */";
pub const READ_STOCK: &str = "/* read_stock */";
pub const LOCK_STOCK: &str = "/* lock_stock */";
pub const READ_VERSION: &str = "/* read_version */";
pub const CLAIM_FENCE: &str = "/* claim_fence */";
pub const INSERT_ORDERS: &str = "/* insert_orders */";
pub const WRITE_STOCK: &str = "/* write_stock */";
/// This statement is its own tag.
pub const COMMIT: &str = "COMMIT";
/// Ends a statement that commits by itself. It contains [`COMMIT`], and so matches that tag.
pub(crate) const AUTOCOMMIT: &str = "/* AUTOCOMMIT */";
