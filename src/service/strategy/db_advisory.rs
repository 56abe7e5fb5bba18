//! `db-advisory`: an advisory lock (`pg_advisory_xact_lock` or `GET_LOCK`) surrounds the read,
//! check and write. The lock and the write use the same connection, so a holder cannot outlive its
//! lock.

use async_trait::async_trait;

use super::{Applied, Strategy};
use crate::domain::activity::Activity;
use crate::domain::order::Change;
use crate::store::{Session, StockWrite};
use crate::tally::{time_lock_hold, time_lock_wait};

/// Sells under an advisory lock.
#[derive(Debug)]
pub(crate) struct Advisory;

#[async_trait]
impl Strategy for Advisory {
    async fn apply(
        &self,
        session: &Session<'_>,
        activity: &Activity,
        change: &Change<'_>,
    ) -> Applied {
        let mut tx = session.begin().await?;
        time_lock_wait(activity.strategy, tx.advisory_lock(activity.id)).await?;

        let critical_section = async {
            // The stock must be read after locking, or it could already be stale.
            let stock = tx.stock(activity.id).await?;
            tx.apply_and_commit(activity, change, &stock, StockWrite::Absolute)
                .await
        };
        time_lock_hold(activity.strategy, critical_section).await
    }
}
