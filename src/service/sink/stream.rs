//! Appends events to a Redis stream.

use async_trait::async_trait;
use redis::AsyncCommands;
use redis::streams::StreamMaxlen;

use super::{SendError, Sink};
use crate::service::gate::Redis;
use crate::service::store::Event;

const STREAM: &str = "flashlock:events";
const RETAINED_ENTRIES: StreamMaxlen = StreamMaxlen::Approx(1_000_000);
/// Appends are pipelined on one connection. The window must exceed what is booked during one cycle
/// of leasing, sending and deleting events, or delivery falls behind.
const CONCURRENCY_MAX: usize = 2048;

#[derive(Debug)]
pub(super) struct RedisStream(pub Redis);

#[async_trait]
impl Sink for RedisStream {
    async fn send(&self, event: &Event) -> Result<(), SendError> {
        let entry = [("id", &event.id.to_string()), ("payload", &event.payload)];
        self.0
            .clone()
            .xadd_maxlen(STREAM, RETAINED_ENTRIES, "*", &entry)
            .await
            .map_err(SendError::unreachable)
    }

    fn concurrency_max(&self) -> usize {
        CONCURRENCY_MAX
    }
}
