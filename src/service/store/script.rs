//! Sends several statements to MariaDB or MySQL in one round trip.
//!
//! The protocol allows no parameters there, so every text is written as a [`Literal`]. The server
//! stops at the first error, and leaves the transaction open.

use std::fmt::{self, Display, Write};

use sqlx::any::AnyRow;

use crate::domain::error::Refusal;
use crate::lock::database::is_one_of;

const DUPLICATE_KEY: &[&str] = &["1062"];
const OUT_OF_RANGE: &[&str] = &["1690"];

/// Statements that are sent together.
#[derive(Debug, Clone, Default)]
pub(super) struct Script(String);

/// The results of a script that ran to its end.
#[derive(Default)]
pub(super) struct Reply {
    /// The number of affected rows, for each statement.
    pub counts: Vec<u64>,
    /// The rows that the statements returned.
    pub rows: Vec<AnyRow>,
}

/// Why a script stopped.
#[derive(Debug)]
pub(super) enum Stop {
    /// A condition of [`Script::assert`] was false.
    Assertion,
    /// An insert met a duplicate key. Only that statement was undone.
    Duplicate,
    Error(Refusal),
}

/// Text as an SQL literal. Anything but letters, digits and `-._` is written in hexadecimal, which
/// needs no escaping, whatever the session's SQL mode and character set.
pub(super) struct Literal<T>(pub T);

impl Script {
    /// Appends a statement, in which all text from outside the program must be a [`Literal`].
    pub(super) fn push(&mut self, statement: impl Display) {
        let separator = if self.0.is_empty() { "" } else { "; " };
        let _infallible = write!(self.0, "{separator}{statement}");
    }

    /// Appends an `INSERT` with one row for each of `values`, which must not be empty.
    pub(super) fn push_insert(&mut self, insert: &str, values: impl Iterator<Item = impl Display>) {
        self.push(insert);
        for (index, row) in values.enumerate() {
            let separator = if index == 0 { " VALUES " } else { ", " };
            let _infallible = write!(self.0, "{separator}({row})");
        }
    }

    /// Stops the script unless `condition` is true. MySQL has `IF` only in stored programs, which
    /// need privileges, so a false condition overflows an integer instead.
    pub(super) fn assert(&mut self, condition: impl Display) {
        self.push(format_args!(
            "SET @assertion = {} + (({condition}) IS NOT TRUE)",
            i64::MAX
        ));
    }

    pub(super) fn sql(&self) -> &str {
        &self.0
    }
}

impl Stop {
    /// Returns the stop that a script expects and handles, if `error` is one.
    pub(super) fn expected(error: &sqlx::Error) -> Option<Self> {
        if is_one_of(error, DUPLICATE_KEY) {
            return Some(Self::Duplicate);
        }
        is_one_of(error, OUT_OF_RANGE).then_some(Self::Assertion)
    }
}

impl From<Refusal> for Stop {
    fn from(refusal: Refusal) -> Self {
        Self::Error(refusal)
    }
}

impl From<Stop> for Refusal {
    fn from(stop: Stop) -> Self {
        match stop {
            Stop::Assertion | Stop::Duplicate => Self::Conflict,
            Stop::Error(refusal) => refusal,
        }
    }
}

impl<T: AsRef<str>> Display for Literal<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const DIGITS: &[u8; 16] = b"0123456789abcdef";

        let text = self.0.as_ref();
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
        if text.bytes().all(is_plain) {
            return write!(f, "'{text}'");
        }

        let mut hex = String::with_capacity(2 * text.len());
        for byte in text.bytes() {
            hex.push(DIGITS[usize::from(byte >> 4)].into());
            hex.push(DIGITS[usize::from(byte & 15)].into());
        }
        write!(f, "_utf8mb4 X'{hex}'")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_text_is_quoted() {
        for (text, literal) in [
            ("tea-1.a_B", "'tea-1.a_B'"),
            ("", "''"),
            ("a'; b", "_utf8mb4 X'61273b2062'"),
            ("\\", "_utf8mb4 X'5c'"),
            ("茶", "_utf8mb4 X'e88cb6'"),
        ] {
            assert_eq!(Literal(text).to_string(), literal);
        }
    }
}
