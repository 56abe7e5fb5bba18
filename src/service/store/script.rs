//! Sends several statements to MariaDB or MySQL in one round trip.
//!
//! The protocol allows no parameters there, so every text is written as a [`Literal`]. The server
//! stops at the first error, and leaves the transaction open. It sends one result for each statement
//! before that, so their number identifies the statement that failed.

use std::fmt::{self, Display, Write};

use flashlock_lock::database::is_one_of;
use sqlx::any::AnyRow;

use super::tag::COMMIT;
use crate::store::StoreError;

const DUPLICATE_KEY: &[&str] = &["1062"];
const OUT_OF_RANGE: &[&str] = &["1690"];
const NO_SUCH_SAVEPOINT: &[&str] = &["1305"];
/// The punctuation of ids and of compact JSON. None of it is special between single quotes, whatever
/// the session's SQL mode and character set.
const PLAIN_PUNCTUATION: &[u8] = br#"-._@{}[]":,"#;

/// Statements that are sent together.
#[derive(Debug, Clone, Default)]
pub(super) struct Script {
    sql: String,
    /// One entry for each statement.
    roles: Vec<Role>,
}

/// Determines what an error of a statement means.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    Plain,
    /// An insert for which the caller handles a duplicate key.
    MayDuplicate,
    Assertion,
    Release,
    Commit,
}

/// The results of a script.
#[derive(Default)]
pub(super) struct Reply {
    /// The number of affected rows, for each statement that has completed.
    pub counts: Vec<u64>,
    /// The rows that the statements returned.
    pub rows: Vec<AnyRow>,
}

/// Why a script stopped.
#[derive(Debug)]
pub(super) enum Stop {
    /// A condition of [`Script::assert`] was false.
    Assertion,
    /// The insert before [`Script::expect_duplicates`] met a duplicate key. Only that statement was
    /// undone, and no later one has run.
    Duplicate,
    Error(StoreError),
}

/// Text as an SQL literal. If it has anything but letters, digits and `PLAIN_PUNCTUATION`, it is
/// written in hexadecimal, which needs no escaping but doubles its size.
pub struct Literal<T>(pub T);

impl Script {
    /// Appends exactly one statement, in which all text from outside the program must be a
    /// [`Literal`].
    pub(super) fn push(&mut self, statement: impl Display) {
        self.push_as(Role::Plain, statement);
    }

    /// Appends an `INSERT` with one row for each of `values`, which must not be empty.
    pub(super) fn push_insert(&mut self, insert: &str, values: impl Iterator<Item = impl Display>) {
        self.push(insert);
        for (index, row) in values.enumerate() {
            let separator = if index == 0 { " VALUES " } else { ", " };
            let _infallible = write!(self.sql, "{separator}({row})");
        }
    }

    /// Makes a duplicate key in the last statement a [`Stop::Duplicate`].
    pub(super) fn expect_duplicates(&mut self) {
        if let Some(role) = self.roles.last_mut() {
            *role = Role::MayDuplicate;
        }
    }

    /// Stops the script unless `condition` is true. MySQL has `IF` only in stored programs, which
    /// need privileges, so a false condition overflows an integer instead.
    pub(super) fn assert(&mut self, condition: impl Display) {
        let max = i64::MAX;
        self.push_as(
            Role::Assertion,
            format_args!("SET @assertion = {max} + (({condition}) IS NOT TRUE)"),
        );
    }

    /// Stops the script with `Conflict` if a rollback has deleted the savepoint.
    pub(super) fn push_release(&mut self, savepoint: &str) {
        self.push_as(Role::Release, format_args!("RELEASE SAVEPOINT {savepoint}"));
    }

    pub(super) fn push_commit(&mut self) {
        self.push_as(Role::Commit, COMMIT);
    }

    fn push_as(&mut self, role: Role, statement: impl Display) {
        let separator = if self.sql.is_empty() { "" } else { "; " };
        let _infallible = write!(self.sql, "{separator}{statement}");
        self.roles.push(role);
    }

    pub(super) fn sql(&self) -> &str {
        &self.sql
    }

    /// Returns the number of statements.
    pub(super) fn len(&self) -> usize {
        self.roles.len()
    }

    /// Returns the stop that the caller handles, if `error` after `completed` statements is one.
    pub(super) fn expected_stop(&self, completed: usize, error: &sqlx::Error) -> Option<Stop> {
        match self.roles.get(completed)? {
            Role::MayDuplicate => is_one_of(error, DUPLICATE_KEY).then_some(Stop::Duplicate),
            Role::Assertion => is_one_of(error, OUT_OF_RANGE).then_some(Stop::Assertion),
            Role::Release => {
                is_one_of(error, NO_SUCH_SAVEPOINT).then_some(StoreError::Conflict.into())
            }
            Role::Plain | Role::Commit => None,
        }
    }

    /// Returns what `error` after `completed` statements means for the whole script.
    pub(super) fn outcome(&self, completed: usize, error: StoreError) -> StoreError {
        let Some(commit) = self.roles.iter().position(|role| *role == Role::Commit) else {
            return error;
        };
        // A failed connection may have lost the results of further statements.
        if completed > commit || error == StoreError::MayHaveRun {
            StoreError::MayHaveCommitted
        } else if completed == commit {
            error.of_commit()
        } else {
            error
        }
    }
}

impl From<StoreError> for Stop {
    fn from(error: StoreError) -> Self {
        Self::Error(error)
    }
}

impl From<Stop> for StoreError {
    fn from(stop: Stop) -> Self {
        match stop {
            Stop::Assertion | Stop::Duplicate => Self::Conflict,
            Stop::Error(error) => error,
        }
    }
}

impl<T: AsRef<str>> Display for Literal<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const DIGITS: &[u8; 16] = b"0123456789abcdef";

        let text = self.0.as_ref();
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || PLAIN_PUNCTUATION.contains(&byte);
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
            (r#"[{"a":1,"b":"c@d"}]"#, r#"'[{"a":1,"b":"c@d"}]'"#),
            (r#""\"""#, "_utf8mb4 X'225c2222'"),
            ("'", "_utf8mb4 X'27'"),
            ("a'; b", "_utf8mb4 X'61273b2062'"),
            ("\\", "_utf8mb4 X'5c'"),
            ("茶", "_utf8mb4 X'e88cb6'"),
        ] {
            assert_eq!(Literal(text).to_string(), literal);
        }
    }
}
