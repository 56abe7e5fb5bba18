//! Converts a cc06ec7 database to today's schema, offline and in batches.
//!
//! The conversion reads the old tables twice. The first pass writes nothing, so an invalid row is
//! found while cc06ec7 can still use the database. The second pass commits each batch together with
//! its position, so a rerun continues where an interrupted run stopped.

mod activity;
mod batch;
mod event;
mod order;
mod payment;
mod source;

use futures::future::LocalBoxFuture;
use strum::IntoEnumIterator;

use self::batch::Batch;
use self::source::Source;
use super::error::ImportError;
use super::schema::{self, ARCHIVE_PREFIX, Stage};
use crate::store::{Migrator, text};

/// One kind of record. The names are stored in `legacy_progress`.
#[derive(Debug, Clone, Copy, strum::Display, strum::EnumIter)]
#[strum(serialize_all = "lowercase")]
enum Step {
    Activities,
    Orders,
    Reservations,
    Payments,
    Events,
}

/// Converts the database if cc06ec7 wrote it, and does nothing otherwise.
///
/// Prints a notice to stdout for each record that cannot be converted unchanged. A resumed run
/// prints all notices again.
pub fn convert(database: &mut Migrator) -> LocalBoxFuture<'_, Result<(), ImportError>> {
    Box::pin(async move {
        database.lock().await?;
        match schema::stage(database).await? {
            Stage::NothingToImport | Stage::Converted => return Ok(()),
            Stage::Unconverted | Stage::Copying if database.is_behind_pooler => {
                let reason = "the conversion needs a direct connection, without pgbouncer=true";
                return Err(sqlx::Error::InvalidArgument(reason.to_string()).into());
            }
            Stage::Unconverted => {
                validate(&mut Source::new(database, "")).await?;
                schema::archive_old_tables(database).await?;
                tracing::info!("renamed the old tables to {ARCHIVE_PREFIX}*");
            }
            Stage::Copying => validate(&mut Source::new(database, ARCHIVE_PREFIX)).await?,
        }

        database.upgrade().await?;
        for step in Step::iter() {
            copy(database, step).await?;
        }

        schema::finish(database).await?;
        println!(
            "Converted the database from version cc06ec7. Its tables are kept as {ARCHIVE_PREFIX}*."
        );
        Ok(())
    })
}

async fn validate(source: &mut Source<'_>) -> Result<(), ImportError> {
    for step in Step::iter() {
        tracing::info!("validating {step}");
        let mut last_key = String::new();
        loop {
            let keys = step.keys_after(source, &last_key).await?;
            let Some(last) = keys.last() else { break };
            last_key.clone_from(last);

            for notice in step.convert(source, &keys).await?.notices {
                println!("notice: {notice}");
            }
        }
    }
    Ok(())
}

async fn copy(database: &mut Migrator, step: Step) -> Result<(), ImportError> {
    let dialect = database.dialect;
    let select = dialect
        .sql("SELECT last_key FROM legacy_progress WHERE step = ?")
        .bind(step.to_string());
    let mut last_key = match database.rows(select).await?.pop() {
        Some(row) => text(&row, "last_key")?,
        None => String::new(),
    };

    loop {
        let mut source = Source::new(database, ARCHIVE_PREFIX);
        let keys = step.keys_after(&mut source, &last_key).await?;
        let Some(last) = keys.last() else {
            return Ok(());
        };
        last_key.clone_from(last);

        let mut batch = step.convert(&mut source, &keys).await?;
        batch.add(
            "legacy_progress",
            serde_json::json!({"step": step.to_string(), "last_key": last_key}),
        );

        database.run("BEGIN").await?;
        let delete = dialect
            .sql("DELETE FROM legacy_progress WHERE step = ?")
            .bind(step.to_string());
        database.rows(delete).await?;
        batch.insert(database).await?;
        database.run("COMMIT").await?;
        tracing::info!(rows = keys.len(), last_key, "converted {step}");
    }
}

impl Step {
    /// Returns the keys of the next batch, or none at the end.
    async fn keys_after(
        self,
        source: &mut Source<'_>,
        last_key: &str,
    ) -> sqlx::Result<Vec<String>> {
        let select = match self {
            Self::Activities => "SELECT id AS row_key FROM {old}activity WHERE id > ?",
            Self::Orders => "SELECT id AS row_key FROM {old}orders WHERE id > ?",
            Self::Reservations => {
                "SELECT DISTINCT rid AS row_key FROM {old}compensation WHERE state <> 'DONE' \
                 AND rid > ?"
            }
            Self::Payments => "SELECT id AS row_key FROM {old}payment WHERE id > ?",
            // With `IS NULL`, SQLite would use the index on `published_at` and sort all unsent
            // events for each batch.
            Self::Events => {
                "SELECT event_id AS row_key FROM {old}outbox \
                 WHERE COALESCE(published_at, 0) < 1 AND event_id > ?"
            }
        };
        source.keys(select, last_key).await
    }

    async fn convert(self, source: &mut Source<'_>, keys: &[String]) -> Result<Batch, ImportError> {
        match self {
            Self::Activities => activity::convert(source, keys).await,
            Self::Orders => order::convert(source, keys).await,
            Self::Reservations => order::report_reservations(source, keys).await,
            Self::Payments => payment::convert(source, keys).await,
            Self::Events => event::convert(source, keys).await,
        }
    }
}
