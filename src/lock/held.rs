//! The state of a held lock, shared by its guard, its keeper and its renewal tasks.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use super::backend::{Backend, CallError, Claim};
use super::event::{LockEventKind, Observer};
use super::lease::{End, Lease};
use super::{LockOptions, clock};

/// A lease that expired while the machine was suspended is detected within this interval.
const EXPIRY_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// A granted claim and its lease.
#[derive(Debug)]
pub(crate) struct Held {
    backend: Arc<dyn Backend>,
    observer: Arc<Observer>,
    pub(crate) claim: Claim,
    pub(crate) options: LockOptions,
    lease: Mutex<Lease>,
    ended: Notify,
}

impl Held {
    /// Records a grant and reports it to the observer.
    pub(crate) fn new(
        backend: Arc<dyn Backend>,
        observer: Arc<Observer>,
        claim: Claim,
        options: LockOptions,
        lease: Lease,
    ) -> Self {
        let held = Self {
            backend,
            observer,
            claim,
            options,
            lease: Mutex::new(lease),
            ended: Notify::new(),
        };
        let fencing_token = held.claim.token;
        held.emit(|| LockEventKind::Granted {
            fencing_token,
            valid_until: held.valid_until(),
        });
        held
    }

    /// Sends one renewal. If the request fails, the lease keeps its previous deadline.
    pub(crate) async fn renew(&self) -> Result<(), CallError> {
        let requested_at = clock::now();
        if self.backend.renew(&self.claim).await? {
            let mut lease = self.lease();
            lease.renewed(requested_at, clock::now());
            // Emit while holding the mutex, so that `Renewed` cannot follow the end of the lease.
            if lease.end_at(clock::now()).is_none() {
                self.emit(|| LockEventKind::Renewed {
                    valid_until: clock::to_timer(lease.valid_until()),
                });
            }
        } else {
            self.end_as(End::Lost);
        }
        Ok(())
    }

    /// Ends the lease unless it has already ended, and returns how it ended.
    pub(crate) fn end_as(&self, end: End) -> End {
        let end = self.lease().end(end, clock::now());
        self.ended.notify_waiters();
        end
    }

    pub(crate) fn end(&self) -> Option<End> {
        self.lease().end_at(clock::now())
    }

    pub(crate) fn valid_until(&self) -> Instant {
        clock::to_timer(self.lease().valid_until())
    }

    /// Waits until the lease ends or the lease clock reaches `time`.
    ///
    /// Timers stop while the machine is suspended, so this returns after [`EXPIRY_CHECK_INTERVAL`]
    /// at the latest and must be called in a loop.
    pub(crate) async fn wait_for_end(&self, time: Instant) {
        let ended = self.ended.notified();
        let now = clock::now();
        if self.lease().end_at(now).is_none() {
            let _ended_or_timed_out = timeout(EXPIRY_CHECK_INTERVAL.min(time - now), ended).await;
        }
    }

    pub(crate) fn emit(&self, kind: impl FnOnce() -> LockEventKind) {
        self.observer
            .emit(&self.claim.name, &self.claim.owner, kind);
    }

    pub(crate) fn lease(&self) -> MutexGuard<'_, Lease> {
        self.lease.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
