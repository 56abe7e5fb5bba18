//! What a rehearsal needs besides the code of a real sale: it raises no alarms, and its orders are deleted.

use uuid::Uuid;

use super::{App, lock};
use crate::domain::error::Refusal;

impl App {
    /// Returns whether an activity that a request or a job is working on is a rehearsal.
    pub(super) fn is_rehearsal(&self, id: Uuid) -> bool {
        lock(&self.watched_rehearsals).contains(&id)
            || self.peek_sale(id).is_some_and(|it| it.activity.rehearsal)
    }

    /// Deletes a batch of the orders of each rehearsal that ended a day ago, after its results have been stored.
    /// Returns whether more may remain.
    pub(super) async fn purge_rehearsals(&self) -> Result<bool, Refusal> {
        let expired = self.store.expired_rehearsals().await?;
        for &id in &expired {
            self.keep_results(id).await?;
            self.store.delete_rehearsed_orders(id).await?;
        }
        Ok(!expired.is_empty())
    }
}
