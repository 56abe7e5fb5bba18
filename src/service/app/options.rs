//! The options of the queues in which purchases wait.

use std::time::Duration;

use crate::app::batch::WAIT_MAX;

const WAIT_MAX_MS: u64 = WAIT_MAX.as_millis() as u64;

/// The options of sync and async booking.
#[derive(Debug, Clone, Copy, clap::Args)]
pub(crate) struct QueueOptions {
    /// How long a purchase may wait in its queue before it receives 503, from 100 to 5000. Set it at
    /// least 2000 below your callers' timeout.
    #[arg(help_heading = "Overload", long, env = "FLASHLOCK_QUEUE_WAIT_MS")]
    #[arg(value_name = "MS", default_value_t = Self::default().queue_wait_ms)]
    #[arg(value_parser = clap::value_parser!(u64).range(100..=WAIT_MAX_MS))]
    pub queue_wait_ms: u64,
    /// The most accepted orders per activity that may wait to be booked. Further buyers receive
    /// 503.
    #[arg(help_heading = "Async booking", long, env = "FLASHLOCK_BACKLOG_MAX")]
    #[arg(value_name = "N", default_value_t = Self::default().backlog_max)]
    #[arg(value_parser = clap::value_parser!(i64).range(1..=100_000_000))]
    pub backlog_max: i64,
    /// How many Redis replicas must have an order before its buyer receives 202, or an event before it
    /// leaves the outbox for the stream [default: those that are online, and at least one if the master
    /// has had one]
    #[arg(help_heading = "Async booking", long, env = "FLASHLOCK_QUEUE_REPLICAS")]
    #[arg(value_name = "N")]
    pub queue_replicas: Option<u8>,
}

impl Default for QueueOptions {
    fn default() -> Self {
        Self {
            queue_wait_ms: WAIT_MAX_MS,
            backlog_max: 1_000_000,
            queue_replicas: None,
        }
    }
}

impl QueueOptions {
    pub(in crate::app) fn queue_wait(&self) -> Duration {
        Duration::from_millis(self.queue_wait_ms)
    }
}
