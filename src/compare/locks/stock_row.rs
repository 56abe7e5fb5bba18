//! Keeps a buyer inside its critical section, by locking the stock row that it is about to update.

use std::time::Duration;

use flashlock_lab::LabError;
use flashlock_trial::final_state::driver_url;
use flashlock_trial::record::Record;
use flashlock_trial::services::sku_name;
use flashlock_trial::testbed::Testbed;
use sqlx::any::AnyPoolOptions;
use sqlx::{Any, AnyPool, AssertSqlSafe, Transaction};

/// A fault must be injected within this time, because the update gives up after three seconds.
pub(super) const BLOCK_TIME_MAX: Duration = Duration::from_secs(2);

/// The row or rows that have the stock of a trial's first SKU.
pub(super) struct StockRow {
    locking_read: String,
}

impl StockRow {
    pub(super) fn of(record: &Record) -> Self {
        let table = if record.trial.has_several_stock_rows() {
            "stock_bucket"
        } else {
            "activity_sku"
        };
        let activity = record.activity;
        let sku = sku_name(0);
        Self {
            locking_read: format!(
                "SELECT 1 FROM {table} WHERE activity_id = '{activity}' AND sku = '{sku}' FOR UPDATE"
            ),
        }
    }
}

/// Returns a pool with one connection for [`lock`], and one to observe its effect.
pub(super) async fn connect(testbed: &Testbed) -> Result<AnyPool, LabError> {
    let url = driver_url(&testbed.servers.database_url())?;
    let pool = AnyPoolOptions::new().max_connections(2).connect(&url).await;
    pool.map_err(LabError::other)
}

/// Locks `rows` until the returned transaction ends.
pub(super) async fn lock(
    pool: &AnyPool,
    rows: impl IntoIterator<Item = &StockRow>,
) -> Result<Transaction<'static, Any>, LabError> {
    let mut transaction = pool.begin().await.map_err(LabError::other)?;
    for row in rows {
        let read = sqlx::raw_sql(AssertSqlSafe(row.locking_read.clone()));
        let locked = read.execute(&mut *transaction).await;
        locked.map_err(LabError::other)?;
    }
    Ok(transaction)
}
