//! `db-advisory`: the database's own named lock (`pg_advisory_xact_lock`, `GET_LOCK`) around read, check and write.
//! Lock and stock are one server and one connection, so a holder cannot outlive its lock.

use async_trait::async_trait;

use super::{Applied, Strategy};
use crate::domain::activity::Activity;
use crate::domain::error::Refusal;
use crate::domain::order::Change;
use crate::service::store::Store;

#[derive(Debug)]
pub struct Advisory;

#[async_trait]
impl Strategy for Advisory {
    async fn apply(&self, store: &Store, activity: &Activity, change: &Change<'_>) -> Applied {
        let mut tx = store.begin().await?;
        tx.advisory_lock(activity.id).await?;
        // After the lock: what was read earlier may have been sold since.
        let stock = tx.stock(activity.id).await?;
        let written = tx.write(activity, change, &stock).await?;
        for (sku, units) in &written.units {
            if !tx
                .set_stock(activity.id, sku, stock.left_of(sku) + units)
                .await?
            {
                return Err(Refusal::Conflict);
            }
        }
        tx.commit().await?;
        Ok(written.orders)
    }
}
