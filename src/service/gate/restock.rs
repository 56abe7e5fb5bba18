//! Releases reservations and corrects stock counts, with `lua/restock.lua`.

use std::sync::LazyLock;
use std::time::Instant;

use redis::{RedisResult, Script};

use super::{Gate, ORPHAN_AGE_MS, field, log_failure};
use crate::domain::activity::Sku;
use crate::domain::order::{NewOrder, Order};

/// Releasing this many orders in one call blocks Redis for less than a millisecond.
pub(super) const BATCH_SIZE: usize = 100;

static SCRIPT: LazyLock<Script> = LazyLock::new(|| Script::new(include_str!("../lua/restock.lua")));
static ADOPT: LazyLock<Script> = LazyLock::new(|| Script::new(include_str!("../lua/adopt.lua")));

/// A compare-and-set of one SKU's count.
pub(super) struct CountUpdate {
    pub sku: Sku,
    pub expected_count: Option<i64>,
    pub expected_version: Option<i64>,
    pub new_count: NewCount,
    /// All units that operators had added when the database was read.
    pub added: i64,
}

#[derive(Clone, Copy)]
pub(super) enum NewCount {
    Exactly(i64),
    /// This keeps the reservations that were made since the count was read.
    LowerBy(i64),
}

impl NewCount {
    pub(crate) fn applied_to(self, previous: Option<i64>) -> i64 {
        match self {
            Self::Exactly(count) => count,
            Self::LowerBy(excess) => (previous.unwrap_or_default() - excess).max(0),
        }
    }
}

pub(super) enum UpdateResult {
    Applied {
        previous: Option<i64>,
    },
    /// The count has changed since it was read, or has only received added units.
    Skipped,
}

impl Gate {
    /// Tells the gate of live orders that it has not admitted, so that [`Self::ended`] returns their units.
    /// Failures are logged and left to reconciliation.
    pub(crate) async fn adopt(&self, orders: &[&Order]) {
        if orders.is_empty() {
            return;
        }
        let mut call = ADOPT.prepare_invoke();
        call.key(&self.left).key(&self.buyers);
        for order in orders {
            call.arg(order.user_id.as_ref())
                .arg(order.id.purchase.to_string());
        }
        if let Err(error) = call.invoke_async::<()>(&mut self.redis.clone()).await {
            log_failure(&error);
        }
    }

    /// Returns the units of refused or closed orders, once each, and lets their users buy again.
    /// Failures are logged and left to reconciliation.
    pub async fn ended(&self, orders: &[NewOrder]) {
        for batch in orders.chunks(BATCH_SIZE) {
            if let Err(error) = self.restock(&[], batch).await {
                return log_failure(&error);
            }
        }
    }

    /// Releases a reservation that was requested at `requested_at`, unless a job may already be
    /// booking it as abandoned. Returns whether it is certain that no job will book it.
    pub async fn withdraw(&self, order: &NewOrder, requested_at: Instant) -> bool {
        let is_recent = || (requested_at.elapsed().as_millis() as i64) < ORPHAN_AGE_MS;
        if !is_recent() {
            return false;
        }
        let released = self.restock(&[], std::slice::from_ref(order)).await;
        released.inspect_err(log_failure).is_ok() && is_recent()
    }

    /// Applies `updates` and releases `ended` atomically. A new count must already include the
    /// released units.
    pub(super) async fn restock(
        &self,
        updates: &[CountUpdate],
        ended: &[NewOrder],
    ) -> RedisResult<Vec<UpdateResult>> {
        let mut call = SCRIPT.prepare_invoke();
        call.key(&self.left).key(&self.holds).key(&self.buyers);
        call.arg(updates.len());
        for update in updates {
            call.arg(&*field::count(&update.sku))
                .arg(number_or_empty(update.expected_count))
                .arg(number_or_empty(update.expected_version))
                .arg(match update.new_count {
                    NewCount::Exactly(count) => count,
                    NewCount::LowerBy(excess) => -excess,
                })
                .arg(update.added);
        }
        for order in ended {
            call.arg(order.id.purchase.to_string())
                .arg(order.user.as_ref())
                .arg(order.lines.len());
            for line in &order.lines {
                call.arg(&*field::count(&line.sku)).arg(line.quantity);
            }
        }

        let replies: Vec<Option<String>> = call.invoke_async(&mut self.redis.clone()).await?;
        let results = replies.into_iter().map(|reply| match reply {
            Some(previous) => UpdateResult::Applied {
                previous: previous.parse().ok(),
            },
            None => UpdateResult::Skipped,
        });
        Ok(results.collect())
    }
}

fn number_or_empty(number: Option<i64>) -> String {
    number.map(|number| number.to_string()).unwrap_or_default()
}
