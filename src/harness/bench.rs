//! Load generation, fault injection and checking for `flashlock compare` and `flashlock faults`.
//!
//! A *trial* is one sale with one strategy under one workload. Each trial writes a journal, and all
//! verdicts and metrics are computed from journals alone.
//!
//! | Step | Modules |
//! |---|---|
//! | Choose and run the trials | [`plan`], [`compare`], [`fault`], [`stage`] |
//! | Generate load | [`buyers`], [`shop`] |
//! | Record the history and the final state | [`journal`], [`rest`] |
//! | Check invariants | [`seen`], [`check`], [`explain`] |
//! | Compute metrics | [`figure`], [`holds`], [`impact`], [`stats`] |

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

pub(crate) mod installed;
mod metric;
pub(crate) mod progress;
mod run_directory;
mod testbed;

pub(crate) use self::run_directory::{
    DURABILITY_FIELD, MATRIX_SECTION, SCENARIOS_FIELD, SKIPPED_SECTION,
};
