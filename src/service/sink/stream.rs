//! Appends events to a Redis stream.

use async_trait::async_trait;
use redis::AsyncCommands;
use redis::streams::StreamMaxlen;

use super::{SendError, Sink};
use crate::service::gate::Redis;
use crate::service::store::Event;

pub(crate) const STREAM: &str = "flashlock:events";
/// The memory that Redis 7 needs for the event of an order with one line.
pub(crate) const STREAM_ENTRY_BYTES: u64 = 520;
/// Appends are pipelined on one connection. The window must exceed what is booked during one cycle
/// of leasing, sending and deleting events, or delivery falls behind.
const CONCURRENCY_MAX: usize = 2048;

#[derive(Debug)]
pub(super) struct RedisStream {
    pub redis: Redis,
    pub entries_max: u64,
}

#[async_trait]
impl Sink for RedisStream {
    async fn send(&self, event: &Event) -> Result<(), SendError> {
        let entry = [("id", &event.id.to_string()), ("payload", &event.payload)];
        let limit = StreamMaxlen::Approx(self.entries_max as usize);
        self.redis
            .clone()
            .xadd_maxlen(STREAM, limit, "*", &entry)
            .await
            .map_err(SendError::unreachable)
    }

    fn concurrency_max(&self) -> usize {
        CONCURRENCY_MAX
    }
}
