//! A counter in Redis is the only stock check, and the database books whatever it admits.

use std::slice::from_ref;
use std::sync::Arc;

use redis::{AsyncCommands, RedisResult, cmd};
use uuid::Uuid;

use crate::domain::activity::Activity;
use crate::domain::error::Refusal;
use crate::domain::order::{Change, NewOrder, Order, Verdict};
use crate::gate::Redis;
use crate::store::{Session, StoreError};
use crate::strategy::Applied;

const CHECK_AND_DECREMENT: &str = "
    if tonumber(redis.call('GET', KEYS[1]) or 0) < tonumber(ARGV[1]) then return 0 end
    redis.call('DECRBY', KEYS[1], ARGV[1])
    return 1";

/// Returns the key of an activity's counter, which must be set before the sale.
pub fn stock_key(activity: Uuid) -> String {
    format!("flashlock:control:{activity}:stock")
}

pub(super) struct Counter {
    pub redis: Redis,
    pub decrement: Decrement,
}

#[derive(Debug, Clone, Copy)]
pub(super) enum Decrement {
    TwoCommands,
    Script,
}

impl Counter {
    pub(super) async fn book(
        mut self,
        session: &Session<'_>,
        activity: &Activity,
        order: &Arc<NewOrder>,
    ) -> Result<Option<Order>, Refusal> {
        let key = stock_key(activity.id);
        if !self.take(&key, order.units()).await? {
            let sku = order.lines.first().ok_or(Refusal::Internal)?.sku.clone();
            return Err(Refusal::SoldOut { sku, left: 0 });
        }

        let booked = book_unchecked(session, activity, order).await;
        let may_be_booked = matches!(
            booked.as_deref(),
            Ok([Verdict::Written(_)]) | Err(StoreError::MayHaveCommitted)
        );
        if !may_be_booked {
            let _left: i64 = self.redis.incr(&key, order.units()).await?;
        }
        Ok(booked?.first().and_then(Verdict::order).cloned())
    }

    /// Takes `units` from the counter, or returns `false` if it has too few.
    async fn take(&mut self, key: &str, units: i64) -> RedisResult<bool> {
        match self.decrement {
            Decrement::TwoCommands => {
                let left: Option<i64> = self.redis.get(key).await?;
                if left.unwrap_or(0) < units {
                    return Ok(false);
                }
                // Until this arrives, other requests read the same count.
                let _left: i64 = self.redis.decr(key, units).await?;
                Ok(true)
            }
            Decrement::Script => {
                let arguments = (CHECK_AND_DECREMENT, 1, key, units);
                cmd("EVAL")
                    .arg(arguments)
                    .query_async(&mut self.redis)
                    .await
            }
        }
    }
}

/// Writes the order even if the database has no stock. Its count stops at zero.
async fn book_unchecked(
    session: &Session<'_>,
    activity: &Activity,
    order: &Arc<NewOrder>,
) -> Applied {
    let mut stock = session.stock(activity.id).await?;
    for units in stock.skus.values_mut() {
        units.left = i64::MAX;
    }

    let mut tx = session.begin().await?;
    let written = tx
        .write(activity, &Change::Book(from_ref(order)), &stock)
        .await?;
    for (sku, delta) in &written.units {
        let _had_stock = tx.add_stock(activity.id, sku, *delta).await?;
    }
    tx.commit().await?;
    Ok(written.verdicts)
}
