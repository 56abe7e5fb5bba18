//! `db-version`: optimistic locking. It reads without a lock, writes with `WHERE version = ?`, and
//! retries after a conflict.

use std::time::Duration;

use async_trait::async_trait;

use super::{Applied, Strategy};
use crate::domain::activity::Activity;
use crate::domain::order::Change;
use crate::store::{Session, StoreError};
use crate::tally::count_conflict;

/// With random backoff, this is enough for a few dozen concurrent transactions.
const ATTEMPTS_MAX: u64 = 16;

/// Sells with a version check (optimistic locking).
#[derive(Debug)]
pub struct Version;

#[async_trait]
impl Strategy for Version {
    async fn apply(
        &self,
        session: &Session<'_>,
        activity: &Activity,
        change: &Change<'_>,
    ) -> Applied {
        let stock = session.stock(activity.id).await?;
        let mut tx = session.begin().await?;

        let written = tx.write(activity, change, &stock).await?;
        for (sku, delta) in &written.units {
            // Reading just before the write keeps conflicts rare. A retry keeps the inserted
            // orders.
            for attempt in 1.. {
                let (left, version) = tx.stock_version(activity.id, sku).await?;
                if left + delta < 0 || attempt == ATTEMPTS_MAX {
                    return Err(StoreError::Conflict);
                }
                if tx
                    .set_stock_at(activity.id, sku, left + delta, version)
                    .await?
                {
                    break;
                }
                count_conflict();
                tokio::time::sleep(Duration::from_millis(rand::random_range(0..=attempt))).await;
            }
        }

        tx.commit().await?;
        Ok(written.verdicts)
    }
}
