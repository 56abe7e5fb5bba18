//! `db-buckets`: segmented stock. Each SKU has several rows, and `SKIP LOCKED` picks a free one, so
//! that transactions commit in parallel instead of queueing for one row.

use async_trait::async_trait;

use super::{Applied, Strategy};
use crate::domain::activity::Activity;
use crate::domain::error::Refusal;
use crate::domain::order::Change;
use crate::service::store::{StockWrite, Store};

/// Sells from stock that is spread over several rows.
#[derive(Debug)]
pub(super) struct Buckets;

#[async_trait]
impl Strategy for Buckets {
    async fn apply(&self, store: &Store, activity: &Activity, change: &Change<'_>) -> Applied {
        // Only this sum of the committed counts can show that a SKU is sold out. `SKIP LOCKED`
        // cannot, because the transaction that holds a skipped bucket may roll back.
        let stock = store.stock(activity.id).await?;

        // Added stock is spread over all buckets, so that it does not become a hot row.
        if !matches!(change, Change::Correct(_) | Change::CorrectAll(_)) {
            match store
                .apply(activity, change, &stock, StockWrite::OneBucket)
                .await
            {
                // That bucket was too small, but all of them together may be enough.
                Err(Refusal::Conflict) => {}
                applied => return applied,
            }
        }
        store
            .apply(activity, change, &stock, StockWrite::AllBuckets)
            .await
    }
}
