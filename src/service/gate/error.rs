//! The errors of the gate, classified by what the failed call did.

use redis::RedisError;

use crate::store::StoreError;

/// Why a call of the gate failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum GateError {
    /// Redis rejected the call because of `maxmemory`.
    #[error("Redis is out of memory")]
    OutOfMemory,
    /// Redis did not reply in time, or replied with another error. A script may have run in part.
    #[error("Redis is unavailable")]
    MayHaveRun,
    /// A reconciliation could not read the database, and has changed nothing.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl GateError {
    pub(crate) fn classify(error: &RedisError) -> Self {
        let replies = error.clone().into_server_errors();
        if replies.is_some_and(|errors| errors.iter().any(|(_, error)| error.code() == "OOM")) {
            Self::OutOfMemory
        } else {
            Self::MayHaveRun
        }
    }
}

/// Classifies an error, and logs it.
impl From<RedisError> for GateError {
    fn from(error: RedisError) -> Self {
        tracing::warn!(%error, "Redis is unavailable");
        Self::classify(&error)
    }
}
