//! `db-conditional-update`: `UPDATE … SET available = available - n WHERE available >= n`. The
//! check and the write are one statement, so no lock is held before it.

use async_trait::async_trait;

use super::{Applied, Strategy};
use crate::domain::activity::Activity;
use crate::domain::error::Refusal;
use crate::domain::order::Change;
use crate::service::store::Store;

/// Sells with a conditional UPDATE.
#[derive(Debug)]
pub struct ConditionalUpdate;

#[async_trait]
impl Strategy for ConditionalUpdate {
    async fn apply(&self, store: &Store, activity: &Activity, change: &Change<'_>) -> Applied {
        let stock = store.stock(activity.id).await?;
        let mut tx = store.begin().await?;

        let written = tx.write(activity, change, &stock).await?;
        // The contended stock rows are updated last, to hold their locks as briefly as possible.
        for (sku, delta) in &written.units {
            if !tx.add_stock(activity.id, sku, *delta).await? {
                return Err(Refusal::Conflict);
            }
        }

        tx.commit().await?;
        Ok(written.orders)
    }
}
