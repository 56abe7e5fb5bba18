//! Runs one sale or fault against flashlock's service, journals it, and checks the journal.
//!
//! A [`Trial`](definition::Trial) is one sale of one subject under one workload. All verdicts and metrics are
//! computed from its journal alone. [`fault::run`] and [`incident::run`] are the commands of those names.
//! This crate knows nothing of a comparison's options, of rankings or of reports.
//!
//! | Step | Modules |
//! |---|---|
//! | Describe a trial, a fault scenario or an incident | [`definition`], [`fault`], [`incident`] |
//! | Sell as most applications do, in place of a strategy | [`ordinary`] |
//! | Start servers and services, and take a trial through its lifecycle | `topology`, `testbed`, `lifecycle` |
//! | Generate load | [`driver`], [`buyers`], `slice`, `spike`, [`services`] |
//! | Measure a round trip, a commit and an fsync | [`probe`] |
//! | Repeat a trial during which the run was suspended | `suspension` |
//! | Record the history and the final state | [`journal`], [`final_state`], `remote` |
//! | Check invariants | [`history`], [`check`], [`explain`] |
//! | Compute metrics | [`metrics`], `holds`, [`impact`], [`stats`] |
//! | Predict the waits of a sale from two rates | `queueing` |
//!
//! Every trial has one lifecycle: start a topology, run the load, inject and confirm a fault, settle, read
//! everything, and check. `lifecycle` owns a scenario's timeout, retries and journal. A comparison runs many
//! trials between one start and `finish`. With `--target`, the testbed starts nothing and reads through REST.
//!
//! The service knows the harness through one value, `Instruments`, which it receives at startup.

pub mod buyers;
pub mod check;
pub mod cluster;
pub mod definition;
pub mod driver;
pub mod explain;
pub mod fault;
pub mod final_state;
pub mod history;
mod holds;
pub mod impact;
pub mod incident;
pub mod installed;
pub mod journal;
pub mod lifecycle;
pub mod metric;
pub mod metrics;
pub mod open_files;
pub mod ordinary;
pub mod probe;
pub mod queueing;
pub mod record;
pub mod rehearsal;
pub mod remote;
pub mod run_directory;
pub mod services;
pub mod slice;
pub mod spike;
pub mod statements;
pub mod stats;
pub mod stored;
pub mod suspension;
pub mod testbed;
pub mod topology;

use flashlock_document::catalogue;
use flashlock_document::text::Catalogue;

pub use self::run_directory::{
    DURABILITY_FIELD, MATRIX_SECTION, SCENARIOS_FIELD, SKIPPED_SECTION, STAND_IN_FIELD,
};

/// The translations of this crate.
pub static MESSAGES: Catalogue = catalogue!(["trial.ftl"], Some(&flashlock_document::MESSAGES));
