//! The command line: arguments and subcommands.

pub mod command;
mod compare;
mod doctor;
mod help;
