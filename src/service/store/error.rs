//! Classifies database errors.

use crate::domain::error::Refusal;

/// Maps PostgreSQL's SQLSTATEs, MySQL's error numbers and SQLite's result codes. The codes used
/// here do not overlap.
impl From<sqlx::Error> for Refusal {
    fn from(error: sqlx::Error) -> Self {
        const DATABASE: Refusal = Refusal::Unavailable {
            server: "the database",
        };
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
                    DATABASE
                }
            };
        };
        match crate::lock::database::code(db).as_str() {
            // The stock would go below zero, or the same order was written meanwhile.
            _ if db.is_unique_violation() || db.is_check_violation() => Self::Conflict,
            "22P05" => Self::invalid(
                "an id contains a character that the database's encoding cannot represent",
            ),
            // Deadlock or serialization failure: PostgreSQL, MariaDB, SQLite.
            "40001" | "40P01" | "1213" | "1020" | "517" => Self::Conflict,
            // A lock was not granted in time, or a statement took too long.
            "55P03" | "57014" | "25P03" | "1205" | "1969" | "5" | "6" | "261" => Self::Busy,
            // The server is out of resources, starting, stopping or read-only, or it closed an idle
            // session. A Galera node has no quorum, or PgBouncer has no server.
            "53100" | "53200" | "53300" | "57P01" | "57P02" | "57P03" | "57P05" | "25006" | "8"
            | "13" | "1021" | "1040" | "1047" | "08P01" | "1053" | "1114" | "1203" | "1226"
            | "1290" | "1317" | "1461" | "1792" | "1836" | "1927" | "4031" => {
                tracing::warn!(%error, "the database is unavailable");
                DATABASE
            }
            _ => {
                tracing::error!(%error, "the database refused a statement");
                Self::Internal
            }
        }
    }
}
