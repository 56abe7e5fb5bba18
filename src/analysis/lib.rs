//! Turns the journals of a run into results, advice and reports.
//!
//! [`plan::Plan`] says what a comparison measures. [`run::load`] computes the results, [`advise`] ranks them for a reader's requirements, and
//! [`report::present`] writes and prints the report.
//!
//! It starts no server and sends no request, so everything follows from a run directory alone. It knows
//! nothing of `audit` and `verify`, which have their own reports.

pub mod advise;
pub mod by_id;
pub mod plan;
pub mod report;
pub mod requirements;
pub mod run;

use flashlock_document::catalogue;
use flashlock_document::text::Catalogue;

/// The translations of this crate.
pub static MESSAGES: Catalogue = catalogue!(
    [
        "advice.ftl",
        "designs.ftl",
        "ids.ftl",
        "incident.ftl",
        "locks.ftl",
        "report.ftl",
        "use-cases.ftl"
    ],
    Some(&flashlock_trial::MESSAGES)
);
