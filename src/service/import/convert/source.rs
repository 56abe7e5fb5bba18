//! Reads the old tables, before or after they are renamed.

use std::collections::HashMap;
use std::time::Duration;

use jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde_json::Value;
use sqlx::Row;
use sqlx::any::AnyRow;

use crate::store::{Migrator, text};

/// The number of records in a batch, which bounds memory use and transaction size.
const BATCH_SIZE: usize = 500;
/// The deadline for one query, which may add up all orders of an activity.
const QUERY_TIMEOUT: Duration = Duration::from_secs(900);

/// Runs queries in which `{old}` stands for the prefix of the old tables.
pub(super) struct Source<'a> {
    database: &'a mut Migrator,
    prefix: &'static str,
}

impl<'a> Source<'a> {
    pub(super) fn new(database: &'a mut Migrator, prefix: &'static str) -> Self {
        Self { database, prefix }
    }

    /// Returns one batch of the column `row_key`, in ascending order. `select` has one parameter,
    /// `last_key`.
    pub(super) async fn keys(&mut self, select: &str, last_key: &str) -> sqlx::Result<Vec<String>> {
        let select = format!("{select} ORDER BY row_key LIMIT {BATCH_SIZE}");
        let rows = self.rows(&select, &[last_key.to_string()]).await?;
        rows.iter().map(|row| text(row, "row_key")).collect()
    }

    /// Runs `select` with `keys` as its parameters. `{keys}` expands to one placeholder per key.
    pub(super) async fn rows(
        &mut self,
        select: &str,
        keys: &[String],
    ) -> sqlx::Result<Vec<AnyRow>> {
        let placeholders = vec!["?"; keys.len()].join(", ");
        let select = select
            .replace("{old}", self.prefix)
            .replace("{keys}", &placeholders);
        let query = keys
            .iter()
            .fold(self.database.dialect.sql(&select), |query, key| {
                query.bind(key.clone())
            });
        let rows = tokio::time::timeout(
            QUERY_TIMEOUT,
            query.fetch_all(&mut self.database.connection),
        )
        .await;
        rows.map_err(|elapsed| sqlx::Error::Io(elapsed.into()))?
    }

    /// Runs `select` like [`Self::rows`] and groups the result by its column `parent`.
    pub(super) async fn children(
        &mut self,
        select: &str,
        keys: &[String],
    ) -> sqlx::Result<HashMap<String, Vec<AnyRow>>> {
        let mut children: HashMap<String, Vec<AnyRow>> = HashMap::new();
        for row in self.rows(select, keys).await? {
            children.entry(text(&row, "parent")?).or_default().push(row);
        }
        Ok(children)
    }
}

/// The result of interpreting one row. The caller adds the row's id to the error.
pub(super) type RowResult<T> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// Deserializes a text column into an id, a name or an enum.
pub(super) fn parse<T: DeserializeOwned>(row: &AnyRow, column: &str) -> RowResult<T> {
    serde_json::from_value(Value::String(text(row, column)?))
        .map_err(|error| format!("{column}: {error}").into())
}

/// Reads a column of Unix milliseconds.
pub(super) fn timestamp(row: &AnyRow, column: &str) -> RowResult<Timestamp> {
    Timestamp::from_millisecond(row.try_get(column)?)
        .map_err(|error| format!("{column}: {error}").into())
}
