//! Tells the transactions of requests from those of background jobs.

use crate::history::Role;
use crate::statement::Statement;

/// The transaction of one connection, as far as its statements show it.
#[derive(Default)]
pub(super) struct Transaction {
    is_autocommit_off: bool,
    is_open: bool,
    /// Whether it has a statement that an idle shop does not send.
    is_foreground: bool,
    touches_books: bool,
    /// The round trips of the housekeeping since the previous command.
    round_trips: u32,
}

impl Transaction {
    /// Returns the round trips since the previous command, or `None` if `statement` is housekeeping or
    /// belongs to a background job. A commit touches the books if its transaction has.
    ///
    /// A transaction is in the background as long as it has only statements that an idle shop sends.
    /// Its text alone would not do, because every transaction ends with the same `COMMIT`.
    pub(super) fn follow(
        &mut self,
        statement: &mut Statement,
        is_idle: bool,
        round_trips: u32,
    ) -> Option<u32> {
        self.round_trips += round_trips;
        let is_foreground = match statement.role {
            Role::Housekeeping => {
                self.follow_housekeeping(&statement.text);
                return None;
            }
            Role::Commit => {
                self.is_open = false;
                statement.touches_books = std::mem::take(&mut self.touches_books);
                std::mem::take(&mut self.is_foreground)
            }
            _ if self.is_open || self.is_autocommit_off => {
                self.is_foreground |= !is_idle;
                self.touches_books |= statement.touches_books;
                self.is_foreground
            }
            _ => !is_idle,
        };
        is_foreground.then_some(std::mem::take(&mut self.round_trips))
    }

    fn follow_housekeeping(&mut self, sql: &str) {
        let sql = sql.to_uppercase().replace(' ', "");
        self.is_open |= sql.starts_with("BEGIN") || sql.starts_with("START");
        if let Some((_, value)) = sql.split_once("AUTOCOMMIT=") {
            self.is_autocommit_off = value.starts_with('0') || value.starts_with("OFF");
        }
    }
}
