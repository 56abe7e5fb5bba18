//! The stock of the Lua front: a set in Redis of the users who hold a unit of a SKU.
//!
//! A user's second purchase finds them in the set, and takes no second unit.

use std::fmt::Display;

use flashlock_lab::LabError;
use flashlock_service::domain::activity::Activity;
use flashlock_service::domain::error::Refusal;
use flashlock_service::domain::order::{NewOrder, Order};
use flashlock_service::gate::Redis;
use redis::{AsyncCommands, cmd};
use uuid::Uuid;

use crate::final_state;
use crate::record::Record;
use crate::services::sku_name;

/// The arguments are the user and the total stock. The key outlasts any trial.
const ADD_IF_IN_STOCK: &str = "
    if redis.call('SISMEMBER', KEYS[1], ARGV[1]) == 1 then return 1 end
    if redis.call('SCARD', KEYS[1]) >= tonumber(ARGV[2]) then return 0 end
    redis.call('SADD', KEYS[1], ARGV[1])
    return redis.call('EXPIRE', KEYS[1], 3600)";

fn key(activity: Uuid, sku: impl Display) -> String {
    format!("flashlock:ordinary:{activity}:{sku}")
}

/// Gives a unit to the user of `order`, or fails with [`Refusal::SoldOut`].
pub(super) async fn add(
    mut redis: Redis,
    activity: &Activity,
    order: &NewOrder,
) -> Result<(), Refusal> {
    let sku = order.lines[0].sku.clone();
    let line = activity.skus.iter().find(|line| line.sku == sku);
    let total = line.map_or(0, |line| line.stock);
    let has_unit: bool = cmd("EVAL")
        .arg((ADD_IF_IN_STOCK, 1, key(activity.id, &sku)))
        .arg((order.user.to_string(), total))
        .query_async(&mut redis)
        .await?;
    has_unit
        .then_some(())
        .ok_or(Refusal::SoldOut { sku, left: 0 })
}

pub(super) async fn remove(mut redis: Redis, order: &Order) -> Result<(), Refusal> {
    let key = key(order.activity_id, &order.lines[0].sku);
    Ok(redis.srem(key, order.user_id.to_string()).await?)
}

/// Copies the stock from Redis to the database, where the checks read it.
pub(crate) async fn write_stock_back(
    record: &Record,
    redis_url: &str,
    database_url: &str,
) -> Result<(), LabError> {
    let activity = record.activity;
    let mut redis = final_state::connect(redis_url)?;
    let mut updates = String::new();
    for sku in (0..record.trial.load.skus.max(1).into()).map(sku_name) {
        let buyers = redis.scard(key(activity, &sku)).await;
        let buyers: i64 = buyers.map_err(LabError::other)?;
        updates += &format!(
            "UPDATE activity_sku SET available = total - {buyers} \
             WHERE activity_id = '{activity}' AND sku = '{sku}';"
        );
    }
    final_state::execute(database_url, updates).await
}
