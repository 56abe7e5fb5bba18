//! Lets a comparison pause the holder of the ordinary Redis lock between its read and its update.
//!
//! A key in Redis announces that moment. A library's process announces it in its reports instead.

use std::time::Duration;

use flashlock_lab::LabError;
use flashlock_service::domain::error::Refusal;
use flashlock_service::gate::Redis;
use redis::AsyncCommands;
use uuid::Uuid;

use crate::final_state;

/// The comparison pauses the process of this buyer between the read and the update of the stock.
pub const PAUSED_BUYER: &str = "paused";
/// That buyer waits for this time, within which the pause must begin.
pub(super) const PAUSE_WAIT: Duration = Duration::from_secs(3);
/// The key outlasts any trial.
const KEY_LIFETIME_S: u64 = 3600;

fn key(activity: Uuid) -> String {
    format!("flashlock:before-write:{activity}")
}

/// Tells the comparison that [`PAUSED_BUYER`] is about to write.
pub(super) async fn announce_write(mut redis: Redis, activity: Uuid) -> Result<(), Refusal> {
    Ok(redis.set_ex(key(activity), 1, KEY_LIFETIME_S).await?)
}

/// Returns whether [`PAUSED_BUYER`] has read the stock of `activity` under the lock.
pub async fn is_before_write(redis_url: &str, activity: Uuid) -> Result<bool, LabError> {
    let mut redis = final_state::connect(redis_url)?;
    redis.exists(key(activity)).await.map_err(LabError::other)
}
