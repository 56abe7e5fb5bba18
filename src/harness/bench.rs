//! The comparison: trials, the journal that each of them writes, and what follows from it.

pub mod buyers;
pub mod check;
pub mod compare;
pub mod explain;
pub mod fault;
pub mod figure;
pub mod holds;
pub mod impact;
pub mod journal;
pub mod plan;
pub mod rest;
pub mod seen;
pub mod shop;
pub mod stage;
pub mod stats;
