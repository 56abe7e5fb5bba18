//! A command of a timeline. Its text is only for readers: the checks use its classification.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Effect, Role};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Command {
    pub text: String,
    pub role: Role,
    pub touches_books: bool,
    pub result: Option<Reply>,
    /// Values from the first row that it has returned.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub row: Option<String>,
    #[serde(default)]
    pub effect: Effect,
    #[serde(default)]
    pub access: Access,
}

/// How a command uses tables or keys.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Access {
    pub verb: Verb,
    /// Its tables in lower case, or the shapes of its keys.
    pub names: BTreeSet<String>,
    /// The table that it writes, or its first key.
    pub target: Option<String>,
    /// The columns that an `UPDATE` sets.
    pub assignments: BTreeMap<String, Assignment>,
    /// Whether an `UPDATE` has a condition on a column that it changes.
    pub is_guarded: bool,
    /// Whether it uses a table or key in which the file's `stock` steps store the stock.
    pub touches_stock: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Verb {
    Insert,
    Update,
    Delete,
    Rollback,
    /// It releases a named lock of the database.
    Unlock,
    /// It stores a value in Redis.
    Set,
    Increment,
    Decrement,
    Script,
    /// It runs the commands of a Redis transaction.
    Exec,
    Subscribe,
    /// It adds an element to a list, a stream or a sorted set.
    Push,
    /// It removes an element from a list, or from the pending entries of a stream.
    Settle,
    /// It deletes an entry of a stream.
    DeleteEntry,
    #[default]
    Other,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Assignment {
    /// The database computes the new value from the old one.
    Relative,
    /// The shop has computed a number.
    Number,
    Other,
}

/// The result of a command, which is stored as its text.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub(crate) struct Reply {
    pub text: String,
    pub kind: ReplyKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReplyKind {
    Selected { rows: u64 },
    Written { rows: u64 },
    Deadlock,
    Error,
    Other,
}

impl Command {
    pub(crate) fn reply(&self) -> Option<ReplyKind> {
        self.result.as_ref().map(|it| it.kind)
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.result.as_ref().is_some_and(Reply::is_error)
    }

    /// Returns whether a write has matched no row. MySQL also counts no row if an `UPDATE` stores the
    /// values that are already there, which a guarded or relative one cannot do.
    pub(crate) fn has_missed(&self) -> bool {
        let access = &self.access;
        self.reply() == Some(ReplyKind::Written { rows: 0 })
            && (access.verb != Verb::Update
                || access.is_guarded
                || access.assigns(Assignment::Relative))
    }

    /// Returns whether it reads the books without a lock.
    pub(crate) fn reads_books(&self) -> bool {
        self.touches_books
            && self.effect == Effect::None
            && matches!(self.role, Role::Read | Role::Redis)
    }

    /// Returns whether it tries to change the books.
    pub(crate) fn writes_books(&self) -> bool {
        self.touches_books && self.effect.changes_data()
    }

    pub(crate) fn has_changed_books(&self) -> bool {
        // A broker sends no result for a message.
        let has_run = self.result.is_some() || self.role == Role::Publish;
        self.writes_books() && has_run && !self.has_failed() && !self.has_missed()
    }
}

impl Access {
    pub(crate) fn assigns(&self, assignment: Assignment) -> bool {
        self.assignments.values().any(|it| *it == assignment)
    }

    /// Replaces the name of each table or key.
    pub(crate) fn rename(&mut self, rename: impl Fn(&str) -> String) {
        self.names = self.names.iter().map(|it| rename(it)).collect();
        self.target = self.target.as_deref().map(rename);
    }
}

impl Reply {
    pub(crate) fn is_error(&self) -> bool {
        matches!(self.kind, ReplyKind::Deadlock | ReplyKind::Error)
    }
}

impl From<String> for Reply {
    fn from(text: String) -> Self {
        let words = Vec::from_iter(text.split(' '));
        let rows = words.last().and_then(|it| it.parse().ok());
        let kind = match (words.as_slice(), rows) {
            // These are the codes of PostgreSQL and MySQL.
            (["ERROR", "40P01" | "1213"], _) => ReplyKind::Deadlock,
            (["ERROR", ..], _) => ReplyKind::Error,
            (["SELECT", _], Some(rows)) => ReplyKind::Selected { rows },
            (["INSERT" | "UPDATE" | "DELETE" | "MERGE", ..], Some(rows)) => {
                ReplyKind::Written { rows }
            }
            _ => ReplyKind::Other,
        };
        Self { text, kind }
    }
}

impl From<Reply> for String {
    fn from(reply: Reply) -> Self {
        reply.text
    }
}
