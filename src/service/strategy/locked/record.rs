//! The records of the lock journal, which the service writes and the harness reads.

use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LockStep {
    pub name: String,
    /// Another one each time the lock is asked for.
    pub owner: String,
    pub step: Step,
}

/// Deadlines are times as those of events.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Step {
    /// A service has called `acquire`, which has to return by then. The owner is the call.
    Called {
        answer_by: u64,
    },
    /// That call has returned, with the lock or without it.
    Returned,
    /// The server is about to be asked.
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
    /// The server is asked to release it next.
    Released,
}

pub fn now() -> u64 {
    let now = clock_gettime(ClockId::Monotonic);
    now.tv_sec as u64 * 1_000_000_000 + now.tv_nsec as u64
}
