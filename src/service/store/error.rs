//! Classifies database errors.

use std::time::Duration;

use flashlock_lock::database::{code, is_cluster_conflict};
use sqlx::error::DatabaseError;
use sqlx::postgres::{PgDatabaseError, PgSeverity};

use crate::domain::error::Refusal;

const DATABASE: &str = "the database";
pub(super) const UNAVAILABLE: Refusal = Refusal::Unavailable { server: DATABASE };
pub(super) const WRITE_ACCESS: &str = "write access to the database";
/// Is unavailable if a statement has failed, without any effect, because a disk or a table is full.
pub(crate) const STORAGE: &str = "storage for the database";
/// The server has declined a statement because of its own state or the session's. The statement had
/// no effect, and a smaller one would fail too.
pub(super) const DECLINED: Refusal = Refusal::Unavailable {
    server: WRITE_ACCESS,
};
/// A limit fails a write within this time. A later failure is a timeout.
const LIMIT_DETECTION: Duration = Duration::from_secs(2);

/// Classifies an error, and logs it unless load explains it.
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

        let refusal = of_response(db);
        match refusal {
            Self::Unavailable { server } => tracing::warn!(%error, "{server} is unavailable"),
            Self::Internal => tracing::error!(%error, "the database refused a statement"),
            _ => {}
        }
        refusal
    }
}

/// Maps PostgreSQL's SQLSTATEs, MySQL's error numbers and SQLite's result codes. The codes used
/// here do not overlap.
pub(crate) fn of_response(db: &(dyn DatabaseError + 'static)) -> Refusal {
    let ends_session = db
        .try_downcast_ref::<PgDatabaseError>()
        .is_some_and(|db| matches!(db.severity(), PgSeverity::Fatal | PgSeverity::Panic));

    match code(db).as_str() {
        // The stock would go below zero, or the same order was written meanwhile.
        _ if db.is_unique_violation() || db.is_check_violation() => Refusal::Conflict,
        "22P05" => Refusal::invalid(
            "an id contains a character that the database's encoding cannot represent",
        ),
        // Deadlock or serialization failure: PostgreSQL, MariaDB, SQLite.
        "40001" | "40P01" | "1213" | "1020" | "517" => Refusal::Conflict,
        _ if is_cluster_conflict(db) => Refusal::Conflict,
        // A lock was not granted in time, or a statement took too long.
        "55P03" | "57014" | "25P03" | "1205" | "1969" | "3024" | "5" | "6" | "261" => Refusal::BUSY,
        // The server is read-only, or it is a Galera node without a quorum.
        "25006" | "8" | "1290" | "1792" | "1836" | "1047" => DECLINED,
        // A disk or a table is full. SQLite reports a quota or a limit on the file's size as 778.
        "53100" | "1021" | "1114" | "13" | "778" if !ends_session => {
            Refusal::Unavailable { server: STORAGE }
        }
        // The server is out of resources, starting or stopping, or it closed an idle session.
        // PgBouncer has no server.
        "53200" | "53300" | "57P01" | "57P02" | "57P03" | "57P05" | "1040" | "08P01" | "1053"
        | "1203" | "1226" | "1317" | "1461" | "1927" | "4031"
        // The server closes the connection after a packet that is too large.
        | "1153"
        // A commit has failed, or the node is not an online member of its replication group.
        | "1180" | "3100" | "3796" | "3797" | "3798" | "3799"
        // A prepared statement no longer fits the schema, so the session has to be replaced.
        | "0A000" | "26000" | "1615" => UNAVAILABLE,
        _ if ends_session => UNAVAILABLE,
        _ => Refusal::Internal,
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
            Refusal::Internal
                | Refusal::OutcomeUnknown
                | Refusal::Unavailable {
                    server: DATABASE | STORAGE
                }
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

/// Like [`of_commit`], for SQLite. A transaction there has committed only once the last frame of its
/// log is complete, so one that could not be written has certainly failed.
pub(super) fn of_sqlite_commit(refusal: Refusal) -> Refusal {
    match refusal {
        Refusal::Unavailable { server: STORAGE } => refusal,
        _ => of_commit(refusal),
    }
}
