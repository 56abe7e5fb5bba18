//! `db-conditional-update`: an `UPDATE` that subtracts `n` only if `available >= n`. The check and
//! the write are one statement, so no lock is held before it.

use async_trait::async_trait;

use super::{Applied, Strategy};
use crate::domain::activity::Activity;
use crate::domain::order::Change;
use crate::store::{Session, StockWrite};

/// Sells with a conditional UPDATE.
#[derive(Debug)]
pub struct ConditionalUpdate;

#[async_trait]
impl Strategy for ConditionalUpdate {
    async fn apply(
        &self,
        session: &Session<'_>,
        activity: &Activity,
        change: &Change<'_>,
    ) -> Applied {
        // This read only selects the purchases to attempt. It may be stale by the time of the
        // write, which then fails its condition and books nothing.
        let stock = session.stock(activity.id).await?;
        session
            .apply(activity, change, &stock, StockWrite::Conditional)
            .await
    }
}
