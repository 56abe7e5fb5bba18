//! Classifies database errors.

use std::time::Duration;

use flashlock_lock::database::{code, is_cluster_conflict};
use sqlx::postgres::{PgDatabaseError, PgSeverity};

use crate::domain::error::Refusal;

const DATABASE: &str = "the database";
pub(super) const UNAVAILABLE: Refusal = Refusal::Unavailable { server: DATABASE };
const WRITE_ACCESS: &str = "write access to the database";
/// The server has declined a statement because of its own state or the session's. The statement had
/// no effect, and a smaller one would fail too.
pub(super) const DECLINED: Refusal = Refusal::Unavailable {
    server: WRITE_ACCESS,
};
/// A limit fails a write within this time. A later failure is a timeout.
const LIMIT_DETECTION: Duration = Duration::from_secs(2);

/// Maps PostgreSQL's SQLSTATEs, MySQL's error numbers and SQLite's result codes. The codes used
/// here do not overlap.
impl From<sqlx::Error> for Refusal {
    fn from(error: sqlx::Error) -> Self {
        let Some(db) = error.as_database_error() else {
            return match error {
                sqlx::Error::Decode(_)
                | sqlx::Error::ColumnNotFound(_)
                | sqlx::Error::ColumnDecode { .. } => {
                    tracing::error!(%error, "cannot decode a row");
                    Self::Internal
                }
                _ => {
                    tracing::warn!(%error, "the database is unreachable");
                    UNAVAILABLE
                }
            };
        };
        let ends_session = db
            .try_downcast_ref::<PgDatabaseError>()
            .is_some_and(|db| matches!(db.severity(), PgSeverity::Fatal | PgSeverity::Panic));

        match code(db).as_str() {
            // The stock would go below zero, or the same order was written meanwhile.
            _ if db.is_unique_violation() || db.is_check_violation() => Self::Conflict,
            "22P05" => Self::invalid(
                "an id contains a character that the database's encoding cannot represent",
            ),
            // Deadlock or serialization failure: PostgreSQL, MariaDB, SQLite.
            "40001" | "40P01" | "1213" | "1020" | "517" => Self::Conflict,
            _ if is_cluster_conflict(db) => Self::Conflict,
            // A lock was not granted in time, or a statement took too long.
            "55P03" | "57014" | "25P03" | "1205" | "1969" | "3024" | "5" | "6" | "261" => Self::BUSY,
            // The server is read-only, or it is a Galera node without a quorum.
            "25006" | "8" | "1290" | "1792" | "1836" | "1047" => {
                tracing::warn!(%error, "the database accepts no writes");
                DECLINED
            }
            // The server is out of resources, starting or stopping, or it closed an idle session.
            // PgBouncer has no server.
            "53100" | "53200" | "53300" | "57P01" | "57P02" | "57P03" | "57P05" | "13" | "1021"
            | "1040" | "08P01" | "1053" | "1114" | "1203" | "1226" | "1317" | "1461" | "1927"
            | "4031"
            // The server closes the connection after a packet that is too large.
            | "1153"
            // A commit has failed, or the node is not an online member of its replication group.
            | "1180" | "3100" | "3796" | "3797" | "3798" | "3799"
            // A prepared statement no longer fits the schema, so the session has to be replaced.
            | "0A000" | "26000" | "1615" => unavailable(&error),
            _ if ends_session => unavailable(&error),
            _ => {
                tracing::error!(%error, "the database refused a statement");
                Self::Internal
            }
        }
    }
}

/// Logs an error that makes the database unusable for now.
pub(super) fn unavailable(error: &sqlx::Error) -> Refusal {
    tracing::warn!(%error, "the database is unavailable");
    UNAVAILABLE
}

/// Returns whether a request may have run although it has failed, as when its connection is lost.
pub(super) fn may_have_run(refusal: &Refusal) -> bool {
    matches!(refusal, Refusal::Unavailable { server: DATABASE })
}

/// Returns whether a write that failed after `took` may have exceeded a limit on its size.
///
/// A server or a proxy can limit the bytes of a request, and the bytes or rows of a transaction. It
/// may refuse a statement, fail the commit or close the connection, so a limit looks like an outage
/// until a smaller write succeeds.
pub(crate) fn may_be_limit(refusal: &Refusal, took: Duration) -> bool {
    took < LIMIT_DETECTION
        && matches!(
            refusal,
            Refusal::Internal | Refusal::OutcomeUnknown | Refusal::Unavailable { server: DATABASE }
        )
}

/// Returns what an error of `COMMIT` means. Only a conflict shows that the transaction was rolled
/// back. After any other error, the server or its cluster may have committed it.
pub(super) fn of_commit(refusal: Refusal) -> Refusal {
    match refusal {
        Refusal::Conflict => Refusal::Conflict,
        _ => Refusal::OutcomeUnknown,
    }
}
