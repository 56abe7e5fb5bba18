//! Runs a lock library of any language, for `verify` and `compare`.
//!
//! An *adapter* is a child process that wraps the library and speaks the protocol of
//! `docs/tools/verify-reference.md`. Waiting, retries and renewal are left to the library.

mod backend;
mod client;
mod group;
pub mod protocol;

pub use self::client::{Adapter, AdapterError, Launch, Pending, Problem};
