//! The command line: arguments and subcommands.

pub mod command;
mod compare;
mod doctor;
mod help;
mod live_check;
mod report;
pub(crate) mod text;
