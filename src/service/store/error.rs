//! The errors of the store, classified by what the failed operation did.

mod classify;

use std::time::Duration;

use jiff::Timestamp;

pub(crate) use self::classify::of_response;
pub(super) use self::classify::unreachable;
use crate::domain::busy::BusyCause;

/// A limit fails a write within this time. A later failure is a timeout.
const LIMIT_DETECTION: Duration = Duration::from_secs(2);

/// Why an operation failed. Only the last two variants can have had an effect.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// The stored data rules the operation out.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// The operation lost a race with another writer, and was rolled back.
    #[error("the write conflicted with a concurrent one")]
    Conflict,
    /// A wait ran out.
    #[error("a wait ran out ({})", .0.name())]
    TimedOut(BusyCause),
    #[error("{0} is unavailable")]
    Unavailable(Outage),
    /// The database refused a statement, or returned a row that cannot be decoded. The log has the cause.
    #[error("an unexpected error occurred; the service's log has the details")]
    Internal,
    /// The session failed during a request. That is harmless unless the request commits, in which case its
    /// sender returns [`Self::MayHaveCommitted`] instead.
    #[error("the database is unavailable")]
    MayHaveRun,
    #[error("the database did not confirm a commit")]
    MayHaveCommitted,
}

/// What rules an operation out.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    #[error("the {0} does not exist")]
    NotFound(&'static str),
    #[error("the order does not exist")]
    OrderNotFound,
    #[error("the activity already exists")]
    ActivityExists,
    #[error("the idempotency key belongs to another request")]
    KeyReused,
    #[error("the activity opens at {opens_at:.3}")]
    NotOpen { opens_at: Timestamp },
    #[error("the activity is paused")]
    Paused,
    #[error("the activity has ended")]
    Ended { closes_at: Timestamp },
    /// The caller has the settings of a period that has ended.
    #[error("the activity has been changed")]
    Changed,
    /// `field` is the name of the value that the database cannot accept, if that is known.
    #[error("{why}")]
    Invalid {
        field: Option<&'static str>,
        why: String,
    },
}

/// What an operation needs and cannot have now.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::Display, strum::IntoStaticStr)]
pub enum Outage {
    /// No connection could be opened.
    #[strum(to_string = "the database")]
    Database,
    /// The server is read-only, or the session has lost its privileges.
    #[strum(to_string = "write access to the database")]
    WriteAccess,
    /// A disk or a table is full.
    #[strum(to_string = "storage for the database")]
    Storage,
    #[strum(to_string = "the database's synchronous replica")]
    SynchronousReplica,
    #[strum(to_string = "a writable database with every confirmed order")]
    CurrentPrimary,
    #[strum(to_string = "the newer flashlock version that this activity needs")]
    NewerVersion,
    #[strum(to_string = "the lock server")]
    LockServer,
}

impl StoreError {
    pub(crate) fn invalid(field: Option<&'static str>, why: impl ToString) -> Self {
        let why = why.to_string();
        Self::Rejected(Rejection::Invalid { field, why })
    }

    /// Returns whether a write that failed after `took` may have exceeded a limit on its size.
    ///
    /// A server or a proxy can limit the bytes of a request, and the bytes or rows of a transaction. It
    /// may refuse a statement, fail the commit or close the connection, so a limit looks like an outage
    /// until a smaller write succeeds.
    pub(crate) fn may_be_limit(&self, took: Duration) -> bool {
        took < LIMIT_DETECTION
            && matches!(
                self,
                Self::Internal
                    | Self::MayHaveRun
                    | Self::MayHaveCommitted
                    | Self::Unavailable(Outage::Storage)
            )
    }

    /// Returns what this error of `COMMIT` means. Only a conflict shows that the transaction was rolled
    /// back. After any other error, the server or its cluster may have committed it.
    pub(super) fn of_commit(self) -> Self {
        match self {
            Self::Conflict => self,
            _ => Self::MayHaveCommitted,
        }
    }

    /// Like [`Self::of_commit`], for SQLite. A transaction there has committed only once the last frame of
    /// its log is complete, so one that could not be written has certainly failed.
    pub(super) fn of_sqlite_commit(self) -> Self {
        match self {
            Self::Unavailable(Outage::Storage) => self,
            _ => self.of_commit(),
        }
    }
}
