//! Uses a table as a work queue: each due row is leased to one process at a time.

use std::time::Instant;

use sqlx::any::AnyRow;

use super::{Dialect, Session, Store, WriteKind, text};
use crate::store::StoreError;

/// A table whose rows become due at a stored time.
pub(crate) struct DueRows<'a> {
    pub table: &'a str,
    /// The columns to return, including `id`.
    pub columns: &'a str,
    pub due_column: &'a str,
    /// An SQL condition that rows must also meet.
    pub filter: &'a str,
    /// A claimed row becomes due again after this time, in case its process dies.
    pub lease_ms: i64,
    /// A column that a claim sets to NULL.
    pub cleared_column: Option<&'a str>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ClaimOrder {
    OldestFirst,
    NewestFirst,
}

impl Store {
    /// Leases up to `limit` due rows, or fewer if the server does not allow so many in a transaction.
    pub(super) async fn claim_due(
        &self,
        queue: DueRows<'_>,
        limit: i64,
        order: ClaimOrder,
    ) -> Result<Vec<AnyRow>, StoreError> {
        let DueRows {
            table,
            columns,
            due_column,
            filter,
            lease_ms,
            cleared_column,
        } = queue;
        let due = format!("FROM {table} WHERE {due_column} <= (SELECT {{now}}) AND {filter}");
        let direction = match order {
            ClaimOrder::OldestFirst => "ASC",
            ClaimOrder::NewestFirst => "DESC",
        };
        let first_due = format!("{due} ORDER BY {due_column} {direction} LIMIT ?");
        let clear = cleared_column.map_or(String::new(), |column| format!(", {column} = NULL"));
        let lease =
            format!("UPDATE {table} SET {due_column} = (SELECT {{now}}) + {lease_ms}{clear}");

        if self.dialect == Dialect::Postgres {
            let claim = format!(
                "WITH due AS (SELECT {columns} {first_due} FOR UPDATE SKIP LOCKED), \
                 leased AS ({lease} WHERE id = ANY (ARRAY(SELECT id FROM due))) \
                 SELECT {columns} FROM due"
            );
            return Session::unlimited(self)
                .execute_returning(WriteKind::Lease, self.dialect.sql(&claim).bind(limit))
                .await;
        }

        // Polling an empty queue must not take SQLite's write lock.
        if self
            .rows(self.dialect.sql(&format!("SELECT 1 {due} LIMIT 1")))
            .await?
            .is_empty()
        {
            return Ok(Vec::new());
        }

        let lock = if self.dialect == Dialect::Sqlite {
            ""
        } else {
            "FOR UPDATE SKIP LOCKED"
        };
        let select = format!("SELECT {columns} {first_due} {lock}");
        let mut limit = limit;
        loop {
            let started = Instant::now();
            match self.lease_rows(&select, &lease, limit).await {
                Err(error) if limit > 1 && error.may_be_limit(started.elapsed()) => limit /= 2,
                leased => return leased,
            }
        }
    }

    async fn lease_rows(
        &self,
        select: &str,
        lease: &str,
        limit: i64,
    ) -> Result<Vec<AnyRow>, StoreError> {
        let mut tx = self.begin().await?;
        tx.kind = WriteKind::Lease;
        let rows = tx.rows(self.dialect.sql(select).bind(limit)).await?;
        if !rows.is_empty() {
            let ids = rows
                .iter()
                .map(|row| text(row, "id"))
                .collect::<Result<Vec<_>, _>>()?;
            let lease = format!("{lease} WHERE id {{in_ids}}");
            tx.execute(self.dialect.sql_with_ids(&lease, &ids)).await?;
        }
        tx.commit().await?;
        Ok(rows)
    }
}
