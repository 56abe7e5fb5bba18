//! The comparison harness: it starts servers, generates load, injects faults, checks invariants and
//! writes reports.
//!
//! `compare`, `faults`, `incident`, `audit` and `verify` store what they observe in a run directory.
//! Verdicts, reports and advice are computed from that directory alone.

mod adapter;
pub mod advise;
pub(crate) mod audit;
pub mod bench;
pub(crate) mod by_id;
pub mod compare;
pub mod document;
pub(crate) mod incident;
pub mod lab;
mod machine;
pub(crate) mod program;
pub mod report;
pub mod run;
pub mod server;
pub(crate) mod verify;
