//! The reasons for which a request receives `busy`.

use serde::Serialize;

/// Why a request had no effect and has to be retried.
///
/// The name is the problem's `cause`, and the message its `detail`.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    thiserror::Error,
    Serialize,
    strum::IntoStaticStr,
    strum::VariantArray,
)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum BusyCause {
    #[error("there are too many concurrent requests; retry the same request")]
    RequestLimit,
    #[error("the queue is full, because requests arrive faster than they complete; retry later")]
    QueueFull,
    #[error("the request waited too long behind earlier ones; retry the same request")]
    QueueWait,
    #[error("no connection to the database became free in time; retry the same request")]
    ConnectionWait,
    #[error("a lock was not granted in time; retry the same request")]
    LockWait,
    #[error("the database did not respond in time; retry the same request")]
    SlowDatabase,
    #[error(
        "too many orders wait to be booked or compete for the stock, or Redis is out of memory; \
         retry the same request"
    )]
    GateFull,
    #[error(
        "Redis does not admit buyers, because the activity's strategy is being changed, its copy \
         of the activity is out of date or its clock is ahead; retry the same request"
    )]
    GateOutdated,
    #[error("the user's previous order is still being released; retry the same request")]
    EarlierOrder,
    #[error("the activity has just been changed; retry the same request")]
    ActivityChanged,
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
    #[error("the request repeatedly conflicted with other writes; retry the same request")]
    Conflicts,
}

impl BusyCause {
    /// The causes that a purchase can have.
    pub(crate) const OF_PURCHASES: [Self; 10] = [
        Self::RequestLimit,
        Self::QueueFull,
        Self::QueueWait,
        Self::ConnectionWait,
        Self::LockWait,
        Self::SlowDatabase,
        Self::GateFull,
        Self::GateOutdated,
        Self::EarlierOrder,
        Self::ActivityChanged,
    ];

    pub(crate) fn name(self) -> &'static str {
        self.into()
    }
}
