//! The command line of flashlock, and its demo.
//!
//! [`main`] parses the arguments, and calls the crate that implements the subcommand. This is the only
//! crate that knows all others, and none of them knows it.

mod command;
mod compare;
mod demo;
mod doctor;
mod help;
mod live_check;
mod rehearse;
mod report;

use flashlock_document::catalogue;
use flashlock_document::text::Catalogue;

pub use self::command::main;

/// The translations of this crate.
static MESSAGES: Catalogue = catalogue!(["cli.ftl"], Some(&flashlock_analysis::MESSAGES));
