//! The comparison harness: it starts servers, generates load, injects faults, checks invariants and
//! writes reports.

pub mod advise;
pub(crate) mod audit;
pub mod bench;
pub(crate) mod demo;
mod document;
pub(crate) mod incident;
pub mod lab;
pub(crate) mod live_check;
pub(crate) mod program;
pub mod report;
pub(crate) mod run;
pub mod server;
mod text;
pub(crate) mod verify;
