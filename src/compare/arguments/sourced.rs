//! Tells a value on the command line from a default, which `--help` can then still show.

use std::ffi::OsStr;

use clap::builder::{PossibleValue, TypedValueParser};
use clap::parser::ValueSource;
use clap::{Arg, Command, Error};

/// The value of an option that has a default.
#[derive(Clone, Copy)]
pub(super) struct Sourced<T> {
    pub value: T,
    /// Whether the user has given the option.
    pub is_named: bool,
}

/// Makes `parser` return [`Sourced`] values.
pub(super) fn sourced<P: TypedValueParser>(parser: P) -> SourcedParser<P> {
    SourcedParser(parser)
}

#[derive(Clone)]
pub(super) struct SourcedParser<P>(P);

impl<P: TypedValueParser> TypedValueParser for SourcedParser<P> {
    type Value = Sourced<P::Value>;

    fn parse_ref(
        &self,
        command: &Command,
        arg: Option<&Arg>,
        text: &OsStr,
    ) -> Result<Self::Value, Error> {
        self.parse_ref_(command, arg, text, ValueSource::CommandLine)
    }

    fn parse_ref_(
        &self,
        command: &Command,
        arg: Option<&Arg>,
        text: &OsStr,
        source: ValueSource,
    ) -> Result<Self::Value, Error> {
        Ok(Sourced {
            value: self.0.parse_ref(command, arg, text)?,
            is_named: source == ValueSource::CommandLine,
        })
    }

    fn possible_values(&self) -> Option<Box<dyn Iterator<Item = PossibleValue> + '_>> {
        self.0.possible_values()
    }
}
