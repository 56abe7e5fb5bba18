//! What the service and the test tools must agree on about the systems around them.
//!
//! | Module | Contents |
//! |---|---|
//! | [`minimum`], [`facts`] | The oldest supported version of each server, and what a run records about one |
//! | [`tls`], [`http`] | Which servers a client trusts, and the HTTP client |
//! | [`clock`] | The clock that all processes of a machine share |
//! | [`files`], [`json_lines`] | The files of a run directory |
//!
//! It knows nothing of sales, locks or reports, and depends on no other crate of flashlock.

pub mod clock;
pub mod facts;
pub mod files;
pub mod http;
pub mod json_lines;
pub mod minimum;
pub mod tls;

use std::fmt::Display;
use std::io::{self, Write};

/// Marks the probes that name lock keys, so that fault injection does not take them for a purchase.
pub const PROBE_TAG: &str = "health-probe";

/// Writes a plain line to stderr. Unlike `eprintln!`, it does not panic if that fails.
pub fn print_notice(line: impl Display) {
    let _nowhere_to_report = writeln!(io::stderr(), "{line}");
}
