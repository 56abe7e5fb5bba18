//! Books the backlog of async booking.

pub(super) mod backlogs;
pub(super) mod consumer;
mod unbooked;
