//! The events of a timeline.

use serde::{Deserialize, Serialize};

/// An adapter process. Faults hit `A`, `B` is the next owner, and `C` tests whether the lock is free.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Process {
    A,
    /// A second owner in the process of A.
    A2,
    B,
    C,
}

impl Process {
    pub(crate) fn is_victim(self) -> bool {
        matches!(self, Self::A | Self::A2)
    }

    /// Returns the position of its adapter among those of a testbed.
    pub(crate) fn index(self) -> usize {
        match self {
            Self::A | Self::A2 => 0,
            Self::B => 1,
            Self::C => 2,
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Event {
    /// The time since the check began.
    pub at_ms: f64,
    pub process: Process,
    /// Whether the event concerns a lock other than the one that the check is about.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_other_lock: bool,
    #[serde(flatten)]
    pub action: Action,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "action", rename_all = "kebab-case")]
pub enum Action {
    Acquired {
        valid_until_ms: f64,
    },
    Refused {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        waited_ms: Option<u64>,
    },
    Releasing,
    Failed {
        error: String,
    },
    Sent {
        command: String,
    },
    RequestHeld {
        command: String,
    },
    ReplyHeld {
        command: String,
    },
    Disconnected,
    ConnectionsClosed,
    Paused,
    Resumed,
    Killed,
    IsHeld {
        held: bool,
    },
    LossReported,
    KeyOutlivedLease {
        key: String,
    },
    KeyWithoutExpiry {
        key: String,
    },
    Waiting,
    Cancelled,
    Extended {
        extended: bool,
    },
    RequestDropped,
    RequestRejected,
    ReplyDelivered,
    Delivered,
    ClockSet {
        offset_s: i64,
    },
    Partitioned {
        servers: Vec<usize>,
    },
    Recovered,
    ReplicationStalled,
    FailedOver,
    Deleted,
    LeaseMeasured {
        lease_s: f64,
    },
}
