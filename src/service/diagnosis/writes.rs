//! Checks that the database can store an order.

use std::path::Path;

use sqlx::{AssertSqlSafe, Connection, Executor};
use uuid::Uuid;

use super::report::{Check, Report};
use crate::store::{Connector, Dialect, Outage, STATEMENT_MAX, StoreError, of_response, within};

/// SQLite's log grows to 4 MiB between checkpoints.
const FREE_BYTES_MIN: u64 = 4 << 20;
/// A row of this size needs new pages, which a full table cannot allocate.
const PADDING_BYTES: usize = 32 << 10;

/// Checks the free space of the file system that has an SQLite file.
pub(super) fn check_free_space(file: &Path, report: &mut Report) {
    // A file system without a limit reports no blocks.
    let Some(disk) = rustix::fs::statvfs(file).ok().filter(|it| it.f_blocks > 0) else {
        return report.unknown(Check::Capacity, "the disk does not report its free space");
    };
    let free_bytes = disk.f_bavail.saturating_mul(disk.f_frsize);
    if free_bytes < FREE_BYTES_MIN {
        report.fail(
            Check::Capacity,
            format!("the disk is full ({} KiB are free)", free_bytes >> 10),
            "free some space, or move the database to a larger disk",
        );
    } else {
        report.pass(
            Check::Capacity,
            format!("the disk has {} MiB free", free_bytes >> 20),
        );
    }
}

/// Inserts an order and an event into a current schema, and rolls them back. A running service does
/// not repeat this, because it observes its real writes.
pub async fn check_writes(url: &str, report: &mut Report) {
    match try_order(url).await {
        Ok(()) => report.pass(Check::Writes, "a trial order was inserted and rolled back"),
        Err(error) => {
            let problem = format!("a trial order was refused ({error})");
            match error.as_database_error().map(of_response) {
                Some(StoreError::Unavailable(Outage::Storage)) => report.fail(
                    Check::Writes,
                    problem,
                    "free some space on the database's disk, or raise the limit of its tables",
                ),
                // A rule of the operator's may reject only made-up orders.
                Some(StoreError::Internal | StoreError::Conflict) => report.warn(
                    Check::Writes,
                    problem,
                    "check that no trigger, constraint or policy on orders or outbox refuses real orders",
                ),
                _ => report.unknown(Check::Writes, problem),
            }
        }
    }
}

async fn try_order(url: &str) -> Result<(), sqlx::Error> {
    let connector = Connector::new(url)?;
    let begin = match connector.dialect() {
        Dialect::Sqlite => "BEGIN IMMEDIATE",
        // Behind a pooler, the session has no timeouts.
        Dialect::Postgres => {
            "BEGIN; SET LOCAL lock_timeout = '3s'; SET LOCAL statement_timeout = '5s'"
        }
        Dialect::Mariadb | Dialect::Mysql => "BEGIN",
    };
    let id = Uuid::now_v7();
    let padding = " ".repeat(PADDING_BYTES);
    // One request holds its locks for no round trip. After an error, closing the connection rolls back.
    let trial = format!(
        r#"{begin};
        INSERT INTO orders (id, activity_id, user_id, live_key, state, cart, created_at)
        VALUES ('{id}', '{id}', 'doctor', 'doctor', 'PENDING_PAYMENT',
                '[{{"sku":"doctor","quantity":1}}]{padding}', 0);
        INSERT INTO outbox (id, order_id, payload, next_at)
        VALUES ('{id}', '{id}.{id}', '{{}}{padding}', 0);
        ROLLBACK"#
    );

    let mut connection = connector.connect_once().await?;
    let inserts = connection.execute(sqlx::raw_sql(AssertSqlSafe(trial)));
    let result = within(STATEMENT_MAX, inserts).await;
    let _dropped_anyway = within(STATEMENT_MAX, connection.close()).await;
    result.map(drop)
}
