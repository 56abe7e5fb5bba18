//! `db-buckets`: segmented stock. Each SKU has several rows, and `SKIP LOCKED` picks a free one, so
//! that transactions commit in parallel instead of queueing for one row.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use uuid::Uuid;

use super::{Applied, Strategy};
use crate::domain::activity::Activity;
use crate::domain::order::Change;
use crate::store::{Session, Stock, StockWrite, StoreError};
use crate::tally::count_conflict;

/// Summing the buckets is costly, so attempts on one bucket reuse a sum for this long. Their write
/// checks the count and the sale's state itself.
const SUM_AGE_MAX: Duration = Duration::from_millis(50);

/// Sells from stock that is spread over several rows.
#[derive(Debug, Default)]
pub(super) struct Buckets(Mutex<Option<LastRead>>);

#[derive(Debug, Clone)]
struct LastRead {
    activity: Uuid,
    stock: Stock,
    received_at: Instant,
}

#[async_trait]
impl Strategy for Buckets {
    async fn apply(
        &self,
        session: &Session<'_>,
        activity: &Activity,
        change: &Change<'_>,
    ) -> Applied {
        let recent = self.recent_stock(session, activity.id).await?;
        if suits_one_bucket(activity, change, &recent) {
            match session
                .apply(activity, change, &recent, StockWrite::OneBucket)
                .await
            {
                // That bucket was too small, but all of them together may be enough.
                Err(StoreError::Conflict) => count_conflict(),
                applied => return applied,
            }
        }

        // Only a fresh sum of the committed counts can show that a SKU is sold out. `SKIP LOCKED`
        // cannot, because the transaction that holds a skipped bucket may roll back.
        let stock = session.stock(activity.id).await?;
        session
            .apply(activity, change, &stock, StockWrite::AllBuckets)
            .await
    }
}

impl Buckets {
    async fn recent_stock(
        &self,
        session: &Session<'_>,
        activity: Uuid,
    ) -> Result<Stock, StoreError> {
        let last_read = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(mut last) = last_read().clone()
            && last.activity == activity
            && last.stock.asked_at.elapsed() < SUM_AGE_MAX
        {
            last.stock.now += Duration::from_millis(last.received_at.elapsed().as_millis() as u64);
            return Ok(last.stock);
        }

        let stock = session.stock(activity).await?;
        *last_read() = Some(LastRead {
            activity,
            stock: stock.clone(),
            received_at: Instant::now(),
        });
        Ok(stock)
    }
}

/// Returns whether the change closes orders, or books no more than an average bucket holds.
fn suits_one_bucket(activity: &Activity, change: &Change<'_>, stock: &Stock) -> bool {
    let Change::Book(purchases) = change else {
        return matches!(change, Change::Close(..));
    };
    let fits = |sku| {
        let lines = purchases.iter().flat_map(|purchase| &purchase.lines);
        let units: i64 = lines
            .filter(|line| &line.sku == sku)
            .map(|line| line.quantity)
            .sum();
        units * activity.bucket_count() <= stock.left_of(sku)
    };
    stock.check_open().is_ok() && change.skus().into_iter().all(fits)
}
