//! Asks the database how many transactions wait for the stock.

use std::time::Duration;

use flashlock_lab::LabError;
use sqlx::{AnyPool, Row};
use tokio::time::sleep;

const POSTGRES_BLOCKED: &str = "SELECT COUNT(*) FROM pg_stat_activity
    WHERE pg_blocking_pids(pid) <> '{}' AND query SIMILAR TO '%(activity_sku|_bucket|advisory)%'";
const MYSQL_BLOCKED: &str = "SELECT COUNT(*) +
        (SELECT COUNT(*) FROM information_schema.processlist WHERE state = 'User lock')
    FROM information_schema.innodb_trx
    WHERE trx_state = 'LOCK WAIT' AND (trx_query LIKE '%activity_sku%' OR trx_query LIKE '%_bucket%')";
/// InnoDB refreshes its table of transactions only if nobody has read it for 100 ms.
const INNODB_CACHE_IDLE: Duration = Duration::from_millis(110);

/// Counts the transactions that wait for a stock row or an advisory lock.
pub async fn blocked_transactions(sql: &AnyPool, is_postgres: bool) -> Result<i64, LabError> {
    let query = if is_postgres {
        POSTGRES_BLOCKED
    } else {
        sleep(INNODB_CACHE_IDLE).await;
        MYSQL_BLOCKED
    };
    let row = sqlx::query(query).fetch_one(sql).await;
    row.and_then(|row| row.try_get(0)).map_err(LabError::other)
}
