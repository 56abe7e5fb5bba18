//! Mistakes that a comparison plants into the critical section, to show that its checks find them.

use std::sync::OnceLock;

use super::Held;

/// Set once, before anything is sold; only where controls are allowed.
pub static PLANTED: OnceLock<Plant> = OnceLock::new();

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Plant {
    /// The lock is given back before the work is done.
    ReleaseBeforeCommit,
    /// What is written rests on what was read before the lock was there.
    ReadBeforeLock,
    /// Each holder gets the same token.
    ConstantToken,
}

/// The token that is planted, or the true one.
pub(super) fn token(issued: Option<i64>) -> Option<i64> {
    if PLANTED.get() == Some(&Plant::ConstantToken) {
        Some(1)
    } else {
        issued
    }
}

/// Looks like a lock that is held.
struct GivenBack(Option<i64>);

pub(super) async fn give_back(lock: Box<dyn Held>) -> Box<dyn Held> {
    let token = lock.token();
    lock.release().await;
    Box::new(GivenBack(token))
}

impl Held for GivenBack {
    fn token(&self) -> Option<i64> {
        self.0
    }
}
