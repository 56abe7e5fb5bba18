//! Seeded bugs: common locking mistakes, injected to show that the harness detects them.

use async_trait::async_trait;

use super::{Held, Lock, read, write};
use crate::domain::activity::Activity;
use crate::domain::order::Change;
use crate::store::{Session, StoreError};
use crate::strategy::{Applied, Flaw, Strategy};

/// The locked critical section with one bug in it.
#[derive(Debug)]
pub(crate) struct WithBug<L> {
    pub lock: L,
    pub bug: Flaw,
}

/// What the critical section believes that it holds.
struct ApparentLock {
    token: Option<i64>,
    /// `None` once the real lock has been released.
    real: Option<Box<dyn Held>>,
}

#[async_trait]
impl<L: Lock> Strategy for WithBug<L> {
    async fn apply(
        &self,
        session: &Session<'_>,
        activity: &Activity,
        change: &Change<'_>,
    ) -> Applied {
        let mut stale_counts = None;
        if self.bug == Flaw::ReadBeforeLock {
            stale_counts = Some(session.stock(activity.id).await?.skus);
        }

        let real = self.lock.acquire(activity).await?;
        let mut lock = ApparentLock {
            token: token(Some(self.bug), real.token()),
            real: Some(real),
        };
        if self.bug == Flaw::ReleaseBeforeCommit {
            lock.release_real().await;
        }

        let result: Result<_, StoreError> = async {
            let mut read = read(session, activity, &lock).await?;
            read.stock.skus = stale_counts.unwrap_or(read.stock.skus);
            write(session, activity, change, &read, &lock).await
        }
        .await;
        lock.release_real().await;
        result
    }
}

/// Returns the token that a holder with `bug` uses in place of the one that was issued.
pub(super) fn token(bug: Option<Flaw>, issued: Option<i64>) -> Option<i64> {
    if bug == Some(Flaw::ConstantToken) {
        Some(1)
    } else {
        issued
    }
}

impl ApparentLock {
    async fn release_real(&mut self) {
        if let Some(real) = self.real.take() {
            real.release().await;
        }
    }
}

impl Held for ApparentLock {
    fn token(&self) -> Option<i64> {
        self.token
    }

    fn is_held(&self) -> bool {
        self.real.as_ref().is_none_or(|real| real.is_held())
    }
}
