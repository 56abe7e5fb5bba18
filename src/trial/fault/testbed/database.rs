//! The operations with which faults change and observe the database, in the SQL of each product.

use std::time::Duration;

use flashlock_lab::LabError;
use flashlock_lab::server::DatabaseKind;
use sqlx::any::AnyRow;
use sqlx::{AssertSqlSafe, Row};
use tokio::time::sleep;

use super::FaultTestbed;
use crate::testbed::blocked_transactions;

/// Locks the leases' rows until a renewal blocks on one, and then terminates that renewal's session.
const POSTGRES_END_RENEWAL: &str = "DO $$ BEGIN
        PERFORM FROM lock_lease FOR UPDATE;
        WHILE (SELECT COUNT(pg_terminate_backend(pid)) FROM pg_locks WHERE NOT granted) = 0 LOOP
            PERFORM pg_sleep(0.01);
        END LOOP;
    END $$";
const MYSQL_RENEWAL: &str = "SELECT CONCAT(id, '') FROM information_schema.processlist
    WHERE info LIKE 'UPDATE lock_lease%' LIMIT 1";
const POLL_INTERVAL: Duration = Duration::from_millis(10);

impl FaultTestbed {
    /// Runs a query that selects one text column and returns one line per row. `$1` is the
    /// activity's id.
    pub async fn ask(&self, sql: &'static str) -> Result<String, LabError> {
        let uses = sql.matches("$1").count();
        let (sql, parameters) = if self.is_postgres() {
            (sql.to_string(), uses.min(1))
        } else {
            (sql.replace("$1", "?"), uses)
        };
        let mut query = sqlx::query(AssertSqlSafe(sql));
        for _ in 0..parameters {
            query = query.bind(self.current.activity.to_string());
        }

        let rows = query.fetch_all(&self.sql).await.map_err(LabError::other)?;
        let lines: sqlx::Result<Vec<_>> = rows.iter().map(first_column).collect();
        Ok(lines.map_err(LabError::other)?.join("\n"))
    }

    /// Counts the transactions that wait for a stock row or an advisory lock.
    pub(crate) async fn blocked_transactions(&self) -> Result<i64, LabError> {
        blocked_transactions(&self.sql, self.is_postgres()).await
    }

    /// Returns a description that changes whenever the server starts.
    pub(crate) async fn describe_starts(&self) -> Result<String, LabError> {
        if self.is_postgres() {
            return self
                .ask("SELECT 'since ' || pg_postmaster_start_time()")
                .await;
        }
        let starts = self.database.log().matches("ready for connections").count();
        Ok(format!("{starts} starts"))
    }

    /// Returns the database's time in Unix seconds.
    pub(super) async fn database_clock(&self) -> Result<String, LabError> {
        self.ask(if self.is_postgres() {
            "SELECT EXTRACT(EPOCH FROM clock_timestamp())::bigint::text"
        } else {
            "SELECT CONCAT(UNIX_TIMESTAMP(), '')"
        })
        .await
    }

    /// Returns the setting that [`Self::set_commit_delay`] changes.
    pub(crate) async fn commit_delay(&self) -> Result<String, LabError> {
        let query = match self.product {
            DatabaseKind::Postgres | DatabaseKind::Sqlite => "SHOW commit_delay",
            DatabaseKind::Mariadb => "SELECT @@binlog_commit_wait_count",
            DatabaseKind::Mysql => "SELECT @@binlog_group_commit_sync_delay",
        };
        self.database.administer(query).await
    }

    /// Makes every commit wait for `delay`, as a server does to group it with others.
    pub(crate) async fn set_commit_delay(&self, delay: Duration) -> Result<(), LabError> {
        let delay_us = delay.as_micros();
        let statements = match self.product {
            DatabaseKind::Postgres | DatabaseKind::Sqlite => format!(
                "ALTER SYSTEM SET commit_siblings = 0; ALTER SYSTEM SET commit_delay = {delay_us};
                 SELECT pg_reload_conf()"
            ),
            // It waits for a group that is too large to fill, or for none.
            DatabaseKind::Mariadb => format!(
                "SET GLOBAL binlog_commit_wait_usec = {delay_us},
                     binlog_commit_wait_count = {delay_us}"
            ),
            DatabaseKind::Mysql => {
                format!("SET GLOBAL binlog_group_commit_sync_delay = {delay_us}")
            }
        };
        self.database.administer(&statements).await.map(drop)
    }

    /// Returns the server's own count of the sessions that an administrator has ended.
    pub(crate) async fn terminated_sessions(&self) -> Result<String, LabError> {
        if self.is_postgres() {
            let log = self.database.log();
            return Ok(log.matches("terminating connection").count().to_string());
        }
        let query = "SHOW GLOBAL STATUS LIKE 'Com_kill'";
        let row = self.database.administer(query).await?;
        Ok(row.trim_start_matches("Com_kill").to_string())
    }

    /// Blocks the next renewal of a lease in the database, and terminates its session.
    pub(crate) async fn terminate_next_renewal(&self) -> Result<(), LabError> {
        let mut blocker = self.sql.begin().await.map_err(LabError::other)?;
        if self.is_postgres() {
            let ending = sqlx::raw_sql(POSTGRES_END_RENEWAL).execute(&mut *blocker);
            ending.await.map_err(LabError::other)?;
        } else {
            let locking = sqlx::raw_sql("SELECT 1 FROM lock_lease FOR UPDATE");
            let locking = locking.execute(&mut *blocker);
            locking.await.map_err(LabError::other)?;

            let mut session = String::new();
            while session.is_empty() {
                sleep(POLL_INTERVAL).await;
                session = self.ask(MYSQL_RENEWAL).await?;
            }
            let kill = sqlx::raw_sql(AssertSqlSafe(format!("KILL {session}")));
            kill.execute(&self.sql).await.map_err(LabError::other)?;
        }
        blocker.rollback().await.map_err(LabError::other)
    }

    pub(super) fn is_postgres(&self) -> bool {
        self.product == DatabaseKind::Postgres
    }
}

/// Reads text, which MySQL may return as bytes.
fn first_column(row: &AnyRow) -> sqlx::Result<String> {
    row.try_get(0).or_else(|_is_binary| {
        let bytes: Vec<u8> = row.try_get(0)?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    })
}
