//! `db-for-update`: `SELECT … FOR UPDATE`, then check and write, in one transaction. The rows stay
//! locked from the read to the commit, so buyers queue in the database.

use async_trait::async_trait;

use super::{Applied, Strategy};
use crate::domain::activity::Activity;
use crate::domain::order::Change;
use crate::store::{Session, StockWrite};
use crate::tally::{time_lock_hold, time_lock_wait};

/// Sells under row locks (pessimistic locking).
#[derive(Debug)]
pub struct ForUpdate;

#[async_trait]
impl Strategy for ForUpdate {
    async fn apply(
        &self,
        session: &Session<'_>,
        activity: &Activity,
        change: &Change<'_>,
    ) -> Applied {
        let mut tx = session.begin().await?;
        let stock = time_lock_wait(activity.strategy, tx.stock_for_update(activity.id)).await?;

        let write = tx.apply_and_commit(activity, change, &stock, StockWrite::Absolute);
        time_lock_hold(activity.strategy, write).await
    }
}
