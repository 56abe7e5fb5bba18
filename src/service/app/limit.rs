//! The limits of one sale, which answer with 429.

pub(super) mod concurrency;
pub(super) mod rate;
