//! Optimistic locking as it is usually first written: read the version, write if it is unchanged,
//! and otherwise tell the client to try again. Nothing limits the number of contenders.

use crate::domain::activity::Activity;
use crate::domain::order::Change;
use crate::store::{Session, StoreError};
use crate::strategy::Applied;

pub(super) async fn book(
    session: &Session<'_>,
    activity: &Activity,
    change: &Change<'_>,
) -> Applied {
    let stock = session.stock(activity.id).await?;

    let mut tx = session.begin().await?;
    let written = tx.write(activity, change, &stock).await?;
    for (sku, delta) in &written.units {
        let read = stock.skus.get(sku).ok_or(StoreError::Internal)?;
        if !tx
            .set_stock_at(activity.id, sku, read.left + delta, read.version)
            .await?
        {
            return Err(StoreError::Conflict);
        }
    }
    tx.commit().await?;
    Ok(written.verdicts)
}
