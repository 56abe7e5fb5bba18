//! The ways in which a request to Kafka can fail.

use std::fmt::Display;
use std::time::Duration;

use kafka_protocol::ResponseError;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum KafkaError {
    #[error("{0}")]
    Unavailable(String),
    #[error("{0} has not yet responded to an earlier request")]
    Busy(String),
    #[error("a quota is exceeded, and the broker accepts no events for a while")]
    Throttled(Duration),
    #[error("the topic does not exist, or this user may not describe it")]
    NoTopic,
    #[error("it has no leader")]
    NoLeader,
    #[error("the broker refused: {0}")]
    Refused(ResponseError),
}

impl KafkaError {
    pub(super) fn unavailable(address: &str, cause: impl Display) -> Self {
        Self::Unavailable(format!("{address}: {cause}"))
    }

    /// Returns whether the remedy is to send fewer events at a time.
    pub(super) fn needs_less_load(&self) -> bool {
        matches!(
            self,
            Self::Throttled(_)
                | Self::Refused(ResponseError::MessageTooLarge | ResponseError::RecordListTooLarge)
        )
    }
}
