//! Classifies the errors of the database drivers.

use flashlock_lock::database::{code, is_cluster_conflict};
use sqlx::error::DatabaseError;
use sqlx::postgres::{PgDatabaseError, PgSeverity};

use super::{Outage, StoreError};
use crate::domain::busy::BusyCause;

/// Classifies an error, and logs it unless load explains it.
impl From<sqlx::Error> for StoreError {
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
                    Self::MayHaveRun
                }
            };
        };

        let classified = of_response(db);
        match classified {
            Self::Unavailable(_) | Self::MayHaveRun => tracing::warn!(%error, "{classified}"),
            Self::Internal => tracing::error!(%error, "the database refused a statement"),
            _ => {}
        }
        classified
    }
}

/// Maps PostgreSQL's SQLSTATEs, MySQL's error numbers and SQLite's result codes. The codes used
/// here do not overlap.
pub(crate) fn of_response(db: &(dyn DatabaseError + 'static)) -> StoreError {
    let ends_session = db
        .try_downcast_ref::<PgDatabaseError>()
        .is_some_and(|db| matches!(db.severity(), PgSeverity::Fatal | PgSeverity::Panic));

    match code(db).as_str() {
        // The stock would go below zero, or the same order was written meanwhile.
        _ if db.is_unique_violation() || db.is_check_violation() => StoreError::Conflict,
        "22P05" => StoreError::invalid(
            None,
            "an id contains a character that the database's encoding cannot represent",
        ),
        // Deadlock or serialization failure: PostgreSQL, MariaDB, SQLite.
        "40001" | "40P01" | "1213" | "1020" | "517" => StoreError::Conflict,
        _ if is_cluster_conflict(db) => StoreError::Conflict,
        "55P03" | "1205" | "5" | "6" | "261" => StoreError::TimedOut(BusyCause::LockWait),
        // A statement took too long, or a transaction was idle for too long.
        "57014" | "25P03" | "1969" | "3024" => StoreError::TimedOut(BusyCause::SlowDatabase),
        // The server is read-only, or it is a Galera node without a quorum.
        "25006" | "8" | "1290" | "1792" | "1836" | "1047" => {
            StoreError::Unavailable(Outage::WriteAccess)
        }
        // A disk or a table is full. SQLite reports a quota or a limit on the file's size as 778.
        "53100" | "1021" | "1114" | "13" | "778" if !ends_session => {
            StoreError::Unavailable(Outage::Storage)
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
        | "0A000" | "26000" | "1615" => StoreError::MayHaveRun,
        _ if ends_session => StoreError::MayHaveRun,
        _ => StoreError::Internal,
    }
}

/// Logs an error that keeps a connection from opening.
pub(in crate::store) fn unreachable(error: &sqlx::Error) -> StoreError {
    tracing::warn!(%error, "the database is unavailable");
    StoreError::Unavailable(Outage::Database)
}
