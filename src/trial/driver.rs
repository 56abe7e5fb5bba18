//! Sends the requests of buyers, for every load of a trial.

mod retry;

pub use self::retry::{Backoff, GiveUp, Retry, Retryable, deadline};
