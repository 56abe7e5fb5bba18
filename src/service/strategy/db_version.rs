//! `db-version`: read without a lock, write `WHERE version = :read`, and try again when another was faster
//! (optimistic locking).

use std::time::Duration;

use async_trait::async_trait;

use super::{Applied, Strategy};
use crate::domain::activity::Activity;
use crate::domain::error::Refusal;
use crate::domain::order::Change;
use crate::service::store::Store;

/// With random pauses in between, this outlasts a crowd of a few dozen transactions.
const TRIES_MAX: u64 = 16;

#[derive(Debug)]
pub struct Version;

#[async_trait]
impl Strategy for Version {
    async fn apply(&self, store: &Store, activity: &Activity, change: &Change<'_>) -> Applied {
        let stock = store.stock(activity.id).await?;
        let mut tx = store.begin().await?;
        let written = tx.write(activity, change, &stock).await?;
        for (sku, units) in &written.units {
            // Read as late as can be, and again when another was faster: the orders stay written.
            for attempt in 1.. {
                let (left, version) = tx.stock_version(activity.id, sku).await?;
                if left + units < 0 || attempt == TRIES_MAX {
                    return Err(Refusal::Conflict);
                }
                if tx
                    .set_stock_at(activity.id, sku, left + units, version)
                    .await?
                {
                    break;
                }
                tokio::time::sleep(Duration::from_millis(rand::random_range(0..=attempt))).await;
            }
        }
        tx.commit().await?;
        Ok(written.orders)
    }
}
