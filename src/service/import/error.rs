//! Errors of converting or opening a cc06ec7 database.

use std::fmt::Display;

use crate::store::OpenError;

#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    #[error(
        "the database was written by version cc06ec7; \
         stop that version and run `flashlock migrate` to convert it"
    )]
    Unconverted,
    #[error(
        "the conversion from version cc06ec7 is unfinished; run `flashlock migrate` to complete it"
    )]
    Unfinished,
    #[error(
        "cannot convert {kind} {id}: {cause}; correct the row and run `flashlock migrate` again"
    )]
    InvalidRow {
        kind: &'static str,
        id: String,
        cause: String,
    },
    #[error("database error: {0}")]
    Database(#[from] sqlx::Error),
    #[error(transparent)]
    Open(#[from] OpenError),
}

impl ImportError {
    pub(super) fn invalid_row(kind: &'static str, id: &str, cause: impl Display) -> Self {
        Self::InvalidRow {
            kind,
            id: id.to_string(),
            cause: cause.to_string(),
        }
    }
}
