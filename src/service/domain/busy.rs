//! The reasons for which a request receives `busy`.

/// Why a request has to be retried. The message is the problem's detail.
#[derive(Debug, Clone, Copy, thiserror::Error)]
pub enum BusyCause {
    /// A wait ran out: for other requests, a lock, a connection or a statement.
    #[error(
        "the service is overloaded, or is waiting for a lock or a slow server; retry the same \
         request"
    )]
    Timeout,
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
