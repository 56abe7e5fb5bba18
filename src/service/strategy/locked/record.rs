//! The records of the lock journal, which the service writes and the harness reads.

use serde::{Deserialize, Serialize};

/// One event in the life of a lock.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LockStep {
    pub name: String,
    /// A new id for each attempt to acquire the lock.
    pub owner: String,
    pub step: Step,
}

/// What happened to a lock. Deadlines use the monotonic clock, in nanoseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Step {
    /// The service called `acquire`, which must return before `answer_by`.
    Called {
        answer_by: u64,
    },
    /// The `acquire` call returned, successfully or not.
    Returned,
    /// The request to the lock server is about to be sent.
    Asked,
    Granted {
        token: Option<i64>,
        valid_until: u64,
    },
    Renewed {
        valid_until: u64,
    },
    /// The lease ended before it was released.
    Lost,
    /// The release is about to be sent.
    Released,
}
