//! The causes of [`Refusal::Busy`].
//!
//! The released variant has no field, so a cause travels beside it. Without one, the detail of `Busy`
//! must hold for any wait that ran out: for other requests, a lock, a connection or a statement.

use super::error::Refusal;

/// Why a request has to be retried. The message is the problem's detail.
#[derive(Debug, Clone, Copy, thiserror::Error)]
pub(crate) enum BusyCause {
    #[error("there are too many concurrent requests; retry the same request")]
    RequestLimit,
    #[error(
        "the order is not booked yet, because it waits in the activity's queue; retry the same \
         request"
    )]
    OrderQueued,
    #[error(
        "the order is not booked yet, because the activity is paused; retry the same request \
         after it has been resumed"
    )]
    OrderPaused,
    #[error(
        "the order is not booked yet, because the database keeps refusing it; cancel it, or retry \
         after an operator has removed the cause"
    )]
    OrderStuck,
    #[error(
        "the order is not booked yet, because its purchase has not finished; retry the same request"
    )]
    OrderReserved,
    #[error("the order repeatedly conflicted with other writes; retry the same request")]
    Conflicts,
    #[error(
        "too many orders wait to be booked or compete for the stock, or Redis is out of memory; \
         retry the same request"
    )]
    GateFull,
    #[error(
        "Redis does not admit buyers, because its copy of the activity is out of date or its \
         clock is ahead; retry the same request"
    )]
    GateOutdated,
    #[error("the user's previous order is still being released; retry the same request")]
    EarlierOrder,
}

/// A refusal, with its cause if it is `Busy` and the cause is known.
#[derive(Debug)]
pub(crate) struct Explained {
    pub refusal: Refusal,
    pub cause: Option<BusyCause>,
}

impl Explained {
    /// Returns the RFC 9457 response body.
    pub fn problem(&self) -> String {
        match self.cause {
            Some(cause) => self.refusal.problem_with_detail(cause.to_string()),
            None => self.refusal.problem(),
        }
    }
}

impl From<Refusal> for Explained {
    fn from(refusal: Refusal) -> Self {
        Self {
            refusal,
            cause: None,
        }
    }
}

impl From<BusyCause> for Explained {
    fn from(cause: BusyCause) -> Self {
        Self {
            refusal: Refusal::Busy,
            cause: Some(cause),
        }
    }
}
