//! The sold-out flags of one process, with which it refuses losers from memory.

use std::collections::HashMap;
use std::fmt::Display;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use flashlock_service::domain::error::Refusal;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use uuid::Uuid;

use super::pool::wait_for;
use super::transaction::{Outcome, Winners};

/// A flag answers the buyers who reach it within this time of the start of its read. Until then, it
/// refuses units that have been returned through another process.
pub const FLAG_LIFETIME: Duration = Duration::from_millis(250);

/// The flags by activity and SKU. A comparison restarts its processes often, so none is evicted.
#[derive(Debug, Default)]
pub(super) struct Flags(Mutex<HashMap<(Uuid, String), Arc<Flag>>>);

#[derive(Debug)]
pub(super) struct Flag {
    last_read: Mutex<Option<Read>>,
    /// Its one permit keeps the buyers from all reading the database when the flag expires.
    loader: Semaphore,
}

#[derive(Debug)]
struct Read {
    started: Instant,
    /// `None` if units were left.
    winners: Option<Winners>,
}

impl Flags {
    pub(super) fn of(&self, activity: Uuid, sku: &impl Display) -> Arc<Flag> {
        let unset = || {
            Arc::new(Flag {
                last_read: Mutex::default(),
                loader: Semaphore::new(1),
            })
        };
        Arc::clone(
            lock(&self.0)
                .entry((activity, sku.to_string()))
                .or_insert_with(unset),
        )
    }

    pub(super) fn clear(&self, activity: Uuid, sku: &impl Display) {
        lock(&self.0).remove(&(activity, sku.to_string()));
    }
}

impl Flag {
    /// Returns whether the last read found no stock, however long ago that was.
    pub(super) fn is_set(&self) -> bool {
        lock(&self.last_read)
            .as_ref()
            .is_some_and(|read| read.winners.is_some())
    }

    /// Returns the response to `user`, or `None` if units are left. Unless the last read is recent,
    /// one caller runs `load` while the others wait.
    pub(super) async fn refuse<F>(
        &self,
        user: &str,
        load: impl FnOnce() -> F,
    ) -> Result<Option<Outcome>, Refusal>
    where
        F: Future<Output = Result<Option<Winners>, Refusal>>,
    {
        let arrived = Instant::now();
        if !self.is_recent(arrived) {
            let _permit = wait_for(&self.loader).await?;
            if !self.is_recent(arrived) {
                let started = Instant::now();
                let winners = load().await?;
                *lock(&self.last_read) = Some(Read { started, winners });
            }
        }

        let last_read = lock(&self.last_read);
        let winners = last_read.as_ref().and_then(|read| read.winners.as_ref());
        Ok(winners.map(|winners| {
            if winners.contains_key(user) {
                Outcome::Duplicate
            } else {
                Outcome::SoldOut
            }
        }))
    }

    fn is_recent(&self, arrived: Instant) -> bool {
        lock(&self.last_read)
            .as_ref()
            .is_some_and(|read| arrived < read.started + FLAG_LIFETIME)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn one_read_answers_winners_and_losers_until_the_flag_expires() {
        let flag = Flags::default().of(Uuid::nil(), &"tea");
        let sold_out = || async {
            tokio::task::yield_now().await;
            Ok(Some(Winners::from([("ann".into(), "1".into())])))
        };
        let restocked = || async { Ok(None) };

        let (loser, winner) =
            tokio::join!(flag.refuse("bob", sold_out), flag.refuse("ann", restocked));
        assert!(matches!(loser, Ok(Some(Outcome::SoldOut))));
        assert!(matches!(winner, Ok(Some(Outcome::Duplicate))));

        tokio::time::sleep(FLAG_LIFETIME).await;
        assert!(matches!(flag.refuse("bob", restocked).await, Ok(None)));
        assert!(!flag.is_set());
    }
}
