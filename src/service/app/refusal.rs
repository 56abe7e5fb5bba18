//! Translates the errors of the store and the gate into the refusals that callers receive.

use redis::RedisError;

use crate::domain::busy::BusyCause;
use crate::domain::error::Refusal;
use crate::gate::GateError;
use crate::store::{Outage, Rejection, StoreError};

impl From<StoreError> for Refusal {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Rejected(rejection) => rejection.into(),
            StoreError::Conflict => Self::Conflict,
            StoreError::TimedOut(cause) => Self::Busy { cause },
            StoreError::Unavailable(outage) => Self::Unavailable {
                server: outage.into(),
            },
            StoreError::MayHaveRun => Self::Unavailable {
                server: Outage::Database.into(),
            },
            StoreError::MayHaveCommitted => Self::OutcomeUnknown,
            StoreError::Internal => Self::Internal,
        }
    }
}

impl From<Rejection> for Refusal {
    fn from(rejection: Rejection) -> Self {
        match rejection {
            Rejection::NotFound(what) => Self::NotFound { what },
            Rejection::OrderNotFound => Self::OrderNotFound,
            Rejection::ActivityExists => Self::ActivityExists,
            Rejection::KeyReused => Self::IdempotencyKeyReused,
            Rejection::NotOpen { opens_at } => Self::ActivityNotOpen { opens_at },
            Rejection::Paused => Self::ActivityPaused,
            Rejection::Ended { closes_at } => Self::ActivityEnded { closes_at },
            Rejection::Changed => BusyCause::ActivityChanged.into(),
            Rejection::Invalid { field, why } => Self::InvalidRequest {
                why,
                pointer: field.map(|field| format!("/{field}")),
            },
        }
    }
}

impl From<GateError> for Refusal {
    fn from(error: GateError) -> Self {
        match error {
            GateError::OutOfMemory | GateError::MayHaveRun => Self::Unavailable { server: "Redis" },
            GateError::Store(error) => error.into(),
        }
    }
}

impl From<sqlx::Error> for Refusal {
    fn from(error: sqlx::Error) -> Self {
        StoreError::from(error).into()
    }
}

impl From<RedisError> for Refusal {
    fn from(error: RedisError) -> Self {
        GateError::from(error).into()
    }
}
